//! The register: what the whole cluster must agree on, kept in one Lease and changed only by compare-and-swap.
//!
//! The operator is the only one to change who is primary; the holder only renews, releases, and reports on a restore
//! in place. Both read it with a quorum GET before they decide.

use std::{fmt, net::IpAddr};

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::{
    agent_api::{RecoveryTarget, SlowPart},
    cluster::{mark::WalMark, proofs::ProvenEnd, rollback::Rollback, state::RoleState, used_restores::UsedRestores},
    postgres::{demotion_token::DemotionToken, lsn::Lsn, timeline::TimelineId},
};

/// Annotation of the Lease that holds the [`Register`] as JSON.
pub const REGISTER_ANNOTATION: &str = "pgherd.dev/register";

/// Annotation of the Lease with the primary's last flushed LSN, written with each renewal.
pub const LSN_ANNOTATION: &str = "pgherd.dev/lsn";

/// Annotation of the Lease with the LSN that the primary is not expected to pass before it is fenced, should it not be heard
/// again; written with each renewal.
pub const LSN_LIMIT_ANNOTATION: &str = "pgherd.dev/lsn-limit";

/// How far a primary is, as it writes it beside the register.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Position {
    /// What it has flushed.
    pub flushed: Lsn,
    /// How far it may come without another renewal, by [`crate::cluster::wal_rate`].
    pub limit: Lsn,
    /// What no primary may lack. It can be missing, or be of an earlier term.
    pub mark: Option<WalMark>,
}

impl Position {
    /// The end of the WAL of a server that is down.
    #[must_use]
    pub fn end(lsn: Lsn) -> Self {
        Self { flushed: lsn, limit: lsn, mark: None }
    }
}

/// A promotion counter: one more at each promotion, never reused. 0 stands for "none yet".
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Term(pub u64);

impl Term {
    /// The term after this one.
    #[must_use]
    pub fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

impl fmt::Display for Term {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A data directory's identity: a UUID kept in PGDATA and used in the `application_name` of its WAL receiver. A re-cloned
/// replica has forgotten what it acknowledged, therefore it is a new member.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct MemberId(pub String);

impl MemberId {
    /// The id that a copy of this member takes in `pod`, if a register is made from volumes of which several have this id.
    #[must_use]
    pub fn of_copy(&self, pod: &str, seal_term: Term) -> Self {
        Self(hex::encode(&Sha256::digest(format!("{self}/{pod}/{seal_term}"))[..16]))
    }
}

impl fmt::Display for MemberId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Who holds the primary role.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Holder {
    /// The pod's name.
    pub pod: String,
    /// The pod's UID: a pod made again under the same name is somebody else.
    pub pod_uid: String,
    /// Chosen at each start of the agent; empty until the named agent has taken the role up.
    #[serde(default)]
    pub boot_nonce: String,
    /// The pod's IP, so that whoever follows it needs no DNS: of what fails together with a primary's node, DNS is often a
    /// part. Its name is verified all the same. None where it is not known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<IpAddr>,
    /// The member that was chosen; empty while a new cluster is being bootstrapped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub member: Option<MemberId>,
}

/// A replica whose flush may acknowledge a commit, and which may stand for election.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Voter {
    /// The data directory.
    pub member: MemberId,
    /// The pod that runs it.
    pub pod: String,
}

/// A set of voters and how many of them must flush a commit before it is acknowledged.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct VoterSet {
    /// The voters, sorted; their number is N.
    pub voters: Vec<Voter>,
    /// W: 0 means that a commit waits for nobody (`Off`). With W above the number of voters, commits wait.
    pub acks: u32,
}

impl VoterSet {
    /// No commit can be acknowledged until the set gets a further voter.
    #[must_use]
    pub fn lacks_voters(&self) -> bool {
        self.voters.len() < self.acks as usize
    }
}

/// Everything that must agree, in one object.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Register {
    /// The current term.
    pub term: Term,
    /// Voters promised not to follow any term below this one; above `term` while a failover is under way.
    pub seal_term: Term,
    /// Who is primary in `term`. None only before the cluster was bootstrapped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub holder: Option<Holder>,
    /// The holder said that its PostgreSQL is down and will not come back by itself in this term.
    #[serde(default)]
    pub released: bool,
    /// Where the holder's last record, the shutdown checkpoint, begins. Written with `released`, and only after a clean stop: the position
    /// beside the register may be that of the last renewal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shutdown_lsn: Option<Lsn>,
    /// The holder has released the Lease because its data did not pass the gate. Only an election may give it the role again.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_doubted: bool,
    /// The last decision about which data counts; see [`Self::known_mark`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mark: Option<WalMark>,
    /// The timeline that the holder writes, once it is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeline: Option<TimelineId>,
    /// The database system identifier, set once by bootstrap. A cluster that has one is never initialised again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub system_id: Option<String>,
    /// The committed voters and W.
    #[serde(default)]
    pub quorum: VoterSet,
    /// A change of `quorum` that has begun: the primary already applies it, and until a barrier LSN was flushed by
    /// the new voters an election must satisfy both.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pending: Option<VoterSet>,
    /// The primary before the holder. It has every commit that `quorum` acknowledged, so its seal proves that set as well as the
    /// voters' seals do. It is set by a claim, and removed with the first change of the voters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub predecessor: Option<Voter>,
    /// The holder says that nothing advances on it. Each renewal updates this, or removes it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stall: Option<PrimaryStall>,
    /// How the last terms began, oldest first: tells timelines of the same number apart.
    #[serde(default, rename = "forks", skip_serializing_if = "Vec::is_empty")]
    pub promotions: Vec<Promotion>,
    /// What the last elections have proven about the timelines that they left, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub proven_ends: Vec<ProvenEnd>,
    /// The highest timeline that an earlier term has written or may have written, if the holder's data does not have that one. The holder's
    /// promotion takes a higher number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub highest_timeline: Option<TimelineId>,
    /// The holder is asked to stop and release, because the role is to move on purpose. Gone with the next claim.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub handover: Option<Handover>,
    /// The failover that is under way, or just ended, for the record; any replica of the operator can complete it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failover: Option<FailoverNote>,
    /// The last restore in place that was asked for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore: Option<RestoreEntry>,
    /// The restore in place that was completed before that one. It still counts if that one is rolled back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub earlier_restore: Option<CompletedRestore>,
    /// The ids of earlier restores in place. [`Self::list_used_restores`] has all that the register knows.
    #[serde(default, skip_serializing_if = "UsedRestores::is_empty")]
    pub used_restores: UsedRestores,
    /// The last major upgrade in place that was begun.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upgrade: Option<UpgradeEntry>,
}

/// A primary on which nothing advances; see [`crate::cluster::slowness`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PrimaryStall {
    /// What does not respond.
    pub part: SlowPart,
    /// For how many milliseconds nothing had advanced at the last renewal.
    pub ms: u64,
    /// The operator has found a healthy successor: the holder is to kill PostgreSQL and release the Lease.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_confirmed: bool,
}

/// A major upgrade in place.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct UpgradeEntry {
    /// The major version of PostgreSQL that the data is brought to.
    pub version: u32,
    /// The term that begins with the upgraded data; None while the holder has yet to stop.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub term: Option<Term>,
    /// What the system identifier was. None until the data is upgraded; from then on what has it is of before.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub former_system_id: Option<String>,
    /// The replica that keeps the data of before, until somebody accepts the upgrade. A rollback needs it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kept: Option<Voter>,
    /// That way is taken: the holder is to stop.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub goes_back: bool,
}

/// A restore in place that was asked for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RestoreEntry {
    /// `spec.restore.id`.
    pub id: String,
    /// What is to be done. None where the id stood in the spec before there was a register: nothing is done for it, since it
    /// may be from a manifest of long ago. Also None once the restore was given up.
    #[serde(rename = "order", default, skip_serializing_if = "Option::is_none")]
    pub checked: Option<CheckedRestore>,
    /// The rollback to the data from before the restore. None before the primary has stopped, and once the restored data may serve.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollback: Option<Box<Rollback>>,
}

/// A restore in place whose data has served.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CompletedRestore {
    /// `spec.restore.id`.
    pub id: String,
    /// The term that began with the restored data.
    pub term: Term,
    /// The restored data has a timeline above this one.
    pub left_timeline: TimelineId,
}

/// A restore in place that can be carried out, as an instance has found.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CheckedRestore {
    /// The backup.
    pub backup_id: String,
    /// Where recovery stops.
    pub target: RecoveryTarget,
    /// Whose history recovery follows.
    pub timeline: TimelineId,
    /// The term that begins with the restored data instead of a promotion; None while the holder has yet to stop.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub term: Option<Term>,
}

/// A planned change of the holder: it checkpoints, stops PostgreSQL (fast) and releases; then the usual way follows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Handover {
    /// The pod that is preferred among those that are level; None for whoever is best. It is the holder's own pod for a
    /// [restart in place](crate::cluster::restart).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub target: Option<String>,
    /// Why, for people: `switchover requested`, `node kn2 is being drained`.
    pub reason: String,
    /// Set if nobody is to follow the holder, because a standby takes over.
    #[serde(rename = "retirement", default, skip_serializing_if = "Option::is_none")]
    pub demotion: Option<Demotion>,
}

/// Makes a handover the last one of its cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Demotion {
    /// Written by the holder, once it has stopped cleanly and the archive has all earlier WAL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<DemotionToken>,
}

/// The one record of a failover: what any replica of the operator needs to go on with it, and what the status tells once it is complete.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct FailoverNote {
    /// The old primary's pod.
    pub from: String,
    /// Why it was given up.
    pub reason: String,
    /// From the first sign to the suspicion, in milliseconds.
    pub detect_ms: u64,
    /// When sealing began, in milliseconds since the Unix epoch. The only decision that uses it is how long the former primary is awaited.
    pub began_at_ms: i64,
    /// When the winner was written into the register, for the record only; None before.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub claimed_at_ms: Option<i64>,
    /// What kind of failover it is, for metrics.
    #[serde(default)]
    pub kind: FailoverKind,
    /// Who stood, once the winner was written; at most ten.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub candidates: Vec<CandidateVerdict>,
    /// Bytes that may be lost, once the winner was written; None while, or because, nobody can tell.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub possible_loss_bytes: Option<u64>,
    /// The winner is the holder of before, whose claim had come to nothing: nobody else could be chosen.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub again: bool,
    /// A kubelet was starting the old primary again when sealing began, so that primary is expected back.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_restarting: bool,
}

/// What set a failover off.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum FailoverKind {
    /// The holder said that its PostgreSQL is down.
    Released,
    /// The Lease was not renewed.
    LeaseExpired,
    /// Nobody hears the holder.
    Silent,
    /// The holder's pod is gone.
    PodGone,
    /// A planned change of the holder.
    Switchover,
    /// Somebody promoted an instance by hand while no quorum could be had.
    Forced,
    /// Not known any more.
    #[default]
    Unknown,
}

impl FailoverKind {
    /// All of them.
    pub const ALL: [Self; 7] = [
        Self::Released,
        Self::LeaseExpired,
        Self::Silent,
        Self::PodGone,
        Self::Switchover,
        Self::Forced,
        Self::Unknown,
    ];
}

/// What became of one candidate, for people (`status.lastFailover.candidates`).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CandidateVerdict {
    /// Its pod.
    pub pod: String,
    /// The timeline it is on; None when it did not answer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeline: Option<TimelineId>,
    /// How far its WAL reaches; None when it did not answer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lsn: Option<Lsn>,
    /// Pages of its data directory had failed their checksum.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_damaged: bool,
    /// One sentence.
    pub why: String,
}

/// How a term began: what its holder was on when it was chosen. Its own timeline has a higher number than that.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Promotion {
    /// The term that began.
    pub term: Term,
    /// The highest term that the holder had followed or led before.
    pub parent_term: Term,
    /// The newest timeline that it held WAL of.
    pub parent_timeline: TimelineId,
}

impl Register {
    /// The set that the primary must apply: the pending one, if there is one.
    #[must_use]
    pub fn quorum_to_apply(&self) -> &VoterSet {
        self.pending.as_ref().unwrap_or(&self.quorum)
    }

    /// Whether commits are acknowledged without the present holder once one of the voters has taken its place: then nobody
    /// waits for it to come back as a standby. `may_write_alone` says that the successor does without the voters that it lacks. A
    /// holder that restarts in place has no successor.
    #[must_use]
    pub fn can_spare_holder(&self, may_write_alone: bool) -> bool {
        let needed = |set: &VoterSet| if may_write_alone { 0 } else { set.acks as usize };
        !self.awaits_restart() && self.sets().all(|set| set.voters.len() > needed(set))
    }

    /// The holder has begun its term. It writes its boot nonce before it starts or promotes PostgreSQL.
    #[must_use]
    pub fn is_taken_up(&self) -> bool {
        self.holder.as_ref().is_some_and(|holder| !holder.boot_nonce.is_empty())
    }

    /// The sets in force: the committed one, and the pending one while there is one.
    pub fn sets(&self) -> impl Iterator<Item = &VoterSet> {
        [Some(&self.quorum), self.pending.as_ref()].into_iter().flatten()
    }

    /// The sets in force that an election by quorum has to prove: where W is 0, no commit waited for anybody.
    pub fn sets_to_prove(&self) -> impl Iterator<Item = &VoterSet> {
        self.sets().filter(|set| set.acks > 0)
    }

    /// In none of the sets in force a commit is acknowledged by the holder alone.
    #[must_use]
    pub fn every_commit_waits(&self) -> bool {
        self.sets().all(|set| set.acks > 0)
    }

    /// This member was chosen for the present term.
    #[must_use]
    pub fn is_holder(&self, member: &MemberId) -> bool {
        self.holder.as_ref().and_then(|holder| holder.member.as_ref()) == Some(member)
    }

    /// The holder's member and pod. None until the register knows that member.
    #[must_use]
    pub fn holder_as_voter(&self) -> Option<Voter> {
        let holder = self.holder.as_ref()?;
        Some(Voter { member: holder.member.clone()?, pod: holder.pod.clone() })
    }

    /// The holder has stopped cleanly, and a member that followed `term` and has WAL up to `lsn` on `timeline` has all that it wrote.
    #[must_use]
    pub fn reaches_shutdown(&self, term: Term, timeline: TimelineId, lsn: Lsn) -> bool {
        let is_on_history = term == self.term && self.timeline == Some(timeline);
        self.released && is_on_history && self.shutdown_lsn.is_some_and(|last_record| lsn > last_record)
    }

    /// The register was lost, and this one was made from what the volumes hold. It remembers no election and no position.
    #[must_use]
    pub fn is_rebuilt(&self) -> bool {
        self.holder.as_ref().is_some_and(|holder| holder.pod_uid.is_empty() && holder.member.is_none())
    }

    /// A primary has stopped cleanly, and nothing else is planned for its data. It has no voters, or restarts in place. The same data
    /// may go on without a recovery, which would empty its unlogged tables.
    #[must_use]
    pub fn can_continue(&self) -> bool {
        let has_stopped = self.state() == RoleState::Released && self.shutdown_lsn.is_some() && self.timeline.is_some();
        let is_planned = self.awaits_restore() || self.awaits_upgrade() || self.demotion().is_some();
        has_stopped && !is_planned && (self.awaits_restart() || self.sets().all(|set| set.voters.is_empty()))
    }

    /// W of the stricter of the sets in force.
    #[must_use]
    pub fn strictest_acks(&self) -> u32 {
        self.sets().map(|set| set.acks).max().unwrap_or(0)
    }

    /// What the holder of this term has to restore before it serves, or has restored.
    #[must_use]
    pub fn restore_of_term(&self) -> Option<&CheckedRestore> {
        self.restore.as_ref()?.checked.as_ref().filter(|checked| checked.term == Some(self.term))
    }

    /// The holder is to stop, because what it holds is about to be replaced.
    #[must_use]
    pub fn awaits_restore(&self) -> bool {
        self.restore.as_ref().and_then(|entry| entry.checked.as_ref()).is_some_and(|checked| checked.term.is_none())
    }

    /// The stall for which the holder is given up.
    #[must_use]
    pub fn confirmed_stall(&self) -> Option<PrimaryStall> {
        self.stall.filter(|stall| stall.is_confirmed)
    }

    /// True while a failover has sealed the voters but nobody has claimed the next term.
    #[must_use]
    pub fn is_sealing(&self) -> bool {
        self.seal_term > self.term
    }
}

/// `spec.holderIdentity` of the Lease: `pod/uid/nonce`.
#[must_use]
pub fn holder_identity(holder: &Holder) -> String {
    format!("{}/{}/{}", holder.pod, holder.pod_uid, holder.boot_nonce)
}

/// A Lease as it was read, without Kubernetes types.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaseView {
    /// The parsed register.
    pub register: Register,
    /// The Lease's resourceVersion: any renewal changes it. Compared for equality only.
    pub version: String,
    /// The primary's last position that it wrote.
    pub position: Position,
}
