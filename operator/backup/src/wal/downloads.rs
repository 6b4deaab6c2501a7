//! Reads the segments of a replay before it asks for them one by one. They wait in memory as the store has them, compressed.
//! Only the very next ones are unpacked, and [prepared](super::prepared) on the disk.

use std::{
    path::Path,
    sync::{Mutex, MutexGuard, PoisonError},
};

use pgherd_core::{
    backup::{record::ClusterLocation, windows::WalWindow},
    postgres::lsn::Lsn,
};

use super::{
    WalError, WalName,
    ahead::Ahead,
    fetch::{Delivery, Downloaded, FetchOutcome, download},
    pace::Pace,
    segment_name,
    timeline_switch::count_followed,
};
use crate::store::ObjectStore;

/// So many segments are prepared. With two, the disk writes one while the other is unpacked.
const PREPARED: usize = 2;

/// The downloads that were begun ahead.
#[derive(Debug, Default)]
pub struct Downloads {
    state: Mutex<State>,
    pace: Pace,
    /// No segment after this one is needed.
    last: Option<String>,
}

#[derive(Debug, Default)]
struct State {
    begun: Ahead<ClusterLocation, Result<Option<Downloaded>, WalError>>,
    /// How many segments in a row were found ahead.
    streak: usize,
}

impl Downloads {
    /// For a reader that knows the name of its last segment.
    #[must_use]
    pub fn ending_with(last: Option<String>) -> Self {
        Self { last, ..Self::default() }
    }

    /// As [`read`](super::read). If the file is a segment, the download of the next ones begins.
    ///
    /// # Errors
    /// [`WalError`] for anything but a sure answer.
    pub async fn read(
        &self,
        store: &ObjectStore,
        location: &ClusterLocation,
        name: &str,
        window: WalWindow,
    ) -> Result<Option<Vec<u8>>, WalError> {
        let Some(file) = self.take(store, location, name, window, None).await? else { return Ok(None) };
        file.unpack(location, name).await.map(Some)
    }

    /// As [`fetch_along`](super::fetch_along), for a PostgreSQL that will ask for the next segments too.
    ///
    /// # Errors
    /// [`WalError`] for anything but a sure answer.
    pub async fn deliver(
        &self,
        store: &ObjectStore,
        location: &ClusterLocation,
        delivery: Delivery<'_>,
        window: WalWindow,
    ) -> Result<FetchOutcome, WalError> {
        let Delivery { name, dest, history } = delivery;
        let Some(file) = self.take(store, location, name, window, dest.parent()).await? else {
            return Ok(FetchOutcome::Absent);
        };
        if let Downloaded::Prepared(prepared) = &file
            && history.is_none_or(|history| count_followed(prepared.bytes, name, history) == Some(prepared.bytes))
        {
            match prepared.link(dest) {
                Ok(()) => return Ok(FetchOutcome::Fetched),
                Err(error) => tracing::debug!(%error, "a prepared segment is copied instead of linked"),
            }
        }
        delivery.complete(Some(file.unpack(location, name).await?)).await
    }

    /// The unpacked file. The segments after it are prepared for `folder`.
    async fn take(
        &self,
        store: &ObjectStore,
        location: &ClusterLocation,
        name: &str,
        window: WalWindow,
        folder: Option<&Path>,
    ) -> Result<Option<Downloaded>, WalError> {
        let begun = self.lock().begun.turn_to(location.clone()).take(name);
        let early = match begun {
            Some(task) => match task.await {
                Ok(Ok(Some(downloaded))) => Some(downloaded),
                // The archive may have grown since, or the store may be back. What came of the later ones is as old.
                _ => {
                    self.forget();
                    None
                }
            },
            None => None,
        };
        let was_ahead = early.is_some();
        let downloaded = match early {
            None => self.pace.watch(Box::pin(download(store, location, name))).await?,
            early => early,
        };
        let Some(downloaded) = downloaded else { return Ok(None) };
        let file = downloaded.prepare(location, name, None).await?;
        let next = self.name_next(name, file.count_bytes() as u64, window);
        if !next.is_empty() {
            self.begin(store, location, &next, was_ahead);
            next.into_iter().take(PREPARED).for_each(|name| self.begin_preparing(location, name, folder));
        }
        Ok(Some(file))
    }

    /// Ends all downloads, and frees their memory.
    pub fn forget(&self) {
        self.lock().begun.forget();
    }

    /// The following segments, up to the last one that is needed.
    fn name_next(&self, name: &str, segment_bytes: u64, window: WalWindow) -> Vec<String> {
        let names = name_following(name, segment_bytes, window).into_iter();
        names.take_while(|name| self.last.as_ref().is_none_or(|last| name <= last)).collect()
    }

    /// The window widens only while segments are found. A reader that keeps up with the archive would otherwise ask for a whole
    /// window of absent files after each segment.
    fn begin(&self, store: &ObjectStore, location: &ClusterLocation, names: &[String], was_ahead: bool) {
        let mut state = self.lock();
        state.streak = if was_ahead { state.streak + 1 } else { 0 };
        let width = (state.streak * 2 + 1).min(self.pace.width());
        let begun = state.begun.turn_to(location.clone());
        begun.go_on_with(names, width, |name| {
            let (store, location, pace) = (store.clone(), location.clone(), self.pace.clone());
            async move { pace.watch(Box::pin(download(&store, &location, &name))).await }
        });
    }

    fn begin_preparing(&self, location: &ClusterLocation, name: String, folder: Option<&Path>) {
        let mut state = self.lock();
        let begun = state.begun.turn_to(location.clone());
        let Some(task) = begun.take(&name) else { return };
        let (location, folder) = (location.clone(), folder.map(Path::to_owned));
        begun.begin(name.clone(), async move {
            let Some(downloaded) = task.await?? else { return Ok(None) };
            downloaded.prepare(&location, &name, folder).await.map(Some)
        });
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// As many of the segments after this one as the window holds. No segment follows another kind of file.
pub(super) fn name_following(name: &str, segment_bytes: u64, window: WalWindow) -> Vec<String> {
    let Ok(WalName::Segment { timeline, log, segment, partial: false }) = WalName::parse(name) else {
        return Vec::new();
    };
    let begin = (u64::from(log) << 32) + u64::from(segment) * segment_bytes;
    let begins = (1..=window.count(segment_bytes) as u64).map_while(|ahead| begin.checked_add(ahead * segment_bytes));
    begins.map(|begin| segment_name(timeline, Lsn(begin), segment_bytes)).collect()
}

#[cfg(test)]
pub(super) mod tests {
    use pgherd_core::postgres::timeline::{TimelineHistory, TimelineId};

    use super::*;
    use crate::{
        store::fake::FakeStore,
        wal::{push, segment::tests::segment},
    };

    pub(in crate::wal) const BYTES: u64 = 1 << 20;
    const WINDOW: WalWindow = WalWindow { files: 32, bytes: 8 * BYTES };

    pub(in crate::wal) fn name(number: u64) -> String {
        segment_name(TimelineId(1), Lsn(number * BYTES), BYTES)
    }

    pub(in crate::wal) async fn archive(fake: &FakeStore, numbers: std::ops::Range<u64>) {
        let (store, file) = (fake.connect().await, tempfile::NamedTempFile::new().unwrap());
        for number in numbers {
            std::fs::write(file.path(), segment(1, number * BYTES, 7)).unwrap();
            push(&store, &fake.location(), file.path(), &name(number)).await.unwrap();
        }
    }

    #[tokio::test]
    async fn the_window_widens_up_to_its_memory_and_ends_with_the_last_segment() {
        let fake = FakeStore::start();
        archive(&fake, 1..15).await;
        let (store, downloads, before) =
            (fake.connect().await, Downloads::ending_with(Some(name(14))), fake.requests());
        let mut widths = Vec::new();
        for number in 1..15 {
            let content = downloads.read(&store, &fake.location(), &name(number), WINDOW).await.unwrap();
            assert!(content == Some(segment(1, number * BYTES, 7)), "segment {number} came back as something else");
            widths.push(downloads.lock().begun.count());
        }
        assert_eq!(widths, [1, 3, 5, 7, 8, 8, 7, 6, 5, 4, 3, 2, 1, 0]);
        assert_eq!(fake.requests() - before, 14, "each segment takes one request");
    }

    #[tokio::test]
    async fn a_segment_that_was_absent_ahead_is_asked_for_again() {
        let fake = FakeStore::start();
        archive(&fake, 1..2).await;
        let (store, downloads, location) = (fake.connect().await, Downloads::default(), fake.location());
        downloads.read(&store, &location, &name(1), WINDOW).await.unwrap().unwrap();
        let task = downloads.lock().begun.take(&name(2)).unwrap();
        let absent = task.await.unwrap();
        downloads.lock().begun.begin(name(2), async { absent });
        archive(&fake, 2..3).await;
        assert!(downloads.read(&store, &location, &name(2), WINDOW).await.unwrap().is_some());
        assert_eq!(downloads.lock().begun.count(), 1, "the end of the archive is near");
    }

    #[tokio::test]
    async fn a_prepared_segment_is_invisible_until_it_is_asked_for_and_is_then_cut_to_the_history() {
        let fake = FakeStore::start();
        archive(&fake, 1..6).await;
        let (store, downloads, location) = (fake.connect().await, Downloads::default(), fake.location());
        let folder = tempfile::tempdir().unwrap();
        let dest = folder.path().join("RECOVERYXLOG");
        let history = TimelineHistory::parse(TimelineId(2), "1\t0/300010\tleft\n").unwrap();
        for (number, history, kept) in
            [(1, None, BYTES), (2, None, BYTES), (3, Some(&history), 16), (4, Some(&history), 0)]
        {
            downloads
                .deliver(&store, &location, Delivery { name: &name(number), dest: &dest, history }, WINDOW)
                .await
                .unwrap();
            if kept > 0 {
                let mut expected = segment(1, number * BYTES, 7);
                expected[usize::try_from(kept).unwrap()..].fill(0);
                assert!(std::fs::read(&dest).unwrap() == expected, "segment {number} came back as something else");
                std::fs::remove_file(&dest).unwrap();
            }
            let task = downloads.lock().begun.take(&name(number + 1)).unwrap();
            let next = task.await.unwrap();
            assert!(matches!(next, Ok(Some(Downloaded::Prepared(_)))));
            assert_eq!(std::fs::read_dir(&folder).unwrap().count(), 0);
            downloads.lock().begun.begin(name(number + 1), async { next });
        }
    }
}
