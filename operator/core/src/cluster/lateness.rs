//! Finds the replicas that are connected, but take too long to flush the primary's WAL. Commits that waited for such a replica would stand
//! still, whether its node is lost, its disk stalls or its link is slow. The primary measures this. Pure.

use std::collections::BTreeMap;

use super::register::MemberId;
use crate::{agent_api::Standby, postgres::lsn::Lsn};

/// A replica is late if it has not flushed WAL that the primary flushed so many milliseconds ago.
pub const LATE_MS: u64 = 3_000;
/// A longer gap between two samples counts as so many milliseconds, because the primary itself may have stood still.
const LONGEST_STEP_MS: u64 = 1_000;

/// A replica that lacks WAL is remembered for this many milliseconds after its sender has timed out, so that no
/// reconcile of the operator misses it.
const REMEMBERED_MS: u64 = 10_000;

/// What one replica has to flush next.
#[derive(Clone, Copy, Debug)]
struct Owed {
    lsn: Lsn,
    /// It had not flushed that position when it was last connected.
    is_open: bool,
    waited_ms: u64,
    /// It stays late until it has flushed a position in time, or has everything.
    is_late: bool,
    connected_at_ms: u64,
}

impl Owed {
    /// The position is still not flushed after so many more milliseconds.
    fn after(self, step_ms: u64) -> Self {
        let waited_ms = self.waited_ms + step_ms;
        Self { waited_ms, is_late: self.is_late || waited_ms >= LATE_MS, ..self }
    }
}

/// Follows each connected replica from sample to sample.
#[derive(Clone, Debug, Default)]
pub struct LatenessMeter {
    last_ms: u64,
    owed: BTreeMap<MemberId, Owed>,
}

impl LatenessMeter {
    /// Takes in a sample of a primary that has `flushed` at `at_ms` of a monotonic clock, and returns the replicas that are late.
    pub fn note(&mut self, at_ms: u64, flushed: Lsn, standbys: &[Standby]) -> Vec<MemberId> {
        let step_ms = at_ms.saturating_sub(std::mem::replace(&mut self.last_ms, at_ms)).min(LONGEST_STEP_MS);
        let mut reached = BTreeMap::<&MemberId, Lsn>::new();
        // A backup is among the standbys too, but it names no term. A replica that has connected again may still have its old sender.
        for standby in standbys.iter().filter(|standby| standby.term.is_some()) {
            let furthest = reached.entry(&standby.member).or_default();
            *furthest = standby.flush_lsn.max(*furthest);
        }
        let next = |member: &MemberId, reached: Lsn| match self.owed.get(member) {
            Some(owed) if reached < owed.lsn && reached < flushed => {
                Owed { connected_at_ms: at_ms, ..owed.after(step_ms) }
            }
            known => {
                let is_late = reached < flushed && known.is_some_and(|owed| owed.waited_ms >= LATE_MS);
                Owed { lsn: flushed, is_open: reached < flushed, waited_ms: 0, is_late, connected_at_ms: at_ms }
            }
        };
        let connected: Vec<_> =
            reached.into_iter().map(|(member, reached)| (member.clone(), next(member, reached))).collect();
        // The count goes on after a sender has timed out. The replica would otherwise get the time of a missing one on top.
        self.owed.retain(|_, owed| {
            *owed = owed.after(if owed.is_open { step_ms } else { 0 });
            owed.is_open && at_ms.saturating_sub(owed.connected_at_ms) < REMEMBERED_MS
        });
        self.owed.extend(connected);
        self.owed.iter().filter(|(_, owed)| owed.is_late).map(|(member, _)| member.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::register::Term;

    /// The seconds at which the replica is late. `positions` gives the primary's position and the replica's at each second. A replica at 0 is not connected.
    fn list_late(seconds: impl IntoIterator<Item = u64>, positions: impl Fn(u64) -> (u64, u64)) -> Vec<u64> {
        let mut meter = LatenessMeter::default();
        let is_late = |second: &u64| {
            let (flushed, reached) = positions(*second);
            let (member, term, flush_lsn) = (MemberId("m".into()), Some(Term(1)), Lsn(reached));
            let standby = Standby { member, term, state: "streaming".into(), flush_lsn, replay_lsn: Lsn(0) };
            let standbys = Vec::from_iter((reached > 0).then_some(standby));
            !meter.note(second * 1_000, Lsn(flushed), &standbys).is_empty()
        };
        seconds.into_iter().filter(is_late).collect()
    }

    #[test]
    fn a_replica_that_is_idle_or_trails_by_two_seconds_is_never_late() {
        assert_eq!(list_late(10..30, |_| (7, 7)), [0; 0]);
        assert_eq!(list_late(10..30, |second| (second, second - 2)), [0; 0]);
    }

    #[test]
    fn a_replica_that_stands_still_is_late_after_three_seconds_and_until_it_has_caught_up() {
        assert_eq!(list_late(1..12, |second| (second, if (3..9).contains(&second) { 2 } else { second })), [6, 7, 8]);
    }

    #[test]
    fn a_replica_that_advances_far_behind_stays_late() {
        assert_eq!(list_late(10..40, |second| (second, second - 6)), Vec::from_iter(13..40));
    }

    #[test]
    fn a_late_replica_is_remembered_for_ten_seconds_after_its_sender_has_ended() {
        assert_eq!(list_late(2..30, |second| (second, u64::from(second < 7))), Vec::from_iter(5..16));
    }

    #[test]
    fn a_replica_whose_sender_ends_before_it_is_late_gets_no_new_time() {
        assert_eq!(list_late(2..9, |second| (second, u64::from(second < 4))), [5, 6, 7, 8]);
        assert_eq!(list_late(2..9, |second| (1, u64::from(second < 4))), [0; 0], "it had all WAL");
    }

    #[test]
    fn a_pause_of_the_primary_makes_no_replica_late() {
        assert_eq!(list_late([1, 2, 60, 61], |second| (9, if second > 60 { 9 } else { 8 })), [0; 0]);
    }
}
