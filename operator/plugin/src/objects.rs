//! pgherd's own objects, in the types of `pgherd_crds`. The operator may be newer than the plugin, so no word or field makes the reading fail.

mod lenient;
#[cfg(test)]
pub(crate) mod tests;
mod verbatim;

use std::sync::LazyLock;

use jiff::Timestamp;
use kube::api::ObjectMeta;
use pgherd_crds::{
    BackupScheduleSpec, BackupScheduleStatus, BackupSpec, BackupStatus, PostgresClusterSpec, PostgresClusterStatus,
    v1alpha1::{
        postgres_cluster::{MemberStatus, Promote, Recovery, StandbyStatus},
        postgres_role::ClusterReference,
        shared::{Condition, ObjectStore},
    },
};
use serde::{
    Deserialize,
    de::{DeserializeOwned, IgnoredAny},
};
use serde_json::Value;

use self::{
    lenient::read,
    verbatim::{Records, Settings, Words},
};
use crate::error::Result;

pub(crate) type Cluster = Object<PostgresClusterSpec, PostgresClusterStatus>;
pub(crate) type Backup = Object<BackupSpec, BackupStatus>;
pub(crate) type Schedule = Object<BackupScheduleSpec, BackupScheduleStatus>;
/// A Backup, a BackupSchedule or a PostgresRole, where only its cluster matters.
pub(crate) type Dependant = Object<DependantSpec, IgnoredAny>;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct DependantSpec {
    pub cluster_ref: ClusterReference,
}

#[derive(Clone, Debug)]
pub(crate) struct Object<Spec, Status> {
    pub metadata: ObjectMeta,
    pub spec: Spec,
    /// It is empty until the operator has written one.
    pub status: Status,
    pub settings: Settings,
    pub words: Words,
    pub records: Records,
    /// The object as the API server has it. Copies and patches are made from this, because it has the unknown fields too.
    pub json: Value,
}

impl<Spec: DeserializeOwned, Status: DeserializeOwned> Object<Spec, Status> {
    pub(crate) fn read(json: Value) -> Result<Self> {
        let [metadata, spec, status] = ["metadata", "spec", "status"].map(|part| &json[part]);
        let (settings, words, records) = (read(spec)?, read(status)?, read(status)?);
        Ok(Self { metadata: read(metadata)?, spec: read(spec)?, status: read(status)?, settings, words, records, json })
    }

    pub(crate) fn name(&self) -> &str {
        self.metadata.name.text()
    }

    pub(crate) fn namespace(&self) -> &str {
        self.metadata.namespace.text()
    }

    pub(crate) fn created_at(&self) -> Option<Timestamp> {
        Some(self.metadata.creation_timestamp.as_ref()?.0)
    }
}

impl Cluster {
    pub(crate) fn annotation(&self, key: &str) -> Option<&str> {
        Some(self.metadata.annotations.as_ref()?.get(key)?)
    }

    /// The condition of this type, if it has this status.
    pub(crate) fn condition(&self, type_: &str, status: &str) -> Option<&Condition> {
        self.status.condition(type_).filter(|found| found.status == status)
    }

    pub(crate) fn member(&self, pod: &str) -> Option<&MemberStatus> {
        self.status.members.iter().find(|member| member.pod == pod)
    }

    pub(crate) fn primary(&self) -> Option<&str> {
        self.status.primary.given()
    }

    pub(crate) fn store(&self) -> Option<&ObjectStore> {
        Some(&self.spec.backup.as_ref()?.object_store)
    }

    pub(crate) fn store_prefix(&self) -> Option<&str> {
        self.status.effective.as_ref()?.object_store_prefix.as_deref()
    }

    pub(crate) fn account(&self) -> Option<&str> {
        self.spec.service_account.as_ref()?.name.given()
    }

    pub(crate) fn recovery(&self) -> Option<&Recovery> {
        self.spec.bootstrap.as_ref()?.recovery.as_ref()
    }

    /// The cluster from whose archive this one was recovered, or whose archive it follows. It is empty if there is none.
    pub(crate) fn source(&self) -> &str {
        self.recovery().map_or("", |recovery| recovery.from.cluster.text())
    }

    pub(crate) fn promote(&self) -> Option<&Promote> {
        self.spec.standby()?.promote.as_ref()
    }

    /// It is empty unless the cluster is or was a standby.
    pub(crate) fn standby(&self) -> &StandbyStatus {
        static NONE: LazyLock<StandbyStatus> = LazyLock::new(StandbyStatus::default);
        self.status.standby.as_ref().unwrap_or(&NONE)
    }
}

/// A text field of an object.
pub(crate) trait Text {
    /// It is empty if the field is missing.
    fn text(&self) -> &str;

    /// The text, unless it is empty.
    fn given(&self) -> Option<&str> {
        Some(self.text()).filter(|text| !text.is_empty())
    }

    fn time(&self) -> Option<Timestamp> {
        self.text().parse().ok()
    }
}

impl Text for String {
    fn text(&self) -> &str {
        self
    }
}

impl Text for Option<String> {
    fn text(&self) -> &str {
        self.as_deref().unwrap_or_default()
    }
}
