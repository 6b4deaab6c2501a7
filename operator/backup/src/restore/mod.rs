//! A backup from the object store into a data directory, verified while it is written.
//!
//! Runs of frames are fetched, decoded and written in parallel. Every file is checked against the manifest's CRC32C before
//! `pg_control` is put in place. Memory: 4 x (about 3 MiB stored + 1 MiB decoded), used again and again, + about 300 bytes per file;
//! what is encrypted is decrypted where it lies. For an incremental backup its whole chain is restored and combined.

mod archives;
mod chain;
pub mod clone;
mod combine;
mod error;
mod extract;
mod hold;
pub mod import;
mod lock;
mod observe;
mod plan;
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

use futures::future::join_all;
use pgherd_core::backup::record::{BackupLocation, BackupRecord};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use archives::read_archives;
use chain::{lock_chain, restore_chain};
pub use error::RestoreError;
pub use hold::BackupHold;
pub(crate) use lock::{RestoreLock, observe_deletion, observe_locks};
pub use observe::list_files;
pub(crate) use observe::read_manifest;
use observe::{ObservedBackup, observe_backup};
use plan::RestorePlan;
pub use scratch::remove_scratch;
use sealed::ArchiveSource;
use tablespaces::decide_places;
pub use tablespaces::{TablespacePlaces, list_tablespaces, render_tablespace};
pub(crate) use tar_writer::TarWriter;
pub use target::INCOMPLETE_MARKER;
pub(crate) use target::Target;
pub use verify::{VerifyOutcome, verify_backup};
pub(crate) use writers::Writers;

use crate::{catalog::read_record, format::names::MANIFEST_NAME, store::ObjectStore};

/// Left free beside the restored files: PostgreSQL needs room for WAL to start at all.
const SPARE_BYTES: u64 = 64 << 20;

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
    let writers = Writers::default();
    let work = |members| restore(store, location, members, target, settings, &progress, &writers);
    let outcome = read_locked(store, location, &cancel, work).await;
    // Whoever is told that it failed may put something else there at once.
    writers.end().await;
    if matches!(outcome, Err(RestoreError::Cancelled)) {
        // The work was dropped where it stood.
        let target = target.to_owned();
        let removed = tokio::task::spawn_blocking(move || remove_scratch(&target)).await?;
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

async fn restore(
    store: &ObjectStore,
    location: &BackupLocation,
    members: Vec<BackupRecord>,
    target: &Path,
    settings: &RestoreSettings,
    progress: &watch::Sender<RestoreProgress>,
    writers: &Writers,
) -> Result<RestoreOutcome, RestoreError> {
    progress.send_modify(|progress| progress.bytes_total = Some(sum_tar_bytes(&members)));
    match members.len() {
        0 | 1 => restore_one(store, location, target, &settings.places, progress, writers).await,
        _ => restore_chain(store, location, members, target, settings, progress, writers).await,
    }
}

fn sum_tar_bytes(members: &[BackupRecord]) -> u64 {
    members.iter().fold(0, |sum, member| sum.saturating_add(member.tar_bytes))
}

/// Extracts one backup as it is.
async fn restore_one(
    store: &ObjectStore,
    location: &BackupLocation,
    root: &Path,
    places: &TablespacePlaces,
    progress: &watch::Sender<RestoreProgress>,
    writers: &Writers,
) -> Result<RestoreOutcome, RestoreError> {
    let began = Instant::now();
    let ObservedBackup { record, plan, manifest, prefix, keys } = observe_backup(store, location).await?;
    let places = decide_places(&record, places)?;
    let RestorePlan { directories, archives, bytes } = plan;
    let (root, writer) = (root.to_owned(), writers.enter());
    let (has_tablespaces, in_place) = (!places.is_empty(), places.iter().any(|(_, place)| place.is_none()));
    let prepare = move || {
        let target = Target::prepare(&root, writer)?;
        target.validate_space(bytes.saturating_add(SPARE_BYTES))?;
        for (oid, place) in &places {
            match place {
                Some(place) => target.place_tablespace(oid, place)?,
                None => target.make_directory(&format!("pg_tblspc/{oid}"))?,
            }
        }
        directories.iter().try_for_each(|path| target.make_directory(path))?;
        Ok::<_, RestoreError>(Arc::new(target))
    };
    let target = tokio::task::spawn_blocking(prepare).await??;
    let source = ArchiveSource::new(store, &prefix, keys.as_ref());
    let files = read_archives(&source, archives, Some(&target), progress).await?;
    let finish = move || {
        let target = Arc::into_inner(target)
            .ok_or_else(|| RestoreError::Inconsistent("a writer is still running".to_owned()))?;
        if has_tablespaces {
            // The links are made already; with this file PostgreSQL would make those of the source.
            target.remove_file("tablespace_map")?;
        }
        if in_place {
            // Recovery stops at a directory in pg_tblspc unless it is told that it is meant.
            target.append_line("postgresql.auto.conf", "allow_in_place_tablespaces = on")?;
        }
        target.write_file(MANIFEST_NAME, &manifest)?;
        target.finish()
    };
    tokio::task::spawn_blocking(finish).await??;
    Ok(RestoreOutcome { record, files, bytes, seconds: began.elapsed().as_secs_f64() })
}
