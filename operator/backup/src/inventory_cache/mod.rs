//! Judges a place again and again. It remembers what it has listed and read, so after the first look the number of requests depends on
//! what has changed, and not on the size of the archive. It only reads.
//!
//! What it remembers may be some hours old. It serves the status; a recovery and retention list the store themselves.

mod backups;
mod segments;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use pgherd_core::{
    backup::record::ClusterLocation,
    postgres::{
        lsn::Lsn,
        timeline::{TimelineHistory, TimelineId},
    },
};

use self::{
    backups::KnownBackups,
    segments::{KnownSegments, ListedArchive},
};
use crate::{
    breaks::list_breaks,
    judge::{Exceptions, Judgement, judge_with},
    layout::ObjectKind,
    recovery_plan::{Branch, Inventory, ProofError},
    store::{Listing, ObjectStore, StoreError, StoredObject},
    wal::{
        WalError, WalListing, WalName,
        position::{Position, find_position, parse_position},
    },
};

/// The cluster that archives to a place.
#[derive(Clone, Copy, Debug)]
pub struct Archiver<'a> {
    /// The history that it writes.
    pub history: &'a TimelineHistory,
    /// It has archived all WAL before this position.
    pub archived: Lsn,
    pub segment_bytes: u64,
}

/// What is known of one place.
#[derive(Debug, Default)]
pub struct InventoryCache {
    backups: KnownBackups,
    segments: KnownSegments,
    /// The history files that the inventory has read, and the oldest timeline that was of interest then.
    histories: Option<(Vec<StoredObject>, Option<TimelineId>)>,
    inventory: Inventory,
}

impl InventoryCache {
    /// Judges a place once, by a listing of its WAL that the caller has made. The window leaves out the `damaged` backups, which have
    /// failed a test restore.
    pub(crate) async fn judge_listed(
        store: &ObjectStore,
        location: &ClusterLocation,
        Archiver { history, archived, segment_bytes }: Archiver<'_>,
        listing: &WalListing,
        damaged: BTreeSet<String>,
    ) -> Result<Judgement, ProofError> {
        let (place, mut cache) = (ListedArchive { store, location }, Self::default());
        cache.update_backups(place).await?;
        let segments = KnownSegments::adopt(place, listing).await.map_err(WalError::Store)?;
        cache.inventory.replace_segments(segments.readable(segment_bytes));
        let exceptions = Exceptions { damaged, ..cache.observe_exceptions(place).await? };
        Ok(judge_with(&cache.inventory, &exceptions, history, archived))
    }

    /// Looks at the place and judges it. After a call that failed or was cancelled, the next one continues its listing.
    pub async fn judge(
        &mut self,
        store: &ObjectStore,
        location: &ClusterLocation,
        Archiver { history, archived, segment_bytes }: Archiver<'_>,
    ) -> Result<Judgement, ProofError> {
        let place = ListedArchive { store, location };
        self.update_backups(place).await?;
        let end = find_position(history.timeline, archived, segment_bytes);
        let newest = self.inventory.found.backups.last();
        let newest = newest.map_or(end, |backup| find_position(backup.timeline, backup.stop_lsn, segment_bytes));
        self.segments.update(place, end, newest).await.map_err(WalError::Store)?;
        let exceptions = self.observe_exceptions(place).await?;
        loop {
            self.inventory.replace_segments(self.segments.readable(segment_bytes));
            let judgement = judge_with(&self.inventory, &exceptions, history, archived);
            // A gap may have closed since its place was listed, as when a former primary brings its WAL.
            let unseen = find_gaps(&judgement).find(|gap| !self.segments.is_fresh(*gap));
            let Some(gap) = unseen else { return Ok(judgement) };
            self.segments.list(place, gap, 1).await.map_err(WalError::Store)?;
        }
    }

    /// What the last look has found off the archiver's history.
    #[must_use]
    pub fn list_branches(&self, archiver: Archiver<'_>) -> Vec<Branch> {
        self.inventory.list_branches(archiver.history, archiver.segment_bytes)
    }

    /// A number that grows while the full listing of the WAL advances; `None` when that listing is complete.
    #[must_use]
    pub fn progress(&self) -> Option<u128> {
        self.segments.unfinished_at()
    }

    async fn observe_exceptions(
        &self,
        ListedArchive { store, location }: ListedArchive<'_>,
    ) -> Result<Exceptions, WalError> {
        Ok(Exceptions { breaks: list_breaks(store, location).await?, ..self.backups.exceptions() })
    }

    /// The backups, and the histories from the oldest backup's on.
    async fn update_backups(&mut self, place: ListedArchive<'_>) -> Result<(), ProofError> {
        self.backups.update(place).await?;
        let (records, objects) = (self.backups.records(), self.backups.objects());
        self.inventory.replace_backups(place.store, place.location, records, objects).await?;
        Ok(self.update_histories(place).await?)
    }

    async fn update_histories(&mut self, ListedArchive { store, location }: ListedArchive<'_>) -> Result<(), WalError> {
        let listed = list_histories(store, location).await?;
        let oldest = self.inventory.found.backups.first().map(|backup| backup.timeline);
        let seen = Some((listed.iter().map(|(_, object)| object.clone()).collect(), oldest));
        if self.histories == seen {
            return Ok(());
        }
        let mut readable = BTreeSet::new();
        for (timeline, object) in listed {
            if !object.is_cold || store.is_frozen(&object.key).await? == Some(false) {
                readable.insert(timeline);
            }
        }
        self.histories = None;
        self.inventory.replace_histories(store, location, readable).await?;
        self.histories = seen;
        Ok(())
    }
}

/// The archive's history files. One request names a thousand of them, however many segments there are.
pub async fn list_histories(
    store: &ObjectStore,
    location: &ClusterLocation,
) -> Result<Vec<(TimelineId, StoredObject)>, StoreError> {
    let folder = ObjectKind::Wal.folder(location);
    let (listing, mut histories, mut token) =
        (Listing { prefix: &folder, is_shallow: true, ..Listing::default() }, Vec::new(), None);
    loop {
        let (page, next) = store.list_objects_page(listing, token).await?;
        for object in page.into_iter().filter(|object| object.size > 0) {
            if let Some(Ok(WalName::History(timeline))) = object.key.strip_prefix(&folder).map(WalName::parse) {
                histories.push((timeline, object));
            }
        }
        if next.is_none() {
            return Ok(histories);
        }
        token = next;
    }
}

/// The first missing segment of the newest and of the oldest backup that lacks one.
fn find_gaps(judgement: &Judgement) -> impl Iterator<Item = Position> + use<> {
    let wanting = judgement.verdicts.iter().filter(|(id, _)| !judgement.own_wal_only.contains(id));
    let mut gaps = wanting.filter_map(|(_, verdict)| parse_position(verdict.gaps()?.0.first()?));
    [gaps.next_back(), gaps.next()].into_iter().flatten()
}
