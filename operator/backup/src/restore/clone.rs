//! A copy of a running instance straight into a data directory, verified by the manifest.
//!
//! The same stream as a backup's, written as it comes, while the WAL goes into `pg_wal`; the same proof at the end; `pg_control` is put in place last.

use std::{collections::HashSet, path::Path, time::Instant};

use bytes::Bytes;
use pgherd_core::{
    backup::windows::HELD_WAL_FLOOR_BYTES,
    postgres::{lsn::Lsn, timeline::TimelineId},
};
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;

use crate::{
    format::{manifest::Manifest, names::MANIFEST_NAME},
    replication::{
        ConnectOptions, ReplicationClient, ReplicationError,
        base_backup::{BaseBackup, BaseBackupError, BaseBackupEvent, BaseBackupOptions, PIECE_BYTES, estimate_bytes},
        wal_stream::{self, WalFiles, WalSlot, WalStart, WalStreamError, WalTaker},
    },
    restore::{RestoreError, RestoreProgress, TarWriter, Target, Writers},
};

/// Pieces on their way from the network to the disk: 4 MiB at most.
const QUEUED_PIECES: usize = (4 << 20) / PIECE_BYTES;
const WAL_FILE_MODE: u32 = 0o600;

/// A finished copy.
#[derive(Clone, Debug, PartialEq)]
pub struct CloneOutcome {
    /// The system identifier of the source.
    pub system_id: String,
    /// WAL is needed from here.
    pub start_lsn: Lsn,
    /// Consistent from here on.
    pub stop_lsn: Lsn,
    /// The timeline it was taken on.
    pub timeline: TimelineId,
    /// Bytes written into files.
    pub bytes: u64,
    /// Seconds it took.
    pub seconds: f64,
}

/// Why a copy failed. Where writing had begun, the marker stays in the target and `pg_control` is absent.
#[derive(Debug, thiserror::Error)]
pub enum CloneError {
    /// Connecting to the instance, or one of its answers.
    #[error("talking to the instance")]
    Replication(#[from] ReplicationError),
    /// The stream failed.
    #[error("streaming from the instance")]
    BaseBackup(#[from] BaseBackupError),
    /// Writing or verifying failed.
    #[error("writing the data directory")]
    Write(#[from] RestoreError),
    /// The connection that holds the replication slot ended while the data came.
    #[error("the replication slot that keeps the WAL of the copy is lost")]
    SlotLost(#[source] ReplicationError),
    /// The source was promoted, or follows another primary, since the checkpoint at which the copy began.
    #[error("the copy began on timeline {start}, but its source has gone on to timeline {stop}")]
    TimelineChanged {
        start: TimelineId,
        /// The timeline on which the change was noticed.
        stop: TimelineId,
    },
    /// The stream was not in order.
    #[error("the stream was not in order")]
    Order,
    /// A background task died.
    #[error("a background task died")]
    Task(#[from] tokio::task::JoinError),
    #[error("the copy was cancelled")]
    Cancelled,
}

impl From<WalStreamError> for CloneError {
    fn from(error: WalStreamError) -> Self {
        match error {
            WalStreamError::SlotLost(error) => Self::SlotLost(error),
            WalStreamError::TimelineChanged { start, now } => Self::TimelineChanged { start, stop: now },
            WalStreamError::Receive(error) => Self::Replication(error),
        }
    }
}

/// What is to be written next.
enum Piece {
    Archive(Bytes),
    Wal { path: String, offset: u64, bytes: Bytes },
}

/// What is known when everything has been received.
struct Received {
    manifest: Vec<u8>,
    stop_lsn: Lsn,
    stop_timeline: TimelineId,
    /// Files in `pg_wal` that lie behind the copy's end.
    surplus: HashSet<String>,
}

/// Copies an instance into an empty or absent directory.
///
/// # Errors
/// [`CloneError`]. Whatever the outcome, nothing writes any more.
pub async fn clone_from_instance(
    connect: ConnectOptions,
    target: &Path,
    progress: watch::Sender<RestoreProgress>,
    cancel: CancellationToken,
) -> Result<CloneOutcome, CloneError> {
    clone_for_slot(connect, None, target, progress, cancel).await
}

/// The same for a replica that has a permanent slot on the instance. That slot lets go of the WAL that the copy has taken.
///
/// # Errors
/// The same.
pub async fn clone_for_slot(
    connect: ConnectOptions,
    replica_slot: Option<&str>,
    target: &Path,
    progress: watch::Sender<RestoreProgress>,
    cancel: CancellationToken,
) -> Result<CloneOutcome, CloneError> {
    let reserve = async { WalSlot::reserve(ReplicationClient::connect(&connect).await?, "pgherd_clone").await };
    let slot = cancel.run_until_cancelled(reserve).await.ok_or(CloneError::Cancelled)??;
    clone_with_slot(connect, slot, replica_slot, target, progress, cancel).await
}

/// The same with a temporary slot that the caller has reserved.
///
/// # Errors
/// The same.
pub async fn clone_with_slot(
    connect: ConnectOptions,
    slot: WalSlot,
    replica_slot: Option<&str>,
    target: &Path,
    progress: watch::Sender<RestoreProgress>,
    cancel: CancellationToken,
) -> Result<CloneOutcome, CloneError> {
    let writers = Writers::default();
    let outcome = tokio::select! {
        biased;
        () = cancel.cancelled() => Err(CloneError::Cancelled),
        outcome = copy(&connect, slot, replica_slot, target, &progress, &writers) => outcome,
    };
    writers.end().await;
    outcome
}

async fn copy(
    connect: &ConnectOptions,
    mut slot: WalSlot,
    replica_slot: Option<&str>,
    target: &Path,
    progress: &watch::Sender<RestoreProgress>,
    writers: &Writers,
) -> Result<CloneOutcome, CloneError> {
    let began = Instant::now();
    let client = slot.client();
    let (system_id, segment_bytes) = (client.identify_system().await?.system_id, client.wal_segment_bytes().await?);
    let client = ReplicationClient::connect(connect).await?;
    // Refused before the source is asked for a checkpoint.
    let (root, writer) = (target.to_owned(), writers.enter());
    let target = tokio::task::spawn_blocking(move || Target::prepare(&root, writer)).await??;
    let options = BaseBackupOptions {
        label: "pgherd copy".to_owned(),
        fast_checkpoint: true,
        max_rate: None,
        manifest: true,
        incremental: false,
    };
    let mut backup = BaseBackup::start(client, &options).await?;
    let BaseBackupEvent::Start { lsn, timeline, tablespaces } = backup.next().await? else {
        return Err(CloneError::Order);
    };
    slot.renew_if_lost(connect).await?;
    if let Some(name) = replica_slot {
        slot.lead(name).await?;
    }
    let places: Vec<String> =
        tablespaces.iter().filter(|t| t.oid.is_some()).map(|tablespace| tablespace.location.clone()).collect();
    if !places.is_empty() {
        return Err(RestoreError::Tablespaces(places).into());
    }
    let estimate = estimate_bytes(&tablespaces);
    target.validate_space(estimate.unwrap_or(0))?;
    progress.send_modify(|progress| progress.bytes_total = estimate);

    let start = WalStart { system_id: system_id.clone(), timeline, lsn, segment_bytes };
    let wal = wal_stream::open(slot, connect.clone(), start, HELD_WAL_FLOOR_BYTES);
    let (queue, pieces) = mpsc::channel(QUEUED_PIECES);
    let writer = tokio::task::spawn_blocking(move || write_all(TarWriter::new(target), pieces));
    let received = Box::pin(receive(backup, wal, queue, progress)).await;
    // The writer's error is the cause when its queue closed early.
    let ((writer, bytes), received) = (writer.await??, received?);
    let Received { stop_lsn, stop_timeline, .. } = received;
    if stop_timeline != timeline {
        return Err(CloneError::TimelineChanged { start: timeline, stop: stop_timeline });
    }
    tokio::task::spawn_blocking(move || finish(writer, &received, lsn)).await??;
    let seconds = began.elapsed().as_secs_f64();
    Ok(CloneOutcome { system_id, start_lsn: lsn, stop_lsn, timeline, bytes, seconds })
}

/// Passes the archive and the WAL to the writer, both at the same time.
async fn receive(
    backup: BaseBackup,
    (taker, mut files): (WalTaker, WalFiles),
    queue: mpsc::Sender<Piece>,
    progress: &watch::Sender<RestoreProgress>,
) -> Result<Received, CloneError> {
    let stop_at = files.stopper();
    let data = async {
        let (manifest, stop_lsn, stop_timeline) = feed_archive(backup, &queue, progress).await?;
        stop_at(stop_lsn);
        Ok::<_, CloneError>((manifest, stop_lsn, stop_timeline))
    };
    let taken = async { taker.run().await.map_err(CloneError::from) };
    let ((manifest, stop_lsn, stop_timeline), (), ()) =
        tokio::try_join!(data, taken, feed_wal(&mut files, &queue, progress))?;
    Ok(Received { manifest, stop_lsn, stop_timeline, surplus: files.list_surplus(stop_lsn) })
}

/// Returns the manifest and the end.
async fn feed_archive(
    mut backup: BaseBackup,
    queue: &mpsc::Sender<Piece>,
    progress: &watch::Sender<RestoreProgress>,
) -> Result<(Vec<u8>, Lsn, TimelineId), CloneError> {
    let mut manifest = Vec::new();
    loop {
        match backup.next().await? {
            BaseBackupEvent::Start { .. } => return Err(CloneError::Order),
            BaseBackupEvent::Archive { name, .. } if name == "base.tar" => {}
            BaseBackupEvent::Archive { path, .. } => return Err(RestoreError::Tablespaces(vec![path]).into()),
            BaseBackupEvent::Data(data) => feed(Piece::Archive(data), queue, progress).await?,
            BaseBackupEvent::Manifest(data) => manifest.extend_from_slice(&data),
            BaseBackupEvent::Progress(_) => {}
            BaseBackupEvent::End { stop_lsn, timeline } => return Ok((manifest, stop_lsn, timeline)),
        }
    }
}

async fn feed_wal(
    files: &mut WalFiles,
    queue: &mpsc::Sender<Piece>,
    progress: &watch::Sender<RestoreProgress>,
) -> Result<(), CloneError> {
    while let Some(file) = files.next_file().await? {
        let ([path, mark], mut offset) = (file.paths(), 0);
        while let Some(bytes) = files.next_bytes().await? {
            let length = bytes.len() as u64;
            feed(Piece::Wal { path: path.clone(), offset, bytes }, queue, progress).await?;
            offset += length;
        }
        feed(Piece::Wal { path: mark, offset: 0, bytes: Bytes::new() }, queue, progress).await?;
    }
    Ok(())
}

async fn feed(
    piece: Piece,
    queue: &mpsc::Sender<Piece>,
    progress: &watch::Sender<RestoreProgress>,
) -> Result<(), CloneError> {
    let (Piece::Archive(bytes) | Piece::Wal { bytes, .. }) = &piece;
    let length = bytes.len() as u64;
    queue.send(piece).await.map_err(|_| CloneError::Order)?;
    progress.send_modify(|progress| progress.bytes_done += length);
    Ok(())
}

/// Writes all pieces of the queue. Also returns the bytes that went into files.
fn write_all(mut writer: TarWriter, mut pieces: mpsc::Receiver<Piece>) -> Result<(TarWriter, u64), RestoreError> {
    let mut wal_bytes = 0;
    while let Some(piece) = pieces.blocking_recv() {
        match piece {
            Piece::Archive(bytes) => writer.write(&bytes)?,
            Piece::Wal { path, offset, bytes } => {
                let target = writer.target();
                target.write_at(&target.open(&path, WAL_FILE_MODE)?, &path, &bytes, offset)?;
                wal_bytes += bytes.len() as u64;
            }
        }
    }
    let bytes = writer.bytes() + wal_bytes;
    Ok((writer, bytes))
}

/// Proves the copy by the manifest and completes the directory.
fn finish(writer: TarWriter, received: &Received, start: Lsn) -> Result<(), RestoreError> {
    let (target, seen) = writer.finish()?;
    let parsed = Manifest::parse(&received.manifest)?;
    parsed.compare(&seen)?;
    parsed.validate_wal(received.stop_timeline, start, received.stop_lsn)?;
    received.surplus.iter().try_for_each(|path| target.remove_file(path))?;
    target.write_file(MANIFEST_NAME, &received.manifest)?;
    target.finish()
}
