//! Which WAL segments an archive holds. It is listed whole once. After that, each look lists only a few pages:
//!
//! - the end, where new segments arrive,
//! - the beginning, where retention and lifecycle rules delete,
//! - the next part of the WAL behind the newest backup, without which nothing can be restored to the present,
//! - and the next part of the whole archive, so that every lost segment is noticed in the end.
//!
//! Each page takes effect when it arrives, so a look that fails or is cancelled loses nothing.

use pgherd_core::{
    backup::record::{AGE_SUFFIX, ClusterLocation},
    postgres::timeline::TimelineId,
};

use crate::{
    layout::ObjectKind,
    store::{Listing, ObjectStore, StoreError, StoredObject},
    wal::{
        WalListing,
        position::{Position, Runs, find_number, parse_key, render_name, render_start},
    },
};

/// An archive with fewer segments is listed whole by each look. That costs no more than the parts do.
const SMALL: u128 = 8_000;
/// Pages of the WAL behind the newest backup that one look lists.
const RECENT_PAGES: usize = 2;
/// Pages of the whole archive that one look lists.
const WHOLE_PAGES: usize = 5;

/// Behind all segments.
const END: Position = Position::MAX;

/// The place in a store that is listed.
#[derive(Clone, Copy)]
pub(super) struct ListedArchive<'a> {
    pub(super) store: &'a ObjectStore,
    pub(super) location: &'a ClusterLocation,
}

/// A listing that is under way.
struct Pass {
    from: Position,
    /// Everything from `from` up to here was listed.
    reached: Position,
    token: Option<String>,
}

impl Pass {
    fn starting_at(from: Position) -> Self {
        Self { from, reached: from, token: None }
    }
}

/// What is known of the archive's segments.
#[derive(Debug, Default)]
pub(super) struct KnownSegments {
    present: Runs,
    /// Those that are listed as being in Glacier.
    cold: Runs,
    /// The store refuses to read them.
    is_frozen: bool,
    /// What the present look has listed.
    fresh: Runs,
    /// How far the full listing has got.
    listed: Position,
    /// All segments before this one were archived when the end was last listed.
    settled: Option<Position>,
    /// Where the next look goes on behind the newest backup, and in the whole archive.
    next_recent: Position,
    next_whole: Position,
    /// The store does not sort its keys, so only a full listing says that a segment is absent.
    is_unsorted: bool,
}

impl KnownSegments {
    /// Takes a listing that somebody else has made.
    pub(super) async fn adopt(place: ListedArchive<'_>, listing: &WalListing) -> Result<Self, StoreError> {
        let known = Self { present: listing.segments(), cold: listing.cold().clone(), listed: END, ..Self::default() };
        Ok(Self { is_frozen: known.observe_frozen(place).await?, ..known })
    }

    /// Brings it up to date. All segments before `archived` have been archived, and the newest backup ends in `newest`.
    pub(super) async fn update(
        &mut self,
        place: ListedArchive<'_>,
        archived: Position,
        newest: Position,
    ) -> Result<(), StoreError> {
        if self.is_unsorted || (self.listed == END && count(&self.present) < SMALL) {
            self.listed = 0;
        }
        self.fresh = Runs::default();
        let (began, settled) = (self.listed, *self.settled.get_or_insert(archived));
        let mut pass = Pass::starting_at(began);
        while self.listed != END {
            self.list_page(place, &mut pass).await?;
            self.listed = pass.reached;
        }
        if began == END {
            self.list(place, 0, 1).await?;
            let recent = if (newest..settled).contains(&self.next_recent) { self.next_recent } else { newest };
            self.next_recent = self.list(place, recent, RECENT_PAGES).await?;
            let whole = if self.next_whole == END { 0 } else { self.next_whole };
            self.next_whole = self.list(place, whole, WHOLE_PAGES).await?;
        }
        if began != 0 {
            self.list(place, settled.min(archived), usize::MAX).await?;
        }
        self.settled = Some(archived);
        self.is_frozen = self.observe_frozen(place).await?;
        Ok(())
    }

    /// Lists so many pages, counted from the first one that names a segment. Returns where the next listing would go on.
    pub(super) async fn list(
        &mut self,
        place: ListedArchive<'_>,
        from: Position,
        pages: usize,
    ) -> Result<Position, StoreError> {
        let (mut pass, mut done) = (Pass::starting_at(from), 0);
        while pass.reached != END && done < pages {
            self.list_page(place, &mut pass).await?;
            // A store that ignores where a listing is to begin first sends the pages before `from`.
            done += usize::from(pass.reached != from);
        }
        Ok(pass.reached)
    }

    /// Replaces what is known of the segments that the next page covers.
    async fn list_page(
        &mut self,
        ListedArchive { store, location }: ListedArchive<'_>,
        pass: &mut Pass,
    ) -> Result<(), StoreError> {
        let (folder, after) = (ObjectKind::Wal.folder(location), render_start(location, pass.from));
        let listing = Listing { prefix: &folder, after: after.as_deref(), ..Listing::default() };
        let (objects, token) = store.list_objects_page(listing, pass.token.clone()).await?;
        let named = objects.iter().filter_map(|object| Some((parse_object(&folder, object)?, object.is_cold)));
        let named: Vec<(Position, bool)> = named.filter(|(position, _)| *position >= pass.from).collect();
        let positions = named.iter().map(|(position, _)| *position);
        self.is_unsorted |= !std::iter::once(pass.reached.saturating_sub(1)).chain(positions.clone()).is_sorted();
        let end =
            if token.is_some() { positions.map(|position| position + 1).fold(pass.reached, u128::max) } else { END };
        // The sets panic on an empty range.
        if pass.reached < end {
            self.present.remove(pass.reached..end);
            self.cold.remove(pass.reached..end);
            self.fresh.insert(pass.reached..end);
        }
        for (position, is_cold) in named {
            self.present.insert(position..position + 1);
            if is_cold {
                self.cold.insert(position..position + 1);
            }
        }
        (pass.reached, pass.token) = (end, token);
        Ok(())
    }

    /// Tries to read the oldest and the newest of the cold segments.
    async fn observe_frozen(&self, ListedArchive { store, location }: ListedArchive<'_>) -> Result<bool, StoreError> {
        let mut cold = self.cold.iter().cloned().flatten();
        for name in [cold.next(), cold.next_back()].into_iter().flatten().map(render_name) {
            let mut keys = [location.wal_key(&name), format!("{}{AGE_SUFFIX}", location.wal_key(&name))];
            if location.store.encryption.is_some() {
                keys.reverse();
            }
            for key in keys {
                match store.is_frozen(&key).await? {
                    None => {}
                    Some(false) => break,
                    Some(true) => {
                        tracing::warn!(key, segments = %count(&self.cold), "WAL in an archive class counts as missing");
                        return Ok(true);
                    }
                }
            }
        }
        Ok(false)
    }

    /// How far the full listing has got; `None` when it is complete.
    pub(super) fn unfinished_at(&self) -> Option<Position> {
        (self.listed != END).then_some(self.listed)
    }

    /// Whether the present look has listed the place of this segment.
    pub(super) fn is_fresh(&self, position: Position) -> bool {
        self.fresh.contains(&position)
    }

    /// The timeline and number of each segment that can be read.
    pub(super) fn readable(&self, segment_bytes: u64) -> impl Iterator<Item = (TimelineId, u64)> {
        let present = self.present.iter().cloned().flatten();
        let readable = present.filter(|position| !(self.is_frozen && self.cold.contains(position)));
        readable.filter_map(move |position| find_number(position, segment_bytes))
    }
}

fn count(segments: &Runs) -> u128 {
    segments.iter().map(|run| run.end - run.start).sum()
}

/// None for anything but a whole segment at its proper key.
fn parse_object(folder: &str, object: &StoredObject) -> Option<Position> {
    parse_key(folder, &object.key).filter(|_| object.size > 0)
}
