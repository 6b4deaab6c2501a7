//! The WAL of an archive that lies off a history, and the backups from which it can be recovered.

use pgherd_core::{
    backup::lost::LostBranch,
    postgres::{
        lsn::Lsn,
        timeline::{Relation, TimelineHistory, TimelineId},
    },
};

use super::Inventory;

/// Archived WAL that a history does not have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Branch {
    pub timeline: TimelineId,
    /// Where it leaves that history.
    pub from: Lsn,
    /// The end of its last segment.
    pub to: Lsn,
}

impl Inventory {
    /// The timelines whose segments go beyond the `present` history.
    #[must_use]
    pub fn list_branches(&self, present: &TimelineHistory, segment_bytes: u64) -> Vec<Branch> {
        let find = |timeline: TimelineId| {
            let runs = self.segments.of(timeline);
            let (first, to) = (Lsn(runs.first()?.start * segment_bytes), Lsn(runs.last()?.end * segment_bytes));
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
        self.segments.timelines().filter_map(find).collect()
    }

    /// The id of the newest backup from which a recovery reaches the end of this branch.
    pub(crate) fn find_base(&self, branch: &LostBranch) -> Option<String> {
        let history = self.history(branch.timeline).ok().filter(|_| branch.system_id.is_none())?;
        self.list_usable(Some(&history)).last().map(|backup| backup.id.clone())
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
