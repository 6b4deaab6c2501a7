//! What a reconcile is to do.

use pgherd_core::cluster::{
    election::ElectionBlocker,
    failover::Step,
    register::{CandidateVerdict, Register, Voter, VoterSet},
    slowness::StallVerdict,
};
use pgherd_crds::Reason;

use super::{
    RoleChange,
    changes::{PlannedAction, PlannedChanges},
};

/// What is to be done.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Plan {
    /// The StatefulSet's replicas: `instances`, or more while a higher ordinal is the primary or a voter.
    pub replicas: u32,
    /// At most one step that changes the register.
    pub action: Action,
    /// Labels to change.
    pub roles: Vec<RoleChange>,
    /// In mode `Preferred`: the voters and W as they should be now.
    pub voters: Option<VoterSet>,
    /// What comes of planned changes.
    pub changes: PlannedChanges,
    /// What is waited for, for the status.
    pub note: Option<String>,
    /// A failover that can't begin, because nobody else answers.
    pub blocked: Option<Blocked>,
    /// What is done about a primary that reports a stall.
    pub stall_verdict: Option<StallVerdict>,
    /// What somebody has to put right, for the status.
    pub stalled: Option<StalledCondition>,
    /// Look again after this many milliseconds.
    pub requeue_after_ms: u64,
}

impl Plan {
    /// There is nothing to do and nothing to wait for.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        let acts = self.action != Action::Nothing || !self.roles.is_empty() || !self.changes.answers.is_empty();
        !acts && self.note.is_none() && self.blocked.is_none() && self.stall_verdict.is_none() && self.stalled.is_none()
    }
}

/// A step that changes the register.
#[derive(Clone, Debug, Default, PartialEq)]
pub enum Action {
    /// The register is as it should be.
    #[default]
    Nothing,
    /// There is no Lease: make an empty one.
    CreateRegister,
    /// Replace the register as it was seen by this one.
    Change {
        /// The new register.
        register: Box<Register>,
        kind: ChangeKind,
    },
    /// A step of a failover: `Seal`, `CollectSeals`, `Claim` or `Blocked`.
    Failover(Step),
    /// A step of a planned change.
    Planned(PlannedAction),
}

/// What a change of the register is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChangeKind {
    /// The first holder is named.
    Bootstrap,
    /// The follower that was to be promoted is lost, and the register names nobody again.
    GiveUp,
    /// The register was lost and is made again from the instances.
    Rebuild,
    /// The holder's member gets the next term.
    Regrant,
    /// What the holder reports of itself is written down.
    Record,
    /// A change of voters begins, or ends.
    Voters,
    /// A step of a restore in place, of a major upgrade, or of a demotion.
    InPlace,
    /// The holder's stall is confirmed, or that confirmation is taken back.
    Stall,
}

/// A failover that cannot be decided, or can't begin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Blocked {
    pub reason: Reason,
    /// Registered voters' pods that did not seal.
    pub missing: Vec<String>,
    /// One sentence: what is missing, and what would help.
    pub why: String,
    /// Everyone that was looked at.
    pub candidates: Vec<CandidateVerdict>,
}

impl Blocked {
    pub(in crate::postgres_cluster) fn new(
        blocker: ElectionBlocker,
        missing: Vec<Voter>,
        why: String,
        candidates: Vec<CandidateVerdict>,
    ) -> Self {
        let reason = match blocker {
            ElectionBlocker::NobodyAnswers => Reason::NobodyAnswers,
            ElectionBlocker::QuorumMissing => Reason::QuorumMissing,
            ElectionBlocker::FormerPrimaryAwaited => Reason::FormerPrimaryAwaited,
            ElectionBlocker::RestoreWouldBeUndone => Reason::RestoreWouldBeUndone,
            ElectionBlocker::OldData => Reason::OldData,
        };
        Self { reason, missing: missing.into_iter().map(|voter| voter.pod).collect(), why, candidates }
    }
}

/// Something that does not pass by itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StalledCondition {
    pub reason: Reason,
    /// What is wrong, and what would help.
    pub message: String,
}

impl StalledCondition {
    pub(in crate::postgres_cluster) fn new(reason: Reason, message: impl Into<String>) -> Self {
        Self { reason, message: message.into() }
    }
}
