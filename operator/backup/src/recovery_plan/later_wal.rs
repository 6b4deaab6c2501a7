//! Proves the archived WAL from the end of a backup to the end of the archive, by reading all of it. A test restore does that, so that a
//! break is known before somebody needs the WAL behind it.

use std::time::Duration;

use pgherd_core::{
    backup::record::{BackupRecord, ClusterLocation},
    postgres::lsn::Lsn,
};
use tokio::time::{Instant, sleep};

use super::{Inventory, ProofError, Reach, continuity::ArchivedWal};
use crate::{
    breaks::list_breaks,
    layout::ObjectKind,
    store::ObjectStore,
    wal::{WalError, is_archived},
};

/// Segments are uploaded in any order, so a missing one gets this long to arrive.
const GAP_TIMEOUT: Duration = Duration::from_secs(60);
const GAP_POLL: Duration = Duration::from_secs(2);

/// It notes a break in the store, and deletes the notes of breaks that have been repaired.
///
/// # Errors
/// [`ProofError::EndsEarly`] for a break, and [`ProofError::Missing`] for a gap.
pub async fn prove_later_wal(
    store: &ObjectStore,
    location: &ClusterLocation,
    backup: &BackupRecord,
) -> Result<(), ProofError> {
    // Retention deletes the later WAL of such a backup on request.
    if store.head(&ObjectKind::OwnWalMark.key_of(location, &backup.id)).await.map_err(WalError::Store)?.is_some() {
        return Ok(());
    }
    let noted = list_breaks(store, location).await.map_err(WalError::Store)?;
    let reach = await_whole_reach(store, location, backup).await?;
    let (wal, mut from) = (ArchivedWal { store, location, reach: &reach }, reach.start);
    while let Some(end) = wal.find_break(from..Lsn(u64::MAX)).await? {
        // One read can be spoilt on its way, so only a second one at the same place counts.
        if wal.find_break(end.at.lsn..end.at.lsn).await?.is_some() || end.at.lsn < from {
            end.report(store, location).await;
            return Err(end.into());
        }
        from = Lsn(end.at.lsn.0 + 1);
    }
    for repaired in noted.iter().filter(|noted| noted.stops(backup, &reach.history) && noted.lsn < reach.end) {
        if let Err(error) = repaired.withdraw(store, location).await {
            tracing::warn!(%error, segment = repaired.segment, "failed to delete the note of a break that is repaired");
        }
    }
    Ok(())
}

/// A reach without a gap up to where the archive ends now.
async fn await_whole_reach(
    store: &ObjectStore,
    location: &ClusterLocation,
    backup: &BackupRecord,
) -> Result<Reach, ProofError> {
    let (deadline, mut wanted) = (Instant::now() + GAP_TIMEOUT, None);
    loop {
        let inventory = Inventory::observe(store, location).await?;
        let reach = inventory.route_along(inventory.find_history(Some(&backup.id))?).reach(backup, None);
        let is_short = reach.end < *wanted.get_or_insert(reach.archived);
        let Some(gap) = reach.gaps.first().filter(|_| is_short) else { return Ok(reach) };
        loop {
            if Instant::now() >= deadline {
                return Err(ProofError::Missing { count: reach.gap_count, names: reach.gaps, reachable: None });
            }
            sleep(GAP_POLL).await;
            if is_archived(store, location, gap).await? {
                break;
            }
        }
    }
}
