//! Reads the archives of a backup by many requests at a time, and checks every file. It writes them where there is a target.
//!
//! Each request holds one frame at a time, and a few threads decode and write the frames of all requests.

use std::{num::NonZero, sync::Arc, thread::available_parallelism};

use futures::{StreamExt, TryStreamExt, stream};
use tokio::{
    sync::{Semaphore, watch},
    task::spawn_blocking,
};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use super::{
    RestoreError, RestoreProgress,
    extract::Extraction,
    journal::{Journal, WrittenFrame},
    plan::{ArchivePlan, Frame},
    runs::{count_requests, cut_runs},
    sealed::{ArchiveSource, OpenObject},
    target::Target,
};

/// There is a thread for each processor, but at least and at most this many. Some of them always wait for the disk.
const THREADS: (usize, usize) = (4, 8);

/// The transfer of one backup.
pub(super) struct Download<'a> {
    pub(super) source: ArchiveSource<'a>,
    /// None if the files are only checked.
    pub(super) target: Option<Arc<Target>>,
    /// None if no later attempt will continue this one.
    pub(super) journal: Option<Arc<Journal>>,
    /// How many requests may be under way at a time.
    pub(super) requests: usize,
    pub(super) progress: &'a watch::Sender<RestoreProgress>,
}

/// What the runs of one archive share.
struct Archive {
    number: usize,
    objects: Vec<OpenObject>,
    extraction: Arc<Extraction>,
    threads: Semaphore,
    writing: TaskTracker,
}

impl Download<'_> {
    /// Returns the number of files. When it returns, none of its threads is left.
    pub(super) async fn read_archives(self, archives: Vec<ArchivePlan>) -> Result<u64, RestoreError> {
        let ended = CancellationToken::new();
        let reading = async {
            let (_ends_the_syncing, mut files) = (ended.drop_guard_ref(), 0);
            for (number, archive) in archives.into_iter().enumerate() {
                files += self.read_archive(number, archive).await?;
            }
            Ok(files)
        };
        let (files, synced) = tokio::join!(reading, self.keep_syncing(&ended));
        synced.and(files)
    }

    async fn keep_syncing(&self, ended: &CancellationToken) -> Result<(), RestoreError> {
        let Some((journal, target)) = self.journal.as_ref().zip(self.target.as_ref()) else { return Ok(()) };
        while ended.run_until_cancelled(journal.await_due()).await.is_some() {
            let (journal, target) = (Arc::clone(journal), Arc::clone(target));
            spawn_blocking(move || journal.sync(&target).inspect_err(|_| target.stop())).await??;
        }
        Ok(())
    }

    async fn read_archive(&self, number: usize, plan: ArchivePlan) -> Result<u64, RestoreError> {
        let ArchivePlan { name, files, objects, frames, written } = plan;
        let requests = count_requests(&frames, self.requests);
        let extraction = Arc::new(Extraction::new(self.target.clone(), files, written));
        let objects = self.source.open_objects(&name, &objects, requests).await?;
        let threads = Semaphore::new(available_parallelism().map_or(0, NonZero::get).clamp(THREADS.0, THREADS.1));
        let archive = Archive { number, objects, extraction, threads, writing: TaskTracker::new() };
        let runs = cut_runs(&frames, requests);
        let reads = stream::iter(0..runs.len()).map(|number| self.read_run(&archive, runs[number]));
        let read = reads.buffer_unordered(requests).try_collect::<()>().await;
        if let (Err(_), Some(target)) = (&read, &self.target) {
            target.stop();
        }
        // After the first failure the others' futures are gone, and their threads still write.
        archive.writing.close();
        archive.writing.wait().await;
        read?;
        let extraction = Arc::into_inner(archive.extraction)
            .ok_or_else(|| RestoreError::Inconsistent("a writer is still running".to_owned()))?;
        spawn_blocking(move || extraction.finish()).await?
    }

    async fn read_run(&self, archive: &Archive, run: &[Frame]) -> Result<(), RestoreError> {
        let (mut reader, mut memory) = (self.source.open_run(&archive.objects, run)?, Vec::new());
        for &frame in run {
            let fetched = reader.fetch(frame, memory).await?;
            let (extraction, journal, number) = (Arc::clone(&archive.extraction), self.journal.clone(), archive.number);
            let write = move || {
                let opened = fetched.open()?;
                let crc32c = extraction.write_frame(&opened.key, frame, opened.bytes())?;
                if let Some(journal) = journal {
                    journal.append(
                        WrittenFrame { archive: number, at: frame.tar_offset, crc32c, time: None },
                        frame.decoded.into(),
                    )?;
                }
                Ok::<_, RestoreError>(opened.into_memory())
            };
            let _thread = archive.threads.acquire().await;
            memory = archive.writing.spawn_blocking(write).await??;
            self.progress.send_modify(|progress| progress.bytes_done += u64::from(frame.decoded));
        }
        Ok(())
    }
}
