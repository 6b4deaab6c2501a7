//! Tells a replica that lags from one that was absent (I15). While commits wait for no replica, a failover may lose what a streaming
//! replica has not received yet, however much that is. It may not lose what a replica has missed by not streaming. Pure.
//!
//! The primary measures this with a [`StreamMeter`], and writes the result into its [`WalMark`]. An election then compares positions. So the
//! answer does not depend on the state of the former primary, on the memory of an operator, or on a clock of the replica.

use std::{collections::VecDeque, fmt};

use super::{
    mark::WalMark,
    promotions::same_promotion,
    register::{Register, Term},
};
use crate::postgres::{content::Content, lsn::Lsn};

/// A replica still counts as streaming for so many milliseconds after the primary has last seen it.
pub const BRIEF_ABSENCE_MS: u64 = 5_000;
/// A replica is stale once it has not streamed for so many milliseconds, and has missed WAL meanwhile.
pub const LONG_ABSENCE_MS: u64 = 60_000;
/// A longer gap between two looks counts as so many milliseconds. The primary may have been down, and then nobody could stream.
const LONGEST_STEP_MS: u64 = 1_000;

/// For how long a member has missed the primary's WAL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Absence {
    /// It was not streaming at the end, for less than [`LONG_ABSENCE_MS`].
    Brief,
    /// It was not streaming for longer than that.
    Long,
    /// It has no WAL of the last timeline that the Lease knows.
    WholeTerm,
}

impl Absence {
    /// The member needs the missing WAL or a forced failover, even if no instance with that WAL answers.
    #[must_use]
    pub fn is_stale(self) -> bool {
        self != Self::Brief
    }
}

impl fmt::Display for Absence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Brief => "it was not streaming when the primary failed",
            Self::Long => "it has missed more than a minute of the primary's WAL",
            Self::WholeTerm => "it has missed a whole term of another primary",
        })
    }
}

/// Whether a member with this content has every commit that the Lease knows. Other WAL that it lacks, such as checkpoints, does not
/// count. `term` is the highest one that it has followed.
#[must_use]
pub fn has_known_commits(register: &Register, mark: WalMark, term: Term, content: &Content) -> bool {
    let Some((committed, flushed)) = mark.committed.zip(mark.flushed) else { return false };
    let is_of_last_primary = register.timeline.is_none_or(|timeline| timeline == flushed.timeline);
    let is_same_wal = term == Term(0) || same_promotion(register, committed.timeline, term, mark.term) == Some(true);
    is_of_last_primary && is_same_wal && content.reaches(committed)
}

/// How long a replica with this content was absent. `term` is the highest one that it has followed. None if it was streaming, if it has
/// missed no commit that the Lease knows, or if every commit waits for replicas, because a quorum then proves that nothing is lost.
#[must_use]
pub fn find_absence(register: &Register, mark: WalMark, term: Term, content: &Content) -> Option<Absence> {
    if register.every_commit_waits() || has_known_commits(register, mark, term, content) {
        return None;
    }
    let own = content.end().timeline;
    let has_missed_term = mark.flushed.is_some_and(|end| {
        if own == end.timeline {
            // Two promotions can give their timelines the same number. A new copy has followed no term yet.
            term != Term(0) && same_promotion(register, own, term, mark.term) == Some(false)
        } else {
            !content.reaches(end)
        }
    });
    let lacks = |point: Option<_>| point.is_some_and(|point| !content.reaches(point));
    // The register names a new timeline before the first mark does.
    let lacks_timeline = register.timeline.is_some_and(|timeline| timeline != content.history.timeline);
    if has_missed_term {
        Some(Absence::WholeTerm)
    } else if lacks(mark.overdue) {
        Some(Absence::Long)
    } else {
        (lacks(mark.streamed) || lacks_timeline).then_some(Absence::Brief)
    }
}

/// One look of a primary at its replicas.
#[derive(Clone, Copy, Debug)]
pub struct StreamingSample {
    /// The term that it leads.
    pub term: Term,
    /// When it was taken, in milliseconds on a monotonic clock.
    pub at_ms: u64,
    /// The lowest position that the primary and each connected replica have flushed.
    pub flushed_by_all: Lsn,
    /// Nothing advances on the primary, so it is no replica's fault that it does not stream.
    pub is_stalled: bool,
}

/// Remembers what the primary and its connected replicas have all had, over the last minute in which the primary has worked.
#[derive(Clone, Debug, Default)]
pub struct StreamMeter {
    term: Term,
    last_look_ms: Option<u64>,
    /// For how many milliseconds the primary has worked in this term.
    worked_ms: u64,
    /// Each position with `worked_ms` at its time. The oldest is first.
    positions: VecDeque<(u64, Lsn)>,
}

impl StreamMeter {
    /// Takes in a look.
    pub fn note(&mut self, look: StreamingSample) {
        if look.term != self.term {
            *self = Self { term: look.term, ..Self::default() };
        }
        let step_ms = self.last_look_ms.replace(look.at_ms).map_or(0, |last_ms| look.at_ms.saturating_sub(last_ms));
        if look.is_stalled {
            return;
        }
        self.worked_ms += step_ms.min(LONGEST_STEP_MS);
        self.positions.push_back((self.worked_ms, look.flushed_by_all));
        while self.positions.front().is_some_and(|(at_ms, _)| at_ms + LONG_ABSENCE_MS < self.worked_ms) {
            self.positions.pop_front();
        }
    }

    /// A position that every replica has that was connected at any time within the last `window_ms`. None in a term that is younger.
    #[must_use]
    pub fn find_streamed(&self, window_ms: u64) -> Option<Lsn> {
        let begin_ms = self.worked_ms.checked_sub(window_ms)?;
        self.positions.iter().filter(|(at_ms, _)| *at_ms >= begin_ms).map(|(_, position)| *position).min()
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use super::*;

    /// Takes one look in each of these seconds.
    fn watch(meter: &mut StreamMeter, seconds: Range<u64>, is_stalled: bool, flushed_by_all: fn(u64) -> u64) {
        for second in seconds {
            let flushed_by_all = Lsn(flushed_by_all(second));
            meter.note(StreamingSample { term: Term(2), at_ms: second * 1_000, flushed_by_all, is_stalled });
        }
    }

    fn read(meter: &StreamMeter) -> [Option<u64>; 2] {
        [BRIEF_ABSENCE_MS, LONG_ABSENCE_MS].map(|window_ms| meter.find_streamed(window_ms).map(|lsn| lsn.0))
    }

    #[test]
    fn a_replica_that_lags_holds_both_positions_back_until_it_has_been_away_for_their_time() {
        let mut meter = StreamMeter::default();
        watch(&mut meter, 0..600, false, |_| 7);
        watch(&mut meter, 600..605, false, |second| second);
        assert_eq!(read(&meter), [Some(7), Some(7)]);
        watch(&mut meter, 605..660, false, |second| second);
        assert_eq!(read(&meter), [Some(654), Some(7)]);
        watch(&mut meter, 660..661, false, |second| second);
        assert_eq!(read(&meter), [Some(655), Some(600)]);
    }

    #[test]
    fn the_time_in_which_the_primary_is_stalled_or_down_does_not_count() {
        let mut meter = StreamMeter::default();
        watch(&mut meter, 0..100, false, |_| 7);
        watch(&mut meter, 100..400, true, |_| 9);
        watch(&mut meter, 900..902, false, |_| 9);
        assert_eq!(read(&meter), [Some(7), Some(7)]);
    }

    #[test]
    fn a_new_term_forgets_the_positions_because_a_restore_may_have_discarded_them() {
        let mut meter = StreamMeter::default();
        watch(&mut meter, 0..100, false, |_| 7);
        meter.note(StreamingSample { term: Term(3), at_ms: 100_000, flushed_by_all: Lsn(3), is_stalled: false });
        assert_eq!(read(&meter), [None, None]);
    }
}
