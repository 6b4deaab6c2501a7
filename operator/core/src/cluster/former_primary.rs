//! What an election owes to the former primary while commits wait for no replica (I15). It may be the only instance that has the newest
//! commits, so the election waits for it for a bounded time, and passes over it only if it has tried to serve and has failed. Pure.
//!
//! A replica that was streaming never waits for a primary that has only fallen silent, or that can't start: writes must go on. A replica
//! that was absent gets no such benefit, and its wait has no deadline. All that is for mode `Off`. The other modes promote no replica
//! without a proof, so they only ask here whether a person has to act.

use jiff::Timestamp;

use super::{
    absence::{Absence, has_known_commits},
    catch_up::has_every_commit,
    election::{ElectionBlocker, ElectionRules},
    evidence::{explain_force, find_reach_of_commits, find_replica_absence, lacks_only_idle_wal},
    mark::WalMark,
    register::{Register, Term},
    view::ClusterView,
};
use crate::{
    agent_api::{InstanceStatus, Phase, SealReport, SlowPart},
    postgres::content::{Content, WalPoint},
};

/// An election waits for so many milliseconds if its winner is known to lack WAL of the former primary.
pub const CERTAIN_LOSS_WAIT_MS: u64 = 300_000;
/// An election waits for so many milliseconds if nobody can know that, because the former primary did not stop cleanly.
pub const POSSIBLE_LOSS_WAIT_MS: u64 = 60_000;
/// PostgreSQL can't be expected to recover on a volume with fewer free bytes. These are two WAL segments of the default size.
const RECOVERY_BYTES: u64 = 32 << 20;

/// An election that has a winner among those that have answered so far.
#[derive(Clone, Copy, Debug)]
pub(super) struct Undecided<'a> {
    pub(super) view: &'a ClusterView<'a>,
    pub(super) reports: &'a [SealReport],
    pub(super) winner: &'a SealReport,
    pub(super) rules: ElectionRules,
    /// For how many milliseconds this failover has lasted.
    pub(super) waited_ms: u64,
}

impl Undecided<'_> {
    /// Says why the winner is not promoted yet. None if it is.
    ///
    /// A stale winner is never promoted. One that was absent only briefly waits for as long as an instance with newer data answers.
    pub(super) fn find_blocker(&self) -> Option<(ElectionBlocker, String)> {
        let register = self.view.register;
        let mark = register.known_mark(self.rules.last.mark);
        let bounded_wait = self.find_bounded_wait(mark).map(|why| (ElectionBlocker::FormerPrimaryAwaited, why));
        let Some(absence) = find_replica_absence(register, mark, self.winner) else { return bounded_wait };
        let newer = self.find_newer_instance(mark.streamed);
        if !absence.is_stale() && (bounded_wait.is_some() || newer.is_none()) {
            return bounded_wait;
        }
        // Nobody has to act while the former primary is expected back.
        let blocker = bounded_wait.map_or(ElectionBlocker::OldData, |(blocker, _)| blocker);
        Some((blocker, self.explain_absence(absence, newer, mark)))
    }

    /// An instance that answers but has not reported in this election, and that has WAL which the winner lacks. That is the holder, or a
    /// replica that has reached `streamed`.
    fn find_newer_instance(&self, streamed: Option<WalPoint>) -> Option<&InstanceStatus> {
        let register = self.view.register;
        let lacked = streamed.filter(|point| !self.winner.content().reaches(*point));
        let is_newer = |status: &&InstanceStatus| {
            let is_holders = register.holder.as_ref().is_some_and(|holder| holder.pod == status.pod);
            let content = status.history.clone().map(|history| Content { history, lsn: status.received_lsn });
            let has_lacked = content.zip(lacked).is_some_and(|(content, point)| content.reaches(point));
            has_lacked || (is_holders && !has_other_data(register, status))
        };
        let has_reported =
            |pod: &str| self.reports.iter().any(|it| it.pod == pod && it.sealed_term == register.seal_term);
        self.view.pods.values().filter_map(|pod| pod.status).filter(|status| !has_reported(&status.pod)).find(is_newer)
    }

    fn explain_absence(&self, absence: Absence, newer: Option<&InstanceStatus>, mark: WalMark) -> String {
        let (candidate, force) = (&self.winner.pod, explain_force(&self.winner.pod));
        let former = self.view.register.holder.as_ref().map_or("", |holder| holder.pod.as_str());
        let awaited = match newer {
            Some(status) if is_full(status) => format!("{}, whose volume is full, has room to start", status.pod),
            Some(status) => format!("{} can start", status.pod),
            None => format!("the former primary {former} is back with its data"),
        };
        let archive = if self.rules.lacks_store { "" } else { ", or until the WAL archive supplies the newer commits" };
        let loss = self.describe_loss(mark).unwrap_or_default();
        format!(
            "{candidate} takes no writes, because {absence}. The failover waits until {awaited}{archive}. {loss}{force}"
        )
    }

    /// A sentence on what the winner lacks, if the figures are known.
    fn describe_loss(&self, mark: WalMark) -> Option<String> {
        let replayed = self.view.pods.get(self.winner.pod.as_str())?.status?.health.replayed?;
        let count = mark.next_xid?.saturating_sub(replayed.next_xid).max(1);
        let noun = if count == 1 { "transaction" } else { "transactions" };
        Some(format!("A forced failover gives up about {count} {noun} from the time after {:.0}. ", replayed.time))
    }

    /// Says why the winner waits for a former primary that is likely to return. None if it does not, or once the time is over.
    fn find_bounded_wait(&self, mark: WalMark) -> Option<String> {
        let (register, winner) = (self.view.register, self.winner);
        let holder = register.holder.as_ref().filter(|holder| holder.member.is_some())?;
        let is_sealed = |report: &SealReport| report.sealed_term == register.seal_term;
        let has_reported = self.reports.iter().any(|report| register.is_holder(&report.member) && is_sealed(report));
        let is_complete = has_every_commit(register, winner) || lacks_only_idle_wal(register, mark, winner);
        if register.every_commit_waits() || has_reported || is_complete {
            return None;
        }
        let answer = self.view.pods.get(holder.pod.as_str()).and_then(|pod| pod.status);
        if !can_return(register, answer) {
            return None;
        }
        let is_on_other_timeline = register.timeline.is_some_and(|timeline| timeline != winner.history.timeline);
        let lacks_term = is_on_other_timeline && !has_known_commits(register, mark, winner.term, &winner.content());
        let last = self.rules.last;
        let is_behind = lacks_term || find_reach_of_commits(register, last, winner) < last.flushed;
        let is_deleted = self.view.holder_pod().is_none();
        let is_expected = has_given_sign(register, answer) || (is_deleted && is_behind);
        let (bound_ms, lacks, bound) = if is_behind {
            (CERTAIN_LOSS_WAIT_MS, "lacks", "five minutes")
        } else {
            (POSSIBLE_LOSS_WAIT_MS, "may lack", "one minute")
        };
        (is_expected && self.waited_ms < bound_ms).then(|| {
            let (candidate, former) = (&winner.pod, &holder.pod);
            let until = find_deadline(register, bound_ms).map_or_else(|| format!("up to {bound}"), |at| format!("until {at:.0}"));
            format!(
                "the failover waits {until} for the former primary {former}, because {candidate} {lacks} its newest commits. To give \
                 those commits up, force a failover with the annotation pgherd.dev/force-promote={candidate}@{}",
                register.term
            )
        })
    }
}

/// The former primary is likely to return by itself, and has not been awaited for long.
pub(super) fn is_expected_back(view: &ClusterView<'_>, waited_ms: u64) -> bool {
    let register = view.register;
    let answer = register.holder.as_ref().and_then(|holder| view.pods.get(holder.pod.as_str())?.status);
    can_return(register, answer) && has_given_sign(register, answer) && waited_ms < CERTAIN_LOSS_WAIT_MS
}

/// The former primary has not merely fallen silent, as it would on a lost node.
fn has_given_sign(register: &Register, answer: Option<&InstanceStatus>) -> bool {
    answer.is_some() || register.released || register.failover.as_ref().is_some_and(|note| note.is_restarting)
}

/// Says why `candidate`, the best of the replicas, does not succeed a primary that may have written alone.
pub(super) fn explain_lone_commits(former: &str, candidate: &str) -> String {
    format!(
        "{candidate} takes no writes, because the former primary {former} may have commits that no replica has confirmed. The failover \
         waits until {former} is back with its data. {}",
        explain_force(candidate)
    )
}

/// None for a register that was made anew from the volumes, because that one has no note of its failover.
fn find_deadline(register: &Register, bound_ms: u64) -> Option<Timestamp> {
    Timestamp::from_millisecond(register.failover.as_ref()?.began_at_ms.saturating_add_unsigned(bound_ms)).ok()
}

/// Measures for how long a failover has lasted. An operator that takes over in the middle reads the beginning from the register once,
/// and counts on its own monotonic clock from then on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FailoverClock {
    seal_term: Term,
    /// When this operator first saw the failover, on its monotonic clock.
    seen_at_ms: u64,
    /// For how long the failover had lasted by then.
    earlier_ms: u64,
}

impl FailoverClock {
    /// The clock of the failover that is under way. `wall` and `now_ms` are the same moment on the operator's two clocks.
    #[must_use]
    pub fn update(known: Option<Self>, register: &Register, wall: Timestamp, now_ms: u64) -> Option<Self> {
        let since_note =
            register.failover.as_ref().map_or(0, |note| wall.as_millisecond().saturating_sub(note.began_at_ms));
        let new = Self {
            seal_term: register.seal_term,
            seen_at_ms: now_ms,
            earlier_ms: u64::try_from(since_note).unwrap_or(0),
        };
        register.is_sealing().then(|| known.filter(|known| known.seal_term == register.seal_term).unwrap_or(new))
    }

    /// For how many milliseconds the failover has lasted at this time of the monotonic clock.
    #[must_use]
    pub fn elapsed_ms(self, now_ms: u64) -> u64 {
        self.earlier_ms.saturating_add(now_ms.saturating_sub(self.seen_at_ms))
    }
}

/// Nothing shows that the former primary's data is gone, or that PostgreSQL can't start on it.
fn can_return(register: &Register, answer: Option<&InstanceStatus>) -> bool {
    if register.stall.is_some_and(|stall| stall.part != SlowPart::Postgres) {
        return false;
    }
    let Some(status) = answer else { return true };
    let has_slow_disk = status.slowness.is_some_and(|slowness| slowness.part == SlowPart::Disk);
    !has_other_data(register, status) && !has_slow_disk && !is_full(status) && status.phase != Phase::Failed
}

fn has_other_data(register: &Register, status: &InstanceStatus) -> bool {
    status.has_no_data || status.member.as_ref().is_some_and(|member| !register.is_holder(member))
}

fn is_full(status: &InstanceStatus) -> bool {
    status.wal_volume.or(status.volume).is_some_and(|room| room.free < RECOVERY_BYTES)
}

/// If the holder has not become primary in its term, that is no failure of its own. Either its pod was deleted, or it has not begun the
/// term yet, for example because its crash recovery took long. The second excuse holds only once.
pub(super) fn is_holder_excused(view: &ClusterView<'_>) -> bool {
    let register = view.register;
    let had_second_chance = register.failover.as_ref().is_some_and(|note| note.again);
    view.holder_pod().is_none() || !(register.is_taken_up() || had_second_chance)
}
