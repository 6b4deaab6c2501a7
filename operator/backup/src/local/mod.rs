//! A backup from the files of a data directory, on the machine that has it: what `BASE_BACKUP` does inside the server, done here,
//! between `pg_backup_start` and `pg_backup_stop` of an ordinary session.
//!
//! **Who changes how the server's backups are streamed need not read this folder.** To the rest of the crate it is [`begin`], which gives a
//! source like the server's, whose data comes as compressed frames. [`LocalOptions`], [`LocalError`] and [`find_socket`] are for the command line.
//!
//! The folder may know an SQL session (`replication`) and the forms of tar archives and manifests (`format`).
//! It must not know the store, keys or the record of a backup. It only reads. One thread reads a chunk straight into a frame, checks
//! its pages and compresses it, while the bytes are in that processor's cache. Memory: the backup's frames, and the manifest.

mod archives;
mod chunk;
mod course;
mod error;
mod manifest;
mod read;
mod readers;
mod rules;
mod server;
mod session;
mod sums;
mod tablespaces;
mod throttle;
mod walk;

use std::{path::PathBuf, sync::Arc};

use futures::future::BoxFuture;
use pgherd_core::backup::record::LOCAL_METHOD;
use tokio::{sync::mpsc, task::spawn_blocking};
use tokio_util::task::AbortOnDropHandle;

use crate::{
    create::{BackupError, BackupIdentity, BackupOptions, Source, SourceEvent, Started},
    format::frames::FramePool,
    replication::base_backup::Tablespace,
};
use archives::Sources;
use course::Course;
pub use error::LocalError;
use manifest::ManifestWriter;
use read::PageRules;
use readers::Readers;
pub use server::find_socket;
use server::validate_server;
use session::BackupSession;
use throttle::Throttle;

/// Chunks that are read at the same time, by default.
pub const DEFAULT_READERS: usize = 2;

/// Where the files are, and how they are read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LocalOptions {
    /// The data directory of the server that is connected to.
    pub data: PathBuf,
    /// Chunks read at the same time, at least 1.
    pub readers: usize,
}

/// A running backup. Dropping it ends the session, with which the server ends the backup.
#[derive(Debug)]
struct LocalBackup {
    events: mpsc::Receiver<SourceEvent>,
    course: Option<AbortOnDropHandle<Result<(), LocalError>>>,
}

/// Proves that the folder is the server's, waits for the checkpoint and begins to read. The server has `slot`, by whose folder the data
/// directory is known to be its own.
pub(crate) async fn begin(
    files: &LocalOptions,
    options: &BackupOptions,
    identity: &BackupIdentity,
    slot: &str,
) -> Result<Started, LocalError> {
    let frames = options.build_frame_pool()?;
    // The readers take every frame that gets free, so the WAL, which comes between their chunks, needs one of its own.
    let for_wal = FramePool::single(options.level)?;
    let mut session = BackupSession::connect(&options.connect).await?;
    let facts = session.observe_facts().await?;
    validate_server(&mut session, &facts, &files.data, &identity.system_id, slot).await?;
    let (lsn, timeline) = session.start(&identity.render_label(), options.fast_checkpoint).await?;
    let (data, observed) = (files.data.clone(), facts.clone());
    let observe = move || {
        // As PostgreSQL has it: links into it are compared by their text.
        let data = data.canonicalize().map_err(LocalError::reading(&data))?;
        let sources = Sources::observe(&data, &observed)?;
        let sizes = sources.estimate()?;
        Ok::<_, LocalError>((sources, sizes))
    };
    let (sources, sizes) = spawn_blocking(observe).await??;
    let spaces = sources.spaces.iter().map(|space| (Some(space.oid), space.location.clone()));
    let named = spaces.chain([(None, String::new())]);
    let tablespaces =
        named.zip(sizes).map(|((oid, location), size)| Tablespace { oid, location, size: Some(size) }).collect();
    let (events, receiver) = mpsc::channel(1);
    let course = Course {
        session,
        manifest: ManifestWriter::new(facts.version, &facts.system_id).map_err(LocalError::Manifest)?,
        sources: Arc::new(sources),
        start_lsn: lsn,
        timeline,
        readers: Readers::new(frames, files.readers, PageRules { page_bytes: facts.page_bytes, start: lsn }),
        throttle: Throttle::new(options.max_rate),
        events,
        facts,
    };
    let course = Some(AbortOnDropHandle::new(tokio::spawn(course.run())));
    Ok(Started {
        source: Box::new(LocalBackup { events: receiver, course }),
        method: Some(LOCAL_METHOD),
        frames: for_wal,
        lsn,
        timeline,
        tablespaces,
    })
}

impl LocalBackup {
    async fn next(&mut self) -> Result<SourceEvent, LocalError> {
        if let Some(event) = self.events.recv().await {
            return Ok(event);
        }
        let Some(course) = &mut self.course else { return Err(LocalError::Finished) };
        let ended = course.await;
        self.course = None;
        ended?.and(Err(LocalError::Finished))
    }
}

impl Source for LocalBackup {
    fn next_event(&mut self) -> BoxFuture<'_, Result<SourceEvent, BackupError>> {
        Box::pin(async move {
            self.next().await.map_err(|error| match error {
                LocalError::TimelineChanged { start, stop } => BackupError::TimelineChanged { start, stop },
                error => error.into(),
            })
        })
    }
}
