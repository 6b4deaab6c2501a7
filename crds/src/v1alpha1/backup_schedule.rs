//! `BackupSchedule`: makes a Backup at the times of a cron expression.

use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    backup::{BackupMethod, Incremental},
    dump::{Dump, DumpStatus},
    shared::{Condition, LocalReference},
    verification::{VerificationStatus, Verify},
};

/// Backs up a cluster on a cron schedule, and deletes old backups. A cluster without a usable backup gets one at once.
#[derive(CustomResource, Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[kube(
    group = "pgherd.dev",
    version = "v1alpha1",
    kind = "BackupSchedule",
    plural = "backupschedules",
    shortname = "pgbs",
    category = "pgherd",
    namespaced,
    status = "BackupScheduleStatus",
    derive = "PartialEq",
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.clusterRef.name"),
    printcolumn(name = "Schedule", type_ = "string", json_path = ".spec.schedule"),
    printcolumn(name = "Suspend", type_ = "boolean", json_path = ".spec.suspend"),
    printcolumn(name = "Last", type_ = "date", json_path = ".status.lastScheduleTime"),
    printcolumn(name = "Next", type_ = "string", json_path = ".status.nextScheduleTime"),
    printcolumn(name = "Status", type_ = "string", json_path = ".status.conditions[?(@.type==\"Ready\")].reason"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    validation = Rule::new("self.metadata.name.size() <= 52").message("metadata.name must have at most 52 characters: backups are named after it")
)]
#[serde(rename_all = "camelCase")]
pub struct BackupScheduleSpec {
    /// The cluster, in this namespace.
    #[x_kube(validation = Rule::new("self == oldSelf").message("clusterRef cannot be changed: make another schedule"))]
    pub cluster_ref: LocalReference,
    /// Five fields: minute, hour, day of month, month, day of week. Or one of `@hourly`, `@daily`, `@midnight`, `@weekly`, `@monthly`,
    /// `@yearly` and `@annually`.
    #[x_kube(validation = Rule::new("!self.contains('TZ=')").message("schedule takes no CRON_TZ or TZ: write the zone into timeZone, such as timeZone: Europe/Berlin"))]
    #[x_kube(validation = Rule::new("self.contains('TZ=') || self.matches('^(@(hourly|daily|midnight|weekly|monthly|yearly|annually)|[^ ]+( [^ ]+){4,5})$')").message("schedule must have exactly 5 fields separated by single spaces: minute hour day month weekday; or be one of @hourly, @daily, @midnight, @weekly, @monthly, @yearly, @annually"))]
    #[x_kube(validation = Rule::new("self.contains('TZ=') || !self.matches('^[^ ]+( [^ ]+){5}$')").message(kube::core::Message::Expression("'schedule has 6 fields, but there is no field for seconds: write \"' + self.substring(self.indexOf(' ') + 1) + '\"'".to_owned())))]
    #[schemars(length(min = 6, max = 200))]
    pub schedule: String,
    /// IANA time zone, such as Europe/Berlin. Default: UTC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 64))]
    pub time_zone: Option<String>,
    /// If true, this schedule makes no backups and deletes none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub suspend: Option<bool>,
    /// Which instance is read. Default: `PreferReplica`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub target: Option<BackupTarget>,
    /// Only what changed since the newest backup of the cluster, where that is possible (PostgreSQL 17.13, 18.8, 19.1 and later). pgherd then turns the parameter summarize_wal on, unless you have set it. Default:
    /// full backups.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub incremental: Option<Incremental>,
    /// How the data directory is read. Default: as `spec.backup.method` of the cluster says.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub method: Option<BackupMethod>,
    /// A backup that could not start within this many seconds of its time is skipped. Default: no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 10, max = 31_536_000))]
    pub starting_deadline_seconds: Option<i64>,
    /// Which backups are kept in the store. Default: nothing is ever deleted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retention: Option<Retention>,
    /// Regularly restores the newest backup as a test. Default: no test restores.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verify: Option<Verify>,
    /// Regularly makes pg_dump files from the newest backup. Its scratch space is as `verify` says. Default: no dumps.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dump: Option<Dump>,
    /// How many completed Backup objects of this schedule are kept. Removing an object leaves its data in the store.
    /// Default: 10, or with `retention` all that still have data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 1000))]
    pub successful_backups_history_limit: Option<u32>,
    /// How many failed Backup objects of this schedule are kept. Default: 3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 1000))]
    pub failed_backups_history_limit: Option<u32>,
}

/// How much is kept in the store. A backup stays if one of the two keeps it. The newest restorable backup always stays,
/// and so do those that were made by hand or by another schedule, those that are being read, and what an incremental one that
/// stays is restored from. Backups that pgherd made by itself, after a restore or an upgrade, expire too, but do not count for `keepLast`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("has(self.keepLast) || has(self.keepFor)").message("retention needs keepLast or keepFor; to keep everything, leave retention out"))]
pub struct Retention {
    /// Keep this many restorable backups, the newest ones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 1000))]
    pub keep_last: Option<u32>,
    /// Keep what is needed to restore to any time in this window, such as 12h, 30d or 4w.
    #[x_kube(validation = Rule::new("self.matches('^[1-9][0-9]{0,5}[hdw]$')").message("keepFor must be a whole number with h, d or w, such as 12h, 30d or 4w"))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 7))]
    pub keep_for: Option<String>,
}

/// What retention did, and will do next.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RetentionStatus {
    /// Backups in the store after the last run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kept: Option<u32>,
    /// The ids of the backups that the last run deleted. A long list is cut short.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub deleted: Vec<String>,
    /// WAL files that the last run deleted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deleted_wal: Option<i64>,
    /// Bytes in the store that the last run freed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes_freed: Option<i64>,
    /// WAL that is older than the retention, and stays for the sake of a backup that is not this schedule's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub held_wal: Option<HeldWalStatus>,
    /// When the last run ended, RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub last_run_time: Option<String>,
    /// The ids of the backups that will be deleted next.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub next: Vec<String>,
    /// When those will be deleted, RFC 3339. If absent, they are deleted once the next backup is restorable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub next_time: Option<String>,
    /// When it runs again although no backup was made meanwhile, RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub next_run_time: Option<String>,
    /// The result of the last run, in one sentence.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// The Job of the last run that ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub job: Option<String>,
    /// The settings and the newest backup that the last good run was for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ran_for: Option<String>,
    /// Runs that failed in a row.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failures: Option<u32>,
}

/// WAL that retention can't delete, and the oldest backup that holds it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HeldWalStatus {
    /// The name of its Backup; absent if it has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<String>,
    /// Its id in the store.
    pub backup_id: String,
    /// The size of that WAL in the store, as of the last run.
    pub bytes: i64,
}

/// Which instance a backup is read from. `PreferReplica`: a streaming replica if there is one, else the primary. `Primary`: always the
/// primary. Default: `PreferReplica`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum BackupTarget {
    /// A streaming replica if there is one, else the primary.
    #[default]
    PreferReplica,
    /// The primary.
    Primary,
}

/// What the schedule did and will do.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BackupScheduleStatus {
    /// The generation of the spec that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// Conditions.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["type"]))]
    pub conditions: Vec<Condition>,
    /// The time of the last run that was started, RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub last_schedule_time: Option<String>,
    /// The time of the next run, RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_schedule_time: Option<String>,
    /// The last Backup that became restorable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_successful_backup: Option<String>,
    /// When a backup of this schedule last completed, RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub last_successful_time: Option<String>,
    /// What retention did; absent without `spec.retention`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retention: Option<RetentionStatus>,
    /// The result of the last test restore. Absent without `spec.verify`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verification: Option<VerificationStatus>,
    /// The result of the last dump. Absent without `spec.dump`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dump: Option<DumpStatus>,
}
