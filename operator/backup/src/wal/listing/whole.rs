//! Lists a whole archive. A long one is cut into ranges of keys, which are listed at the same time.
//!
//! The names of the folders only say where to cut. The ranges cover all keys, so a folder that is not named hides nothing.

use std::future::ready;

use futures::{
    FutureExt, StreamExt, TryStreamExt,
    stream::{self, BoxStream},
};
use pgherd_core::backup::record::ClusterLocation;
use tokio_util::task::AbortOnDropHandle;

use super::WalListing;
use crate::store::{Listing, ObjectStore, StoreError};

/// An archive with no more pages is listed in one row, which takes the fewest requests.
const SHORT_PAGES: usize = 4;
/// Each range holds one page in memory, which takes about a megabyte while it is read.
const RANGES_AT_ONCE: usize = 64;
/// The last page of a range reaches into the next one. So many folders of the usual 256 segments just fill ten pages, and waste little.
const FOLDERS_IN_A_RANGE: usize = 39;
const TIMELINES_AT_ONCE: usize = 8;

impl WalListing {
    /// Lists all WAL, with about one request for every 1,000 objects.
    pub(crate) async fn observe(store: &ObjectStore, location: &ClusterLocation) -> Result<Self, StoreError> {
        let (mut listing, mut token, mut is_sorted) = (Self::empty(location), None, true);
        let prefix = listing.folder.clone();
        for number in 1.. {
            let (page, next) =
                store.list_objects_page(Listing { prefix: &prefix, ..Listing::default() }, token).await?;
            is_sorted &= listing.last_key.iter().chain(page.iter().map(|object| &object.key)).is_sorted();
            listing.note_page(&page);
            token = next;
            if token.is_none() || (number == SHORT_PAGES && is_sorted && listing.list_rest_in_ranges(store).await?) {
                break;
            }
        }
        Ok(listing)
    }

    /// False if the store can't list ranges. All that was noted until then is still true.
    async fn list_rest_in_ranges(&mut self, store: &ObjectStore) -> Result<bool, StoreError> {
        let Some(mut after) = self.last_key.clone() else { return Ok(false) };
        let cuts = self.stream_cuts(store, after.clone()).await?;
        let (empty, store) = (Self::empty(&self.location), store.clone());
        // Each range has a task, because reading the pages takes more than one processor.
        let start = move |end: Option<String>| {
            let after = std::mem::replace(&mut after, end.clone().unwrap_or_default());
            AbortOnDropHandle::new(tokio::spawn(empty.clone().list_range(store.clone(), after, end))).map(Ok)
        };
        let ends = cuts.map_ok(Some).chain(stream::once(ready(Ok(None))));
        let mut ranges = ends.map_ok(start).try_buffered(RANGES_AT_ONCE).boxed();
        while let Some(ended) = ranges.try_next().await? {
            let Ok(found) = ended else { return Ok(false) };
            let Some(found) = found? else { return Ok(false) };
            self.absorb(found);
        }
        Ok(true)
    }

    /// The keys behind `reached` at which ranges end, in ascending order. The first ranges are listed while further folders are.
    async fn stream_cuts(
        &self,
        store: &ObjectStore,
        mut reached: String,
    ) -> Result<BoxStream<'static, Result<String, StoreError>>, StoreError> {
        let open = |timeline: String| {
            let prefix = format!("{}{timeline}/", self.folder);
            let mut folders = store.stream_dirs(&prefix).map_ok(move |name| format!("{prefix}{name}/"));
            async move { stream::iter(folders.next().await).chain(folders) }
        };
        let timelines = Vec::from_iter(store.list_dirs_even_empty(&self.folder).await?.into_iter().map(open));
        let mut passed = 0;
        let is_cut = move |folder: &String| {
            let is_further = *folder > reached;
            if is_further {
                reached.clone_from(folder);
                passed += 1;
            }
            ready(is_further && passed > 1 && passed % FOLDERS_IN_A_RANGE == 1)
        };
        Ok(stream::iter(timelines).buffered(TIMELINES_AT_ONCE).flatten().try_filter(is_cut).boxed())
    }

    /// Lists from behind `after` until it has passed `end`. None if the store does not keep to `after` or to the order of keys, or
    /// if its listing stops before `end`.
    async fn list_range(
        mut self,
        store: ObjectStore,
        after: String,
        end: Option<String>,
    ) -> Result<Option<Self>, StoreError> {
        let (prefix, mut token) = (self.folder.clone(), None);
        let listing = Listing { prefix: &prefix, after: Some(&after), ..Listing::default() };
        loop {
            let (page, next) = store.list_objects_page(listing, token).await?;
            let reached = self.last_key.as_ref().unwrap_or(&after);
            if ![reached].into_iter().chain(page.iter().map(|object| &object.key)).is_sorted() {
                return Ok(None);
            }
            self.note_page(&page);
            let has_passed = end.is_some() && self.last_key >= end;
            if has_passed || next.is_none() {
                return Ok((has_passed || end.is_none()).then_some(self));
            }
            token = next;
        }
    }
}

#[cfg(test)]
mod tests {
    use pgherd_core::postgres::{lsn::Lsn, timeline::TimelineId};

    use super::*;
    use crate::{
        store::fake::{Cold, Cut, FakeStore},
        wal::segment_name,
    };

    /// Three timelines with histories, a gap, and a segment in an archive class.
    fn build_archive() -> FakeStore {
        let fake = FakeStore::start();
        let location = fake.location();
        let key =
            |timeline, number: u64| location.wal_key(&segment_name(TimelineId(timeline), Lsn(number << 24), 1 << 24));
        for (timeline, numbers) in [(1, 3..17_000), (2, 17_000..17_001), (17, 17_000..26_000)] {
            fake.hold(numbers.map(|number| key(timeline, number)));
        }
        fake.hold(["00000002.history", "00000011.history"].map(|name| location.wal_key(name)));
        fake.lose([key(1, 55 * 256)]);
        fake.cool([key(17, 25_000)], Cold::Frozen);
        fake
    }

    #[tokio::test]
    async fn a_listing_in_ranges_equals_one_in_a_row() {
        let fake = build_archive();
        let (store, location) = (fake.connect().await, fake.location());
        let mut in_a_row = WalListing::empty(&location);
        in_a_row.list_from(&store, 0).await.unwrap();
        let pages = fake.listings();
        let in_ranges = WalListing::observe(&store, &location).await.unwrap();
        assert_eq!(format!("{in_ranges:?}"), format!("{in_a_row:?}"));
        assert!((2 * pages + 4..2 * pages + 7).contains(&fake.listings()), "{pages}, and then {}", fake.listings());
    }

    #[tokio::test]
    async fn a_range_that_the_store_ends_too_early_is_not_believed() {
        let fake = build_archive();
        let (store, location) = (fake.connect().await, fake.location());
        let mut listing = WalListing::empty(&location);
        listing.note(&location.wal_key("000000010000000000000003"), 1);
        for cut in [Cut::Silently, Cut::AlwaysFromStart] {
            fake.cut_listings(cut, 100);
            assert!(!listing.list_rest_in_ranges(&store).await.unwrap(), "{cut:?}");
        }
    }
}
