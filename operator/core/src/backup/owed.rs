//! What becomes of each segment on a volume that PostgreSQL's archiver does not look after: whether the archive is to get it, and whether
//! it may be deleted (I11). Pure.

use std::ops::Range;

use crate::postgres::{
    lsn::Lsn,
    segment::Segment,
    timeline::{TimelineHistory, TimelineId},
};

/// What `pg_wal` has under the name of a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InPgWal {
    /// PostgreSQL has marked it for the archiver.
    Ready,
    /// It has no such mark. That does not prove that the archive has it, because a standby marks all segments as archived.
    Unmarked,
    /// The file waits to be written again, and has only WAL of an earlier position.
    Recycled,
}

/// A segment on the volume.
#[derive(Clone, Copy, Debug)]
pub struct Held {
    /// Its name.
    pub segment: Segment,
    /// It is in the folder for WAL that outlasts the data directory.
    pub is_kept: bool,
    /// None if it is only kept.
    pub in_pg_wal: Option<InPgWal>,
}

/// What an instance knows when it looks at its segments.
#[derive(Clone, Debug)]
pub struct Situation {
    /// Without an object store, nothing is owed.
    pub has_store: bool,
    /// Only WAL on this history goes into the archive.
    pub history: TimelineHistory,
    /// The same holds for this position.
    pub upto: Lsn,
    /// The data directory has led, and no archiver runs on it. So the segments that are marked as ready are owed.
    pub has_stopped: bool,
    /// The archive may lack any segment that lies within these positions.
    pub doubtful: Range<Lsn>,
    /// A copy has its earlier timelines from its source, and none of its backups needs them.
    pub first_timeline: TimelineId,
    /// Set if the instance is too full to start. Neither its recovery nor a logical slot needs the WAL before this position.
    pub needed_from: Option<Lsn>,
}

/// What becomes of a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Handling {
    /// Nothing for now.
    Stay,
    /// The archive gets it.
    Upload,
    /// The same, and then it is deleted from `pg_wal`.
    UploadAndDelete,
    /// It is deleted from `pg_wal`, because nobody needs it.
    Delete,
    /// It is no longer kept, because no archive will ever take it.
    Forget,
}

/// Decides on one segment.
#[must_use]
pub fn decide_handling(situation: &Situation, held: Held) -> Handling {
    let (Situation { history, doubtful, needed_from, .. }, segment) = (situation, held.segment);
    let is_spare = held.in_pg_wal.is_some() && needed_from.is_some_and(|needed| segment.end() <= needed);
    if held.in_pg_wal == Some(InPgWal::Recycled) && !held.is_kept {
        return if needed_from.is_some() { Handling::Delete } else { Handling::Stay };
    }
    if !situation.has_store {
        return match (held.is_kept, is_spare) {
            (true, _) => Handling::Forget,
            (false, true) => Handling::Delete,
            (false, false) => Handling::Stay,
        };
    }
    // A segment is kept from before a change of the primary. So one with the number of the served timeline is of another promotion, and
    // one with a higher number waits until a new copy has replayed that far. Only a full primary still has the history that wrote it.
    let is_own_history = situation.has_stopped && needed_from.is_some();
    let is_kept = held.is_kept && (is_own_history || segment.timeline < history.timeline);
    if is_kept && needed_from.is_none() && !history.contains(segment.timeline, segment.end()) {
        return Handling::Forget;
    }
    let is_ready = situation.has_stopped && held.in_pg_wal == Some(InPgWal::Ready);
    let is_doubtful = held.in_pg_wal.is_some() && doubtful.start <= segment.begin() && segment.end() <= doubtful.end;
    let is_owed = is_kept || is_ready || ((is_doubtful || is_spare) && segment.timeline >= situation.first_timeline);
    match (is_owed && is_complete_on(history, situation.upto, segment), is_spare) {
        (false, _) => Handling::Stay,
        (true, false) => Handling::Upload,
        (true, true) => Handling::UploadAndDelete,
    }
}

/// Whether the timeline in the segment's name has written it to its end before `upto`, and before the history has left that timeline.
fn is_complete_on(history: &TimelineHistory, upto: Lsn, segment: Segment) -> bool {
    let begun = history.ancestors.iter().rfind(|entry| entry.timeline < segment.timeline).map(|entry| entry.switch_lsn);
    let end = segment.end();
    end <= upto && begun.is_none_or(|begun| end > begun) && history.contains(segment.timeline, end)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SEGMENT: u64 = 16 << 20;

    /// The history has left timeline 1 within the segment 3.
    fn on(timeline: u32) -> Situation {
        Situation {
            has_store: true,
            history: TimelineHistory::root(TimelineId(1)).fork(Lsn(0x300_0100), TimelineId(timeline)),
            upto: Lsn(5 * SEGMENT),
            has_stopped: false,
            doubtful: Lsn::ZERO..Lsn::ZERO,
            first_timeline: TimelineId(1),
            needed_from: None,
        }
    }

    fn decide(situation: &Situation, (timeline, number): (u32, u64), in_pg_wal: Option<InPgWal>) -> Handling {
        let segment = Segment { timeline: TimelineId(timeline), number, bytes: SEGMENT };
        decide_handling(situation, Held { segment, is_kept: in_pg_wal.is_none(), in_pg_wal })
    }

    #[test]
    fn only_complete_segments_of_the_history_are_uploaded() {
        let situation = Situation { doubtful: Lsn::ZERO..Lsn(u64::MAX), ..on(2) };
        let is = |timeline, number| decide(&situation, (timeline, number), Some(InPgWal::Unmarked)) == Handling::Upload;
        assert!(is(1, 2) && is(2, 4));
        assert!(is(2, 3), "the first segment of the new timeline");
        assert!(!is(1, 3), "left in its middle");
        assert!(!is(1, 4), "a branch that was left");
        assert!(!is(2, 2), "before its timeline began");
        assert!(!is(2, 5), "not complete yet");
        assert!(!is(3, 4));
    }

    #[test]
    fn a_kept_segment_is_uploaded_if_its_timeline_was_left_behind_it_and_forgotten_if_it_was_left_before() {
        let decide = |situation: &Situation, timeline, number| decide(situation, (timeline, number), None);
        assert_eq!(decide(&on(3), 1, 2), Handling::Upload);
        assert_eq!(decide(&Situation { upto: Lsn(0x2FF_FFFF), ..on(3) }, 1, 2), Handling::Stay, "not replayed so far");
        assert_eq!(decide(&on(3), 1, 3), Handling::Forget, "left in its middle");
        assert_eq!(decide(&on(3), 2, 2), Handling::Forget, "a branch that was left");
        assert_eq!(decide(&on(3), 3, 2), Handling::Stay, "another promotion's");
        assert_eq!(decide(&Situation { history: TimelineHistory::root(TimelineId(1)), ..on(3) }, 1, 2), Handling::Stay);
    }

    #[test]
    fn only_a_full_instance_deletes_and_with_a_store_only_what_it_has_uploaded() {
        let full = Situation { has_stopped: true, needed_from: Some(Lsn(4 * SEGMENT + 1)), ..on(2) };
        let without_store = Situation { has_store: false, ..full.clone() };
        for (segment, in_pg_wal, expected) in [
            ((2, 3), InPgWal::Unmarked, [Handling::UploadAndDelete, Handling::Delete]),
            ((1, 3), InPgWal::Ready, [Handling::Stay, Handling::Delete]),
            ((2, 4), InPgWal::Ready, [Handling::Upload, Handling::Stay]),
            ((2, 4), InPgWal::Unmarked, [Handling::Stay, Handling::Stay]),
            ((2, 9), InPgWal::Recycled, [Handling::Delete, Handling::Delete]),
        ] {
            assert_eq!([&full, &without_store].map(|it| decide(it, segment, Some(in_pg_wal))), expected, "{segment:?}");
            for has_store in [true, false] {
                let with_room = Situation { has_store, needed_from: None, ..full.clone() };
                assert!(matches!(decide(&with_room, segment, Some(in_pg_wal)), Handling::Stay | Handling::Upload));
            }
        }
    }
}
