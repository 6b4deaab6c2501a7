//! What can be restored from the mirror alone, as the recovery planner finds it. It only reads.

use jiff::Timestamp;
use pgherd_core::{
    agent_api::BackupVerdict,
    backup::{mirror::KnownTime, record::BackupRecord},
    postgres::{
        lsn::Lsn,
        timeline::{TimelineHistory, TimelineId},
    },
};

use super::{MirrorOptions, Side};
use crate::{
    inventory_cache::{Archiver, InventoryCache},
    recovery_plan::{Holdings, ProofError, Reach, observe_last_time},
    wal::WalError,
};

/// Every time from `earliest` to `latest` can be restored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MirrorWindow {
    /// RFC 3339.
    pub earliest: String,
    /// RFC 3339.
    pub latest: String,
    /// How many backups lie within the window.
    pub backups: usize,
    /// How many WAL files are missing after the newest backup. The window ends before the first of them.
    pub gaps: usize,
    /// The WAL is needed from here on to extend the window.
    pub(super) end: (TimelineId, Lsn),
}

/// None if the mirror has no usable backup.
pub(super) async fn observe_window(
    mirror: Side<'_>,
    Holdings { inventory, wal }: &Holdings,
    options: &MirrorOptions,
) -> Result<Option<MirrorWindow>, ProofError> {
    if inventory.found.backups.is_empty() {
        return Ok(None);
    }
    let history = inventory.find_history(None)?;
    let Ok(route) = inventory.route_to(history.timeline) else { return Ok(None) };
    let sound = inventory.found.backups.iter().filter(|backup| !options.damaged.contains(&backup.id));
    let usable: Vec<(&BackupRecord, Reach)> =
        sound.filter_map(|backup| Some((backup, route.prove_reach(backup).ok()?))).collect();
    let Some((newest, reach)) = usable.last() else { return Ok(None) };
    let (gaps, end, segment_bytes) =
        (reach.gap_count, (history.timeline_at(reach.end), reach.end), newest.wal_segment_bytes);
    let ends = usable.iter().filter(|(backup, reach)| reach.end > backup.stop_lsn).map(|(_, reach)| reach.end);
    // The inventory also knows which objects a lifecycle rule has moved to an archive class.
    let archiver = Archiver { history: &history, archived: ends.max().unwrap_or_default(), segment_bytes };
    let judgement =
        InventoryCache::judge_listed(mirror.store, mirror.location, archiver, wal, options.damaged.clone()).await?;
    // Without a window, a backup whose WAL has not been archived yet still leads to its own end.
    let wanted = if judgement.window.is_some() { BackupVerdict::Recovers } else { BackupVerdict::WalPending };
    let counts =
        |id: &String| !judgement.left_out.contains(id) && judgement.verdicts.contains(&(id.clone(), wanted.clone()));
    let Some((last, reach)) = usable.iter().rfind(|(backup, _)| counts(&backup.id)) else { return Ok(None) };
    let latest = observe_latest(mirror, (last, reach), &history, options.known_time).await?;
    let latest = latest.map_or_else(|| last.stopped_at.clone(), |time| time.to_string());
    let (earliest, backups) = match judgement.window {
        Some(window) => (window.earliest_time, window.backups as usize),
        None => (last.stopped_at.clone(), 1),
    };
    Ok(Some(MirrorWindow { earliest, latest, backups, gaps, end }))
}

/// The last time after the end of this backup that a recovery reaches.
async fn observe_latest(
    mirror: Side<'_>,
    (backup, reach): (&BackupRecord, &Reach),
    history: &TimelineHistory,
    known: Option<KnownTime>,
) -> Result<Option<Timestamp>, ProofError> {
    match observe_last_time(mirror.store, mirror.location, backup, reach).await {
        Err(ProofError::Wal(WalError::Key(_))) => {
            let is_covered = |known: &KnownTime| {
                known.timeline == history.timeline
                    && (backup.stop_lsn..reach.end).contains(&known.lsn)
                    && backup.stopped_at.parse().is_ok_and(|stopped: Timestamp| known.time > stopped)
            };
            Ok(known.filter(is_covered).map(|known| known.time))
        }
        read => read,
    }
}
