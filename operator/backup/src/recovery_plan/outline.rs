//! What a standby needs to know of the archive that it follows, from one look.

use std::ops::Range;

use jiff::Timestamp;
use pgherd_core::{
    backup::record::{BackupRecord, ClusterLocation},
    cluster::standby::following::ArchiveOutline,
    postgres::{
        lsn::Lsn,
        timeline::{TimelineHistory, TimelineId},
    },
};

use super::{EndCause, Inventory, ProofError, continuity::ArchivedWal, reach::Segments};
use crate::{
    breaks::WalBreak,
    catalog::{find_systems, list_readable},
    notes::Notes,
    store::ObjectStore,
};

#[derive(Clone, Debug)]
pub struct SourceScan {
    pub outline: ArchiveOutline,
    /// The `.history` files of the outline's timeline and of its ancestors, newest first.
    pub history_files: Vec<(TimelineId, Vec<u8>)>,
    /// Another database system of the same name whose newest backup is newer than all of this one, and when that backup began.
    pub successor: Option<(String, Timestamp)>,
    pub notes: Notes,
    /// The break at which the replay stood when the look began.
    pub broken: Option<WalBreak>,
}

/// Looks at the archive of one database system. It reads segments only to find out whether a replay `stands_at` a break.
///
/// # Errors
/// [`ProofError`] if the store fails, or has no backup of that system.
pub async fn look_at_source(
    store: &ObjectStore,
    location: &ClusterLocation,
    stands_at: Option<Lsn>,
) -> Result<SourceScan, ProofError> {
    let inventory = Inventory::observe(store, location).await?;
    inventory.found.skip_unreadable()?;
    let history = inventory.find_history(None)?;
    let mut backups = inventory.select(None);
    backups.retain(|backup| history.contains(backup.timeline, backup.stop_lsn));
    let (oldest, newest) = backups.first().zip(backups.last()).ok_or(ProofError::NoBackup(history.timeline))?;
    let segment_bytes = newest.wal_segment_bytes.max(1);
    let timelines = [history.timeline].into_iter().chain(history.ancestors.iter().rev().map(|entry| entry.timeline));
    let history_files =
        timelines.filter_map(|timeline| Some((timeline, inventory.histories.content(timeline)?.to_vec())));
    let mut scan = SourceScan {
        broken: None,
        history_files: history_files.filter(|(timeline, _)| timeline.0 > 1).collect(),
        successor: find_successor(store, location, find_newest_start(&inventory.found.backups)).await?,
        notes: Notes::observe(store, location).await?,
        outline: ArchiveOutline {
            newest_timeline: inventory.timelines_without_strays().last().copied().unwrap_or(history.timeline),
            segments: list_along(&inventory.segments, &history, segment_bytes),
            oldest_backup: oldest.start_lsn,
            newest_backup: newest.start_lsn,
            segment_bytes,
            history: history.clone(),
        },
    };
    if let Some(position) = stands_at.filter(|position| scan.outline.has_segment_of(*position)) {
        // The link of the next record can only be checked if the archive still has the record before it.
        let earlier = Lsn(position.0.saturating_sub(1) / segment_bytes * segment_bytes);
        let stop_lsn = if scan.outline.has_segment_of(earlier) { earlier } else { position };
        let reach = inventory.route_along(history).reach(&BackupRecord { stop_lsn, ..oldest.clone() }, None);
        let found =
            ArchivedWal::new(store, location, &reach).replayed_to(position).find_break(position..position).await?;
        scan.broken = found.filter(|end| end.cause == EndCause::Break).map(|end| WalBreak { lsn: position, ..end.at });
    }
    Ok(scan)
}

/// The segment in which a timeline was left counts only under the next timeline's name.
fn list_along(segments: &Segments, history: &TimelineHistory, segment_bytes: u64) -> Vec<Range<u64>> {
    let left = history.ancestors.iter().map(|entry| (entry.timeline, entry.switch_lsn.0 / segment_bytes));
    let (mut along, mut from): (Vec<Range<u64>>, u64) = (Vec::new(), 0);
    for (timeline, until) in left.chain([(history.timeline, u64::MAX)]) {
        let runs = segments.of(timeline).iter().map(|run| run.start.max(from)..run.end.min(until));
        for run in runs.filter(|run| !run.is_empty()) {
            match along.last_mut() {
                Some(last) if last.end == run.start => last.end = run.end,
                _ => along.push(run),
            }
        }
        from = until;
    }
    along
}

fn find_newest_start(backups: &[BackupRecord]) -> Option<Timestamp> {
    backups.iter().filter_map(|backup| backup.started_at.parse().ok()).max()
}

async fn find_successor(
    store: &ObjectStore,
    location: &ClusterLocation,
    own: Option<Timestamp>,
) -> Result<Option<(String, Timestamp)>, ProofError> {
    let mut others = Vec::new();
    for other in find_systems(store, &ClusterLocation { system_id: String::new(), ..location.clone() }).await? {
        if other.system_id != location.system_id {
            let newest = find_newest_start(&list_readable(store, &other).await?.backups);
            others.extend(newest.filter(|newest| Some(*newest) > own).map(|newest| (other.system_id, newest)));
        }
    }
    Ok(others.into_iter().max_by_key(|(_, newest)| *newest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn segments_of_an_abandoned_branch_do_not_count() {
        let mut segments = Segments::default();
        for (timeline, numbers) in [(1, 2..9), (2, 7..8), (3, 5..7), (3, 8..9)] {
            numbers.for_each(|number| segments.add(TimelineId(timeline), number));
        }
        let history = TimelineHistory::root(TimelineId(1)).fork(Lsn(5 * 16 + 3), TimelineId(3));
        assert_eq!(list_along(&segments, &history, 16), [2..7, 8..9]);
    }
}
