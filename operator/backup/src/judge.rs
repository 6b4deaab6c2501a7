//! What the planner of recoveries says of every backup in a place, and the window that follows from it. Pure. It has no rule of its own
//! about what a recovery needs.

use std::collections::{BTreeMap, BTreeSet};

use pgherd_core::{
    agent_api::{BackupVerdict, EarlyBackup, RestorableWindow},
    backup::record::BackupRecord,
    postgres::{lsn::Lsn, timeline::TimelineHistory},
};

use crate::{
    breaks::WalBreak,
    recovery_plan::{Inventory, ProofError, Route},
    restore::list_tablespaces,
    wal::Files,
};

/// So many missing files are named.
const NAMED: usize = 10;
/// So many backups are named after the oldest.
const NEXT: usize = 8;

/// What can be restored from a place.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Judgement {
    /// The verdicts with the ids of their backups, the oldest first.
    pub verdicts: Vec<(String, BackupVerdict)>,
    /// None where no backup recovers to the end of the archive.
    pub window: Option<RestorableWindow>,
    /// The end of the oldest backup that waits for the archive.
    pub awaited: Option<Lsn>,
    /// Where recoveries end for now, if the history of the present timeline still waits for its upload.
    pub stops_at: Option<Lsn>,
    /// Ids of the backups whose later WAL retention deletes on request.
    pub own_wal_only: BTreeSet<String>,
    /// Ids of the backups that no window counts, whatever their verdict is: they have tablespaces, or have failed a test restore.
    pub left_out: BTreeSet<String>,
}

/// What is known of backups besides the inventory.
#[derive(Clone, Debug, Default)]
pub(crate) struct Exceptions {
    /// By id, the key of an object that can't be read because it is in an archive class.
    pub(crate) frozen: BTreeMap<String, String>,
    /// Ids of the backups whose later WAL retention deletes on request. What they lack is no gap of the archive.
    pub(crate) own_wal_only: BTreeSet<String>,
    /// Ids of the backups that have failed a test restore.
    pub(crate) damaged: BTreeSet<String>,
    /// The noted breaks of the archive, in the order of their positions.
    pub(crate) breaks: Vec<WalBreak>,
}

/// Judges a place for the cluster that writes `history`. All WAL before `archived` was archived before the inventory was made, so what
/// is absent of it is lost. Later WAL may still be on its way, in any order.
#[must_use]
pub fn judge(inventory: &Inventory, history: &TimelineHistory, archived: Lsn) -> Judgement {
    judge_with(inventory, &Exceptions::default(), history, archived)
}

/// As [`judge`], with what else is known of the backups.
pub(crate) fn judge_with(
    inventory: &Inventory,
    exceptions: &Exceptions,
    history: &TimelineHistory,
    archived: Lsn,
) -> Judgement {
    let stops_at = find_end_before_promotion(inventory, history, archived);
    let archived = stops_at.unwrap_or(archived);
    let route = match is_history_pending(inventory, history, archived) {
        true => Some(inventory.route_along(history.clone())),
        false => inventory.route_to(history.timeline).ok(),
    };
    let judge_one = |backup| (backup, judge_backup(inventory, exceptions, backup, history, route.as_ref(), archived));
    let judged: Vec<_> = inventory.found.backups.iter().map(judge_one).collect();
    let is_left_out =
        |backup: &&BackupRecord| exceptions.damaged.contains(&backup.id) || list_tablespaces(backup).next().is_some();
    let left_out = inventory.found.backups.iter().filter(is_left_out).map(|backup| backup.id.clone()).collect();
    let window = build_window(&judged, exceptions, &left_out, archived);
    let awaited =
        judged.iter().find(|(_, verdict)| *verdict == BackupVerdict::WalPending).map(|(backup, _)| backup.stop_lsn);
    let unreadable = inventory.found.unreadable.iter();
    let unreadable = unreadable.map(|backup| (backup.id.clone(), BackupVerdict::Gone(backup.to_error().to_string())));
    let readable = judged.into_iter().map(|(backup, verdict)| (backup.id.clone(), verdict));
    Judgement {
        verdicts: unreadable.chain(readable).collect(),
        window,
        awaited,
        stops_at,
        own_wal_only: exceptions.own_wal_only.clone(),
        left_out,
    }
}

/// The primary has archived nothing of its timeline yet, not even the history. That file is not lost then.
fn is_history_pending(inventory: &Inventory, history: &TimelineHistory, archived: Lsn) -> bool {
    let switch = history.ancestors.last().map(|entry| entry.switch_lsn);
    !inventory.has_history(history.timeline) && switch.is_some_and(|switch| archived <= switch)
}

/// How far the archive leads while that history is pending. The former primary's last segments wait for the store too.
fn find_end_before_promotion(inventory: &Inventory, history: &TimelineHistory, archived: Lsn) -> Option<Lsn> {
    if !is_history_pending(inventory, history, archived) {
        return None;
    }
    let earlier = inventory.list_usable(Some(history)).filter(|backup| backup.timeline < history.timeline);
    let route = inventory.route_along(history.clone());
    earlier.map(|backup| route.reach(backup, None).end.min(archived)).max()
}

/// There is no `route` if the archive's copy of the history is lost or damaged.
fn judge_backup(
    inventory: &Inventory,
    exceptions: &Exceptions,
    backup: &BackupRecord,
    history: &TimelineHistory,
    route: Option<&Route<'_>>,
    archived: Lsn,
) -> BackupVerdict {
    let chain = match inventory.prove_backup(backup) {
        Err(ProofError::Catalog(error)) => return BackupVerdict::Gone(error.to_string()),
        Err(error) => return BackupVerdict::Gone(error.to_string()),
        Ok(chain) => chain,
    };
    if let Some(key) = chain.iter().find_map(|member| exceptions.frozen.get(&member.id)) {
        return BackupVerdict::Gone(format!(
            "the object {key} was moved to an archive class such as Glacier: restore the backup's objects there, and take pgherd's \
             objects out of that lifecycle rule"
        ));
    }
    if !history.contains(backup.timeline, backup.stop_lsn) {
        return BackupVerdict::OffHistory;
    }
    // The backup is whole and on the history, so only the archive's copy of that history can be at fault.
    let Some(reach) = route.and_then(|route| route.prove_reach(backup).ok()) else {
        return BackupVerdict::WalMissing {
            files: vec![format!("{}.history", history.timeline)],
            count: 1,
            broken: None,
        };
    };
    if let Some(found) = exceptions.breaks.iter().find(|it| it.stops(backup, history) && it.lsn <= reach.end) {
        let (files, broken) = (vec![found.segment.clone()], Some(found.to_string()));
        return BackupVerdict::WalMissing { files, count: 1, broken };
    }
    if reach.end >= archived {
        return if archived > backup.stop_lsn { BackupVerdict::Recovers } else { BackupVerdict::WalPending };
    }
    // The store alone can't tell that its newest segments are gone.
    let tail =
        Files::decide(history, reach.archived.max(reach.end), archived, backup.wal_segment_bytes).unwrap_or_default();
    let files = reach.gaps.iter().cloned().chain(tail.names().filter(|name| !name.ends_with(".history")));
    let count = u32::try_from(reach.gap_count as u64 + tail.segments()).unwrap_or(u32::MAX);
    BackupVerdict::WalMissing { files: files.take(NAMED).collect(), count, broken: None }
}

fn build_window(
    judged: &[(&BackupRecord, BackupVerdict)],
    exceptions: &Exceptions,
    left_out: &BTreeSet<String>,
    archived: Lsn,
) -> Option<RestorableWindow> {
    let recovering =
        judged.iter().filter(|(_, verdict)| *verdict == BackupVerdict::Recovers).map(|(backup, _)| *backup);
    let good: Vec<_> = recovering.filter(|backup| !left_out.contains(&backup.id)).collect();
    let (oldest, next) = good.split_first()?;
    let describe = |backup: &&BackupRecord| EarlyBackup {
        id: backup.id.clone(),
        time: backup.stopped_at.clone(),
        lsn: backup.stop_lsn,
    };
    let mut wanting = judged.iter().filter(|(backup, _)| !exceptions.own_wal_only.contains(&backup.id));
    let (gaps, gap_count) = wanting.find_map(|(_, verdict)| verdict.gaps()).unwrap_or_default();
    Some(RestorableWindow {
        earliest_backup: oldest.id.clone(),
        earliest_time: oldest.stopped_at.clone(),
        earliest_lsn: oldest.stop_lsn,
        next_backups: next.iter().take(NEXT).map(describe).collect(),
        backups: u32::try_from(good.len()).unwrap_or(u32::MAX),
        latest_lsn: Some(archived),
        end: None,
        gaps: gaps.to_vec(),
        gap_count,
    })
}

#[cfg(test)]
pub(crate) mod tests {
    use std::ops::Range;

    use pgherd_core::postgres::{segment::Segment, timeline::TimelineId};

    use super::*;
    use crate::{store::fake::FakeStore, wal::segment_name};

    pub(crate) const SEGMENT: u64 = 16 << 20;

    /// A whole backup that begins in the segment before `segment` and ends in that one.
    pub(crate) async fn hold_backup(fake: &FakeStore, id: &str, timeline: u32, segment: u64) {
        let (start, stop) = (Lsn((segment - 1) * SEGMENT + 40), Lsn(segment * SEGMENT + 400));
        let record = format!(
            r#"{{"format":1,"id":"{id}","cluster":"c","systemId":"7","serverVersion":170000,"timeline":{timeline},"startLsn":"{start}",
            "stopLsn":"{stop}","startedAt":"2026-11-20T02:00:00Z","stoppedAt":"2026-11-20T02:01:00Z","manifestSha256":"",
            "archives":[{{"name":"base","segments":[1],"tarBytes":0}}],"tarBytes":0,"storedBytes":0,"walSegmentBytes":{SEGMENT}}}"#
        );
        let prefix = fake.location().backup_prefix(id);
        fake.hold(["base.tar.zst.0000", "index.json.zst", "backup_manifest"].map(|name| format!("{prefix}{name}")));
        fake.connect().await.put(&format!("{prefix}backup.json"), record.into()).await.unwrap();
    }

    fn name(number: u64) -> String {
        segment_name(TimelineId(1), Lsn(number * SEGMENT), SEGMENT)
    }

    /// The backups `a` and `b`, which end in the segments 3 and 7.
    async fn place(segments: impl IntoIterator<Item = u64>) -> FakeStore {
        let fake = FakeStore::start();
        hold_backup(&fake, "a", 1, 3).await;
        hold_backup(&fake, "b", 1, 7).await;
        fake.hold(segments.into_iter().map(|number| fake.location().wal_key(&name(number))));
        fake
    }

    async fn look(fake: &FakeStore, archived: u64) -> (Vec<BackupVerdict>, Option<RestorableWindow>) {
        let inventory = Inventory::observe(&fake.connect().await, &fake.location()).await.unwrap();
        let judged = judge(&inventory, &TimelineHistory::root(TimelineId(1)), Lsn(archived * SEGMENT));
        (judged.verdicts.into_iter().map(|(_, verdict)| verdict).collect(), judged.window)
    }

    fn missing(numbers: Range<u64>) -> BackupVerdict {
        BackupVerdict::WalMissing {
            count: numbers.clone().count().try_into().unwrap(),
            files: numbers.map(name).collect(),
            broken: None,
        }
    }

    #[tokio::test]
    async fn the_window_begins_after_the_last_gap_and_a_backup_needs_no_wal_before_its_end() {
        let (verdicts, window) = look(&place((3..5).chain(7..10)).await, 10).await;
        assert_eq!(verdicts, [missing(5..7), BackupVerdict::Recovers]);
        let window = window.unwrap();
        assert_eq!((window.earliest_backup.as_str(), window.backups, window.gaps), ("b", 1, vec![name(5), name(6)]));
    }

    #[tokio::test]
    async fn wal_is_missing_once_it_was_archived_and_not_before() {
        assert_eq!(look(&place(3..8).await, 10).await, (vec![missing(8..10), missing(8..10)], None));
        let (verdicts, window) = look(&place((3..7).chain([9])).await, 7).await;
        assert_eq!(verdicts, [BackupVerdict::Recovers, BackupVerdict::WalPending]);
        assert_eq!(window.unwrap().gap_count, 0);
    }

    #[tokio::test]
    async fn a_history_that_waits_for_its_upload_only_ends_the_window_and_a_lost_one_closes_it() {
        let fake = place(3..9).await;
        let inventory = Inventory::observe(&fake.connect().await, &fake.location()).await.unwrap();
        let promoted = TimelineHistory::root(TimelineId(1)).fork(Lsn(12 * SEGMENT + 96), TimelineId(2));
        let window = judge(&inventory, &promoted, Lsn(12 * SEGMENT)).window.expect("a window");
        assert_eq!((window.backups, window.latest_lsn, window.gap_count), (2, Some(Lsn(9 * SEGMENT)), 0));
        assert_eq!(judge(&inventory, &promoted, Lsn(13 * SEGMENT)).window, None);
    }

    #[tokio::test]
    async fn a_break_counts_only_for_earlier_backups_whose_history_has_its_segment() {
        let fake = place(3..10).await;
        let inventory = Inventory::observe(&fake.connect().await, &fake.location()).await.unwrap();
        let count = |(timeline, number)| {
            let reset = WalBreak::of_reset(Segment { timeline: TimelineId(timeline), number, bytes: SEGMENT });
            let exceptions = Exceptions { breaks: vec![reset], ..Exceptions::default() };
            let judged = judge_with(&inventory, &exceptions, &TimelineHistory::root(TimelineId(1)), Lsn(10 * SEGMENT));
            judged.window.map_or(0, |window| window.backups)
        };
        assert_eq!([(1, 2), (1, 6), (1, 8), (2, 8)].map(count), [2, 1, 0, 2]);
    }

    #[tokio::test]
    async fn a_record_without_its_data_is_no_backup() {
        let fake = place(3..10).await;
        fake.connect().await.delete("c/7/base/a/base.tar.zst.0000").await.unwrap();
        let (verdicts, window) = look(&fake, 10).await;
        assert!(matches!(&verdicts[0], BackupVerdict::Gone(why) if why.contains("base.tar.zst.0000")), "{verdicts:?}");
        assert_eq!(window.unwrap().earliest_backup, "b");
    }

    #[tokio::test]
    async fn a_look_costs_one_listing_for_a_thousand_segments() {
        let fake = place(3..100_003).await;
        assert_eq!(look(&fake, 100_003).await.1.unwrap().backups, 2);
        // The end is confirmed by one listing that proves the next segment absent, and by one that looks for later timelines.
        let (of_wal, of_backups, of_the_end) = (100, 3, 2);
        // A long archive is cut into ranges by the names of its folders, and the ranges overlap a little.
        let (of_folders, of_overlaps) = (2, 2);
        assert_eq!(fake.listings(), of_wal + of_backups + of_the_end + of_folders + of_overlaps);
    }
}
