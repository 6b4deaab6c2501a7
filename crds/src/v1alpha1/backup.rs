//! `Backup`: one run, made by a schedule or by hand.

use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    backup_schedule::BackupTarget,
    shared::{Condition, LocalReference},
    verification::BackupVerification,
};

/// One backup of a whole cluster, stored in the cluster's object store.
#[derive(CustomResource, Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[kube(
    group = "pgherd.dev",
    version = "v1alpha1",
    kind = "Backup",
    plural = "backups",
    shortname = "pgb",
    category = "pgherd",
    namespaced,
    status = "BackupStatus",
    derive = "PartialEq",
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.clusterRef.name"),
    printcolumn(name = "Phase", type_ = "string", json_path = ".status.phase"),
    printcolumn(name = "Progress", type_ = "string", json_path = ".status.progress"),
    printcolumn(name = "Size", type_ = "string", json_path = ".status.size"),
    printcolumn(name = "Rate", type_ = "string", json_path = ".status.rate"),
    printcolumn(name = "Duration", type_ = "string", json_path = ".status.duration"),
    printcolumn(name = "Restorable", type_ = "boolean", json_path = ".status.restorable"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(name = "Kind", type_ = "string", json_path = ".status.kind", priority = 1),
    printcolumn(name = "Verified", type_ = "date", json_path = ".status.verifiedAt", priority = 1),
    printcolumn(name = "Error", type_ = "string", json_path = ".status.error", priority = 1),
    validation = Rule::new("self.metadata.name.size() <= 63").message("metadata.name must have at most 63 characters: the Job is named after it")
)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("self.clusterRef == oldSelf.clusterRef && has(self.target) == has(oldSelf.target) && (!has(self.target) || self.target == oldSelf.target) && has(self.incremental) == has(oldSelf.incremental) && (!has(self.incremental) || self.incremental == oldSelf.incremental) && has(self.method) == has(oldSelf.method) && (!has(self.method) || self.method == oldSelf.method)")
    .message("the spec of a Backup cannot be changed, except for deletionPolicy and walRetention: make another Backup"))]
pub struct BackupSpec {
    /// The cluster, in this namespace.
    pub cluster_ref: LocalReference,
    /// Which instance is read. Default: `PreferReplica`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub target: Option<BackupTarget>,
    /// Stores only what has changed since the cluster's newest backup. This needs PostgreSQL 17.13, 18.8, 19.1 or later, and
    /// the parameter `summarize_wal`. If it is not possible, the backup is a full one, and `status.fullReason` says
    /// why. Default: a full backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub incremental: Option<Incremental>,
    /// How the data directory is read. Default: as `spec.backup.method` of the cluster says.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub method: Option<BackupMethod>,
    /// What becomes of the data in the store when this object is deleted. Default: `Retain`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deletion_policy: Option<DeletionPolicy>,
    /// Which WAL stays in the store once this backup is older than all that a schedule's retention keeps. Default: `Own`
    /// for a backup that a user has made with pgherd 0.13.0 or later, and `All` for any other.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wal_retention: Option<WalRetention>,
}

/// Which WAL a backup keeps in the store. `All`: all WAL since its start, so it can be recovered to any later time, and the archive grows
/// as long as the backup exists. `Own`: only the WAL from its start to its end, so it can be restored only to its end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum WalRetention {
    /// All WAL since its start.
    All,
    /// The WAL from its start to its end.
    Own,
}

/// How the data is read. `Stream`: PostgreSQL sends it to the backup's Job. `Local`: pgherd reads the files inside the
/// instance's container. Both store the same. Default: the cluster's `spec.backup.method`, or else `Stream`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum BackupMethod {
    /// The server sends it to the backup's Job, by the replication protocol.
    #[default]
    Stream,
    /// The agent beside the server reads the files, compresses them and sends them to the store, in the instance's own container and
    /// within its limits: 64 MiB of memory, and less processor time in all, as nothing passes a socket. Where that does not come to a good
    /// end, the next attempt streams. An incremental backup is always streamed.
    Local,
}

/// That incremental backups are wanted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Incremental {
    /// The most backups in a chain, including its full backup. After that many, the next backup is a full one. A
    /// restore needs the whole chain. Default: 7.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 2, max = 100))]
    pub max_chain: Option<u32>,
}

/// Whether a backup holds everything.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum BackupKind {
    /// It is restored alone.
    Full,
    /// It holds what changed since its parent, and is restored with it.
    Incremental,
}

/// What happens to the backup's data when this object is deleted. `Retain`: the data stays in the store, until
/// retention deletes it. A scheduled backup is deleted only by its own schedule. `Delete`: the data is deleted first, and then this
/// object. That waits while the backup is being read, is the newest restorable one, or is needed by an incremental
/// backup. Default: `Retain`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum DeletionPolicy {
    /// It stays.
    #[default]
    Retain,
    /// It goes first, and the object after it. Both wait while the backup is being read, is the newest restorable one, or is
    /// needed by an incremental one.
    Delete,
}

/// The progress of the backup.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum BackupPhase {
    /// Waits for the cluster or for its Job.
    #[default]
    Pending,
    /// Data streams to the store.
    Running,
    /// In the store, checked against its manifest.
    Completed,
    /// Given up; `error` says why. Nothing of it is visible in the store.
    Failed,
}

/// The lowest and the highest level of zstd in a backup.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CompressionStatus {
    /// The lowest level that was used.
    pub lowest_level: i32,
    /// The highest level that was used.
    pub highest_level: i32,
    /// The mean over all data, such as 1.00.
    pub mean_level: String,
}

/// What a backup did.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BackupStatus {
    /// The generation of the spec that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// Conditions.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["type"]))]
    pub conditions: Vec<Condition>,
    /// Where it stands.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phase: Option<BackupPhase>,
    /// Why it failed, or what it waits for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// The pod that is read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source_pod: Option<String>,
    /// RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub started_at: Option<String>,
    /// RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub completed_at: Option<String>,
    /// Bytes of the data directory that were read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes_done: Option<i64>,
    /// The server's estimate of all bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes_total: Option<i64>,
    /// Compressed bytes in the store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stored_bytes: Option<i64>,
    /// How the data directory was read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub method: Option<BackupMethod>,
    /// The level of zstd that it was compressed with.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compression: Option<CompressionStatus>,
    /// Peak resident memory of the Job's process in bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub peak_rss_bytes: Option<i64>,
    /// How much is done, in percent, as text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub progress: Option<String>,
    /// How much was read, as text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub size: Option<String>,
    /// How much is read each second, as text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rate: Option<String>,
    /// How long the backup has taken, as text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub duration: Option<String>,
    /// An estimate of the remaining time, as text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub eta: Option<String>,
    /// When the backup last reported progress, RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub last_progress_time: Option<String>,
    /// The backup's id in the store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// `s3://bucket/key/` of its objects. It begins with `az://` on Azure, and with `gs://` on Google.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub destination: Option<String>,
    /// The database system identifier.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub system_id: Option<String>,
    /// PostgreSQL's `server_version_num`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server_version: Option<u32>,
    /// What kind it is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kind: Option<BackupKind>,
    /// The id of the backup that this incremental backup is based on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parent: Option<String>,
    /// How many backups a restore of this one needs, including this one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub chain_length: Option<u32>,
    /// Why it is a full one although an incremental one was wanted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub full_reason: Option<String>,
    /// The WAL position from which a restore needs the WAL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub start_lsn: Option<String>,
    /// The WAL position from which the restored data is consistent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stop_lsn: Option<String>,
    /// The timeline it was taken on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeline: Option<u32>,
    /// True if a PostgresCluster can be restored from this backup: all its objects are in the store, and were checked
    /// against the manifest while they were uploaded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restorable: Option<bool>,
    /// Why this backup can only be restored with the `pgherd` command, although its data is good.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by_hand_reason: Option<String>,
    /// True if the archive also has all WAL from the end of this backup on, along the cluster's present history, so
    /// that later times can be restored. Checked every ten minutes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pitr_ready: Option<bool>,
    /// When a test restore of this backup last passed, RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub verified_at: Option<String>,
    /// The details of that test restore.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verification: Option<BackupVerification>,
}
