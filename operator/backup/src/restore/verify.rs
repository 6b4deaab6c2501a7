//! Reads a whole backup, of an incremental one the whole chain, and checks every file against its manifest, without a disk. It says
//! nothing about the WAL archive, nor whether PostgreSQL starts on it.

use std::time::Instant;

use pgherd_core::backup::{
    record::{BackupLocation, BackupRecord},
    windows::TransferBudget,
};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::{
    RestoreError, RestoreProgress,
    archives::Download,
    chain::locate,
    count_ranges,
    observe::{ObservedBackup, observe_backup},
    read_locked,
    sealed::ArchiveSource,
    sum_tar_bytes,
};
use crate::store::ObjectStore;

/// A backup that was read and found whole.
#[derive(Clone, Debug)]
pub struct VerifyOutcome {
    /// What was read.
    pub record: BackupRecord,
    /// Files that were checked, of all members of a chain.
    pub files: u64,
    /// Bytes of these files.
    pub bytes: u64,
    /// Seconds it took.
    pub seconds: f64,
}

/// Verifies a resolved backup (see [`crate::catalog::resolve`]).
///
/// # Errors
/// [`RestoreError`] names the first object or file that is damaged or missing.
pub async fn verify_backup(
    store: &ObjectStore,
    location: &BackupLocation,
    progress: watch::Sender<RestoreProgress>,
    cancel: CancellationToken,
) -> Result<VerifyOutcome, RestoreError> {
    verify_backup_with(store, location, TransferBudget::default(), progress, cancel).await
}

/// As [`verify_backup`], with as many requests at a time as a restore with this budget has.
///
/// # Errors
/// The same.
pub async fn verify_backup_with(
    store: &ObjectStore,
    location: &BackupLocation,
    transfer_budget: TransferBudget,
    progress: watch::Sender<RestoreProgress>,
    cancel: CancellationToken,
) -> Result<VerifyOutcome, RestoreError> {
    let work = |members| verify(store, location, members, transfer_budget, &progress);
    read_locked(store, location, &cancel, work).await
}

async fn verify(
    store: &ObjectStore,
    location: &BackupLocation,
    members: Vec<BackupRecord>,
    transfer_budget: TransferBudget,
    progress: &watch::Sender<RestoreProgress>,
) -> Result<VerifyOutcome, RestoreError> {
    let began = Instant::now();
    progress.send_modify(|progress| progress.bytes_total = Some(sum_tar_bytes(&members)));
    let (mut files, mut bytes) = (0, 0);
    for member in &members {
        let ObservedBackup { plan, prefix, keys, .. } = observe_backup(store, &locate(location, &member.id)).await?;
        let source = ArchiveSource::new(store, &prefix, keys.as_ref());
        bytes += plan.bytes;
        let requests = count_ranges(transfer_budget, &plan.archives);
        files +=
            Download { source, target: None, journal: None, requests, progress }.read_archives(plan.archives).await?;
    }
    let record = members.into_iter().last().ok_or_else(|| RestoreError::Inconsistent("an empty chain".to_owned()))?;
    Ok(VerifyOutcome { record, files, bytes, seconds: began.elapsed().as_secs_f64() })
}
