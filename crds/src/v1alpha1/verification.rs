//! Verification of backups: what a schedule asks for, and what its status and a Backup's say of it.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Restores the newest restorable backup of the cluster into scratch space, checks every file, starts PostgreSQL on it
/// without a network, replays the archive's WAL until it is consistent, and runs pg_amcheck and the statements.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("!has(self.storageClassName) || !has(self.scratch) || self.scratch == 'Volume'")
    .message("storageClassName needs scratch: Volume, because an emptyDir has no storage class"))]
pub struct Verify {
    /// How often, such as 12h, 7d or 2w.
    #[x_kube(validation = Rule::new("self.matches('^[1-9][0-9]{0,4}[hdw]$')").message("every must be a whole number with h, d or w, such as 12h, 7d or 2w"))]
    #[schemars(length(max = 6))]
    pub every: String,
    /// Statements that must each return a single true, such as `select count(*) > 0 from orders`. They run as a role that
    /// reads all data and may do nothing else.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 50), inner(length(min = 1, max = 2000)))]
    pub sql: Option<Vec<String>>,
    /// The database in which they run. Default: `app` if there is one, else `postgres`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub database: Option<String>,
    /// Where the backup is restored to. Default: `Volume`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scratch: Option<Scratch>,
    /// The storage class of the temporary volume, and of the temporary copies that `kubectl pgherd look` makes. Set it if
    /// the cluster's class has `reclaimPolicy: Retain`. Default: the class of `spec.storage`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub storage_class_name: Option<String>,
}

/// Where a test restore puts the data. `Volume`: on a temporary volume of the cluster's size and class, or a larger one
/// if the backup needs it. It is deleted with the Job's pod. `EmptyDir`: on the node's own disk. Default: `Volume`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Scratch {
    /// A volume of the size and class of the cluster's own, or larger if the backup needs it, which goes with the Job's pod.
    #[default]
    Volume,
    /// The node's own disk.
    EmptyDir,
}

/// What the last verification of a schedule came to.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct VerificationStatus {
    /// The Backup that was verified last.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<String>,
    /// When that ended, RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub last_run_time: Option<String>,
    /// When a backup was last found good, RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub last_success_time: Option<String>,
    /// The id of the backup that was last found good. The retention of the automatic schedule keeps it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_success_backup_id: Option<String>,
    /// When the next one is due, if there is a backup, RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub next_run_time: Option<String>,
    /// The result, in one sentence.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// The Job of the last run that ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub job: Option<String>,
    /// How many test restores in a row could not be carried out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failures: Option<u32>,
    /// How many runs have downloaded a backup in vain since the last success. From three on, a failed run is not repeated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub attempts: Option<u32>,
}

/// How a backup was verified.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BackupVerification {
    /// How long the test restore took, as text.
    pub duration: String,
    /// Files that were checked against the manifest.
    pub files: i64,
    /// The position up to which WAL was replayed. It is empty if the backup was only read back.
    pub replayed_lsn: String,
    /// What pg_amcheck said: `Passed`, or why it did not run.
    pub amcheck: String,
    /// How many statements returned true.
    pub statements: i64,
}
