//! A standby that streams from its source, with the archive behind it.
//!
//! A primary sends WAL before its voters have it, and a failover discards what no voter has. PostgreSQL can't take back what it has
//! replayed, so a follower holds that WAL until the voters' slots show that it is confirmed.

use std::{collections::VecDeque, ops::Range};

use jiff::Timestamp;

use crate::postgres::{
    lsn::Lsn,
    timeline::{TimelineHistory, TimelineId},
};

/// The setting in which a source with an outside replica names its voters. A replication session can read settings and slots, but no view.
pub const VOTERS_SETTING: &str = "pgherd.voters";

/// For how many of which slots a commit waits. A replica that does not vote may be ahead of the voters, and be lost with the primary.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VoterSlots {
    /// 0 if a commit waits for nobody.
    pub acks: usize,
    /// The names of the voters' slots.
    pub slots: Vec<String>,
}

impl VoterSlots {
    /// Those of a server that is not the primary yet: nothing is confirmed.
    #[must_use]
    pub fn nobody() -> Self {
        Self { acks: 1, slots: Vec::new() }
    }

    /// The value of [`VOTERS_SETTING`], such as `1 pgherd_shop_1 pgherd_shop_2`.
    #[must_use]
    pub fn render(&self) -> String {
        [&[self.acks.to_string()], self.slots.as_slice()].concat().join(" ")
    }

    /// Reads that value.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let mut words = text.split_whitespace();
        Some(Self { acks: words.next()?.parse().ok()?, slots: words.map(str::to_owned).collect() })
    }
}

/// The position up to which the source's WAL may be replayed. `flushed` has the position of each of its voters.
#[must_use]
pub fn find_confirmed(acks: usize, mut flushed: Vec<Lsn>) -> Lsn {
    // Such a source acknowledges every commit at once, so the standby may have the only other copy of it.
    let Some(rank) = acks.checked_sub(1) else { return Lsn(u64::MAX) };
    flushed.sort_unstable_by(|one, other| other.cmp(one));
    flushed.get(rank).copied().unwrap_or(Lsn::ZERO)
}

/// What to ask the source for, in this order, beginning with the whole segment that holds `needed`. The segment in which a timeline was
/// left counts only under the next timeline's name.
#[must_use]
pub fn plan_stretches(history: &TimelineHistory, needed: Lsn, segment_bytes: u64) -> Vec<(TimelineId, Range<Lsn>)> {
    let round_down = |lsn: Lsn| Lsn(lsn.0 - lsn.0 % segment_bytes);
    let left = history.ancestors.iter().map(|entry| (entry.timeline, round_down(entry.switch_lsn)));
    let (mut stretches, mut from) = (Vec::new(), round_down(needed));
    for (timeline, until) in left.chain([(history.timeline, Lsn(u64::MAX))]) {
        if from < until {
            stretches.push((timeline, from..until));
            from = until;
        }
    }
    stretches
}

/// WAL that is not replayed yet may take half of the room that is left, so that the replay can go on.
#[must_use]
pub fn has_room(unreplayed: u64, free: u64, segment_bytes: u64) -> bool {
    unreplayed.saturating_add(segment_bytes.saturating_mul(2)) <= free
}

/// Where the source's WAL ended at some moments, as far as the follower has not received that much.
#[derive(Debug, Default)]
pub struct SourcePositions(VecDeque<(Timestamp, Lsn)>);

impl SourcePositions {
    /// A follower that stays behind forgets the oldest positions.
    const MOST: usize = 1_000;

    /// Notes that the source's WAL ended at `end` at this time or later.
    pub fn note(&mut self, time: Timestamp, end: Lsn) {
        if self.0.len() == Self::MOST {
            self.0.pop_front();
        }
        self.0.push_back((time, end));
    }

    /// The latest time up to which `received` has all WAL, if it has passed another position.
    pub fn pass(&mut self, received: Lsn) -> Option<Timestamp> {
        let passed = self.0.partition_point(|(_, end)| *end <= received);
        self.0.drain(..passed).next_back().map(|(time, _)| time)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wal_is_confirmed_as_far_as_enough_voters_have_it() {
        let confirm = |acks, flushed: &[u64]| find_confirmed(acks, flushed.iter().copied().map(Lsn).collect()).0;
        assert_eq!(
            [confirm(1, &[5, 9]), confirm(2, &[5, 9, 7]), confirm(2, &[5]), confirm(0, &[5])],
            [9, 7, 0, u64::MAX]
        );
        let voters = VoterSlots { acks: 2, slots: vec!["a".to_owned(), "b".to_owned()] };
        assert_eq!((VoterSlots::parse(&voters.render()), VoterSlots::parse("")), (Some(voters), None));
    }

    #[test]
    fn each_segment_is_asked_for_under_the_timeline_that_has_completed_it() {
        let history = TimelineHistory::root(TimelineId(1)).fork(Lsn(53), TimelineId(2)).fork(Lsn(57), TimelineId(4));
        let plan = |needed| {
            let stretches = plan_stretches(&history, Lsn(needed), 10).into_iter();
            Vec::from_iter(stretches.map(|(timeline, range)| (timeline.0, range.start.0, range.end.0)))
        };
        assert_eq!(plan(38), [(1, 30, 50), (4, 50, u64::MAX)]);
        assert_eq!(plan(51), [(4, 50, u64::MAX)]);
        assert_eq!(plan(70), [(4, 70, u64::MAX)]);
    }

    #[test]
    fn a_follower_is_level_up_to_the_last_mark_that_it_has_received() {
        let (mut positions, at) = (SourcePositions::default(), |second| Timestamp::from_second(second).unwrap());
        for (second, end) in [(1, 10), (2, 20), (3, 20), (4, 30)] {
            positions.note(at(second), Lsn(end));
        }
        assert_eq!(
            [9, 25, 25, 30].map(|received| positions.pass(Lsn(received))),
            [None, Some(at(3)), None, Some(at(4))]
        );
    }
}
