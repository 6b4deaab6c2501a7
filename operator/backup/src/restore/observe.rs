//! What is known of a backup before its data is read: record, index and manifest, proven to belong together.

use pgherd_core::backup::record::{BackupLocation, BackupRecord};
use sha2::{Digest, Sha256};

use super::{
    RestoreError,
    plan::{RestorePlan, build_plan},
    sealed::BackupKeys,
};
use crate::{
    catalog::read_record,
    format::{
        index::BackupIndex,
        manifest::Manifest,
        names::{INDEX_NAME, MANIFEST_NAME, RECORD_NAME, render_stored_name},
    },
    layout::ObjectKind,
    store::ObjectStore,
};

/// An index or a manifest of more stored bytes is refused: no backup can have been made with one.
const MAX_COMPANION_BYTES: u64 = ObjectKind::BackupIndex.max_bytes();

/// What is known of a backup before its data is read.
pub(super) struct ObservedBackup {
    pub(super) record: BackupRecord,
    pub(super) plan: RestorePlan,
    pub(super) manifest: Vec<u8>,
    pub(super) prefix: String,
    pub(super) keys: Option<BackupKeys>,
}

/// Reads record, index and manifest, and has them agree.
pub(super) async fn observe_backup(
    store: &ObjectStore,
    location: &BackupLocation,
) -> Result<ObservedBackup, RestoreError> {
    let prefix = location.cluster.backup_prefix(&location.backup_id);
    let record = read_record(store, &location.cluster, &location.backup_id)
        .await?
        .ok_or_else(|| RestoreError::MissingObject(format!("{prefix}{RECORD_NAME}")))?;
    observe_recorded(store, location, record).await
}

/// The same for a backup of this cluster whose record was read already.
pub(super) async fn observe_recorded(
    store: &ObjectStore,
    location: &BackupLocation,
    record: BackupRecord,
) -> Result<ObservedBackup, RestoreError> {
    let prefix = location.cluster.backup_prefix(&record.id);
    // A missing or wrong identity is told before anything else is asked for.
    let keys = BackupKeys::read(&location.cluster.store, &record)?;
    let get = |name| get_companion(store, &prefix, name, keys.as_ref());
    let (index, manifest) = tokio::join!(get(INDEX_NAME), get(MANIFEST_NAME));
    let (index, manifest, checked) = (index?, manifest?, record.clone());
    let plan = move || plan_restore(&checked, &index, &manifest).map(|plan| (plan, manifest));
    let (plan, manifest) = tokio::task::spawn_blocking(plan).await??;
    Ok(ObservedBackup { record, plan, manifest, prefix, keys })
}

/// What is to be done, from a record and what came with it.
fn plan_restore(record: &BackupRecord, index: &[u8], manifest: &[u8]) -> Result<RestorePlan, RestoreError> {
    let other = |name: &str| RestoreError::Inconsistent(format!("{}/{name} is not the one of the record", record.id));
    if hex::encode(Sha256::digest(manifest)) != record.manifest_sha256 {
        return Err(other(MANIFEST_NAME));
    }
    if record.index_sha256.as_ref().is_some_and(|stated| *stated != hex::encode(Sha256::digest(index))) {
        return Err(other(INDEX_NAME));
    }
    build_plan(record, BackupIndex::decode(index)?, &Manifest::parse(manifest)?)
}

/// The files that a restore would write, as paths below the data directory.
///
/// # Errors
/// [`RestoreError`], as a restore has it before it writes anything.
pub fn list_files(record: &BackupRecord, index: &[u8], manifest: &[u8]) -> Result<Vec<String>, RestoreError> {
    let plan = plan_restore(record, index, manifest)?;
    Ok(plan.archives.into_iter().flat_map(|archive| archive.files).map(|file| file.path).collect())
}

/// The manifest of a backup, proven to be the one of its record.
pub(crate) async fn read_manifest(
    store: &ObjectStore,
    location: &BackupLocation,
    record: &BackupRecord,
) -> Result<Vec<u8>, RestoreError> {
    let prefix = location.cluster.backup_prefix(&record.id);
    let keys = BackupKeys::read(&location.cluster.store, record)?;
    let manifest = get_companion(store, &prefix, MANIFEST_NAME, keys.as_ref()).await?;
    if hex::encode(Sha256::digest(&manifest)) == record.manifest_sha256 {
        return Ok(manifest);
    }
    Err(RestoreError::Inconsistent(format!("{prefix}{MANIFEST_NAME} is not the one of the record")))
}

async fn get_companion(
    store: &ObjectStore,
    prefix: &str,
    name: &str,
    keys: Option<&BackupKeys>,
) -> Result<Vec<u8>, RestoreError> {
    let key = format!("{prefix}{}", render_stored_name(name, keys.is_some()));
    let Some(body) = store.get_at_most(&key, MAX_COMPANION_BYTES).await? else {
        return Err(RestoreError::MissingObject(key));
    };
    match keys {
        Some(keys) => Ok(keys.open_whole(&key, body.into())?),
        None => Ok(body.into()),
    }
}
