//! What one listing has found in an archive's `wal/`. Its owner notes what it writes and deletes there, so that it need not list the
//! archive again. Segments are kept as ranges, so a million of them take less than a megabyte.
//!
//! It knows nothing of what others have done since. So an object that it lacks may exist, and one that it has may be gone.

mod whole;

use std::collections::{BTreeMap, BTreeSet};

use futures::future::try_join_all;
use jiff::Timestamp;
use pgherd_core::{
    backup::record::{AGE_SUFFIX, ClusterLocation},
    postgres::timeline::TimelineId,
};

use super::{
    WalName,
    object::Names,
    position::{Position, Runs, parse_key, render_name, render_start},
};
use crate::{
    layout::{ObjectKind, is_mirrored},
    store::{Listing, ObjectStore, StoreError, StoredObject},
};

/// So many timelines after the last listed one are asked for by their keys. One more listing looks for any higher one.
const ASKED_TIMELINES: u32 = 4;

/// The objects below `wal/`. A *path* is a key without that folder, so it is the same in every store.
#[derive(Clone, Debug)]
pub(crate) struct WalListing {
    location: ClusterLocation,
    folder: String,
    /// The whole segments that are not encrypted, and those that are.
    plain: Runs,
    sealed: Runs,
    /// The segments that are listed as being in an archive class such as Glacier.
    cold: Runs,
    /// The size of the largest segment in each subfolder.
    largest: BTreeMap<Position, u64>,
    /// The sizes of histories, backup labels, partial segments and empty objects, by their paths.
    others: BTreeMap<String, u64>,
    /// The highest key that was noted.
    last_key: Option<String>,
}

/// Segments that share all but their last eight digits lie in one subfolder.
fn find_subfolder(position: Position) -> Position {
    position >> 32
}

impl WalListing {
    /// Adds what another listing of the same archive has found.
    fn absorb(&mut self, other: Self) {
        self.plain.extend(other.plain);
        self.sealed.extend(other.sealed);
        self.cold.extend(other.cold);
        for (subfolder, size) in other.largest {
            let largest = self.largest.entry(subfolder).or_default();
            *largest = size.max(*largest);
        }
        self.others.extend(other.others);
        self.last_key = self.last_key.take().max(other.last_key);
    }

    fn note_page(&mut self, page: &[StoredObject]) {
        for object in page {
            if let Some(position) = self.note(&object.key, object.size).filter(|_| object.is_cold) {
                self.cold.insert(position..position + 1);
            }
        }
    }

    fn empty(location: &ClusterLocation) -> Self {
        Self {
            location: location.clone(),
            folder: ObjectKind::Wal.folder(location),
            plain: Runs::default(),
            sealed: Runs::default(),
            cold: Runs::default(),
            largest: BTreeMap::new(),
            others: BTreeMap::new(),
            last_key: None,
        }
    }

    /// Adds what the store has from this segment on, including all later timelines. It removes nothing, so it may be cancelled.
    pub(crate) async fn list_from(&mut self, store: &ObjectStore, from: Position) -> Result<(), StoreError> {
        self.list_after(store, render_start(&self.location, from).as_deref()).await.map(drop)
    }

    /// Returns when the newest of the listed objects was written.
    async fn list_after(&mut self, store: &ObjectStore, after: Option<&str>) -> Result<Option<Timestamp>, StoreError> {
        let (prefix, mut token, mut newest) = (self.folder.clone(), None, None);
        let listing = Listing { prefix: &prefix, after, ..Listing::default() };
        loop {
            let (page, next) = store.list_objects_page(listing, token).await?;
            newest = newest.max(page.iter().filter_map(|object| object.modified).max());
            self.note_page(&page);
            if next.is_none() {
                return Ok(newest);
            }
            token = next;
        }
    }

    /// Asks for these files by their keys, and returns the key of the first one that exists although it is not listed.
    pub(crate) async fn find_unlisted(
        &self,
        store: &ObjectStore,
        names: &[String],
    ) -> Result<Option<String>, StoreError> {
        for Names { plain, sealed } in names.iter().map(|name| Names::of(&self.location, name)) {
            let keys: Vec<String> = [plain].into_iter().chain(sealed).collect();
            if keys.iter().any(|key| self.has(key)) {
                continue;
            }
            for key in keys {
                if store.head(&key).await?.is_some_and(|size| size > 0) {
                    return Ok(Some(key));
                }
            }
        }
        Ok(None)
    }

    /// The key of an unlisted history of a timeline above `last`. Promotions skip numbers, so the next number alone proves nothing.
    pub(crate) async fn find_later_history(
        &self,
        store: &ObjectStore,
        last: TimelineId,
    ) -> Result<Option<String>, StoreError> {
        let later = |steps: u32| TimelineId(last.0.saturating_add(steps));
        let reads = (1..=ASKED_TIMELINES).map(|steps| async move {
            let key = self.location.wal_key(&format!("{}.history", later(steps)));
            // Unlike a HEAD request, a read needs no listing to prove that the object is absent.
            let is_unlisted = !self.has(&key) && store.get(&key).await?.is_some_and(|content| !content.is_empty());
            Ok::<_, StoreError>(is_unlisted.then_some(key))
        });
        if let Some(key) = try_join_all(reads).await?.into_iter().flatten().next() {
            return Ok(Some(key));
        }
        let after = format!("{}{}", self.folder, later(1));
        let listing = Listing { prefix: &self.folder, after: Some(&after), ..Listing::default() };
        let mut keys = store.list_objects_page(listing, None).await?.0.into_iter().map(|object| object.key);
        Ok(keys.find(|key| key.ends_with(".history") && !self.has(key)))
    }

    /// Goes on with a listing that lacks `key`, and returns when the newest of the further objects was written.
    ///
    /// # Errors
    /// [`StoreError::IncompleteListing`] if that leads no further.
    pub(crate) async fn list_further(
        &mut self,
        store: &ObjectStore,
        key: &str,
    ) -> Result<Option<Timestamp>, StoreError> {
        let last = self.last_key.clone();
        let before_key = key.split_at(key.len() - 1).0;
        let newest = self.list_after(store, last.as_deref().map(|last| last.min(before_key))).await?;
        if self.last_key == last && !self.has(key) {
            return Err(StoreError::listing_without(&self.folder, key));
        }
        Ok(newest)
    }

    fn has(&self, key: &str) -> bool {
        match parse_key(&self.folder, key) {
            Some(position) => if key.ends_with(AGE_SUFFIX) { &self.sealed } else { &self.plain }.contains(&position),
            None => key.strip_prefix(&self.folder).is_some_and(|path| self.others.contains_key(path)),
        }
    }

    /// Notes that the store has this object. Returns its position if it is a whole segment.
    pub(crate) fn note(&mut self, key: &str, size: u64) -> Option<Position> {
        let path = key.strip_prefix(&self.folder)?;
        if self.last_key.as_deref() < Some(key) {
            key.clone_into(self.last_key.get_or_insert_default());
        }
        let Some(position) = parse_key(&self.folder, key).filter(|_| size > 0) else {
            // Objects of no kind are neither copied nor deleted, and there may be any number of them.
            if is_mirrored(&self.location, key) {
                self.others.insert(path.to_owned(), size);
            }
            return None;
        };
        self.others.remove(path);
        self.select_runs(key).insert(position..position + 1);
        let largest = self.largest.entry(find_subfolder(position)).or_default();
        *largest = size.max(*largest);
        Some(position)
    }

    /// Notes that the store no longer has this object.
    pub(crate) fn forget(&mut self, key: &str) {
        if let Some(path) = key.strip_prefix(&self.folder) {
            self.others.remove(path);
        }
        if let Some(position) = parse_key(&self.folder, key) {
            self.select_runs(key).remove(position..position + 1);
            self.cold.remove(position..position + 1);
        }
    }

    fn select_runs(&mut self, key: &str) -> &mut Runs {
        if key.ends_with(AGE_SUFFIX) { &mut self.sealed } else { &mut self.plain }
    }

    /// The whole segments, whether they are encrypted or not.
    pub(crate) fn segments(&self) -> Runs {
        &self.plain | &self.sealed
    }

    pub(crate) fn cold(&self) -> &Runs {
        &self.cold
    }

    /// The timelines that have a history file.
    pub(crate) fn histories(&self) -> BTreeSet<TimelineId> {
        let parse = |(path, size): (&String, &u64)| match WalName::parse(path) {
            Ok(WalName::History(timeline)) if *size > 0 => Some(timeline),
            _ => None,
        };
        self.others.iter().filter_map(parse).collect()
    }

    /// The objects that `other` lacks. An empty object counts as absent on both sides.
    pub(crate) fn without(&self, other: &Self) -> Self {
        let mut missing = self.clone();
        other.plain.iter().for_each(|run| missing.plain.remove(run.clone()));
        other.sealed.iter().for_each(|run| missing.sealed.remove(run.clone()));
        missing.others.retain(|path, size| *size > 0 && other.others.get(path).is_none_or(|size| *size == 0));
        missing
    }

    /// The path of each object, with a size that it does not exceed.
    pub(crate) fn into_paths(self) -> impl Iterator<Item = (String, u64)> + Send + 'static {
        let Self { location, folder, plain, sealed, largest, others, .. } = self;
        let plain = plain.into_iter().flatten().map(|position| (position, ""));
        let segments = plain.chain(sealed.into_iter().flatten().map(|position| (position, AGE_SUFFIX)));
        let describe = move |(position, suffix): (Position, &'static str)| {
            let key = location.wal_key(&render_name(position));
            let size = largest.get(&find_subfolder(position)).copied().unwrap_or(u64::MAX);
            Some((format!("{}{suffix}", key.strip_prefix(&folder)?), size))
        };
        segments.filter_map(describe).chain(others)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::fake::FakeStore;

    const PLAIN: &str = "00000001/00000000/000000010000000000000003.zst";
    const SEALED: &str = "00000001/00000000/000000010000000000000003.zst.age";
    const LABEL: &str = "00000001/00000000/000000010000000000000003.00000028.backup.zst";
    const NEXT: &str = "00000001/00000000/000000010000000000000004.zst";
    const HISTORY: &str = "00000002.history";

    fn build_listing(cluster: &str, objects: &[(&str, u64)]) -> WalListing {
        let location = ClusterLocation { cluster: cluster.to_owned(), ..FakeStore::start().location() };
        let mut listing = WalListing::empty(&location);
        for (path, size) in objects {
            listing.note(&format!("{cluster}/7/wal/{path}"), *size);
        }
        listing
    }

    fn list_paths(listing: WalListing) -> Vec<String> {
        listing.into_paths().map(|(path, _)| path).collect()
    }

    #[test]
    fn every_object_of_pgherd_comes_back_with_its_path_until_it_is_forgotten() {
        let objects = [(PLAIN, 5), (NEXT, 9), (SEALED, 5), (LABEL, 1), (HISTORY, 1), ("notes.txt", 1)];
        let mut listing = build_listing("c", &objects);
        assert_eq!(list_paths(listing.clone()), [PLAIN, NEXT, SEALED, LABEL, HISTORY]);
        assert_eq!(listing.clone().into_paths().next(), Some((PLAIN.to_owned(), 9)));
        assert_eq!(listing.histories(), [TimelineId(2)].into());
        for path in [PLAIN, LABEL] {
            listing.forget(&format!("c/7/wal/{path}"));
        }
        listing.forget(&format!("other/7/wal/{NEXT}"));
        assert_eq!(listing.segments().into_iter().flatten().count(), 2, "the encrypted copy is still there");
        assert_eq!(list_paths(listing), [NEXT, SEALED, HISTORY]);
    }

    #[test]
    fn an_empty_object_is_neither_offered_nor_present() {
        let offered = build_listing("c", &[(PLAIN, 5), (SEALED, 5), (NEXT, 0), (LABEL, 1), (HISTORY, 1)]);
        let present = build_listing("mirror", &[(PLAIN, 0), (SEALED, 5), (LABEL, 1), (HISTORY, 0)]);
        assert_eq!(list_paths(offered.without(&present)), [PLAIN, HISTORY]);
        assert!(present.histories().is_empty());
    }
}
