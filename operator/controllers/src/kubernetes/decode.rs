//! The one place where JSON becomes an object of Kubernetes.
//!
//! serde compiles a type's decoder again for each source that it is read from, and those of Kubernetes are huge. So each kind has one
//! function that is not generic, and everything else calls it.

use k8s_openapi::{
    api::{
        apps::v1::{DaemonSet, Deployment, StatefulSet},
        batch::v1::Job,
        coordination::v1::Lease,
        core::v1::{ConfigMap, Event, PersistentVolumeClaim, Pod, Secret, Service, ServiceAccount},
        networking::v1::NetworkPolicy,
        policy::v1::PodDisruptionBudget,
        rbac::v1::{Role, RoleBinding},
        storage::v1::StorageClass,
    },
    apimachinery::pkg::apis::meta::v1::ObjectMeta,
};
use pgherd_crds::{Backup, BackupSchedule, PostgresCluster, PostgresClusterSpec, PostgresRole};
use serde::de::DeserializeOwned;
use serde_json::Value;

/// A field that can't be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{path}: {why}")]
pub struct Unread {
    /// Its path, such as `spec.restore.timeline`.
    pub path: String,
    pub why: String,
}

/// What the operator can read.
pub trait Decode: Sized {
    fn decode(json: &[u8]) -> Result<Self, Unread>;

    fn decode_value(value: &Value) -> Result<Self, Unread> {
        let json =
            serde_json::to_vec(value).map_err(|error| Unread { path: ".".to_owned(), why: error.to_string() })?;
        Self::decode(&json)
    }
}

macro_rules! decodable {
    ($($kind:ty),+) => {$(
        impl Decode for $kind {
            fn decode(json: &[u8]) -> Result<Self, Unread> {
                decode_with_path(json)
            }
        }
    )+};
}

decodable!(Backup, BackupSchedule, PostgresCluster, PostgresClusterSpec, PostgresRole);
decodable!(DaemonSet, Deployment, Job, Pod, StatefulSet);
decodable!(ConfigMap, PersistentVolumeClaim, Secret, StorageClass);
decodable!(NetworkPolicy, PodDisruptionBudget, Role, RoleBinding, Service, ServiceAccount);
decodable!(Event, Lease, ObjectMeta);

fn decode_with_path<K: DeserializeOwned>(json: &[u8]) -> Result<K, Unread> {
    serde_path_to_error::deserialize(&mut serde_json::Deserializer::from_slice(json)).map_err(describe)
}

/// Leaves the position out. It moves with each change of the object, so a status that quoted it would never come to rest.
fn describe(error: serde_path_to_error::Error<serde_json::Error>) -> Unread {
    let (path, error) = (error.path().to_string(), error.into_inner());
    let (text, position) = (error.to_string(), format!(" at line {} column {}", error.line(), error.column()));
    Unread { path, why: text.strip_suffix(&position).unwrap_or(&text).to_owned() }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_error_is_the_same_wherever_the_field_stands_in_the_text() {
        let read = |name| {
            Pod::decode_value(&json!({"metadata": {"name": name}, "spec": {"containers": [{"name": 7}]}})).unwrap_err()
        };
        assert_eq!(read("a").path, "spec.containers[0].name");
        assert_eq!(read("a"), read("a-longer-name"));
    }
}
