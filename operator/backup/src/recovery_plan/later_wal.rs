//! Proves the archived WAL from the end of a backup to the end of the archive, by reading all of it. A test restore does that, so that a
//! break is known before somebody needs the WAL behind it. It also reads the WAL at each noted break again.

use std::{ops::Range, time::Duration};

use pgherd_core::{
    backup::record::{BackupRecord, ClusterLocation},
    postgres::lsn::Lsn,
};
use tokio::time::{Instant, sleep};

use super::{EarlyEnd, EndCause, Inventory, ProofError, Reach, continuity::ArchivedWal};
use crate::{
    breaks::{WalBreak, list_breaks},
    layout::ObjectKind,
    store::ObjectStore,
    wal::{WalError, is_archived},
};

/// Segments are uploaded in any order, so a missing one gets this long to arrive.
const GAP_TIMEOUT: Duration = Duration::from_secs(60);
const GAP_POLL: Duration = Duration::from_secs(2);

/// Returns the first missing segment if a gap ends the reading. The backup still restores to the moments before that gap, and the primary
/// reports the gap by itself. It notes a break in the store, and deletes the notes of breaks that it has passed.
///
/// # Errors
/// [`ProofError::EndsEarly`] for a break.
pub async fn prove_later_wal(
    store: &ObjectStore,
    location: &ClusterLocation,
    backup: &BackupRecord,
) -> Result<Option<String>, ProofError> {
    // Retention deletes the later WAL of such a backup on request.
    if store.head(&ObjectKind::OwnWalMark.key_of(location, &backup.id)).await.map_err(WalError::Store)?.is_some() {
        return Ok(None);
    }
    let noted = list_breaks(store, location).await.map_err(WalError::Store)?;
    let (inventory, reach, gap) = await_whole_reach(store, location, backup).await?;
    let wal = ArchivedWal::new(store, location, &reach);
    if let Some(end) = find_lasting_break(wal, reach.start..Lsn(u64::MAX)).await? {
        end.report(store, location).await;
        return Err(end.into());
    }
    for note in &noted {
        let review = Review { store, location, note };
        let reviewed = match note.stops(backup, &reach.history) {
            true => review.withdraw_if_passed(wal).await,
            false => Box::pin(review.read_from_earlier_backup(&inventory, &reach)).await,
        };
        if let Err(error) = reviewed {
            tracing::warn!(?error, segment = note.segment, "failed to find out whether a noted break is still there");
        }
    }
    Ok(gap)
}

/// One read can be spoilt on its way, so only a second one at the same place counts.
async fn find_lasting_break(wal: ArchivedWal<'_>, span: Range<Lsn>) -> Result<Option<EarlyEnd>, ProofError> {
    let mut from = span.start;
    while let Some(end) = wal.find_break(from..span.end).await? {
        if wal.find_break(end.at.lsn..end.at.lsn).await?.is_some() || end.at.lsn < from {
            return Ok(Some(end));
        }
        from = Lsn(end.at.lsn.0 + 1);
    }
    Ok(None)
}

/// A new look at a noted break, which may have been repaired, or may have been noted wrongly.
#[derive(Clone, Copy)]
struct Review<'a> {
    store: &'a ObjectStore,
    location: &'a ClusterLocation,
    note: &'a WalBreak,
}

impl Review<'_> {
    /// Only a valid record behind the noted position is proof. WAL that is gone is not.
    async fn withdraw_if_passed(self, wal: ArchivedWal<'_>) -> Result<(), ProofError> {
        let end = wal.find_end(self.note.lsn..self.note.lsn).await?;
        if end.is_some_and(|end| end.cause == EndCause::Server) {
            self.note.withdraw(self.store, self.location).await.map_err(WalError::Store)?;
        }
        Ok(())
    }

    /// A note before the tested backup ends the window of earlier ones. It may hide a second break, so all WAL up to `tested` is read.
    async fn read_from_earlier_backup(self, inventory: &Inventory, tested: &Reach) -> Result<(), ProofError> {
        let Self { store, location, note } = self;
        let history = &tested.history;
        let is_stopped =
            |backup: &&BackupRecord| history.contains(backup.timeline, backup.stop_lsn) && note.stops(backup, history);
        let Some(earlier) = inventory.found.backups.iter().rfind(is_stopped) else { return Ok(()) };
        let reach = inventory.route_along(history.clone()).reach(earlier, None);
        let wal = ArchivedWal::new(store, location, &reach);
        match find_lasting_break(wal, note.lsn..tested.start).await? {
            Some(_) => Ok(()),
            None => self.withdraw_if_passed(wal).await,
        }
    }
}

/// A reach up to where the archive ends now, or else up to the gap that has not closed in time.
async fn await_whole_reach(
    store: &ObjectStore,
    location: &ClusterLocation,
    backup: &BackupRecord,
) -> Result<(Inventory, Reach, Option<String>), ProofError> {
    let (deadline, mut wanted) = (Instant::now() + GAP_TIMEOUT, None);
    loop {
        let inventory = Inventory::observe(store, location).await?;
        let reach = inventory.route_along(inventory.find_history(Some(&backup.id))?).reach(backup, None);
        let is_short = reach.end < *wanted.get_or_insert(reach.archived);
        let Some(gap) = reach.gaps.first().filter(|_| is_short).cloned() else { return Ok((inventory, reach, None)) };
        loop {
            if Instant::now() >= deadline {
                return Ok((inventory, reach, Some(gap)));
            }
            sleep(GAP_POLL).await;
            if is_archived(store, location, &gap).await? {
                break;
            }
        }
    }
}
