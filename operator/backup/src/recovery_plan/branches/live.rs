//! Decides which history has the database as it was at a time, from when each timeline was written. Pure.

use jiff::Timestamp;
use pgherd_core::postgres::{
    lsn::Lsn,
    timeline::{TimelineHistory, TimelineId},
};

use crate::recovery_plan::ProofError;

/// When one timeline was written, as far as the archive shows it.
#[derive(Clone, Debug)]
pub(super) struct Life {
    pub(super) history: TimelineHistory,
    /// The time of its very first record, which may be rounded down to a second. None if the archive lacks that record.
    pub(super) began: Option<Timestamp>,
    /// A time by which it had certainly begun.
    pub(super) begun_by: Option<Timestamp>,
    /// The position of its last archived record that has a time, and the latest time.
    pub(super) last: Option<(Lsn, Timestamp)>,
}

impl Life {
    fn timeline(&self) -> TimelineId {
        self.history.timeline
    }

    /// It was certainly being written at that time.
    fn covers(&self, time: Timestamp) -> bool {
        self.begun_by.is_some_and(|begun| begun <= time) && self.last.is_some_and(|(_, last)| time <= last)
    }

    /// All that is archived of this timeline is also a part of the other history.
    fn lies_on(&self, other: &TimelineHistory) -> bool {
        other.contains(self.timeline(), self.last.map_or(Lsn::ZERO, |(at, _)| at))
    }

    /// Where it left `parent`, if that is its parent.
    fn switch_from(&self, parent: TimelineId) -> Option<Lsn> {
        self.history.ancestors.last().filter(|entry| entry.timeline == parent).map(|entry| entry.switch_lsn)
    }
}

/// The timeline whose history is followed. `lives` are in the order of their numbers, which is the order in which one cluster begins them.
pub(super) fn decide_live(
    lives: &[Life],
    usual: &TimelineHistory,
    target: Timestamp,
) -> Result<TimelineId, ProofError> {
    let covering: Vec<&Life> = lives.iter().filter(|life| life.covers(target)).collect();
    // Clocks of nodes differ, so a timeline and its continuation may overlap a little.
    if let Some((newest, earlier)) = covering.split_last()
        && let Some(rival) = earlier.iter().find(|life| !life.lies_on(&newest.history))
    {
        return Err(ProofError::TwoHistories { target, one: rival.timeline(), other: newest.timeline() });
    }
    let (begun, later) = lives.split_at(lives.iter().position(|life| life.began > Some(target)).unwrap_or(lives.len()));
    let Some(live) = covering.last().copied().or(begun.last()) else { return Ok(usual.timeline) };
    // The end of a timeline is often archived only under the name of the timeline that continues it.
    let children = lives.iter().filter(|child| live.lies_on(&child.history));
    let continuation = children.filter_map(|child| Some((child.switch_from(live.timeline())?, child.timeline()))).max();
    match (continuation, live.last, later.first().and_then(|next| Some((next.timeline(), next.began?)))) {
        (Some((switch, _)), ..) if usual.contains(live.timeline(), switch) => Ok(usual.timeline),
        (Some((_, child)), ..) => Ok(child),
        (None, ..) if live.lies_on(usual) => Ok(usual.timeline),
        (None, Some((_, last)), Some((next, began))) if last < target => {
            Err(ProofError::BetweenTimelines { target, left: live.timeline(), last, next, began })
        }
        (None, None, _) => Err(ProofError::BranchWithoutWal { target, timeline: live.timeline() }),
        (None, ..) => Ok(live.timeline()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn second(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    /// A timeline that wrote one byte a second, from `began` to `last`.
    fn life(parent: Option<(&Life, u64)>, timeline: u32, began: i64, last: i64) -> Life {
        let timeline = TimelineId(timeline);
        let history =
            parent.map_or(TimelineHistory::root(timeline), |(parent, at)| parent.history.fork(Lsn(at), timeline));
        let end = Lsn(parent.map_or(0, |(_, at)| at) + (last - began).unsigned_abs());
        Life {
            history,
            began: parent.map(|_| second(began)),
            begun_by: Some(second(began)),
            last: Some((end, second(last))),
        }
    }

    fn decide(lives: &[Life], usual: usize, time: i64) -> Result<u32, String> {
        decide_live(lives, &lives[usual].history, second(time)).map(|it| it.0).map_err(|error| error.to_string())
    }

    #[test]
    fn each_time_follows_the_timeline_that_was_being_written() {
        let first = life(None, 1, 0, 100);
        let switched_over = life(Some((&first, 105)), 2, 110, 200);
        let restored = life(Some((&first, 50)), 3, 210, 300);
        let undone = life(Some((&switched_over, 196)), 4, 310, 400);
        let lives = [first, switched_over, restored, undone];
        assert_eq!(
            [60, 103, 150, 200, 250, 300, 350, 500].map(|time| decide(&lives, 3, time).unwrap()),
            [4, 4, 4, 4, 3, 3, 4, 4]
        );
        assert_eq!([60, 103, 150, 250].map(|time| decide(&lives[..3], 2, time).unwrap()), [2, 2, 2, 3]);
        let refused = decide(&lives[..3], 2, 205).unwrap_err();
        assert!(
            refused.contains("timeline 2 is archived up to 1970-01-01T00:03:20Z, and timeline 3 began"),
            "{refused}"
        );
    }

    #[test]
    fn two_histories_that_were_written_at_once_are_refused_by_name() {
        let original = life(None, 1, 0, 300);
        let copy = life(Some((&original, 50)), 2, 100, 200);
        let lives = [original, copy];
        assert!(decide(&lives, 1, 150).unwrap_err().contains("the timelines 1 and 2 were both being written"));
        assert_eq!([70, 250].map(|time| decide(&lives, 1, time).unwrap()), [1, 1]);
    }

    #[test]
    fn a_timeline_and_its_continuation_are_one_history_even_if_their_clocks_differ() {
        let first = life(None, 1, 0, 100);
        let promoted = life(Some((&first, 101)), 2, 95, 200);
        assert_eq!(decide(&[first, promoted], 1, 97), Ok(2));
    }

    #[test]
    fn a_time_on_a_branch_whose_wal_is_deleted_is_refused() {
        let first = life(None, 1, 0, 100);
        let pruned = Life { began: None, begun_by: None, last: None, ..life(Some((&first, 10)), 2, 110, 200) };
        let undone = life(Some((&first, 101)), 3, 210, 300);
        let lives = [first, pruned, undone];
        assert!(decide(&lives, 2, 150).unwrap_err().contains("timeline 2, of which the archive has no WAL"));
        assert_eq!([90, 250, 400].map(|time| decide(&lives, 2, time).unwrap()), [3, 3, 3]);
    }

    #[test]
    fn a_timeline_whose_beginning_is_lost_is_not_taken_for_the_one_before_it() {
        let first = life(None, 1, 0, 100);
        let restored = Life { began: None, begun_by: Some(second(180)), ..life(Some((&first, 50)), 2, 110, 200) };
        let lives = [first, restored];
        assert_eq!([90, 150].map(|time| decide(&lives, 1, time).unwrap()), [1, 2]);
    }
}
