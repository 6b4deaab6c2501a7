//! A failover has one record: the note in the register, from which any replica of the operator goes on. Once the winner takes
//! writes and is routed to, the status gets it too.

use jiff::Timestamp;
use pgherd_core::{
    cluster::register::{CandidateVerdict, FailoverKind, Register},
    postgres::content::PAGE_BYTES,
};
use pgherd_crds::v1alpha1::postgres_cluster::{FailoverCandidate, LastFailover};

use super::Execution;
use crate::postgres_cluster::decide::{AwaitedWinner, Memory};

/// A failover that was decided longer ago than this, in milliseconds, before this operator watched it is not put on record any more:
/// its times can't be told.
const RECORDED_WITHIN_MS: i64 = 600_000;

impl Execution<'_> {
    /// Puts the failover on record that made the holder of this register, once that takes writes (`serves`) and is routed to.
    pub(super) fn record_failover(&self, register: &Register, serves: bool, memory: &mut Memory) {
        let known = [&self.cluster.status.last_failover, &memory.last_failover];
        if known.into_iter().flatten().any(|record| record.term >= register.term.0) {
            return;
        }
        let now_ms = self.context.clock.now().wall.as_millisecond();
        memory.awaited_winner = await_winner(register, memory.awaited_winner, serves, now_ms);
        let promoted_at_ms = memory.awaited_winner.and_then(|winner| winner.promoted_at_ms);
        let (Some(promoted_at_ms), true) = (promoted_at_ms, self.is_routed(register)) else { return };
        if let Some(mut record) = build_record(register, promoted_at_ms, now_ms) {
            // The reconciles can't see this, because the holder serves and stops within one of them.
            let served = memory.changes.served_until_ms.take().filter(|(term, _)| term.next() == register.term);
            let pause_ms = served.map(|(_, at_ms)| self.context.clock.now().monotonic_ms.saturating_sub(at_ms));
            record.without_writes_ms = pause_ms.and_then(|ms| i64::try_from(ms).ok());
            self.context.metrics.failover_took(&record);
            memory.last_failover = Some(record);
        }
    }

    /// `<cluster>-rw` leads to the holder, from this reconcile or from before.
    fn is_routed(&self, register: &Register) -> bool {
        let Some(holder) = &register.holder else { return false };
        let label = match self.done.roles.get(&holder.pod) {
            Some(role) => role.as_deref(),
            None => self.observed.pod(&holder.pod).and_then(|pod| pod.role.as_deref()),
        };
        self.done.pins.selects_as_primary(&holder.pod, label)
    }
}

/// The winner that the register names, if its failover is to be put on record.
fn await_winner(register: &Register, known: Option<AwaitedWinner>, serves: bool, now_ms: i64) -> Option<AwaitedWinner> {
    let claimed_at_ms = register.failover.as_ref()?.claimed_at_ms?;
    let known = known.filter(|winner| winner.term == register.term);
    // Another operator's clock may be ahead of this one's.
    let is_recent = now_ms.saturating_sub(claimed_at_ms) < RECORDED_WITHIN_MS;
    let new = || is_recent.then_some(AwaitedWinner { term: register.term, promoted_at_ms: None });
    let winner = known.or_else(new)?;
    Some(AwaitedWinner { promoted_at_ms: winner.promoted_at_ms.or(serves.then_some(now_ms)), ..winner })
}

/// The note for people. Its times are of people's clocks, which are good enough for that.
fn build_record(register: &Register, promoted_at_ms: i64, routed_at_ms: i64) -> Option<LastFailover> {
    let (note, holder) = (register.failover.as_ref()?, register.holder.as_ref()?);
    let claimed_at_ms = note.claimed_at_ms?;
    let span = |from: i64, to: i64| to.saturating_sub(from).max(0);
    let number = |number: u64| i64::try_from(number).unwrap_or(i64::MAX);
    Some(LastFailover {
        from: note.from.clone(),
        to: holder.pod.clone(),
        reason: note.reason.clone(),
        term: register.term.0,
        at: Timestamp::from_millisecond(claimed_at_ms).ok()?.to_string(),
        candidates: note.candidates.iter().map(render_candidate).collect(),
        detect_ms: number(note.detect_ms),
        seal_ms: span(note.began_at_ms, claimed_at_ms),
        promote_ms: span(claimed_at_ms, promoted_at_ms),
        route_ms: span(promoted_at_ms, routed_at_ms),
        possible_loss_bytes: number(note.possible_loss_bytes.unwrap_or(PAGE_BYTES)),
        loss_unknown: note.possible_loss_bytes.is_none().then_some(true),
        forced: (note.kind == FailoverKind::Forced).then_some(true),
        planned: (note.kind == FailoverKind::Switchover).then_some(true),
        ..LastFailover::default()
    })
}

fn render_candidate(verdict: &CandidateVerdict) -> FailoverCandidate {
    FailoverCandidate {
        pod: verdict.pod.clone(),
        timeline: verdict.timeline.map(|timeline| timeline.0),
        lsn: verdict.lsn.map(|lsn| lsn.to_string()),
        why: verdict.why.clone(),
    }
}

#[cfg(test)]
mod tests {
    use pgherd_core::cluster::register::FailoverNote;

    use super::*;
    use crate::postgres_cluster::observe::testing::{held_by_0, voters};

    /// Sealed at 5 s and claimed at 8 s by an operator that may be gone.
    fn claimed() -> Register {
        let note = FailoverNote {
            from: "shop-1".into(),
            reason: "switchover requested".into(),
            detect_ms: 300,
            began_at_ms: 5_000,
            claimed_at_ms: Some(8_000),
            kind: FailoverKind::Switchover,
            possible_loss_bytes: Some(7),
            ..FailoverNote::default()
        };
        Register { failover: Some(note), ..held_by_0(voters(&[1, 2], 1)) }
    }

    #[test]
    fn a_failover_is_recorded_with_its_times_whoever_began_it() {
        let record = build_record(&claimed(), 8_400, 8_500).unwrap();
        assert_eq!((record.detect_ms, record.seal_ms, record.promote_ms, record.route_ms), (300, 3_000, 400, 100));
        assert_eq!((record.from.as_str(), record.to.as_str(), record.term), ("shop-1", "shop-0", 1));
        assert_eq!((record.reason.as_str(), record.possible_loss_bytes), ("switchover requested", 7));
        assert_eq!(record.planned, Some(true));
    }

    #[test]
    fn a_winner_is_awaited_for_as_long_as_it_takes_but_not_taken_up_after_long() {
        let (register, minute) = (claimed(), 60_000);
        let seen = await_winner(&register, None, false, 9_000);
        assert_eq!(seen.unwrap().promoted_at_ms, None);
        let late = await_winner(&register, seen, true, 30 * minute);
        assert_eq!(late.unwrap().promoted_at_ms, Some(30 * minute));
        assert_eq!(await_winner(&register, late, true, 31 * minute), late);
        assert_eq!(await_winner(&register, None, true, 30 * minute), None);
        let sealing = Register { failover: Some(FailoverNote::default()), ..register };
        assert_eq!(await_winner(&sealing, None, true, 9_000), None, "nobody has won yet");
    }
}
