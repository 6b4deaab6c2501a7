//! Fetches ahead for a recovery without an agent, where each `restore_command` is a process of its own. One process downloads a batch
//! of segments at the same time, and leaves their objects in a folder for the next processes.
//!
//! The folder is only a cache. Its objects are checked like those from the store, and the store is asked if anything is wrong with one.

use std::{
    fs, io,
    path::{Path, PathBuf},
    time::Duration,
};

use futures::future::join_all;
use pgherd_core::backup::{record::ClusterLocation, windows::WalWindow};
use tokio::time::{Instant, timeout};

use super::{
    WalError,
    downloads::name_following,
    fetch::{Delivery, Downloaded, FetchOutcome, download},
    object::Names,
    prepared::count_room,
};
use crate::store::ObjectStore;

/// PostgreSQL treats this folder as one of its temporary files. So it deletes the folder at each start, and no backup includes it.
const FOLDER: &str = "base/pgsql_tmp/pgsql_tmp.pgherd-wal";
/// The timeout of each download in a batch.
const BATCH_TIMEOUT: Duration = Duration::from_secs(60);

/// The segments that wait in a data directory.
#[derive(Debug)]
pub struct Spool<'a> {
    /// The archive's store.
    pub store: &'a ObjectStore,
    /// The archive.
    pub location: &'a ClusterLocation,
    /// The data directory.
    pub data: &'a Path,
    /// The window limits a batch, in memory and on the disk.
    pub window: WalWindow,
}

impl Spool<'_> {
    /// As [`fetch_along`](super::fetch_along). If the segment has to be downloaded, so are the next ones that are needed.
    ///
    /// # Errors
    /// [`WalError`] for anything but a sure answer about the segment that was asked for.
    pub async fn deliver(
        &self,
        delivery: Delivery<'_>,
        is_needed: impl Fn(&str) -> bool,
    ) -> Result<FetchOutcome, WalError> {
        if let Some(content) = self.take(delivery.name).await {
            return delivery.complete(Some(content)).await;
        }
        let began = Instant::now();
        let Some(object) = download(self.store, self.location, delivery.name).await? else {
            return Ok(FetchOutcome::Absent);
        };
        let width = decide_width(began.elapsed());
        let content = object.unpack(self.location, delivery.name).await?;
        let segment_bytes = content.len() as u64;
        let following = name_following(delivery.name, segment_bytes, self.window);
        let outcome = delivery.complete(Some(content)).await?;
        if outcome == FetchOutcome::Fetched && !following.is_empty() {
            let needed = following.into_iter().take_while(|name| is_needed(name));
            tolerate(self.fill(needed, segment_bytes, width).await);
        }
        Ok(outcome)
    }

    /// Deletes the segments that PostgreSQL has not asked for.
    ///
    /// # Errors
    /// If the folder can't be read or changed.
    pub fn clear(data: &Path) -> io::Result<()> {
        let folder = data.join(FOLDER);
        if !fs::exists(&folder)? {
            return Ok(());
        }
        fs::read_dir(&folder)?.try_for_each(|entry| fs::remove_file(entry?.path()))?;
        fs::remove_dir(folder)
    }

    async fn take(&self, name: &str) -> Option<Vec<u8>> {
        let Names { plain, sealed } = Names::of(self.location, name);
        let key = sealed.into_iter().chain([plain]).find(|key| self.locate(key).is_file())?;
        let body = tolerate(fs::read(self.locate(&key)))?.into();
        tolerate(fs::remove_file(self.locate(&key)));
        let content = tolerate(Downloaded::Object { key, body }.unpack(self.location, name).await)?;
        // The replay has filled the volume since the batch was fetched.
        if tolerate(count_room(self.data, content.len() as u64)) == Some(0) {
            tolerate(Self::clear(self.data));
        }
        Some(content)
    }

    /// Replaces the folder's content with at most `width` of these segments. They get half of the spare room at most.
    async fn fill(&self, names: impl Iterator<Item = String>, segment_bytes: u64, width: u64) -> io::Result<()> {
        Self::clear(self.data)?;
        let width = width.min(count_room(self.data, segment_bytes)? / 2);
        let batch = names.zip(0..width).map(|(name, _)| self.fetch_ahead(name));
        join_all(batch).await.into_iter().collect()
    }

    async fn fetch_ahead(&self, name: String) -> io::Result<()> {
        let downloaded = timeout(BATCH_TIMEOUT, Box::pin(download(self.store, self.location, &name))).await?;
        let Some(Downloaded::Object { key, body }) = downloaded.map_err(io::Error::other)? else { return Ok(()) };
        fs::create_dir_all(self.data.join(FOLDER))?;
        fs::write(self.locate(&key), body)
    }

    fn locate(&self, key: &str) -> PathBuf {
        self.data.join(FOLDER).join(key.rsplit_once('/').map_or(key, |(_, file)| file))
    }
}

/// Returns how many downloads would end well before their timeout, even if a slow link carries only one at a time.
fn decide_width(one_download: Duration) -> u64 {
    let width = (BATCH_TIMEOUT / 2).as_millis() / one_download.as_millis().max(1);
    u64::try_from(width).unwrap_or(u64::MAX)
}

/// A failure of the cache must not end a recovery. A fault that lasts is reported when PostgreSQL asks for that segment.
fn tolerate<T>(outcome: Result<T, impl std::error::Error>) -> Option<T> {
    outcome.inspect_err(|error| tracing::debug!(%error, "a segment is fetched only when it is needed")).ok()
}

#[cfg(test)]
mod tests {
    use pgherd_core::postgres::timeline::{TimelineHistory, TimelineId};

    use super::*;
    use crate::{
        store::fake::FakeStore,
        wal::{
            downloads::tests::{BYTES, archive, name},
            segment::tests::segment,
        },
    };

    /// A replay that needs the segments 1 to 6 of a longer archive, and fetches three ahead.
    struct Replay {
        fake: FakeStore,
        store: ObjectStore,
        data: tempfile::TempDir,
    }

    impl Replay {
        async fn start() -> Self {
            let fake = FakeStore::start();
            archive(&fake, 1..10).await;
            Self { store: fake.connect().await, fake, data: tempfile::tempdir().unwrap() }
        }

        async fn ask(&self, number: u64, history: Option<&TimelineHistory>) -> Option<Vec<u8>> {
            let (data, window) = (self.data.path(), WalWindow { files: 32, bytes: 3 * BYTES });
            let spool = Spool { store: &self.store, location: &self.fake.location(), data, window };
            let delivery = Delivery { name: &name(number), dest: &data.join("RECOVERYXLOG"), history };
            let outcome = spool.deliver(delivery, |next| next <= name(6).as_str()).await.unwrap();
            (outcome == FetchOutcome::Fetched).then(|| fs::read(delivery.dest).unwrap())
        }

        fn list_waiting(&self) -> Vec<PathBuf> {
            fs::read_dir(self.data.path().join(FOLDER)).unwrap().map(|entry| entry.unwrap().path()).collect()
        }
    }

    #[tokio::test]
    async fn each_needed_segment_is_downloaded_once_in_bounded_batches() {
        let replay = Replay::start().await;
        let (before, mut waiting) = (replay.fake.requests(), Vec::new());
        for number in 1..=6 {
            assert!(replay.ask(number, None).await == Some(segment(1, number * BYTES, 7)), "segment {number}");
            waiting.push(replay.list_waiting().len());
        }
        assert_eq!(waiting, [3, 2, 1, 0, 1, 0]);
        assert_eq!(replay.fake.requests() - before, 6);
    }

    #[tokio::test]
    async fn a_damaged_file_in_the_folder_is_downloaded_again() {
        let replay = Replay::start().await;
        replay.ask(1, None).await;
        for file in replay.list_waiting() {
            let object = fs::read(&file).unwrap();
            fs::write(file, &object[..object.len() - 1]).unwrap();
        }
        assert!(replay.ask(2, None).await == Some(segment(1, 2 * BYTES, 7)));
    }

    #[tokio::test]
    async fn a_segment_from_the_folder_is_cut_to_the_history() {
        let replay = Replay::start().await;
        replay.ask(2, None).await;
        let history = TimelineHistory::parse(TimelineId(2), "1\t0/300010\tleft\n").unwrap();
        let mut expected = segment(1, 3 * BYTES, 7);
        expected[16..].fill(0);
        assert!(replay.ask(3, Some(&history)).await == Some(expected));
        assert!(replay.ask(4, Some(&history)).await.is_none());
    }

    #[tokio::test]
    async fn the_replay_goes_on_if_the_folder_cannot_be_made() {
        let replay = Replay::start().await;
        fs::write(replay.data.path().join("base"), "").unwrap();
        assert!(replay.ask(1, None).await.is_some() && replay.ask(2, None).await.is_some());
    }

    #[test]
    fn a_slow_link_gets_a_small_batch_or_none() {
        assert_eq!([1, 10, 31].map(|seconds| decide_width(Duration::from_secs(seconds))), [30, 3, 0]);
    }
}
