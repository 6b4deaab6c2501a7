//! The course of a backup: the slot, the data, the proof, the record; and after a failure nothing is left.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use jiff::Timestamp;
use pgherd_core::backup::record::{BackupLocation, BackupRecord, ClusterLocation};
use pgherd_encryption::keys::Keys;
use tokio::sync::watch;
use tokio_util::{sync::CancellationToken, task::AbortOnDropHandle};
use uuid::Uuid;

use super::{
    BackupError, BackupOptions, BackupOutcome, BackupPhase, BackupProgress,
    abandoned::{SILENT_AGE, SweepScope, remove_failed, sweep_beside},
    archives::Archives,
    begin::{BackupIdentity, Begun},
    claim::BackupClaim,
    interleave::Weaver,
    marker::Marker,
    memory::observe_peak_rss,
    object::ObjectWriter,
    parent::validate_parent,
    prove::prove_backup,
    record::{build_record, write_companions},
    scan::{ScannedBackup, read_backup},
    source::Source,
    upload::{StoredArchive, Uploader},
};
use crate::{
    catalog::render_checksum,
    format::{
        frames::{FramePool, pipeline},
        names::MARKER_NAME,
    },
    layout::Deleter,
    replication::wal_stream::{WalFiles, WalTaker},
    store::{ObjectStore, PartBuffers},
};

/// Removing what a failure left must not take longer than a pod has to stop.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(45);

/// Runs a backup to its end.
///
/// # Errors
/// [`BackupError`]. After any error all uploads of this backup are aborted and its objects deleted, as far as the store
/// answers; what is left is invisible and removed by [`sweep_abandoned`].
pub async fn run_backup(
    options: BackupOptions,
    progress: watch::Sender<BackupProgress>,
    cancel: CancellationToken,
) -> Result<BackupOutcome, BackupError> {
    // As a task: on the thread that hears from the network first, so that no other has to be woken for each message.
    let task = AbortOnDropHandle::new(tokio::spawn(run(options, progress, cancel)));
    task.await.map_err(BackupError::Task)?
}

async fn run(
    options: BackupOptions,
    progress: watch::Sender<BackupProgress>,
    cancel: CancellationToken,
) -> Result<BackupOutcome, BackupError> {
    let progress = Arc::new(progress);
    let keys = Keys::of(&options.location.store)?;
    // Where the identity is at hand, a backup that it does not open is refused. A Job of a cluster has none.
    keys.validate_pair()?;
    let connect = async {
        let store = ObjectStore::connect(&options.location.store).await?;
        store.probe().await?;
        Ok::<_, BackupError>(store)
    };
    let store = tokio::select! {
        biased;
        () = cancel.cancelled() => return Err(BackupError::Cancelled),
        store = connect => store?,
    };
    let mut begun = tokio::select! {
        biased;
        () = cancel.cancelled() => return Err(BackupError::Cancelled),
        begun = Begun::begin(&options, &keys, &store, &progress) => begun?,
    };
    let prefix = begun.location.backup_prefix(&begun.identity.id);
    let backup = BackupLocation { cluster: begun.location.clone(), backup_id: begun.identity.id.clone() };
    let archives = begun.archives.clone();
    // Of its own, so that the backup can end itself without ending its caller.
    let cancel = cancel.child_token();
    // From here on something is lost with it. Not for the removal after a failure, which has its own bound.
    let retrying = store.with_retry_budget(options.retry_budget, &cancel);
    let run =
        Run { options: &options, keys: &keys, store: &retrying, prefix: &prefix, progress: &progress, cancel: &cancel };
    let parent = begun.parent.take();
    let result = match &parent {
        None => run.copy(begun).await,
        Some(parent) => tokio::select! {
            result = run.copy(begun) => result,
            never = parent.lock.renew() => match never {},
        },
    };
    // Only now: as long as the record is not there, nobody else can know that the parent is needed.
    if let Some(parent) = parent {
        parent.lock.release().await;
    }
    if let Err(error) = &result
        && !matches!(error, BackupError::IdTaken(_))
    {
        // Not under `cancel`: this is what a cancelled backup still has to do.
        match tokio::time::timeout(CLEANUP_TIMEOUT, remove_failed(&store, &backup, &archives)).await {
            Ok(Ok(())) => {}
            Ok(Err(cleanup)) => tracing::warn!(error = %cleanup, "failed to remove a failed backup"),
            Err(_) => tracing::warn!("removing a failed backup took too long"),
        }
    }
    result
}

struct Run<'a> {
    options: &'a BackupOptions,
    keys: &'a Keys,
    store: &'a ObjectStore,
    prefix: &'a str,
    progress: &'a Arc<watch::Sender<BackupProgress>>,
    cancel: &'a CancellationToken,
}

impl Run<'_> {
    async fn copy(&self, begun: Begun) -> Result<BackupOutcome, BackupError> {
        let Begun { source, frames, wal, identity, location, archives, kind, parent: _, actor } = begun;
        let marker = Marker {
            id: identity.id.clone(),
            started_at: identity.started_at.parse().unwrap_or(Timestamp::UNIX_EPOCH),
            archives,
            run: Uuid::new_v4().simple().to_string(),
            owner: self.options.owner.clone(),
            deleting: false,
        };
        let claim = BackupClaim::take(self.store, self.prefix, marker).await?;
        let began = Instant::now();
        let own_id = identity.id.clone();
        let work = async {
            let (scanned, (stored, mut objects)) = self.pass_with_wal(source, frames, wal).await?;
            let seconds = began.elapsed().as_secs_f64();
            self.progress.send_modify(|progress| progress.phase = BackupPhase::Finishing);
            let record = tokio::select! {
                biased;
                () = self.cancel.cancelled() => Err(BackupError::Cancelled),
                record = self.prove(identity, scanned, stored, &mut objects) => record,
            };
            objects.abort().await;
            let record = record?;
            actor.validate(self.store, &location).await?;
            Ok((record, seconds))
        };
        let done = self.beside_renewal(&claim, &location, &own_id, work).await;
        let (record, seconds) = match done {
            Ok(done) => done,
            Err(error) => {
                claim.abort().await;
                return Err(error);
            }
        };
        if let Err(error) = validate_parent(self.store, &location, record.parent.as_ref()).await {
            claim.abort().await;
            return Err(error);
        }
        // Not to be cancelled: a request on its way could make the backup appear after it was cleaned up.
        claim.commit(&record).await?;
        if let Err(error) =
            Deleter::Writer.delete(self.store, &location, &format!("{}{MARKER_NAME}", self.prefix)).await
        {
            tracing::warn!(error = %error, "failed to remove the marker of a finished backup");
        }
        self.progress.send_modify(|progress| {
            progress.phase = BackupPhase::Done;
            progress.stored_bytes = record.stored_bytes;
        });
        Ok(BackupOutcome {
            record,
            kind,
            location,
            peak_rss_bytes: observe_peak_rss(),
            level: self.options.level,
            bounded_bytes: self.options.bounded_bytes(),
            seconds,
        })
    }

    /// Does the work while the claim is renewed and what dead attempts left is removed.
    async fn beside_renewal<T>(
        &self,
        claim: &BackupClaim<'_>,
        location: &ClusterLocation,
        own_id: &str,
        work: impl Future<Output = Result<T, BackupError>>,
    ) -> Result<T, BackupError> {
        let scope = SweepScope { own_id, owner: self.options.owner.as_ref(), silent_age: SILENT_AGE };
        let sweep = sweep_beside(self.store, location, &scope, self.cancel);
        let work = async { tokio::join!(work, sweep).0 };
        // Whatever became of it: the backup is not ours any more.
        self.unless_lost(work, claim.renew()).await
    }

    /// [`Self::pass`] while the WAL is taken. A lost slot or a new timeline ends the backup at once, because it can't be completed.
    async fn pass_with_wal(
        &self,
        source: Box<dyn Source>,
        frames: FramePool,
        (taker, files): (WalTaker, WalFiles),
    ) -> Result<(ScannedBackup, (Vec<StoredArchive>, ObjectWriter)), BackupError> {
        // As a task of its own, so that the slot advances however busy the copy is.
        let taking = AbortOnDropHandle::new(tokio::spawn(taker.run()));
        let lost = async {
            match taking.await {
                Ok(Ok(())) => std::future::pending().await,
                Ok(Err(error)) => BackupError::from(error),
                Err(error) => BackupError::Task(error),
            }
        };
        self.unless_lost(Box::pin(self.pass(source, frames, Weaver::new(files))), lost).await
    }

    /// Does the work for as long as what it needs is not lost; then it is cancelled, but never dropped: what it has on its way it ends
    /// itself.
    async fn unless_lost<T>(
        &self,
        work: impl Future<Output = Result<T, BackupError>>,
        lost: impl Future<Output = BackupError>,
    ) -> Result<T, BackupError> {
        tokio::pin!(work);
        let lost = tokio::select! {
            biased;
            done = &mut work => return done,
            lost = lost => lost,
        };
        self.cancel.cancel();
        let _ = work.await;
        Err(lost)
    }

    /// Reads, compresses and uploads at the same time.
    async fn pass(
        &self,
        source: Box<dyn Source>,
        frames: FramePool,
        weaver: Weaver,
    ) -> Result<(ScannedBackup, (Vec<StoredArchive>, ObjectWriter)), BackupError> {
        let concurrency = self.options.parts_under_way();
        let buffers = PartBuffers::new(concurrency + 1, self.options.part_size());
        let (writer, reader) = pipeline(frames);
        let stop_upload = CancellationToken::new();
        let objects = ObjectWriter {
            store: self.store.clone(),
            recipients: self.keys.recipients().to_vec(),
            concurrency,
            buffers,
            max_parts: self.options.object_parts.max(1),
            progress: Arc::clone(self.progress),
            open: None,
        };
        let uploader = Uploader {
            objects,
            prefix: self.prefix.to_owned(),
            cancel: stop_upload.clone(),
            archive: None,
            done: Vec::new(),
        };
        let upload = tokio::spawn(uploader.run(reader));
        let scanned = tokio::select! {
            biased;
            () = self.cancel.cancelled() => Err(BackupError::Cancelled),
            scanned = read_backup(source, weaver, Archives::new(writer, self.progress)) => scanned,
        };
        if !matches!(scanned, Ok(_) | Err(BackupError::Frame(_))) {
            stop_upload.cancel();
        }
        // After the last byte was read the upload still runs: a cancel must reach it there too.
        let mut upload = upload;
        let end = tokio::select! {
            biased;
            end = &mut upload => end,
            () = self.cancel.cancelled() => {
                stop_upload.cancel();
                upload.await
            }
        };
        let end = end.map_err(BackupError::Task)?;
        match (scanned, end) {
            (Ok(scanned), Ok(stored)) => Ok((scanned, stored)),
            // When the upload fails first, the reading side only learns that nobody takes its frames.
            (Err(BackupError::Frame(_)) | Ok(_), Err(error)) => Err(error),
            (Err(error), _) => Err(error),
        }
    }

    async fn prove(
        &self,
        identity: BackupIdentity,
        scanned: ScannedBackup,
        stored: Vec<StoredArchive>,
        objects: &mut ObjectWriter,
    ) -> Result<BackupRecord, BackupError> {
        let (encryption, manifest) = (self.keys.record(), scanned.manifest.clone());
        let check = move || {
            prove_backup(&identity, &scanned)?;
            build_record(identity, scanned, stored, Timestamp::now().to_string(), encryption)
        };
        let (mut record, index) = tokio::task::spawn_blocking(check).await.map_err(BackupError::Task)??;
        record.index_sha256 = Some(write_companions(objects, self.prefix, index, manifest).await?);
        record.checksum = Some(render_checksum(&record).map_err(BackupError::Record)?);
        Ok(record)
    }
}
