//! `locks/<id>.<nonce>.json`: says that somebody reads a backup, so that retention leaves it.
//!
//! The reader writes its lock and then looks for the mark of a deletion; who deletes writes the mark and then looks for locks:
//! one of them sees the other. A reader that cannot write goes on without a lock.

use std::{collections::BTreeSet, convert::Infallible, time::Duration};

use bytes::Bytes;
use jiff::Timestamp;
use pgherd_core::backup::record::{BackupLocation, ClusterLocation};
use uuid::Uuid;

use super::RestoreError;
use crate::{
    create::{MAX_MARKER_BYTES, Marker},
    format::names::MARKER_NAME,
    layout::{Deleter, ObjectKind},
    store::{ObjectStore, StoreError},
};

/// A lock that was not renewed for this long is of a dead reader; the mark of a deletion, of a dead deleter.
pub(crate) const LOCK_AGE: Duration = Duration::from_secs(15 * 60);
const RENEW_EVERY: Duration = Duration::from_secs(60);
const TAKE_TIMEOUT: Duration = Duration::from_secs(20);
/// A lock that cannot be removed goes stale by itself.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(10);

/// A reader's lock. It must be released.
pub(crate) struct RestoreLock {
    store: ObjectStore,
    location: ClusterLocation,
    key: Option<String>,
}

impl RestoreLock {
    pub(crate) async fn take(store: &ObjectStore, location: &BackupLocation) -> Result<Self, RestoreError> {
        let lock = Self::write(store, location).await;
        if let Err(error) = refuse_deleted(store, location).await {
            lock.release().await;
            return Err(error);
        }
        Ok(lock)
    }

    /// The first half of [`Self::take`]. The lock holds only if [`refuse_deleted`] passes afterwards.
    pub(super) async fn write(store: &ObjectStore, location: &BackupLocation) -> Self {
        let nonce = Uuid::new_v4().simple();
        let key = ObjectKind::Lock.key_of(&location.cluster, &format!("{}.{nonce}", location.backup_id));
        // A restore must not depend on a right to write, nor on room in the store.
        let put = tokio::time::timeout(TAKE_TIMEOUT, store.put(&key, Bytes::from_static(b"{}"))).await;
        let key = match put {
            Ok(Ok(())) => Some(key),
            Ok(Err(error)) => {
                tracing::warn!(error = %error, "failed to lock the backup; retention may delete it while it is read");
                None
            }
            Err(_) => {
                tracing::warn!("locking the backup took too long; retention may delete it while it is read");
                None
            }
        };
        Self { store: store.clone(), location: location.cluster.clone(), key }
    }

    /// Renews the lock for ever.
    pub(crate) async fn renew(&self) -> Infallible {
        loop {
            tokio::time::sleep(RENEW_EVERY).await;
            if let Some(key) = &self.key
                && let Err(error) = self.store.put(key, Bytes::from_static(b"{}")).await
            {
                tracing::warn!(error = %error, "failed to renew the lock of the backup");
            }
        }
    }

    pub(crate) async fn release(self) {
        let Some(key) = self.key else { return };
        match tokio::time::timeout(RELEASE_TIMEOUT, Deleter::Writer.delete(&self.store, &self.location, &key)).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => tracing::warn!(error = %error, "failed to remove the lock of the backup"),
            Err(_) => tracing::warn!("removing the lock of the backup took too long"),
        }
    }
}

/// Fails if somebody is about to delete the backup.
pub(super) async fn refuse_deleted(store: &ObjectStore, location: &BackupLocation) -> Result<(), RestoreError> {
    match observe_deletion(store, location).await? {
        true => Err(RestoreError::BeingDeleted(location.backup_id.clone())),
        false => Ok(()),
    }
}

/// Whether somebody is about to delete the backup.
pub(crate) async fn observe_deletion(store: &ObjectStore, location: &BackupLocation) -> Result<bool, StoreError> {
    let key = format!("{}{MARKER_NAME}", location.cluster.backup_prefix(&location.backup_id));
    let Some(found) = store.find_listed(&key).await? else { return Ok(false) };
    // Where the store does not say what time it is, the reader's own clock does: at worst it says later that the backup is gone.
    let now = store.observe_time().await.unwrap_or_else(|_| Timestamp::now());
    if !is_fresh(found.modified, now) {
        return Ok(false);
    }
    let marker = store.get_at_most(&key, MAX_MARKER_BYTES).await?;
    let marker = marker.and_then(|bytes| serde_json::from_slice::<Marker>(&bytes).ok());
    Ok(marker.is_some_and(|marker| marker.deleting))
}

fn is_fresh(modified: Option<Timestamp>, now: Timestamp) -> bool {
    // Without a time it may be new.
    modified.is_none_or(|modified| {
        let age = now.duration_since(modified);
        age.is_negative() || age.unsigned_abs() < LOCK_AGE
    })
}

/// Ids of the backups that somebody reads; `now` is by the store's clock ([`ObjectStore::observe_time`]).
pub(crate) async fn observe_locks(
    store: &ObjectStore,
    location: &ClusterLocation,
    now: Timestamp,
) -> Result<BTreeSet<String>, StoreError> {
    let folder = ObjectKind::Lock.folder(location);
    let objects = store.list_objects(&folder).await?;
    let fresh = objects.iter().filter(|object| is_fresh(object.modified, now));
    let id = |key: &str| Some(key.strip_prefix(&folder)?.split_once('.')?.0.to_owned());
    Ok(fresh.filter_map(|object| id(&object.key)).collect())
}

/// Deletes the locks that killed readers have left. They protect nothing, and a reader that is alive after all writes its lock again.
pub(crate) async fn sweep_locks(store: &ObjectStore, location: &ClusterLocation) -> Result<(), StoreError> {
    let now = store.observe_time().await?;
    for object in store.list_objects(&ObjectKind::Lock.folder(location)).await? {
        if ObjectKind::of(location, &object.key) == Some(ObjectKind::Lock) && !is_fresh(object.modified, now) {
            Deleter::Sweeper.delete(store, location, &object.key).await?;
        }
    }
    Ok(())
}
