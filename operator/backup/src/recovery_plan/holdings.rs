//! An inventory together with the listing of the WAL that it was made from. Who works on a store for a while keeps both up to date,
//! and so lists the WAL only once. It only reads.

use futures::future::try_join;
use pgherd_core::{
    backup::record::ClusterLocation,
    postgres::{segment::Segment, timeline::TimelineId},
};

use super::{Inventory, ProofError};
use crate::{
    store::{ObjectStore, StoreError},
    wal::{WalError, WalListing, position::find_number},
};

/// What a store holds of one database system.
#[derive(Debug)]
pub(crate) struct Holdings {
    pub(crate) inventory: Inventory,
    /// A change here reaches the inventory with [`Self::take_wal`].
    pub(crate) wal: WalListing,
}

impl Holdings {
    /// The backups come first, so that the WAL that was archived before a backup's record is in the listing.
    pub(crate) async fn observe(store: &ObjectStore, location: &ClusterLocation) -> Result<Self, ProofError> {
        let inventory = Inventory::observe_backups(store, location).await?;
        let wal = WalListing::observe(store, location).await.map_err(WalError::Store)?;
        let mut holdings = Self { inventory, wal };
        holdings.take_wal(store, location).await?;
        holdings.confirm_end(store, location).await?;
        Ok(holdings)
    }

    /// Some stores call a short listing complete, and a recovery would then end early without a word. So the files that would follow are
    /// asked for by their keys, as PostgreSQL does.
    async fn confirm_end(&mut self, store: &ObjectStore, location: &ClusterLocation) -> Result<(), ProofError> {
        let mut began = None;
        while let Some(key) = self.find_unlisted(store).await.map_err(WalError::Store)? {
            if began.is_none() {
                began = Some(store.observe_time().await.map_err(WalError::Store)?);
            }
            let newest = self.wal.list_further(store, &key).await.map_err(WalError::Store)?;
            self.take_wal(store, location).await?;
            // A busy primary always has a next file. The listing is long enough once it has one that is newer than this question.
            if newest > began {
                break;
            }
        }
        Ok(())
    }

    /// The key of a file with which the archive goes on behind its listing.
    async fn find_unlisted(&self, store: &ObjectStore) -> Result<Option<String>, StoreError> {
        let Some(backup) = self.inventory.found.backups.last() else { return Ok(None) };
        let bytes = backup.wal_segment_bytes;
        let last = self.wal.segments().last().and_then(|run| find_number(run.end - 1, bytes));
        let last_history = self.wal.histories().last().copied();
        let timeline = last.map(|(timeline, _)| timeline).max(last_history).unwrap_or(TimelineId(1));
        let history = last_history.and_then(|timeline| self.inventory.histories.parse(timeline).ok()?);
        let first_of_history =
            history.and_then(|it| Some(Segment::at(it.timeline, it.ancestors.last()?.switch_lsn, bytes)));
        let next = last.map(|(timeline, number)| Segment { timeline, number: number + 1, bytes });
        let of_backup = Segment::at(backup.timeline, backup.start_lsn, bytes);
        // Retention may have deleted what comes before the last listed segment.
        let segments = [next, first_of_history, Some(of_backup)].into_iter().flatten().filter(|it| Some(*it) >= next);
        let names: Vec<String> = segments.map(|segment| segment.to_string()).collect();
        let searches = try_join(self.wal.find_unlisted(store, &names), self.wal.find_later_history(store, timeline));
        Box::pin(searches).await.map(|(segment, history)| segment.or(history))
    }

    /// Lists and reads the backups again, but not the WAL.
    pub(crate) async fn refresh(&mut self, store: &ObjectStore, location: &ClusterLocation) -> Result<(), ProofError> {
        self.inventory.read_backups(store, location).await?;
        self.take_wal(store, location).await
    }

    /// Gives the inventory the segments and histories of the listing. It reads the histories only if other ones are needed now.
    pub(crate) async fn take_wal(&mut self, store: &ObjectStore, location: &ClusterLocation) -> Result<(), ProofError> {
        let Self { inventory, wal } = self;
        let segment_bytes = inventory.found.backups.last().map(|backup| backup.wal_segment_bytes);
        let segments = wal.segments().into_iter().flatten();
        inventory.replace_segments(segments.filter_map(|position| find_number(position, segment_bytes?)));
        let (listed, oldest) = (wal.histories(), inventory.found.backups.first().map(|backup| backup.timeline));
        if (&listed, oldest) != (&inventory.histories.listed, inventory.histories.read_from) {
            inventory.replace_histories(store, location, listed).await?;
        }
        Ok(())
    }
}
