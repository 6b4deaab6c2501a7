//! A backup from the object store into a data directory, verified while it is written.
//!
//! Runs of frames are fetched, decoded and written in parallel. Every file is checked against the manifest's CRC32C before
//! `pg_control` is put in place. Memory: about 2 MiB for each request and 1 MiB for each thread, + about 300 bytes per file and 32 per
//! frame; what is encrypted is decrypted where it lies. For an incremental backup its whole chain is restored and combined.
//!
//! With [`RestoreSettings::continues`], a journal in the target lets the next attempt keep what an interrupted one has written.

mod archives;
mod chain;
pub mod clone;
mod combine;
mod error;
mod extract;
mod hold;
pub mod import;
mod journal;
mod lock;
mod observe;
mod pieces;
mod plan;
mod recall;
mod runs;
mod scratch;
mod sealed;
mod tablespaces;
mod tar_writer;
mod target;
mod verify;
mod writers;

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Instant,
};

use async_trait::async_trait;
use futures::future::join_all;
use pgherd_core::backup::{
    record::{BackupLocation, BackupRecord},
    windows::TransferBudget,
};
use tokio::{sync::watch, task::spawn_blocking};
use tokio_util::{sync::CancellationToken, task::AbortOnDropHandle};

use archives::Download;
use chain::{lock_chain, restore_chain};
pub use error::RestoreError;
pub use hold::BackupHold;
pub use journal::JOURNAL_NAME;
use journal::Subject;
pub(crate) use lock::{RestoreLock, observe_deletion, observe_locks, sweep_locks};
pub use observe::list_files;
pub(crate) use observe::read_manifest;
use observe::{ObservedBackup, observe_backup};
use plan::{ArchivePlan, RestorePlan};
use recall::{Recalled, recall};
use scratch::{measure_folder, refuse_unfinished_chain};
pub use scratch::{measure_unfinished, remove_scratch};
use sealed::ArchiveSource;
use tablespaces::decide_places;
pub use tablespaces::{TablespacePlaces, list_tablespaces, render_tablespace};
pub(crate) use tar_writer::TarWriter;
pub(crate) use target::Target;
pub use target::{INCOMPLETE_MARKER, is_restored};
pub use verify::{VerifyOutcome, verify_backup, verify_backup_with};
use writers::Writer;
pub(crate) use writers::Writers;

use crate::{catalog::read_record, format::names::MANIFEST_NAME, store::ObjectStore};

/// Left free beside the restored files: PostgreSQL needs room for WAL to start at all.
const SPARE_BYTES: u64 = 64 << 20;
/// The memory that each file of a backup takes while it is restored.
const MEMORY_PER_FILE: u64 = 400;

/// How far a restore or a clone is.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RestoreProgress {
    /// Bytes written.
    pub bytes_done: u64,
    /// All bytes, if known.
    pub bytes_total: Option<u64>,
}

/// A finished restore.
#[derive(Clone, Debug)]
pub struct RestoreOutcome {
    /// What was restored.
    pub record: BackupRecord,
    /// Files written.
    pub files: u64,
    /// Bytes written into files.
    pub bytes: u64,
    /// Seconds it took.
    pub seconds: f64,
}

/// What a restore needs besides the backup and the target.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RestoreSettings {
    /// Where tablespaces go.
    pub places: TablespacePlaces,
    /// PostgreSQL's `pg_combinebackup` of the backup's major version; without it an incremental backup is refused.
    pub combine: Option<PathBuf>,
    /// It keeps what an interrupted restore of the same backup has written into the target, and can itself be continued.
    pub continues: bool,
    /// What the download may spend.
    pub transfer_budget: TransferBudget,
    /// The user's consents. A chain that is not trusted needs one.
    pub accepted_losses: Vec<String>,
}

/// What a caller has to change in the restored files before PostgreSQL may start on them.
#[async_trait]
pub trait LastStep: Sync {
    /// `data` has all files of the backup, and does not count as complete yet. After an interruption this is called again.
    async fn take(&self, data: &Path) -> Result<(), Box<dyn std::error::Error + Send + Sync>>;
}

async fn take_last_step(step: Option<&dyn LastStep>, data: &Path) -> Result<(), RestoreError> {
    let Some(step) = step else { return Ok(()) };
    step.take(data).await.map_err(RestoreError::LastStep)
}

/// Restores a resolved full backup without tablespaces (see [`crate::catalog::resolve`]) into an empty or absent directory.
///
/// # Errors
/// [`RestoreError`]. Nothing is written before record, index and manifest were found to agree.
pub async fn restore_backup(
    store: &ObjectStore,
    location: &BackupLocation,
    target: &Path,
    progress: watch::Sender<RestoreProgress>,
    cancel: CancellationToken,
) -> Result<RestoreOutcome, RestoreError> {
    restore_backup_with(store, location, target, &RestoreSettings::default(), progress, cancel).await
}

/// As [`restore_backup`], of either kind and with tablespaces.
///
/// # Errors
/// [`RestoreError`]. Of a chain, nothing is written before that was found of all members. Whatever the outcome, nothing writes any more.
pub async fn restore_backup_with(
    store: &ObjectStore,
    location: &BackupLocation,
    target: &Path,
    settings: &RestoreSettings,
    progress: watch::Sender<RestoreProgress>,
    cancel: CancellationToken,
) -> Result<RestoreOutcome, RestoreError> {
    restore_backup_until(store, location, target, (settings, None), progress, cancel).await
}

/// As [`restore_backup_with`], and the target is complete only after the caller's last step.
///
/// # Errors
/// The same.
pub async fn restore_backup_until(
    store: &ObjectStore,
    location: &BackupLocation,
    target: &Path,
    (settings, last_step): (&RestoreSettings, Option<&dyn LastStep>),
    progress: watch::Sender<RestoreProgress>,
    cancel: CancellationToken,
) -> Result<RestoreOutcome, RestoreError> {
    let (writers, began) = (Writers::default(), Instant::now());
    // The index and the manifest are read while the lock is taken, which saves round trips. No data is read before it holds.
    let (asked, about) = (store.clone(), location.clone());
    let observing = AbortOnDropHandle::new(tokio::spawn(async move { observe_backup(&asked, &about).await }));
    let restore = Restore { store, location, target, settings, progress: &progress, writers: &writers, last_step };
    let outcome = read_locked(store, location, &cancel, |members| restore.run(members, observing, began)).await;
    // Whoever is told that it failed may put something else there at once.
    writers.end().await;
    if matches!(outcome, Err(RestoreError::Cancelled)) && !settings.continues {
        // The work was dropped where it stood.
        let target = target.to_owned();
        let removed = spawn_blocking(move || remove_scratch(&target)).await?;
        if let Err(error) = removed {
            tracing::warn!(error = %error, "failed to remove the scratch directory of an incremental backup");
        }
    }
    outcome
}

/// Has `work` read a backup, with the records of all that it needs, while nobody deletes any of them.
async fn read_locked<T, F: Future<Output = Result<T, RestoreError>>>(
    store: &ObjectStore,
    location: &BackupLocation,
    cancel: &CancellationToken,
    work: impl FnOnce(Vec<BackupRecord>) -> F,
) -> Result<T, RestoreError> {
    let mut locks = Vec::new();
    let members = tokio::select! {
        biased;
        () = cancel.cancelled() => Err(RestoreError::Cancelled),
        members = lock_chain(store, location, &mut locks) => members,
    };
    let outcome = match members {
        Err(error) => Err(error),
        Ok(members) => tokio::select! {
            biased;
            () = cancel.cancelled() => Err(RestoreError::Cancelled),
            outcome = work(members) => outcome,
            _ = join_all(locks.iter().map(RestoreLock::renew)) => Err(RestoreError::Cancelled),
        },
    };
    join_all(locks.into_iter().map(RestoreLock::release)).await;
    explain_absence(store, location, outcome).await
}

/// An object that is missing because the whole backup was deleted is told as that.
async fn explain_absence<T>(
    store: &ObjectStore,
    location: &BackupLocation,
    outcome: Result<T, RestoreError>,
) -> Result<T, RestoreError> {
    match outcome {
        Err(RestoreError::MissingObject(key)) => {
            match read_record(store, &location.cluster, &location.backup_id).await {
                Ok(None) => Err(RestoreError::Deleted(location.backup_id.clone())),
                _ => Err(RestoreError::MissingObject(key)),
            }
        }
        other => other,
    }
}

/// How many ranges fit into the memory that the lists of files leave.
fn count_ranges(transfer_budget: TransferBudget, archives: &[ArchivePlan]) -> usize {
    transfer_budget
        .less(archives.iter().map(|archive| archive.files.len() as u64 * MEMORY_PER_FILE).sum())
        .download_ranges()
}

fn sum_tar_bytes(members: &[BackupRecord]) -> u64 {
    members.iter().fold(0, |sum, member| sum.saturating_add(member.tar_bytes))
}

fn describe_subject(record: &BackupRecord, tablespaces: Vec<(String, Option<PathBuf>)>) -> Subject {
    Subject { backup_id: record.id.clone(), manifest_sha256: record.manifest_sha256.clone(), tablespaces }
}

/// One attempt at a restore.
struct Restore<'a> {
    store: &'a ObjectStore,
    location: &'a BackupLocation,
    target: &'a Path,
    settings: &'a RestoreSettings,
    progress: &'a watch::Sender<RestoreProgress>,
    writers: &'a Writers,
    last_step: Option<&'a dyn LastStep>,
}

impl Restore<'_> {
    async fn run(
        &self,
        mut members: Vec<BackupRecord>,
        observing: AbortOnDropHandle<Result<ObservedBackup, RestoreError>>,
        began: Instant,
    ) -> Result<RestoreOutcome, RestoreError> {
        self.progress.send_modify(|progress| progress.bytes_total = Some(sum_tar_bytes(&members)));
        let (files, bytes) = if members.len() > 1 {
            drop(observing);
            restore_chain(self, &members).await?
        } else {
            if self.settings.continues {
                refuse_unfinished_chain(self.target)?;
            }
            self.extract(observing.await??, self.target, &self.settings.places, self.last_step).await?
        };
        let record = members.pop().ok_or_else(|| RestoreError::Inconsistent("an empty chain".to_owned()))?;
        Ok(RestoreOutcome { record, files, bytes, seconds: began.elapsed().as_secs_f64() })
    }

    /// Extracts one backup as it is. Returns the number of files and their bytes.
    async fn extract(
        &self,
        observed: ObservedBackup,
        root: &Path,
        places: &TablespacePlaces,
        last_step: Option<&dyn LastStep>,
    ) -> Result<(u64, u64), RestoreError> {
        let ObservedBackup { record, mut plan, manifest, prefix, keys } = observed;
        let subject = describe_subject(&record, decide_places(&record, places)?);
        let (root, continues, writer) = (root.to_owned(), self.settings.continues, self.writers.enter());
        let prepare = move || {
            let (target, recalled) = prepare_target(&root, &subject, &mut plan, continues, writer)?;
            Ok::<_, RestoreError>((Arc::new(target), recalled, subject, plan))
        };
        let (target, recalled, subject, RestorePlan { archives, bytes, .. }) = spawn_blocking(prepare).await??;
        let (journal, kept) = recalled.map(|Recalled { journal, bytes }| (Arc::new(journal), bytes)).unzip();
        if let Some(kept) = kept.filter(|kept| *kept > 0) {
            tracing::info!(backup = record.id, kept_bytes = kept, "continuing an interrupted restore");
            self.progress.send_modify(|progress| progress.bytes_done += kept);
        }
        let download = Download {
            source: ArchiveSource::new(self.store, &prefix, keys.as_ref()),
            target: Some(Arc::clone(&target)),
            journal,
            requests: count_ranges(self.settings.transfer_budget, &archives),
            progress: self.progress,
        };
        let files = download.read_archives(archives).await?;
        let target = spawn_blocking(move || adapt_target(target, &subject, &manifest)).await??;
        take_last_step(last_step, target.root()).await?;
        spawn_blocking(move || target.finish()).await??;
        Ok((files, bytes))
    }
}

/// Makes the target's directories. If the restore `continues`, what an earlier attempt has written is taken out of the plan.
fn prepare_target(
    root: &Path,
    subject: &Subject,
    plan: &mut RestorePlan,
    continues: bool,
    writer: Writer,
) -> Result<(Target, Option<Recalled>), RestoreError> {
    let target = if continues { Target::prepare_for(root, subject, writer)? } else { Target::prepare(root, writer)? };
    let places = subject.tablespaces.iter().filter_map(|(_, place)| place.as_deref());
    let present: u64 = places.chain([root]).filter(|_| continues).map(measure_folder).sum();
    target.validate_space(plan.bytes.saturating_sub(present).saturating_add(SPARE_BYTES))?;
    for (oid, place) in &subject.tablespaces {
        match place {
            Some(place) => target.place_tablespace(oid, place)?,
            None => target.make_directory(&format!("pg_tblspc/{oid}"))?,
        }
    }
    plan.directories.iter().try_for_each(|path| target.make_directory(path))?;
    let recalled = continues.then(|| recall(&target, subject, plan)).transpose()?;
    Ok((target, recalled))
}

/// Adapts the files to the places of the tablespaces, and adds the manifest.
fn adapt_target(target: Arc<Target>, subject: &Subject, manifest: &[u8]) -> Result<Target, RestoreError> {
    let target =
        Arc::into_inner(target).ok_or_else(|| RestoreError::Inconsistent("a writer is still running".to_owned()))?;
    if !subject.tablespaces.is_empty() {
        // The links are made already; with this file PostgreSQL would make those of the source.
        target.remove_file("tablespace_map")?;
    }
    if subject.tablespaces.iter().any(|(_, place)| place.is_none()) {
        // Recovery stops at a directory in pg_tblspc unless it is told that it is meant.
        target.append_line("postgresql.auto.conf", "allow_in_place_tablespaces = on")?;
    }
    target.remove_file(MANIFEST_NAME)?;
    target.write_file(MANIFEST_NAME, manifest)?;
    Ok(target)
}
