//! What an instance has found out about faults that clients notice although PostgreSQL runs.

use std::{collections::BTreeMap, fmt};

use serde::{Deserialize, Serialize};

use crate::{cluster::register::MemberId, postgres::processor::OtherProcessor};

/// A lag below this many milliseconds is reported as no lag, so that a busy cluster does not change its status all the time.
pub const NOTICEABLE_LAG_MS: u64 = 5_000;

/// The findings of an instance's health checks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Health {
    /// On a replica: how recent its data is, as of the last answer of PostgreSQL.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lag: Option<ReplicaLag>,
    /// On a replica whose replay has stood still for some seconds: what the replay waits for.
    #[serde(rename = "replayObstacle", skip_serializing_if = "Option::is_none")]
    pub replay_blocker: Option<ReplayBlocker>,
    /// On a replica: why PostgreSQL admits no session, although its data is consistent and it replays WAL.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lockout: Option<Lockout>,
    /// On a primary: the replicas that are connected, but [too slow](crate::cluster::lateness) for commits to wait for them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub late_replicas: Vec<MemberId>,
    /// On a sealed replica: it replays WAL from the archive, and reports its position afterwards.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_catching_up: bool,
    /// On a sealed member: how far its transactions go.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replayed: Option<Replayed>,
    /// The instance may miss rows in trigram indexes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub other_processor: Option<OtherProcessor>,
    /// None until the agent has begun to look at the indexes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub indexes: Option<super::IndexReport>,
    /// How often a page of this data directory has failed its checksum.
    pub checksum_failures: u64,
    /// On a primary: PostgreSQL's error when the poolers' role logs in and looks up a password.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pooler_login_error: Option<String>,
    /// On a primary: why pgherd's own roles, or the application's role and database, can't be made.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub housekeeping_error: Option<String>,
    /// What PostgreSQL says when it refuses the agent's session.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub refused_session: Option<String>,
    /// For some seconds, the server has had no connection left for an ordinary role.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub are_connections_taken: bool,
    /// On a primary: for each extension image that is to be removed, what still uses it.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub extension_uses: BTreeMap<String, Vec<String>>,
    /// The folders of the first tablespaces that users have created.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub tablespaces: Vec<String>,
    /// PostgreSQL can't start, because the WAL with its last checkpoint is missing or damaged.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_wal_destroyed: bool,
    /// The API server does not accept the pod's token, as after its ServiceAccount was deleted.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_token_refused: bool,
    /// An error that the agent has met at every attempt for a minute or more.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub repeated_error: Option<String>,
    /// The last time that PostgreSQL ended because one of its processes was killed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_kill: Option<Incident>,
    /// What the memory guard has done last, if that was within the last hour.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub memory_shortage: Option<String>,
    /// The transaction that has held other sessions up for a minute.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub blockage: Option<crate::load::locks::Blockage>,
    /// Why the clients have been slow for a minute, if that has no field of its own. It continues "Clients are slow because".
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bottleneck: Option<String>,
    /// While the CPU limit holds the clients back: that limit, in thousandths of a core.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub throttling_limit: Option<u64>,
    /// The client that has posed as an instance last, if that was within the last ten minutes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub foreign_voter: Option<String>,
    /// On a primary with `spec.outsideReplica`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outside_replica: Option<super::OutsideReplicaReport>,
    /// The last time that the agent restored pgherd's own roles and grants.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_repair: Option<Incident>,
    /// The last time that the poolers' reset closed many connections.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_slow_reset: Option<Incident>,
    /// The last time that the supervisor killed PostgreSQL because the Lease was not renewed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_fence: Option<Incident>,
    /// On a primary: the database that is running out of transaction IDs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wraparound: Option<Wraparound>,
    /// On a primary: what has held WAL or transaction IDs for long. Each is a sentence with the statement that ends it.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub cleanup_blockers: Vec<String>,
    /// The logical replication slots by name. None while PostgreSQL does not say.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub slots: Option<BTreeMap<String, super::SlotState>>,
    /// None from agents of 0.12.0, which neither report their unlogged relations nor stay down for a restart in place.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unlogged: Option<super::UnloggedReport>,
    /// On a primary: commits still wait although `synchronous_standby_names` is empty. Only the checkpointer can release them.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub commits_await_checkpointer: bool,
    /// Why one of its volumes is of no use at present.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub volume_fault: Option<VolumeFault>,
    /// While it is too full to start: its largest folders with their sizes, for people.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub volume_usage: Option<String>,
    /// On a primary: a database that the application's Secret or `spec.roles` declares, and that was dropped.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dropped_database: Option<String>,
    /// What the user can do about that.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dropped_database_advice: Option<String>,
    /// In a temporary copy: the running cluster is reading it, so it must not expire yet.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_being_read: bool,
    /// The undos, takes and database restores in this pod, the oldest first. Only the last few that have ended are kept.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub runs: Vec<super::RunStatus>,
    /// On a primary that stops cleanly, or has done so: how many milliseconds ago it stopped serving its clients.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stopped_ms: Option<u64>,
    /// None if warming is turned off.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warming: Option<super::Warming>,
}

/// A fault of a volume that the agent can name. A volume that is merely slow has none.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum VolumeFault {
    /// PostgreSQL is down, and has no room to start.
    Full,
    /// The kernel has made the file system read-only, as ext4 does after an error of the disk.
    ReadOnly,
    /// Writes fail with an I/O error, as on an XFS that has shut down.
    Failing,
}

impl VolumeFault {
    /// The file system stays like this until it is mounted again, even if the disk has come back.
    #[must_use]
    pub fn needs_new_mount(self) -> bool {
        matches!(self, Self::ReadOnly | Self::Failing)
    }
}

impl fmt::Display for VolumeFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Full => "its volume is full",
            Self::ReadOnly => "its volume has become read-only (Read-only file system)",
            Self::Failing => "its volume fails every write (Input/output error)",
        })
    }
}

/// The transactions that a standby has replayed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Replayed {
    /// The transaction ID after the last one that has ended.
    pub next_xid: u64,
    /// It has every commit up to this time.
    pub time: jiff::Timestamp,
}

/// Why a standby admits no session. Each cause is a transaction of the primary. If the primary has crashed, only a promotion ends it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Lockout {
    /// The standby has started during a transaction with more than 64 subtransactions, so it can't know which rows are visible.
    Subtransactions,
    /// A transaction has locked a system catalog that a session needs.
    CatalogLock,
}

impl fmt::Display for Lockout {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let transaction = match self {
            Self::Subtransactions => "has more than 64 subtransactions (savepoints)",
            Self::CatalogLock => "has locked a system catalog",
        };
        write!(
            f,
            "it serves no reads until the primary ends a transaction that {transaction}. It replays WAL, and can be promoted"
        )
    }
}

/// How recent the data of a replica is. [`crate::cluster::lag`] measures it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ReplicaLag {
    /// The age of the oldest change that the replica knows of and has not replayed, in milliseconds.
    pub ms: u64,
    /// For how long it has had WAL to replay and has replayed none, in milliseconds.
    pub standing_ms: u64,
    /// Its replay has stood still for [`crate::cluster::lag::STALLED_AFTER_MS`].
    pub is_stalled: bool,
    /// Its lag is above the cluster's limit, or above a minute if the cluster has no limit.
    pub is_behind: bool,
    /// The cluster has a limit, and clients must not read from this replica.
    pub is_withdrawn: bool,
}

impl ReplicaLag {
    /// Without the changes that are too small to wake the operator: a lag counts again when it has doubled or halved.
    #[must_use]
    pub(super) fn coarse(self) -> Self {
        let step = (self.ms / NOTICEABLE_LAG_MS).checked_ilog2().map_or(0, |doublings| doublings + 1);
        Self { ms: u64::from(step), standing_ms: 0, ..self }
    }
}

/// What the replay of a replica waits for.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ReplayBlocker {
    /// A sentence for people. It never contains the text of a query.
    pub cause: String,
    /// The client's process that the replay waits for, if there is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub blocking_pid: Option<i32>,
}

/// A database that has used more than half of its transaction IDs or multixact IDs since its rows were last frozen.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Wraparound {
    /// The name of the database.
    pub database: String,
    /// PostgreSQL assigns no more transaction IDs, so it refuses every write.
    pub is_reached: bool,
}

/// Something that happened once.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Incident {
    /// When, in seconds since the Unix epoch.
    pub at: i64,
    /// What happened, for people.
    pub what: String,
}
