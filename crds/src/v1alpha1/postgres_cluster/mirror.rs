//! The second object store of a cluster, and what can be restored from it.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::v1alpha1::{backup_schedule::Retention, shared::ObjectStore};

/// A second object store, into which a Job copies backups and WAL.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Mirror {
    /// The second store. It may be of another kind than the first one.
    pub object_store: ObjectStore,
    /// The pause between two runs of the Job, from 1m to 24h. Default: 15m.
    #[x_kube(validation = Rule::new("self.matches('^[1-9][0-9]{0,3}[mh]$') && duration(self) <= duration('24h')").message("every must be a whole number with m or h, from 1m to 24h"))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 8))]
    pub every: Option<String>,
    /// What the mirror keeps. keepLast counts for each schedule, and for manual backups, separately.
    /// Deletions in the first store are never copied. Default: everything.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retention: Option<Retention>,
}

/// What the last successful run found in the mirror, and how the last run ended. Times are in RFC 3339.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MirrorStatus {
    /// The cluster's folder in the mirror.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub destination: Option<String>,
    /// The earliest time that can be restored from the mirror.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub earliest_time: Option<String>,
    /// The latest time that can be restored from the mirror.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latest_time: Option<String>,
    /// How many backups lie between these times. Absent until a run has succeeded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backups: Option<u32>,
    /// How many WAL files are missing after the newest backup. `latestTime` lies before them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gap_count: Option<u32>,
    /// The mirror counts as behind from this time on. Each run that leaves no gap moves it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deadline: Option<String>,
    /// When the mirror's SAS token expires.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub credentials_expire_at: Option<String>,
    /// When the last run ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_run_time: Option<String>,
    /// The Job of the last run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub job: Option<String>,
    /// A hash of the settings of the last run. Other settings start a run at once.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ran_for: Option<String>,
    /// How many runs in a row have failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failures: Option<u32>,
    /// Why the last run failed, or why no run can start.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}
