//! Whether a follower can go on with its data, from its position and from what the source's archive holds.

use std::ops::Range;

use crate::postgres::{
    lsn::Lsn,
    timeline::{Relation, TimelineHistory, TimelineId},
};

/// What an archive held at one look.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ArchiveOutline {
    /// The history that a recovery would follow.
    pub history: TimelineHistory,
    /// The highest timeline that has left anything in the store, except for [`crate::backup::strays`].
    pub newest_timeline: TimelineId,
    /// Bytes per WAL segment; never zero.
    pub segment_bytes: u64,
    /// The numbers of the archived segments along `history`, as sorted ranges that do not touch each other.
    pub segments: Vec<Range<u64>>,
    /// Where the oldest backup on `history` begins.
    pub oldest_backup: Lsn,
    /// Where the newest backup on `history` begins.
    pub newest_backup: Lsn,
}

/// For how long the replay had stood still when the archive was looked at.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Standstill {
    /// It was moving.
    None,
    /// Long enough for PostgreSQL to have used all WAL that it has.
    Brief,
    /// Long enough for late uploads, such as those after a failover of the source, to have arrived.
    Long,
}

/// What a follower does next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Course {
    /// It goes on, however old its last commit is.
    Follow,
    /// The source has left the follower's history at this position, so the follower needs a new copy.
    Abandoned(Lsn),
    /// The segment that begins here is gone, and a backup lies behind the gap. The follower needs a new copy.
    WalGone(Lsn),
    /// The segment that begins here is missing, and no backup lies behind the gap.
    WalMissing(Lsn),
    /// The archive has what the follower needs, and PostgreSQL does not replay it.
    Stuck,
}

impl ArchiveOutline {
    /// The number of the segment that holds `lsn`.
    #[must_use]
    pub fn segment_of(&self, lsn: Lsn) -> u64 {
        lsn.0 / self.segment_bytes
    }

    /// The number behind the last archived segment; 0 if there is none.
    #[must_use]
    pub fn end(&self) -> u64 {
        self.segments.last().map_or(0, |run| run.end)
    }

    /// The number of the first segment from `number` on that the archive lacks.
    #[must_use]
    pub fn find_absent(&self, number: u64) -> u64 {
        self.segments.iter().find(|run| run.contains(&number)).map_or(number, |run| run.end)
    }

    /// Whether the segment that holds `lsn` is archived.
    #[must_use]
    pub fn has_segment_of(&self, lsn: Lsn) -> bool {
        self.segments.iter().any(|run| run.contains(&self.segment_of(lsn)))
    }

    /// The archive does not tell whether its newest timeline descends from `timeline`, because it lacks a history file. A backup can
    /// arrive before that file.
    #[must_use]
    pub fn lacks_history_since(&self, timeline: TimelineId) -> bool {
        find_oldest(&self.history) > timeline
    }

    /// Where the archive's history is known to leave WAL that ends at `lsn` on `mine`. None does not prove that the WAL lies on the
    /// history: the archive may lack a history file, or be a mirror that is behind.
    #[must_use]
    pub fn find_fork(&self, mine: &TimelineHistory, lsn: Lsn) -> Option<Lsn> {
        let mine = mine.up_to(lsn);
        if self.lacks_history_since(mine.timeline) || self.history.timeline < mine.timeline {
            return None;
        }
        // Either side may have lost the beginning of its history, so only the part that both know is compared.
        let oldest = find_oldest(&mine).max(find_oldest(&self.history));
        let [mine, theirs] = [mine, self.history.clone()].map(|mut history| {
            history.ancestors.retain(|entry| entry.timeline >= oldest);
            history
        });
        match mine.compare(lsn, &theirs, Lsn(u64::MAX)) {
            Relation::Diverged { at } => Some(at),
            _ => None,
        }
    }
}

fn find_oldest(history: &TimelineHistory) -> TimelineId {
    history.ancestors.first().map_or(history.timeline, |entry| entry.timeline)
}

/// Decides for a follower that has replayed up to `lsn` on `mine`.
#[must_use]
pub fn decide_following(archive: &ArchiveOutline, mine: &TimelineHistory, lsn: Lsn, standstill: Standstill) -> Course {
    if let Some(fork) = archive.find_fork(mine, lsn) {
        return Course::Abandoned(fork);
    }
    let needed = archive.segment_of(lsn);
    if archive.lacks_history_since(mine.timeline) {
        // If the file does not arrive, only a backup of the new timeline leads on.
        let start = Lsn(needed * archive.segment_bytes);
        return if standstill == Standstill::Long { Course::WalGone(start) } else { Course::Follow };
    }
    let absent = archive.find_absent(needed);
    // A record may begin in one segment and wait for the next.
    if absent > needed + 1 {
        return if standstill == Standstill::Long { Course::Stuck } else { Course::Follow };
    }
    let is_before_backup = archive.segment_of(archive.newest_backup) > absent;
    // A late upload leaves a gap in the middle. Retention takes everything from the beginning.
    let was_pruned = archive.segments.first().is_some_and(|run| run.start > absent)
        && archive.segment_of(archive.oldest_backup) > absent;
    let is_certain = standstill >= if was_pruned { Standstill::Brief } else { Standstill::Long };
    let start = Lsn(absent.saturating_mul(archive.segment_bytes));
    match (is_certain, is_before_backup) {
        (true, true) => Course::WalGone(start),
        (true, false) if archive.end() > absent => Course::WalMissing(start),
        _ => Course::Follow,
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) const BYTES: u64 = 1 << 20;

    pub(crate) fn first() -> TimelineHistory {
        TimelineHistory::root(TimelineId(1))
    }

    /// An archive with the segments between these numbers, and one backup that begins in the segment `backup`.
    pub(crate) fn archive(history: TimelineHistory, segments: &[(u64, u64)], backup: u64) -> ArchiveOutline {
        let (backup, segments) = (Lsn(backup * BYTES + 40), segments.iter().map(|(from, to)| *from..*to).collect());
        let newest_timeline = history.timeline;
        ArchiveOutline {
            history,
            newest_timeline,
            segment_bytes: BYTES,
            segments,
            oldest_backup: backup,
            newest_backup: backup,
        }
    }

    #[test]
    fn a_follower_is_copied_anew_only_if_its_data_cannot_go_on() {
        use {Course::*, Standstill::*};
        let at = |segment: u64| Lsn(segment * BYTES);
        let forked = |segment| first().fork(at(segment), TimelineId(2));
        let second_backup = |archive: ArchiveOutline| ArchiveOutline { newest_backup: at(14), ..archive };
        for (what, archive, mine, standstill, course) in [
            ("the source is idle", archive(first(), &[(2, 10)], 2), first(), Long, Follow),
            ("a backup's segment is not archived yet", archive(first(), &[(2, 10)], 10), first(), Long, Follow),
            ("a record waits for its second half", archive(first(), &[(2, 11)], 2), first(), Long, Follow),
            ("it catches up", archive(first(), &[(2, 20)], 2), first(), None, Follow),
            ("it does not replay what is there", archive(first(), &[(2, 20)], 2), first(), Long, Stuck),
            ("a failover at its position", archive(forked(10), &[(2, 11)], 2), first(), None, Follow),
            ("a restore to an earlier time", archive(forked(8), &[(2, 12)], 2), first(), None, Abandoned(at(8))),
            ("another promotion has its number", archive(forked(8), &[(2, 12)], 2), forked(9), None, Abandoned(at(8))),
            ("it has not reached its own timeline", archive(forked(11), &[(2, 12)], 2), forked(12), None, Follow),
            ("a mirror is behind", archive(first(), &[(2, 6)], 2), forked(8), Long, Follow),
            ("no history file", archive(TimelineHistory::root(TimelineId(2)), &[(9, 10)], 9), forked(8), Long, Follow),
            ("an upload may be late", second_backup(archive(first(), &[(2, 10), (12, 15)], 2)), first(), Brief, Follow),
            (
                "a gap before a backup",
                second_backup(archive(first(), &[(2, 10), (12, 15)], 2)),
                first(),
                Long,
                WalGone(at(10)),
            ),
            ("a gap behind all backups", archive(first(), &[(2, 10), (12, 15)], 2), first(), Long, WalMissing(at(10))),
            ("retention has passed it", archive(first(), &[(14, 20)], 14), first(), Brief, WalGone(at(10))),
            ("it still has WAL of its own", archive(first(), &[(14, 20)], 14), first(), None, Follow),
        ] {
            assert_eq!(decide_following(&archive, &mine, at(10), standstill), course, "{what}");
        }
    }

    #[test]
    fn a_missing_history_file_is_not_taken_for_a_fork() {
        let (at, root) = (|segment: u64| Lsn(segment * BYTES), |number| TimelineHistory::root(TimelineId(number)));
        let second = first().fork(at(8), TimelineId(2));
        for (theirs, mine, fork) in [
            (root(2), first(), None),
            (root(2).fork(at(12), TimelineId(3)), second.clone(), None),
            (root(2).fork(at(9), TimelineId(3)), second.clone(), Some(at(9))),
            (second.clone(), root(2), None),
            (second.fork(at(9), TimelineId(3)), root(2), Some(at(9))),
            (first().fork(at(5), TimelineId(3)), root(2), Some(Lsn::ZERO)),
        ] {
            assert_eq!(archive(theirs.clone(), &[(2, 14)], 13).find_fork(&mine, at(10)), fork, "{theirs:?} {mine:?}");
        }
        let decide = |standstill| decide_following(&archive(root(2), &[(13, 14)], 13), &first(), at(10), standstill);
        assert_eq!([Standstill::Brief, Standstill::Long].map(decide), [Course::Follow, Course::WalGone(at(10))]);
    }
}
