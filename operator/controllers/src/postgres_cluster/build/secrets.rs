//! The Secrets. Their secret values come from the caller: nothing random here.

use std::collections::BTreeMap;

use k8s_openapi::{ByteString, api::core::v1::Secret};
use kube::api::ObjectMeta;
use pgherd_crds::names;

use super::metadata;
use crate::{
    connection_secret::{Login, SecretShape},
    pod::{extras::PodExtras, tracking::inherit_untracked},
    postgres_cluster::{tls::SecretData, validate::ValidatedCluster},
};

/// The application's role and database of a new cluster.
const APP: &str = "app";

/// What a Secret says of the application's role; the rest of its keys follows from it.
#[derive(Clone, PartialEq, Eq)]
pub struct AppRole {
    username: String,
    password: String,
    dbname: String,
}

impl AppRole {
    /// The keys that it is read from.
    pub const KEYS: [&str; 3] = ["username", "password", "dbname"];

    /// That of a new cluster.
    #[must_use]
    pub fn new(password: String) -> Self {
        Self { username: APP.to_owned(), password, dbname: APP.to_owned() }
    }

    /// That of a Secret, as the agent reads it: a line break at the end comes from the tool that wrote it. None where a key is missing.
    #[must_use]
    pub fn of(data: &SecretData) -> Option<Self> {
        let text = |key: &str| {
            let value = std::str::from_utf8(data.get(key)?).ok()?;
            Some(value.trim_end_matches(['\n', '\r']).to_owned())
        };
        Some(Self { username: text("username")?, password: text("password")?, dbname: text("dbname")? })
    }
}

/// `<cluster>-app`: how an application connects, in the words of its driver. `ca` is the certificate of the cluster's CA.
#[must_use]
pub fn build_app_secret(cluster: &ValidatedCluster, role: &AppRole, ca: &str, shape: &SecretShape) -> Secret {
    let AppRole { username: user, password, dbname: database } = role;
    let login = Login { cluster: &cluster.name, namespace: &cluster.namespace, user, password, database, ca };
    let mut secret =
        build_secret(cluster, names::app_secret(&cluster.name), "kubernetes.io/basic-auth", &SecretData::new());
    shape.fill_in(&mut secret, &login);
    secret
}

/// `<cluster>-ca`: never mounted.
#[must_use]
pub fn build_ca_secret(cluster: &ValidatedCluster, data: &SecretData) -> Secret {
    build_opaque_secret(cluster, names::ca_secret(&cluster.name), data)
}

/// `<cluster>-tls`: mounted by every instance.
#[must_use]
pub fn build_tls_secret(cluster: &ValidatedCluster, data: &SecretData) -> Secret {
    build_opaque_secret(cluster, names::tls_secret(&cluster.name), data)
}

/// A Secret with certificates and their keys.
#[must_use]
pub fn build_opaque_secret(cluster: &ValidatedCluster, name: String, data: &SecretData) -> Secret {
    build_secret(cluster, name, "Opaque", data)
}

fn build_secret(cluster: &ValidatedCluster, name: String, type_: &str, data: &SecretData) -> Secret {
    let data: BTreeMap<String, ByteString> =
        data.iter().map(|(key, value)| (key.clone(), ByteString(value.clone()))).collect();
    // Whether it goes with the cluster is decided apart from its content: `controllers/src/roles/owners.rs`.
    let mut metadata = ObjectMeta { owner_references: None, ..metadata(cluster, name) };
    // An annotation can make a tool copy a Secret to other namespaces, which must never happen to private keys.
    let labels_only = PodExtras { labels: cluster.pods.labels.clone(), ..PodExtras::default() };
    let is_for_clients = metadata.name == Some(names::app_secret(&cluster.name));
    inherit_untracked(&mut metadata, if is_for_clients { &cluster.pods } else { &labels_only });
    Secret { metadata, type_: Some(type_.to_owned()), data: Some(data), ..Secret::default() }
}
