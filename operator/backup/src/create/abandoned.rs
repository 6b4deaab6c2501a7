//! Removes what failed or killed backups left: first the upload of the record, so that nothing can become visible any more,
//! then the other open uploads by exact key and id, then the objects, the marker last.
//!
//! A backup that is visible is never touched, and one that may be running neither.

use std::time::Duration;

use futures::future::try_join_all;
use jiff::Timestamp;
use pgherd_core::backup::record::{BackupLocation, ClusterLocation};
use tokio_util::sync::CancellationToken;

use super::{
    BackupOwner,
    marker::{MAX_MARKER_BYTES, Marker},
};
use crate::{
    format::names::{INDEX_NAME, MANIFEST_NAME, MARKER_NAME, RECORD_NAME, render_object_name, render_stored_name},
    layout::{Deleter, ObjectKind},
    store::{ObjectStore, StoreError, StoredObject},
};

/// A backup whose marker was not renewed for this long is dead.
pub const SILENT_AGE: Duration = Duration::from_secs(15 * 60);
/// Removing what others left must not hold up a finished backup.
const SWEEP_TIMEOUT: Duration = Duration::from_secs(120);
/// Each stored backup costs a request, and a new backup waits for the last of them.
const SWEPT_AT_ONCE: usize = 16;
/// Objects without a marker are judged by their own age.
const ORPHAN_AGE: Duration = Duration::from_secs(24 * 3600);

/// Who sweeps, and what is dead to it.
#[derive(Clone, Copy, Debug)]
pub struct SweepScope<'a> {
    /// The sweeper's own backup, which is alive.
    pub own_id: &'a str,
    /// Earlier attempts of this owner are dead, and the same attempt under another id.
    pub owner: Option<&'a BackupOwner>,
    /// See [`SILENT_AGE`].
    pub silent_age: Duration,
}

/// What is to be done with a backup that has no record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SweepAction {
    /// It may be running.
    Leave,
    /// It is dead if the upload of its record could be aborted: then nothing can complete it.
    RemoveIfUncommitted,
    /// It is dead.
    Remove,
}

fn decide_sweep(marker: Option<&Marker>, silent_for: Option<Duration>, scope: &SweepScope<'_>) -> SweepAction {
    let older_than = |age: Duration| silent_for.is_some_and(|silent| silent >= age);
    let Some(marker) = marker else {
        return if older_than(ORPHAN_AGE.max(scope.silent_age)) { SweepAction::Remove } else { SweepAction::Leave };
    };
    let superseded =
        |owner: &BackupOwner| scope.owner.is_some_and(|me| me.id == owner.id && me.attempt >= owner.attempt);
    if marker.deleting || older_than(scope.silent_age) {
        SweepAction::Remove
    } else if marker.owner.as_ref().is_some_and(superseded) {
        SweepAction::RemoveIfUncommitted
    } else {
        SweepAction::Leave
    }
}

/// Removes everything of one backup that failed, but the object of a record that was completed in spite of it is removed
/// first.
pub(super) async fn remove_failed(
    store: &ObjectStore,
    backup: &BackupLocation,
    archives: &[String],
) -> Result<(), StoreError> {
    let record = ObjectKind::BackupRecord.key_of(&backup.cluster, &backup.backup_id);
    store.abort_stale_uploads(std::slice::from_ref(&record)).await?;
    Deleter::Writer.delete(store, &backup.cluster, &record).await?;
    remove_rest(store, backup, archives, Deleter::Writer).await
}

/// Removes all but the record: open uploads, objects, and the marker last, so that another sweep finds the rest.
pub(crate) async fn remove_rest(
    store: &ObjectStore,
    backup: &BackupLocation,
    archives: &[String],
    deleter: Deleter,
) -> Result<(), StoreError> {
    let prefix = &backup.cluster.backup_prefix(&backup.backup_id);
    let present = store.list(prefix).await?;
    let keys = decide_keys(prefix, archives, present.iter().map(|(key, _)| key.as_str()));
    for key in keys {
        match store.abort_stale_uploads(&[key]).await {
            // MinIO lists an upload until it expires if a part arrived after its abort (minio/minio#21456). Nobody can complete it.
            Err(error @ StoreError::Damaged { .. }) => tracing::warn!(error = %error, "an upload can't be removed"),
            aborted => _ = aborted?,
        }
    }
    let marker = format!("{prefix}{MARKER_NAME}");
    let rest: Vec<String> = present.into_iter().map(|(key, _)| key).filter(|key| *key != marker).collect();
    deleter.delete_all(store, &backup.cluster, &rest).await?;
    deleter.delete(store, &backup.cluster, &marker).await?;
    store.delete_folder(prefix).await
}

/// Removes backups that are neither visible nor running any more; returns their ids. A process that was killed leaves such.
pub async fn sweep_abandoned(
    store: &ObjectStore,
    location: &ClusterLocation,
    scope: &SweepScope<'_>,
) -> Result<Vec<String>, StoreError> {
    let (now, mut removed) = (store.observe_time().await?, Vec::new());
    let mut ids = store.list_dirs(&ObjectKind::BackupData.folder(location)).await?;
    ids.retain(|id| id != scope.own_id);
    for ids in ids.chunks(SWEPT_AT_ONCE) {
        let mut sweeps = Vec::new();
        for id in ids {
            let backup = BackupLocation { cluster: location.clone(), backup_id: id.clone() };
            sweeps.push(async move {
                sweep_one(store, &backup, scope, now).await.map(|gone| gone.then_some(backup.backup_id))
            });
        }
        removed.extend(try_join_all(sweeps).await?.into_iter().flatten());
    }
    Ok(removed)
}

/// [`sweep_abandoned`] beside a backup: its failure is no failure of that.
pub(super) async fn sweep_beside(
    store: &ObjectStore,
    location: &ClusterLocation,
    scope: &SweepScope<'_>,
    cancel: &CancellationToken,
) {
    let swept = tokio::select! {
        () = cancel.cancelled() => return,
        swept = tokio::time::timeout(SWEEP_TIMEOUT, sweep_abandoned(store, location, scope)) => swept,
    };
    match swept {
        Ok(Ok(removed)) if removed.is_empty() => {}
        Ok(Ok(removed)) => tracing::info!(?removed, "removed what abandoned backups left"),
        Ok(Err(error)) => tracing::warn!(error = %error, "failed to remove abandoned backups"),
        Err(_) => tracing::warn!("removing what abandoned backups left takes too long"),
    }
}

async fn sweep_one(
    store: &ObjectStore,
    backup: &BackupLocation,
    scope: &SweepScope<'_>,
    now: Timestamp,
) -> Result<bool, StoreError> {
    let prefix = &backup.cluster.backup_prefix(&backup.backup_id);
    let record_key = format!("{prefix}{RECORD_NAME}");
    if store.head(&record_key).await?.is_some() {
        return Ok(false);
    }
    let present = store.list_objects(prefix).await?;
    let marker = store.get_at_most(&format!("{prefix}{MARKER_NAME}"), MAX_MARKER_BYTES).await?;
    let marker: Option<Marker> = marker.and_then(|bytes| serde_json::from_slice(&bytes).ok());
    let outcome = decide_sweep(marker.as_ref(), observe_silence(&present, now), scope);
    if outcome == SweepAction::Leave {
        return Ok(false);
    }
    let aborted = close_record(store, &record_key).await?;
    // It may have been completed since it was looked for; from here on it cannot be.
    if store.head(&record_key).await?.is_some() || (outcome == SweepAction::RemoveIfUncommitted && aborted == 0) {
        return Ok(false);
    }
    let archives = marker.map_or_else(|| observe_archives(prefix, &present), |marker| marker.archives);
    remove_rest(store, backup, &archives, Deleter::Sweeper).await?;
    Ok(true)
}

/// Aborts the uploads of a record until there is none: a backup that goes on begins the next before it gives up the one before, and
/// looks whether that is still there (see [`super::claim`]). Returns how many there were.
pub(super) async fn close_record(store: &ObjectStore, key: &str) -> Result<usize, StoreError> {
    let (keys, mut aborted) = ([key.to_owned()], 0);
    loop {
        match store.abort_stale_uploads(&keys).await? {
            0 => return Ok(aborted),
            more => aborted += more,
        }
    }
}

/// Since when nothing was written, the marker included.
fn observe_silence(present: &[StoredObject], now: Timestamp) -> Option<Duration> {
    let newest = present.iter().filter_map(|object| object.modified).max()?;
    let silent = now.duration_since(newest);
    // It was written since the store was asked for the time.
    Some(if silent.is_negative() { Duration::ZERO } else { silent.unsigned_abs() })
}

/// The archives that the objects belong to.
fn observe_archives(prefix: &str, present: &[StoredObject]) -> Vec<String> {
    let name = |object: &StoredObject| {
        let (archive, _) = object.key.strip_prefix(prefix)?.split_once(".tar.zst.")?;
        Some(archive.to_owned())
    };
    let mut archives: Vec<String> = present.iter().filter_map(name).chain(["base".to_owned()]).collect();
    archives.sort();
    archives.dedup();
    archives
}

/// The keys that may have an open upload: of each archive the objects that are there, and the one after them, and what is written
/// behind them; plain or not is not known.
fn decide_keys<'a>(prefix: &str, archives: &[String], present: impl Iterator<Item = &'a str> + Clone) -> Vec<String> {
    let companions = [INDEX_NAME, MANIFEST_NAME].into_iter();
    let companions = companions.flat_map(|name| [false, true].map(|sealed| render_stored_name(name, sealed)));
    let mut keys: Vec<String> = companions.map(|name| format!("{prefix}{name}")).collect();
    for archive in archives {
        let stem = format!("{prefix}{archive}.tar.zst.");
        let numbers = present.clone().filter_map(|key| key.strip_prefix(&stem)?.get(..4)?.parse::<usize>().ok());
        let next = numbers.max().map_or(0, |number| number + 1);
        let names =
            (0..=next).flat_map(|number| [false, true].map(|sealed| render_object_name(archive, number, sealed)));
        keys.extend(names.map(|name| format!("{prefix}{name}")));
    }
    keys
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::{MultipartUpload, fake::FakeStore};

    #[tokio::test]
    async fn objects_go_although_the_store_keeps_listing_an_upload() {
        let fake = FakeStore::start();
        let store = fake.connect().await;
        fake.hold(["c/7/base/p/base.tar.zst.0000".to_owned(), format!("c/7/base/p/{MARKER_NAME}")]);
        MultipartUpload::begin(&store, "c/7/base/p/base.tar.zst.0001", 1).await.unwrap();
        fake.ignore_aborts();
        let backup = BackupLocation { cluster: fake.location(), backup_id: "p".to_owned() };
        remove_rest(&store, &backup, &["base".to_owned()], Deleter::Sweeper).await.unwrap();
        assert_eq!((fake.keys(), fake.uploads()), (vec![], vec![1]));
    }

    fn marker(owner: Option<(&str, u32)>) -> Marker {
        Marker {
            id: "x".into(),
            started_at: Timestamp::UNIX_EPOCH,
            archives: vec![],
            run: "r".into(),
            owner: owner.map(|(id, attempt)| BackupOwner { id: id.into(), attempt }),
            deleting: false,
        }
    }

    #[test]
    fn the_object_after_those_that_are_there_may_be_open() {
        let expected = [
            "p/index.json.zst",
            "p/backup_manifest",
            "p/16384.tar.zst.0000",
            "p/16384.tar.zst.0001",
            "p/16384.tar.zst.0002",
            "p/base.tar.zst.0000",
        ];
        let expected: Vec<String> = expected.iter().flat_map(|key| [(*key).to_owned(), format!("{key}.age")]).collect();
        for present in [
            ["p/16384.tar.zst.0000", "p/16384.tar.zst.0001", "p/inprogress.json"],
            ["p/16384.tar.zst.0000.age", "p/16384.tar.zst.0001.age", "p/inprogress.json"],
        ] {
            let keys = decide_keys("p/", &["16384".to_owned(), "base".to_owned()], present.into_iter());
            assert_eq!(keys, expected);
        }
    }

    #[test]
    fn an_earlier_attempt_of_the_same_owner_is_dead_and_another_owner_s_only_when_it_is_silent() {
        let me = BackupOwner { id: "a".to_owned(), attempt: 2 };
        let scope = SweepScope { own_id: "now", owner: Some(&me), silent_age: SILENT_AGE };
        let outcome =
            |marker: Option<&Marker>, seconds: u64| decide_sweep(marker, Some(Duration::from_secs(seconds)), &scope);
        assert_eq!(outcome(Some(&marker(Some(("a", 1)))), 1), SweepAction::RemoveIfUncommitted);
        assert_eq!(outcome(Some(&marker(Some(("a", 2)))), 1), SweepAction::RemoveIfUncommitted);
        assert_eq!(outcome(Some(&marker(Some(("a", 3)))), 1), SweepAction::Leave, "a later attempt is not ours to end");
        assert_eq!(outcome(Some(&marker(Some(("b", 1)))), 1), SweepAction::Leave);
        assert_eq!(outcome(Some(&marker(None)), 899), SweepAction::Leave);
        assert_eq!(outcome(Some(&marker(None)), 900), SweepAction::Remove);
        assert_eq!(outcome(Some(&Marker { deleting: true, ..marker(None) }), 1), SweepAction::Remove);
        assert_eq!(outcome(None, 901), SweepAction::Leave, "without a marker only great age tells");
        assert_eq!(outcome(None, 24 * 3600), SweepAction::Remove);
        assert_eq!(decide_sweep(None, None, &scope), SweepAction::Leave);
    }
}
