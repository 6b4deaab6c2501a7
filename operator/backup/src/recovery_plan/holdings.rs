//! An inventory together with the listing of the WAL that it was made from. Who works on a store for a while keeps both up to date,
//! and so lists the WAL only once. It only reads.

use pgherd_core::backup::record::ClusterLocation;

use super::{Inventory, ProofError};
use crate::{
    store::ObjectStore,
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
        Ok(holdings)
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
        let segments = wal.segments().into_numbers();
        inventory.replace_segments(segments.filter_map(|position| find_number(position, segment_bytes?)));
        let (listed, oldest) = (wal.histories(), inventory.found.backups.first().map(|backup| backup.timeline));
        if (&listed, oldest) != (&inventory.histories.listed, inventory.histories.read_from) {
            inventory.replace_histories(store, location, listed).await?;
        }
        Ok(())
    }
}
