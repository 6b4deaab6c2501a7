//! What an instance says of itself: `GET /v1/status`.

mod divergent;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

pub use self::divergent::DivergentTail;
use super::{
    DataSource,
    archive::ArchiveStatus,
    content::VolumeContent,
    failsafe_and_seal::FailsafeAck,
    health::Health,
    resume::ResumeStatus,
    slowness::Slowness,
    standby::{FollowerStatus, TokenState},
    upgrade::UpgradeReport,
    work::Work,
};
use crate::{
    cluster::{
        register::{MemberId, Term},
        used_restores::UsedRestores,
    },
    postgres::{
        lsn::Lsn,
        timeline::{TimelineHistory, TimelineId},
    },
};

/// What an instance is doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Phase {
    /// The agent has started and has not read the register yet, or waits to be told what to be.
    Waiting,
    /// initdb runs.
    Initializing,
    /// A backup is being restored, for a new cluster or a new replica.
    Restoring,
    /// A copy is taken from an instance.
    Cloning,
    /// pg_rewind runs.
    Rewinding,
    /// PostgreSQL starts or recovers.
    Starting,
    /// Serving as primary.
    Primary,
    /// Promotion is under way.
    Promoting,
    /// A primary that stops in a moment because its role moves (docs/developers/decisions.md, no. 6).
    HandingOver,
    /// Following the primary.
    Replica,
    /// Sealed: promised not to follow the old term; waiting for the decision.
    Sealed,
    /// PostgreSQL is stopped on purpose (fenced, released or shutting down).
    Stopped,
    /// Cannot go on by itself; `message` says why.
    Failed,
}

/// The WAL receiver of a replica.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Receiver {
    /// `pg_stat_wal_receiver.status` is `streaming`.
    pub streaming: bool,
    /// Milliseconds since the last message from the primary, on the replica's clock.
    pub silent_ms: u64,
    /// The pod that it follows.
    pub upstream: String,
}

/// For how long a replica has heard nothing from whom it follows, also across receivers that came and went.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct UpstreamSilence {
    /// The pod that it follows.
    pub upstream: String,
    /// Milliseconds on the replica's clock; counted from when it began to follow where it heard nothing since.
    pub ms: u64,
}

/// A standby as the primary sees it in `pg_stat_replication`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Standby {
    /// The member in its `application_name`.
    pub member: MemberId,
    /// The term in it: the one that the member had on disk when it connected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub term: Option<Term>,
    /// `state`: `streaming` when it keeps up.
    pub state: String,
    /// `flush_lsn`.
    pub flush_lsn: Lsn,
    /// `replay_lsn`.
    pub replay_lsn: Lsn,
}

/// What the primary made of the register's voters.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AppliedQuorum {
    /// The voters in `synchronous_standby_names` as PostgreSQL runs with it.
    pub voters: Vec<MemberId>,
    /// How many of them a commit waits for.
    pub acks: u32,
    /// W of these voters have flushed everything that was acknowledged before the change took effect.
    pub barrier_passed: bool,
}

/// How a replica's data directory was made, and why so.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SourceReport {
    /// Where the data came from.
    pub source: DataSource,
    /// The backup's id, or the pod that was copied from.
    pub from: String,
    /// One sentence with the numbers of the decision.
    pub reason: String,
    /// For a cluster that was made of data from elsewhere: what is other than there, one sentence each.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub differences: Vec<String>,
    /// WAL to replay after the copy, in bytes, where it was known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wal_bytes: Option<u64>,
    /// Size of the copy in bytes, where it was known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub copy_bytes: Option<u64>,
    /// How long it took, in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub took_ms: Option<u64>,
    /// After a recovery to a target: the commit time of the last transaction that was replayed, as PostgreSQL says it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_transaction: Option<String>,
}

/// Bytes done of a long-running copy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CopyProgress {
    /// Bytes of the data directory that went through.
    pub bytes_done: u64,
    /// The estimate of all bytes, when known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes_total: Option<u64>,
}

/// The file system of a volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct VolumeRoom {
    /// All bytes.
    pub size: u64,
    /// Bytes that PostgreSQL may still write.
    pub free: u64,
    /// Unused bytes that only root may write.
    #[serde(default)]
    pub reserved: u64,
}

impl VolumeRoom {
    /// As `df` shows it: without the reserved bytes, and rounded up.
    #[must_use]
    pub fn used_percent(self) -> Option<u64> {
        let usable = self.size.checked_sub(self.reserved).filter(|usable| *usable > 0)?;
        Some(usable.saturating_sub(self.free).saturating_mul(100).div_ceil(usable))
    }
}

/// Clients that were refused for coming without TLS.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PlainRefusals {
    /// How many.
    pub count: u64,
    /// The last one, in PostgreSQL's words: host, user and database.
    pub last: String,
}

impl PlainRefusals {
    /// There was none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }
}

/// `GET /v1/status` of an agent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct InstanceStatus {
    /// The pod's name.
    pub pod: String,
    /// The pod's UID.
    pub pod_uid: String,
    /// Chosen at this start of the agent.
    pub boot_nonce: String,
    /// The agent's release, for [`Self::is_agent_outdated`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agent_version: Option<String>,
    /// The data directory; none while there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub member: Option<MemberId>,
    /// The agent has looked at its volume and found no complete data directory. That does not prove that the volume is empty.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_no_data: bool,
    /// What its volume holds. Decisions use [`Self::volume_content`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub content: Option<VolumeContent>,
    /// A folder beside its data directory that may hold commits which exist nowhere else.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kept_folder: Option<String>,
    /// The restores that its volume remembers; none until it has read them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub used_restores: Option<UsedRestores>,
    /// [`super::InstanceConfig::revision`] of what it works with; none until it has read one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub config: Option<String>,
    /// What it is doing.
    pub phase: Phase,
    /// For a person: what it waits for or what failed. Empty when there is nothing to say.
    #[serde(default)]
    pub message: String,
    /// The database system identifier.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub system_id: Option<String>,
    /// PostgreSQL's version as `server_version_num`, 170011 for 17.11.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server_version: Option<u32>,
    /// PostgreSQL answered the last probe, or was seen at work during a [`Health::lockout`].
    pub postgres_up: bool,
    /// Its disk or its PostgreSQL is slow, or was slow a moment ago.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub slowness: Option<Slowness>,
    /// On a replica: it serves no reads. Either it was the primary a moment ago and a node may still lead to it, or it has a [`Health::lockout`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub refuses_clients: bool,
    /// The agent was told to end. It neither seals nor takes up a term any more.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_ending: bool,
    /// Not in recovery: it takes writes.
    pub is_primary: bool,
    /// The highest term that this data directory has followed or led.
    pub term: Term,
    /// The promise: it does not follow a term below this one.
    pub sealed_term: Term,
    /// The timeline and its ancestors.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub history: Option<TimelineHistory>,
    /// Primary: flushed. Replica: the larger of received-and-flushed and replayed.
    #[serde(default)]
    pub received_lsn: Lsn,
    /// Replica: replayed. Primary: the same as `received_lsn`.
    #[serde(default)]
    pub replayed_lsn: Lsn,
    /// The WAL receiver, on a replica that has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub receiver: Option<Receiver>,
    /// On a replica that follows somebody: for how long it has heard nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub silence: Option<UpstreamSilence>,
    /// The standbys, on the primary.
    #[serde(default)]
    pub standbys: Vec<Standby>,
    /// The synchronous settings, on the primary.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub applied_quorum: Option<AppliedQuorum>,
    /// How the data directory was made by this agent; none if it was there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<SourceReport>,
    /// If `source` is a recovery: the timeline that began where it ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_timeline: Option<TimelineId>,
    /// Progress of a running restore or clone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub progress: Option<CopyProgress>,
    /// What PostgreSQL has been doing for more than a moment.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub work: Option<Work>,
    /// The archiver, on the primary.
    #[serde(default)]
    pub archive: ArchiveStatus,
    /// Faults that clients notice although PostgreSQL runs.
    #[serde(default)]
    pub health: Health,
    /// The failsafe acknowledgement in force, which rules out a failover against the holder; none once it has run out.
    #[serde(default, rename = "vouch", skip_serializing_if = "Option::is_none")]
    pub failsafe_ack: Option<FailsafeAck>,
    /// On a primary: clients are let in. A restarted or promoted primary waits with that until W voters have what it
    /// had at that moment.
    #[serde(default)]
    pub admits_clients: bool,
    /// On a primary: commits that were acknowledged although their wait for replicas was cancelled, since the server
    /// started.
    #[serde(default)]
    pub cancelled_waits: u64,
    /// Parameters that take effect with the server's next start.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pending_restart: Vec<String>,
    /// Parameters that the server has higher than its configuration says: a standby must have them as high as its primary, and keeps them
    /// when it is promoted. The primary's next start lowers them there, and then a restart of each standby.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub raised_parameters: Vec<String>,
    /// The user's parameters that PostgreSQL does not take, each with its reason; the server runs with what it took before, or without.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub refused_parameters: Vec<String>,
    /// Databases whose text was sorted by another version of their collation than the image has, with both versions; none
    /// while that is not known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stale_collations: Option<Vec<String>>,
    /// How the image sorts text, for each database and each collation that is used in it. Instances that sort alike have equal values.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub sort_orders: BTreeMap<String, String>,
    /// Set if its data directory was made by pg_upgrade.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upgraded: Option<UpgradeReport>,
    /// On a primary: databases that nobody can open, with the locale that the image lacks; none while that is not known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub closed_databases: Option<Vec<String>>,
    /// On a primary: roles that can't log in, since their password is stored as MD5; none while that is not known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub closed_roles: Option<Vec<String>>,
    /// Parameters that ALTER SYSTEM has set: they end with the next start or change of role.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub altered_parameters: Vec<String>,
    /// Little is free on the volume: writes fail soon, or do already. Stays until there is ample room.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub volume_nearly_full: bool,
    /// The file system of its volume; none while that is not known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub volume: Option<VolumeRoom>,
    /// That of its volume for WAL, where there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wal_volume: Option<VolumeRoom>,
    /// On a primary: its logical replication slots.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub logical_slots: Vec<String>,
    /// Clients that came without TLS and were refused, since the server started.
    #[serde(default, skip_serializing_if = "PlainRefusals::is_empty")]
    pub plain_refusals: PlainRefusals,
    /// On a primary: roles and databases that have a `synchronous_commit` of their own which waits for no replica's disk; none while
    /// that is not known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub weak_commits: Option<Vec<String>>,
    /// What an earlier primary had beyond the history, and where it is kept.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub divergent: Option<DivergentTail>,
    /// The tails before that one which are still reported or still on the volume, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier_divergent: Vec<DivergentTail>,
    /// When the kubelet last changed a mounted Secret of the cluster, in Unix milliseconds. The operator then reads them again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secrets_changed_at_ms: Option<i64>,
    /// Set on an instance of a standby cluster, and on a volume that such an instance has left.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub follower: Option<FollowerStatus>,
    /// What it has found out for `spec.backup.restoreOnCreate`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resume: Option<ResumeStatus>,
    /// The answer to [`super::InstanceConfig::former_token`], once the agent has asked the archive.
    #[serde(rename = "tokenFate", default, skip_serializing_if = "Option::is_none")]
    pub token_state: Option<TokenState>,
    /// It refuses clients because of [`super::InstanceConfig::awaits_masking`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub awaits_masking: bool,
    /// [`Self::digest`] as the agent computes it, for `POST /v1/changes`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub digest: Option<u64>,
}

impl InstanceStatus {
    /// A database or collation that this instance sorts differently than the primary, whose indexes it has.
    #[must_use]
    pub fn find_other_order(&self, primary: &Self) -> Option<String> {
        let is_stale_there = |stale: &&String| primary.stale_collations.iter().flatten().any(|other| other == *stale);
        let stale = self.stale_collations.iter().flatten().find(|stale| !is_stale_there(stale));
        let other = self.health.other_processor.as_ref().filter(|_| primary.health.other_processor.is_none());
        let other = other.map(|it| format!("{} (made on {}, now {})", it.databases.join(", "), it.made_on, it.now));
        stale.cloned().or(other).or_else(|| {
            self.sort_orders.iter().find_map(|(name, now)| {
                let made = primary.sort_orders.get(name).filter(|made| *made != now)?;
                Some(format!("{name} (made with {made}, now {now})"))
            })
        })
    }
}
