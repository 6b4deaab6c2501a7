//! The rollback of a restore in place that fails or is withdrawn: the data from before the restore serves again.
//!
//! The safety argument: until the restored data serves, no data directory of the cluster changes. The pod that restores only renames its
//! own, and the replicas have nobody to follow. So the register from before the restore is still true, and [`Rollback::Possible`] keeps it.
//! The restoring agent removes that record by a compare-and-swap before its data may serve, and the operator rolls back by a compare-and-swap
//! too. Only one of the two can succeed.
//!
//! A restore whose register lacks that record can't be rolled back.

use serde::{Deserialize, Serialize};

use super::{
    mark::WalMark,
    register::{Holder, Promotion, Register, RestoreEntry, Term, VoterSet},
    transitions::register_regranted,
    view::ClusterView,
};
use crate::{
    agent_api::InstanceStatus,
    postgres::{lsn::Lsn, timeline::TimelineId},
};

/// A restore is given up after this many failures, or this many interruptions, since it last advanced.
pub const MAX_FAILED_ATTEMPTS: u32 = 3;
/// Failures count only once they have gone on for this long (milliseconds), so that a short outage of the object store ends no restore.
pub const FAILING_MS: u64 = 60_000;
/// The register keeps this many characters of a failure's text.
const FAILURE_CHARS: usize = 1_000;

/// Whether the cluster can return, or has returned, to the data from before a restore.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Rollback {
    /// The restored data has never served.
    Possible {
        /// What the cluster would return to.
        former: Former,
        /// What has gone wrong so far.
        #[serde(rename = "setbacks")]
        failed_attempts: FailedAttempts,
    },
    /// The restore was given up.
    Taken {
        /// What the cluster returns to.
        former: Former,
        /// The term in which the former data is to serve again.
        term: Term,
        /// Why the restore was given up, for people.
        why: String,
    },
}

/// The parts of the register that a restore replaces. See [`Register`] for each field.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Former {
    term: Term,
    holder: Holder,
    shutdown_lsn: Option<Lsn>,
    timeline: Option<TimelineId>,
    quorum: VoterSet,
    pending: Option<VoterSet>,
    promotions: Vec<Promotion>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    mark: Option<WalMark>,
}

/// The attempts at one restore that have come to nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct FailedAttempts {
    /// Attempts that ended with an error.
    pub failures: u32,
    /// Attempts whose agent or pod ended or fell silent.
    pub interruptions: u32,
    /// The newest error.
    pub last_failure: Option<String>,
    /// When the first attempt of this term failed, in milliseconds on the monotonic clock of the holder's node.
    pub failing_since_ms: Option<u64>,
    /// The time from then to the newest failure, in milliseconds.
    pub failing_ms: u64,
    /// The furthest that any attempt has come. A short restore never notes that.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub advance: Option<Advance>,
}

/// The last time that a restore got further than ever. The next attempt continues from there, so earlier failed attempts no longer count.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Advance {
    /// The pod whose volume has that work.
    pub pod: String,
    reached: Milestone,
    /// The failed attempts until then.
    failures: u32,
    interruptions: u32,
}

/// How far a restore has come. A later milestone is greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Milestone {
    /// So many bytes of the backup are written.
    Downloaded(u64),
    /// So many bytes of WAL are replayed.
    Replayed(u64),
}

impl FailedAttempts {
    /// Counts an attempt that failed at `now_ms`.
    pub fn note_failure(&mut self, why: &str, now_ms: u64) {
        self.failures = self.failures.saturating_add(1);
        self.last_failure = Some(why.chars().take(FAILURE_CHARS).collect());
        self.failing_ms = now_ms.saturating_sub(*self.failing_since_ms.get_or_insert(now_ms));
    }

    /// Counts an attempt that was cut off. The next one may run on another node, which has another clock.
    pub fn note_interruption(&mut self) {
        self.interruptions = self.interruptions.saturating_add(1);
        self.failing_since_ms = None;
    }

    /// Notes how far the attempt on `pod` has come.
    pub fn note_progress(&mut self, pod: &str, reached: Milestone) {
        if self.advance.as_ref().is_none_or(|advance| reached > advance.reached) {
            let Self { failures, interruptions, .. } = *self;
            self.advance = Some(Advance { pod: pod.to_owned(), reached, failures, interruptions });
            (self.failing_since_ms, self.failing_ms) = (None, 0);
        }
    }

    /// Why no further attempt should be made; None while one should.
    #[must_use]
    pub fn find_reason_to_give_up(&self) -> Option<String> {
        let Self { failures, interruptions, last_failure, .. } = self;
        let last = last_failure.as_ref().map(|last| format!(". The last error was: {last}")).unwrap_or_default();
        let forgiven = self.advance.as_ref().map_or((0, 0), |advance| (advance.failures, advance.interruptions));
        if failures.saturating_sub(forgiven.0) >= MAX_FAILED_ATTEMPTS && self.failing_ms >= FAILING_MS {
            return Some(format!("it failed {failures} times{last}"));
        }
        (interruptions.saturating_sub(forgiven.1) >= MAX_FAILED_ATTEMPTS)
            .then(|| format!("the pod that restored ended or stopped answering {interruptions} times{last}"))
    }
}

impl Former {
    /// What a restore that begins now could return to. None if the cluster is known to have no data.
    #[must_use]
    pub fn observe(view: &ClusterView<'_>) -> Option<Self> {
        let register = view.register;
        let holder = register.holder.clone().filter(|holder| holder.member.is_some())?;
        let is_empty = |pod: &str| view.pods.get(pod).and_then(|pod| pod.status).is_some_and(|it| it.has_no_data);
        // The holder's volume is not to be judged while it puts back the data from before the last restore.
        let is_lost = is_empty(&holder.pod) && view.pods.keys().all(|pod| is_empty(pod)) && !register.is_rolling_back();
        (!is_lost).then(|| Self {
            term: register.term,
            holder,
            shutdown_lsn: register.shutdown_lsn,
            timeline: register.timeline,
            quorum: register.quorum.clone(),
            pending: register.pending.clone(),
            promotions: register.promotions.clone(),
            mark: Some(register.decided_mark()),
        })
    }

    /// The timeline that was being written before the restore, if that is known.
    #[must_use]
    pub fn timeline(&self) -> Option<TimelineId> {
        self.timeline
    }

    /// The former primary stopped cleanly, and this replica has all of its WAL.
    fn is_complete_on(&self, replica: &InstanceStatus) -> bool {
        let timeline = replica.history.as_ref().map(|history| history.timeline);
        let is_on_history = replica.term == self.term && timeline.is_some() && timeline == self.timeline;
        is_on_history && self.shutdown_lsn.is_some_and(|last_record| replica.received_lsn > last_record)
    }
}

impl Register {
    /// The record of the last restore's rollback, if there is one.
    #[must_use]
    pub fn rollback(&self) -> Option<&Rollback> {
        self.restore.as_ref()?.rollback.as_deref()
    }

    /// A restore was given up, and the former data has not been seen as primary yet.
    #[must_use]
    pub fn is_rolling_back(&self) -> bool {
        let is_of_this_term = matches!(self.rollback(), Some(Rollback::Taken { term, .. }) if *term == self.term);
        is_of_this_term && self.timeline.is_none() && !self.is_sealing()
    }
}

/// The register with changed failed attempts. None if the restore can't be rolled back.
#[must_use]
pub fn register_failed_attempts(register: &Register, change: impl FnOnce(&mut FailedAttempts)) -> Option<Register> {
    let mut next = register.clone();
    let Rollback::Possible { failed_attempts, .. } = next.restore.as_mut()?.rollback.as_deref_mut()? else {
        return None;
    };
    change(failed_attempts);
    Some(next)
}

/// The register in which the restored data may serve. None if no rollback was possible.
#[must_use]
pub fn register_committed(register: &Register) -> Option<Register> {
    let mut next = register.clone();
    next.restore.as_mut()?.rollback.take()?;
    Some(next)
}

/// The register from before the restore `id`, in which the former primary holds the next term. If its pod does not answer, the term is
/// released at once, and an election follows among the former voters.
#[must_use]
pub fn register_rolled_back(view: &ClusterView<'_>, id: &str, former: &Former, why: &str) -> Register {
    let Former { term, holder, timeline, quorum, pending, promotions, mark, .. } = former.clone();
    let answering = view.pods.get(holder.pod.as_str()).filter(|pod| pod.status.is_some());
    let (pod, uid) = (holder.pod.clone(), answering.map_or_else(|| holder.pod_uid.clone(), |pod| pod.uid.to_owned()));
    // Nobody has followed the terms of the restore, so the next one descends from the former term.
    let seal_term = view.register.seal_term.max(view.register.term);
    let before = Register {
        term,
        seal_term,
        holder: Some(holder),
        timeline,
        quorum,
        pending,
        promotions,
        mark,
        ..view.register.clone()
    };
    mark_taken(Register { released: answering.is_none(), ..register_regranted(&before, &pod, &uid) }, id, former, why)
}

fn mark_taken(register: Register, id: &str, former: &Former, why: &str) -> Register {
    let taken = Rollback::Taken { former: former.clone(), term: register.term, why: why.to_owned() };
    Register {
        restore: Some(RestoreEntry { id: id.to_owned(), checked: None, rollback: Some(Box::new(taken)) }),
        ..register
    }
}

/// What a rollback needs when the former primary has not taken up its term.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reinstatement {
    /// The former primary is there again: write this register, which gives it the next term.
    Regrant(Box<Register>),
    /// Wait for this pod. No other instance is known to have every commit.
    Await(String),
}

/// Keeps an election from ending a rollback with a replica that lacks commits, which is possible where commits wait for no replica.
/// None if the usual failover loses nothing. To be asked only while nobody serves.
#[must_use]
pub fn decide_reinstatement(view: &ClusterView<'_>) -> Option<Reinstatement> {
    let register = view.register;
    let (entry, holder) = (register.restore.as_ref()?, register.holder.as_ref()?);
    let Some(Rollback::Taken { former, why, .. }) = register.rollback() else { return None };
    let could_lose = !register.every_commit_waits()
        && view.others().any(|status| status.member.is_some())
        && !view.others().any(|status| former.is_complete_on(status));
    if !register.is_rolling_back() || !could_lose || register.is_doubted {
        return None;
    }
    let pod = view.pods.get(holder.pod.as_str());
    let carrier = pod.filter(|pod| pod.status.is_some_and(|status| status.member == holder.member));
    // The same pod takes up a term that is not released by itself.
    Some(match carrier.filter(|pod| register.released || pod.uid != holder.pod_uid) {
        Some(pod) => {
            let next = register_regranted(register, &holder.pod, pod.uid);
            Reinstatement::Regrant(Box::new(mark_taken(next, &entry.id, former, why)))
        }
        None => Reinstatement::Await(holder.pod.clone()),
    })
}
