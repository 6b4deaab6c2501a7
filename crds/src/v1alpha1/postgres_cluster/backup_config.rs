//! Where a cluster's backups and WAL go, and in which form.

use k8s_openapi::api::core::v1::ResourceRequirements;
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Mirror;
use crate::v1alpha1::{
    backup::BackupMethod,
    shared::{LocalReference, ObjectStore},
};

/// Where backups and WAL go.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct BackupConfig {
    /// The object store.
    pub object_store: ObjectStore,
    /// Whether the cluster gets the BackupSchedule `<cluster>-automatic` while no other schedule names it. That schedule
    /// runs daily, keeps 14 days, and reads its newest backup back once a week. The first backup is made in either case.
    /// Default: true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub automatic: Option<bool>,
    /// Encrypts backups and WAL with age before they leave the pods. Objects that are already in the store stay as they
    /// are. Default: no encryption.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encryption: Option<BackupEncryption>,
    /// The compression level of backups. Default: level 1 of zstd.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compression: Option<BackupCompression>,
    /// The most bytes that a backup reads from its instance each second, from 32Ki to 1Gi. Example: 100Mi. Default: no
    /// limit.
    #[x_kube(validation = Rule::new("isQuantity(self) && quantity(self).compareTo(quantity('32Ki')) >= 0 && quantity(self).compareTo(quantity('1Gi')) <= 0").message("maxRate must be a quantity from 32Ki to 1Gi, such as 100Mi: bytes per second"))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 32))]
    pub max_rate: Option<String>,
    /// The most requests that a backup, a restore or the WAL archive has on their way to the object store, from 1 to
    /// 128. A pod's memory can lower the number. Default: 48 for a backup, 64 for a restore, and 32 for WAL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 128))]
    pub parallelism: Option<u32>,
    /// CPU and memory of the Jobs that make, test and delete backups. pgherd chooses the values that you leave out. The
    /// Jobs have a CPU limit if the instances have one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resources: Option<ResourceRequirements>,
    /// How data directories are read for backups; a Backup can say otherwise. Default: `Stream`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub method: Option<BackupMethod>,
    /// Copies backups and WAL to a second object store. Default: no copy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mirror: Option<Mirror>,
    /// Whether a new cluster restores itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore_on_create: Option<RestoreOnCreate>,
}

/// Makes a cluster that is created without its volumes restore its newest archived commit from the object store. The lost cluster
/// must have had this field too. `IfFound` starts empty if the store holds nothing under the cluster's name, and `Always` never
/// does. `Never` starts empty whatever the store holds. Default: a new cluster starts empty only if the store has no backup under its
/// name, and otherwise waits for you.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum RestoreOnCreate {
    /// It starts empty if the object store holds nothing under its name.
    IfFound,
    /// It never starts empty.
    Always,
    /// It always starts empty, and does not ask the object store.
    Never,
}

/// Bounds of the level of zstd: it is 1, or the bound that keeps it away from 1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("!has(self.minLevel) || !has(self.maxLevel) || self.minLevel <= self.maxLevel").message("minLevel must not be above maxLevel"))]
#[x_kube(validation = Rule::new("(!has(self.minLevel) || self.minLevel != 0) && (!has(self.maxLevel) || self.maxLevel != 0)").message("there is no level 0: set 3, which is zstd's default"))]
pub struct BackupCompression {
    /// Raises the level above 1, up to 19. Backups get smaller and take more CPU time. Levels above 9 also need much
    /// more memory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = -50, max = 19))]
    pub min_level: Option<i32>,
    /// Lowers the level below 1, down to -50. Backups get larger and take less CPU time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = -50, max = 19))]
    pub max_level: Option<i32>,
}

/// Encryption before anything reaches the store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct BackupEncryption {
    /// Public keys, as `age-keygen` prints them. The private key of any one of them can decrypt everything, so list a
    /// spare key that you keep offline too. A change applies only to what is written afterwards.
    #[x_kube(validation = Rule::new("self.all(r, r.matches('^age1[02-9ac-hj-np-z]{58}$'))").message("a recipient must be a public key of age-keygen: age1 and 58 characters"))]
    #[schemars(length(min = 1, max = 8), inner(length(max = 62)))]
    pub recipients: Vec<String>,
    /// A Secret whose key `identity` has one or more private keys, each on a line `AGE-SECRET-KEY-1…`. The instances
    /// need them to build replicas, fetch WAL and restore. Keep an old line while backups exist that were encrypted for
    /// it.
    pub identity_secret_ref: LocalReference,
}
