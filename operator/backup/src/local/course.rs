//! The course of a backup from local files: archives, end of the backup, manifest, as the events that a walsender would have sent.

use std::{io::Read, sync::Arc};

use bytes::Bytes;
use futures::{Stream, StreamExt, stream};
use pgherd_core::postgres::{lsn::Lsn, timeline::TimelineId};
use tokio::{
    sync::mpsc,
    task::{JoinHandle, spawn_blocking},
};

use super::{
    LocalError,
    archives::Sources,
    chunk::{CHUNK_BYTES, ChunkWriter, Step},
    manifest::ManifestWriter,
    read::Sum,
    readers::{ReadChunk, Readers},
    session::{BackupSession, ServerFacts, Stopped, parse_label},
    sums::FileSum,
    throttle::Throttle,
    walk::CONTROL_FILE,
};
use crate::{create::SourceEvent, format::tar::END_MARK, replication::base_backup::BaseBackupEvent};

/// Pieces of the manifest, like those of a walsender.
const MANIFEST_PIECE: usize = 32 << 10;

/// A backup that has begun.
pub(super) struct Course {
    pub(super) session: BackupSession,
    pub(super) facts: ServerFacts,
    pub(super) sources: Arc<Sources>,
    pub(super) start_lsn: Lsn,
    pub(super) timeline: TimelineId,
    pub(super) readers: Readers,
    pub(super) throttle: Throttle,
    pub(super) manifest: ManifestWriter,
    pub(super) events: mpsc::Sender<SourceEvent>,
}

/// A step that has been started.
enum Begun {
    Archive(BaseBackupEvent),
    Chunk(JoinHandle<Result<ReadChunk, LocalError>>),
}

impl Course {
    /// Runs to the end. Whoever takes the events may go at any time: then it ends with [`LocalError::Stopped`].
    pub(super) async fn run(mut self) -> Result<(), LocalError> {
        self.pass(|sources, writer| sources.send(writer)).await?;
        let sources = Arc::clone(&self.sources);
        let control = spawn_blocking(move || sources.read_control()).await??;
        let stopped = self.session.stop().await?;
        let began = parse_label(&stopped.label);
        if began != Some((self.start_lsn, self.timeline)) {
            return Err(LocalError::Label(stopped.label));
        }
        let Stopped { stop_lsn, timeline, label, tablespace_map } = stopped;
        if timeline != self.timeline {
            return Err(LocalError::TimelineChanged { start: self.timeline, stop: timeline });
        }
        self.pass(move |sources, writer| {
            sources.send_known(writer, "backup_label", label.into_bytes())?;
            sources.send_known(writer, "tablespace_map", tablespace_map.into_bytes())?;
            sources.send_known(writer, CONTROL_FILE, control)
        })
        .await?;
        // Not within a frame: the last WAL has to come before it.
        send(&self.events, SourceEvent::Plain(BaseBackupEvent::Data(Bytes::from_static(&END_MARK)))).await?;
        let manifest = self.manifest.finish(timeline, self.start_lsn, stop_lsn).map_err(LocalError::Manifest)?;
        let mut manifest = manifest.decode().map_err(LocalError::Manifest)?;
        loop {
            let mut piece = Vec::with_capacity(MANIFEST_PIECE);
            let read = (&mut manifest).take(MANIFEST_PIECE as u64).read_to_end(&mut piece);
            if read.map_err(LocalError::Manifest)? == 0 {
                break;
            }
            send(&self.events, SourceEvent::Plain(BaseBackupEvent::Manifest(piece.into()))).await?;
        }
        self.session.close().await;
        send(&self.events, SourceEvent::Plain(BaseBackupEvent::End { stop_lsn, timeline })).await
    }

    /// Passes on what `write` writes, in order, while several chunks are read at the same time.
    async fn pass<F>(&mut self, write: F) -> Result<(), LocalError>
    where
        F: FnOnce(&Sources, &mut ChunkWriter) -> Result<(), LocalError> + Send + 'static,
    {
        let (steps, queue) = mpsc::channel(1);
        let limit = self.throttle.chunk_bytes(CHUNK_BYTES);
        let (sources, page_bytes) = (Arc::clone(&self.sources), self.facts.page_bytes);
        let walk = spawn_blocking(move || {
            let mut writer = ChunkWriter::new(steps, limit, page_bytes);
            write(&sources, &mut writer)?;
            writer.flush()
        });
        let passed = self.pass_steps(queue).await;
        // When reading failed, the walk ended because nobody took its steps.
        let walked = walk.await?;
        passed.and(walked)
    }

    async fn pass_steps(&mut self, queue: mpsc::Receiver<Step>) -> Result<(), LocalError> {
        let mut sum = FileSum::new(self.throttle.chunk_bytes(CHUNK_BYTES));
        let steps = begin_steps(queue, &self.readers, &mut self.throttle);
        let mut steps = std::pin::pin!(steps.map(Begun::finish).buffered(self.readers.capacity()));
        loop {
            let step = tokio::select! {
                step = steps.next() => step,
                error = self.session.watch() => return Err(error.into()),
            };
            let Some((event, sums)) = step.transpose()? else { return Ok(()) };
            for Sum { file, crc32c, length, last } in sums {
                sum.add(crc32c, length);
                if last {
                    let added = self.manifest.add(&file.path, file.size, file.modified, sum.finish());
                    added.map_err(LocalError::Manifest)?;
                }
            }
            send(&self.events, event).await?;
        }
    }
}

impl Begun {
    async fn finish(self) -> Result<(SourceEvent, Vec<Sum>), LocalError> {
        match self {
            Self::Archive(event) => Ok((SourceEvent::Plain(event), Vec::new())),
            Self::Chunk(reading) => reading.await?.map(|ReadChunk { frame, sums }| (SourceEvent::Frame(frame), sums)),
        }
    }
}

/// Starts the steps of a walk one after the other, as fast as the throttle and the readers allow.
fn begin_steps<'a>(
    queue: mpsc::Receiver<Step>,
    readers: &'a Readers,
    throttle: &'a mut Throttle,
) -> impl Stream<Item = Begun> + 'a {
    stream::unfold((queue, throttle), move |(mut queue, throttle)| async move {
        let begun = match queue.recv().await? {
            Step::Archive { name, path } => Begun::Archive(BaseBackupEvent::Archive { name, path }),
            Step::Chunk(chunk) => {
                throttle.pass(chunk.bytes as u64).await;
                Begun::Chunk(readers.start(chunk).await)
            }
        };
        Some((begun, (queue, throttle)))
    })
}

async fn send(events: &mpsc::Sender<SourceEvent>, event: SourceEvent) -> Result<(), LocalError> {
    events.send(event).await.map_err(|_| LocalError::Stopped)
}
