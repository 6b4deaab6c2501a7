//! Where a cluster's backups and WAL go, and in which form.

use k8s_openapi::api::core::v1::ResourceRequirements;
use kube::KubeSchema;
use serde::{Deserialize, Serialize};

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
    /// Encrypts what is stored before it leaves the pods, by age: backups and WAL. Holds for what is written from now on; what is
    /// there stays as it is. Default: nothing is encrypted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encryption: Option<BackupEncryption>,
    /// How hard backups are compressed. Default: with level 1 of zstd.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compression: Option<BackupCompression>,
    /// A backup reads at most so many bytes a second from its instance, such as 100Mi; from 32Ki to 1Gi, as PostgreSQL has it. Without
    /// it: no limit.
    #[x_kube(validation = Rule::new("isQuantity(self) && quantity(self).compareTo(quantity('32Ki')) >= 0 && quantity(self).compareTo(quantity('1Gi')) <= 0").message("maxRate must be a quantity from 32Ki to 1Gi, such as 100Mi: bytes per second"))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 32))]
    pub max_rate: Option<String>,
    /// CPU and memory of the Jobs that make, verify and remove backups. What is left out is pgherd's own choice; where the instances have a
    /// limit of processor time, the Jobs have one too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resources: Option<ResourceRequirements>,
    /// How data directories are read for backups; a Backup can say otherwise. Default: `Stream`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub method: Option<BackupMethod>,
}

/// Bounds of the level of zstd: it is 1, or the bound that keeps it away from 1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("!has(self.minLevel) || !has(self.maxLevel) || self.minLevel <= self.maxLevel").message("minLevel must not be above maxLevel"))]
#[x_kube(validation = Rule::new("(!has(self.minLevel) || self.minLevel != 0) && (!has(self.maxLevel) || self.maxLevel != 0)").message("there is no level 0: set 3, which is zstd's default"))]
pub struct BackupCompression {
    /// The lowest level, up to 19. Above 1 backups get smaller and take more processor time, above 9 much more memory too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = -50, max = 19))]
    pub min_level: Option<i32>,
    /// The highest level, down to -50. Below 1 backups get larger and take less processor time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = -50, max = 19))]
    pub max_level: Option<i32>,
}

/// Encryption before anything reaches the store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct BackupEncryption {
    /// Public keys as `age-keygen` prints them: each of them can open what is stored, for example the cluster's and one that is
    /// kept offline. A change holds for what is written from then on.
    #[x_kube(validation = Rule::new("self.all(r, r.matches('^age1[02-9ac-hj-np-z]{58}$'))").message("a recipient must be a public key of age-keygen: age1 and 58 characters"))]
    #[schemars(length(min = 1, max = 8), inner(length(max = 62)))]
    pub recipients: Vec<String>,
    /// Secret with the key `identity`: one or more lines `AGE-SECRET-KEY-1…`. The instances need it to make replicas, to fetch WAL
    /// and to recover; what was encrypted for an earlier recipient needs the earlier line as well.
    pub identity_secret_ref: LocalReference,
}
