//! What a data directory or an archive holds, told by its WAL alone.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{
    lsn::Lsn,
    timeline::{Relation, TimelineHistory, TimelineId},
};

/// PostgreSQL writes WAL by pages of so many bytes.
pub const PAGE_BYTES: u64 = 8192;
/// The header of a page has at most so many bytes.
const PAGE_HEADER_BYTES: u64 = 40;

/// The end of some WAL on one timeline.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WalPoint {
    /// The timeline that wrote the last byte.
    pub timeline: TimelineId,
    /// Where that WAL ends.
    pub lsn: Lsn,
}

/// All WAL of one history up to a position.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Content {
    /// The newest timeline and its ancestors.
    pub history: TimelineHistory,
    /// Where the WAL ends.
    pub lsn: Lsn,
}

impl WalPoint {
    /// The end of the WAL on `history` before `lsn`.
    #[must_use]
    pub fn on(history: &TimelineHistory, lsn: Lsn) -> Self {
        Self { timeline: history.timeline_at(Lsn(lsn.0.saturating_sub(1))), lsn }
    }

    /// The same for a position up to which a server has flushed. None at the end of a page: only there can a flush end within a
    /// record, which a crash then takes away without any loss.
    #[must_use]
    pub fn of_flush(history: &TimelineHistory, lsn: Lsn) -> Option<Self> {
        (lsn.0 % PAGE_BYTES > PAGE_HEADER_BYTES).then(|| Self::on(history, lsn))
    }

    /// The end of the record before the one that begins at `begin`. The header of a page may lie between the two.
    #[must_use]
    pub fn before_record(timeline: TimelineId, begin: Lsn) -> Self {
        let offset = begin.0 % PAGE_BYTES;
        Self { timeline, lsn: if offset > PAGE_HEADER_BYTES { begin } else { Lsn(begin.0 - offset) } }
    }
}

impl fmt::Display for WalPoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} on timeline {}", self.lsn, self.timeline.0)
    }
}

impl Content {
    /// Where it ends.
    #[must_use]
    pub fn end(&self) -> WalPoint {
        WalPoint::on(&self.history, self.lsn)
    }

    /// It has all WAL up to this point.
    #[must_use]
    pub fn reaches(&self, point: WalPoint) -> bool {
        self.lsn >= point.lsn && self.history.contains(point.timeline, point.lsn)
    }

    /// It has all WAL that the other one has.
    #[must_use]
    pub fn covers(&self, other: &Self) -> bool {
        let relation = self.history.compare(self.lsn, &other.history.up_to(other.lsn), other.lsn);
        matches!(relation, Relation::Same | Relation::Ahead { .. })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn first(lsn: u64) -> Content {
        Content { history: TimelineHistory::root(TimelineId(1)), lsn: Lsn(lsn) }
    }

    fn second(switch: u64, lsn: u64) -> Content {
        Content { history: first(0).history.fork(Lsn(switch), TimelineId(2)), lsn: Lsn(lsn) }
    }

    #[test]
    fn a_higher_timeline_and_a_higher_position_prove_nothing_about_the_wal_that_was_left() {
        assert!(second(100, 900).reaches(first(100).end()) && second(100, 900).covers(&first(100)));
        assert!(!second(100, 900).reaches(first(101).end()) && !second(100, 900).covers(&first(101)));
        assert!(!first(900).reaches(second(100, 101).end()) && !first(900).covers(&second(100, 101)));
        assert!(!second(90, 900).covers(&second(100, 101)), "another promotion has taken the same number");
    }

    #[test]
    fn a_timeline_without_wal_asks_only_for_the_wal_of_its_parent() {
        assert!(first(100).covers(&second(100, 100)) && first(100).reaches(second(100, 100).end()));
        assert!(!first(99).covers(&second(100, 100)));
    }

    #[test]
    fn a_flush_that_may_end_within_a_record_is_no_evidence() {
        let history = first(0).history;
        let ends = [3 * PAGE_BYTES, 3 * PAGE_BYTES + 48].map(|lsn| WalPoint::of_flush(&history, Lsn(lsn)).is_some());
        assert_eq!(ends, [false, true]);
    }

    #[test]
    fn the_wal_before_the_first_record_of_a_segment_ends_with_the_segment_before() {
        let before = |begin| WalPoint::before_record(TimelineId(1), Lsn(begin)).lsn.0;
        assert_eq!([0x300_0028, 0x300_0060].map(before), [0x300_0000, 0x300_0060]);
    }
}
