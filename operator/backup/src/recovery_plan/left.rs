//! The WAL of an archive that lies off a history, and the backups from which it can be recovered.

use std::collections::BTreeSet;

use jiff::Timestamp;
use pgherd_core::{
    backup::{lost::LostBranch, record::BackupRecord},
    postgres::{
        lsn::Lsn,
        timeline::{Relation, TimelineHistory, TimelineId},
    },
};

use super::Inventory;

/// WAL that a history does not have. It is in the archive, or in a backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Branch {
    pub timeline: TimelineId,
    /// Where it leaves that history.
    pub from: Lsn,
    /// The end of its last segment.
    pub to: Lsn,
}

impl Inventory {
    /// The timelines whose segments or backups go beyond the `present` history.
    #[must_use]
    pub fn list_branches(&self, present: &TimelineHistory, segment_bytes: u64) -> Vec<Branch> {
        let find = |timeline: TimelineId| {
            let of_backups = self
                .list_left(timeline, present)
                .map(|it| it.start_lsn.0 / segment_bytes..it.stop_lsn.0.div_ceil(segment_bytes));
            let runs: Vec<_> = self.segments.of(timeline).iter().cloned().chain(of_backups).collect();
            let first = Lsn(runs.iter().map(|run| run.start).min()? * segment_bytes);
            let to = Lsn(runs.iter().map(|run| run.end).max()? * segment_bytes);
            // A history is not always read, and a copy of a backup may lack the ancestors of its timeline.
            let history = self.histories.parse(timeline).ok().flatten().filter(|_| !present.ancestors.is_empty());
            let left = present.ancestors.iter().find(|entry| entry.timeline == timeline);
            let from = match history.map(|history| history.compare(to, present, Lsn(u64::MAX))) {
                Some(Relation::Diverged { at }) => at,
                Some(_) => return None,
                None if timeline == present.timeline => return None,
                None => left.map_or(first, |entry| entry.switch_lsn),
            };
            (from < to).then_some(Branch { timeline, from, to })
        };
        self.timelines().into_iter().filter_map(find).collect()
    }

    /// The backups of `timeline` that end beyond the `present` history.
    pub(crate) fn list_left(
        &self,
        timeline: TimelineId,
        present: &TimelineHistory,
    ) -> impl Iterator<Item = &BackupRecord> {
        let of_timeline = self.found.backups.iter().filter(move |backup| backup.timeline == timeline);
        of_timeline.filter(move |backup| !present.contains(timeline, backup.stop_lsn))
    }

    /// The backups from which a recovery follows `timeline` to its end, oldest first.
    pub(crate) fn list_bases(&self, timeline: TimelineId) -> Vec<&BackupRecord> {
        let Ok(history) = self.history(timeline) else { return Vec::new() };
        let usable: BTreeSet<&String> = self.list_usable(Some(&history)).map(|backup| &backup.id).collect();
        self.found.backups.iter().filter(|backup| usable.contains(&backup.id)).collect()
    }

    /// The backups that a primary has made after it went on with the timeline of this branch. The archive's WAL does not continue them.
    /// There are none once the branch has grown, because its own writer has then made the later backups.
    pub(crate) fn list_foreign(&self, branch: &LostBranch) -> impl Iterator<Item = &BackupRecord> {
        let last = self.segments.of(branch.timeline).last().map_or(0, |run| run.end);
        self.found.backups.iter().filter(move |backup| {
            let began = backup.started_at.parse::<Timestamp>().ok();
            let is_later = began.zip(branch.shared_after).is_some_and(|(began, after)| began > after);
            let has_grown = last.saturating_mul(backup.wal_segment_bytes) > branch.to_lsn.0;
            backup.timeline == branch.timeline && is_later && !has_grown
        })
    }

    /// Keeps recoveries from combining such backups with the archive's WAL.
    pub(crate) fn set_foreign_aside(&mut self, notes: &[LostBranch]) {
        self.foreign = notes.iter().flat_map(|note| self.list_foreign(note)).map(|backup| backup.id.clone()).collect();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SEGMENT: u64 = 16;

    #[test]
    fn a_timeline_is_a_branch_where_its_segments_go_beyond_the_present_history() {
        let mut inventory = Inventory::default();
        let segments = [(1, 2), (1, 3), (2, 3), (3, 3), (3, 9)];
        inventory.replace_segments(segments.into_iter().map(|(timeline, number)| (TimelineId(timeline), number)));
        let branches = |switch| {
            let present = TimelineHistory::root(TimelineId(1)).fork(Lsn(switch), TimelineId(3));
            let found = inventory.list_branches(&present, SEGMENT);
            found.iter().map(|branch| (branch.timeline.0, branch.from.0, branch.to.0)).collect::<Vec<_>>()
        };
        assert_eq!(branches(50), [(1, 50, 64), (2, 48, 64)]);
        assert_eq!(branches(64), [(2, 48, 64)]);
    }
}
