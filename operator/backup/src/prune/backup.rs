//! Deletes one backup, unless somebody has begun to use it.

use bytes::Bytes;
use pgherd_core::backup::record::{BackupLocation, BackupRecord, ClusterLocation};

use super::{PruneError, PrunePlan};
use crate::{
    catalog::read_record,
    create::{Marker, remove_rest},
    format::names::{MARKER_NAME, RECORD_NAME},
    layout::{Deleter, ObjectKind},
    restore::observe_locks,
    store::{ObjectStore, StoreError},
};

/// Marks the backup, looks for readers, then deletes its record before all else. False when somebody reads it, or has made an
/// incremental backup of it meanwhile.
pub(super) async fn delete_backup(
    store: &ObjectStore,
    location: &ClusterLocation,
    plan: &PrunePlan,
    record: &BackupRecord,
) -> Result<bool, PruneError> {
    let prefix = location.backup_prefix(&record.id);
    let marker = Marker { deleting: true, ..Marker::of(record) };
    let marker_key = format!("{prefix}{MARKER_NAME}");
    put_unless_full(store, &marker_key, marker.encode().map_err(PruneError::Mark)?).await?;
    // In this order: a child holds a lock on its parent until its own record is there.
    let now = store.observe_time().await?;
    let is_read = observe_locks(store, location, now).await?.contains(&record.id);
    if is_read || has_new_child(store, location, plan, record).await? {
        Deleter::Retention.delete(store, location, &marker_key).await?;
        return Ok(false);
    }
    Deleter::Retention.delete(store, location, &format!("{prefix}{RECORD_NAME}")).await?;
    let backup = BackupLocation { cluster: location.clone(), backup_id: record.id.clone() };
    remove_rest(store, &backup, &marker.archives, Deleter::Retention).await?;
    Ok(true)
}

/// False where the store has no room. That must not stop a deletion, which is what makes room.
pub(crate) async fn put_unless_full(store: &ObjectStore, key: &str, content: Bytes) -> Result<bool, StoreError> {
    match store.put_detecting_full(key, content).await {
        Err(error) if error.is_full() => {
            tracing::warn!(key, %error, "the store is full, so this small object is not written");
            Ok(false)
        }
        written => written.map(|()| true),
    }
}

/// Whether a backup that was not there when the plan was made is restored from this one.
async fn has_new_child(
    store: &ObjectStore,
    location: &ClusterLocation,
    plan: &PrunePlan,
    record: &BackupRecord,
) -> Result<bool, PruneError> {
    for id in store.list_dirs_even_empty(&ObjectKind::BackupData.folder(location)).await? {
        if plan.records.contains_key(&id) {
            continue;
        }
        let newer = read_record(store, location, &id).await?;
        if newer.and_then(|newer| newer.parent).is_some_and(|parent| parent.id == record.id) {
            return Ok(true);
        }
    }
    Ok(false)
}
