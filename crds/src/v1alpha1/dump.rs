//! Scheduled dumps: what a schedule asks for, and what its status says of them.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Restores the newest backup into scratch space, as `verify` does, runs pg_dump there, and streams the files into the object store. A
/// dump never counts as a backup. It is not masked, and its unlogged tables are empty.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Dump {
    /// How often, such as 12h, 7d or 2w. A backup is dumped only once, so dumps are never more frequent than backups.
    #[x_kube(validation = Rule::new("self.matches('^[1-9][0-9]{0,4}[hdw]$')").message("every must be a whole number with h, d or w, such as 12h, 7d or 2w"))]
    #[schemars(length(max = 6))]
    pub every: String,
    /// The databases to dump. Default: all that accept connections, except the templates.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 200), inner(length(min = 1, max = 63)), extend("x-kubernetes-list-type" = "set"))]
    pub databases: Option<Vec<String>>,
    /// How many dumps of different backups are kept. The schedule's older ones are deleted after each new dump, except the last one of
    /// a database that has failed since. Default: all are kept.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 1000))]
    pub keep_last: Option<u32>,
}

/// The result of a schedule's last dump.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DumpStatus {
    /// The id of the newest complete dump.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// The Backup that the last run restored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<String>,
    /// `spec.dump.databases` of the last run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub databases: Option<Vec<String>>,
    /// When the last run ended, RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub last_run_time: Option<String>,
    /// When a dump was last completed, RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub last_success_time: Option<String>,
    /// The result, for people.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// The Job of the last run that ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub job: Option<String>,
    /// How many runs in a row have failed for a reason that may pass.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failures: Option<u32>,
    /// How many runs have downloaded a backup in vain since the last success. From three on, a failed run is not repeated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub attempts: Option<u32>,
    /// The databases that the last run could not dump, although it has dumped others. Of many, it names the first ones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed_databases: Option<Vec<String>>,
}
