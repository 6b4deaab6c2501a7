//! What the status says of each instance.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::v1alpha1::postgres_cluster::MemberPhase;

/// An instance.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MemberStatus {
    /// The pod.
    pub pod: String,
    /// `primary`, `replica` or `unknown`.
    pub role: String,
    /// A status word for what the instance is doing.
    pub phase: MemberPhase,
    /// An id of the instance's data directory. It changes when the data is copied again or rewound.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub member: Option<String>,
    /// The node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// Its timeline.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeline: Option<u32>,
    /// True if the instance counts when commits are confirmed and when a new primary is chosen.
    #[serde(default)]
    pub voter: bool,
    /// How its data directory was made, and why so; absent if it has always been there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<MemberSource>,
    /// How far a copy, a restore, the replay of WAL or a clean stop is. Renewed at most every five seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub progress: Option<MemberProgress>,
    /// True if one of its volumes is nearly full.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub volume_nearly_full: bool,
    /// The file system of its volume.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub volume: Option<VolumeUsage>,
    /// The file system of its WAL volume.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wal_volume: Option<VolumeUsage>,
    /// What it waits for or what failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// It promises not to take part in a failover against the primary of this term, which can't reach the API server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub vouches_for_term: Option<u64>,
    /// WAL that it had as an earlier primary and that never became part of the cluster's history.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub divergent: Option<DivergentStatus>,
    /// On a replica: the age of the oldest change that it has not replayed. 0 means less than five seconds. It is renewed when it has
    /// changed by a quarter.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lag_seconds: Option<i64>,
    /// How much WAL that was when `lagSeconds` was renewed. Absent while `lagSeconds` is 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lag_bytes: Option<i64>,
    /// On a replica whose replay stands still: the client's process that the replay waits for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub blocking_pid: Option<i32>,
    /// With the word `SessionsBlocked`: the client's session that holds up the others. Absent if no client does, or if it is unsafe to end it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lock_holder: Option<LockHolder>,
    /// How often a page on its volume has failed its checksum. The count stays until the instance is rebuilt.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checksum_failures: Option<i64>,
    /// The last time that its PostgreSQL ended because one of its processes was killed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_kill: Option<MemberIncident>,
    /// The last time that its PostgreSQL was killed because the instance had not renewed the Lease in time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_fence: Option<MemberIncident>,
    /// The last time that it had to restore pgherd's own roles and their rights.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_repair: Option<MemberIncident>,
    /// The last time that the poolers closed many of their connections to it, because clients had changed `search_path`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_slow_reset: Option<MemberIncident>,
}

/// Identifies a session in `pg_stat_activity`. A process ID alone can be given to a later session.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LockHolder {
    /// Its process.
    pub pid: i32,
    /// Its `backend_start`, RFC 3339.
    pub backend_start: String,
    /// Its `xact_start`, RFC 3339. Absent if it is in no transaction.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub transaction_start: Option<String>,
}

/// Something that happened to an instance.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MemberIncident {
    /// When it happened, RFC 3339.
    #[schemars(extend("format" = "date-time"))]
    pub at: String,
    /// What happened.
    pub message: String,
}

/// WAL of an earlier primary that never became part of the cluster's history.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DivergentStatus {
    /// The timeline that was left.
    pub timeline: u32,
    /// Where the history parted, such as 0/3000060.
    pub from_lsn: String,
    /// Where the WAL ended.
    pub to_lsn: String,
    /// How much that is, in bytes.
    pub bytes: i64,
    /// The object store's prefix under which it is kept; absent if it is not kept.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kept_at: Option<String>,
    /// Why it could not be kept.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// How a data directory was made.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MemberSource {
    /// `backup`, `instance`, `rewind`, `upgrade`, `initdb`, `recovery`, `import` or `standby`.
    pub source: String,
    /// The backup's id or the pod.
    pub from: String,
    /// The decision in one sentence, with its numbers.
    pub reason: String,
    /// Where the cluster was made of data from elsewhere: what is other than there, and what helps.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub differences: Vec<String>,
    /// WAL replayed after the copy, in bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wal_bytes: Option<i64>,
    /// Size of the copy in bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub copy_bytes: Option<i64>,
    /// How long it took, in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub took_ms: Option<i64>,
}

/// How far an instance is with a step that takes long.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MemberProgress {
    /// When this was measured, RFC 3339.
    #[schemars(extend("format" = "date-time"))]
    pub at: String,
    /// Bytes copied, replayed from WAL by a restore, or written by the checkpoint of a stop or a switchover.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes_done: Option<i64>,
    /// The same in percent of the estimated size; absent once the copy has outgrown the estimate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub percent: Option<u32>,
    /// The copy's remaining time at its recent pace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seconds_left: Option<i64>,
    /// Up to where WAL is replayed, such as 0/3000060.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replayed_lsn: Option<String>,
}

/// How full a file system is. Renewed when that has changed by five points, or by two from 90 percent on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct VolumeUsage {
    /// Its size in bytes.
    pub size_bytes: i64,
    /// The part that PostgreSQL can no longer write to, in percent.
    pub used_percent: u32,
}
