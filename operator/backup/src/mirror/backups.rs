//! Copies backups, each with its record last.

use std::{collections::BTreeMap, convert::Infallible};

use bytes::Bytes;
use futures::{StreamExt, stream};
use pgherd_core::backup::record::{BackupLocation, BackupRecord};

use super::{MirrorError, Side, files::copy_whole, in_source, in_target};
use crate::{
    catalog::read_record,
    create::{MIN_PART_BYTES, Marker, OBJECT_PARTS},
    format::names::{MARKER_NAME, RECORD_NAME},
    layout::{Deleter, is_mirrored},
    restore::{BackupHold, RestoreError},
    store::MultipartUpload,
};

/// An object of at most this size is copied in one piece.
const PART_BYTES: u64 = MIN_PART_BYTES as u64;
/// This many parts are read at a time, and as many are written.
const CONCURRENT: usize = 3;

/// Copies a chain, parents first. The hold that it returns keeps the first store's retention from deleting the WAL after the chain.
/// None if that retention was faster.
pub(super) async fn copy_chain(
    source: Side<'_>,
    target: Side<'_>,
    chain: &[&BackupRecord],
) -> Result<Option<BackupHold>, MirrorError> {
    let Some(newest) = chain.last() else { return Ok(None) };
    let location = BackupLocation { cluster: source.location.clone(), backup_id: newest.id.clone() };
    let hold = match BackupHold::take(source.store, &location).await {
        Ok(hold) => hold,
        Err(RestoreError::BeingDeleted(_)) => return Ok(None),
        Err(_) if matches!(read_record(source.store, source.location, &newest.id).await, Ok(None)) => return Ok(None),
        Err(error) => return Err(in_source(error)),
    };
    for backup in chain {
        if let Err(error) = copy_backup(source, target, backup).await {
            hold.release().await;
            return Err(error);
        }
    }
    Ok(Some(hold))
}

/// The marker lets a later run's retention remove a copy that was never finished.
async fn copy_backup(source: Side<'_>, target: Side<'_>, backup: &BackupRecord) -> Result<(), MirrorError> {
    tracing::info!(id = backup.id, bytes = backup.stored_bytes, "copying a backup to the mirror");
    let folder = format!("base/{}/", backup.id);
    let (key, marker) =
        (target.key(&format!("{folder}{MARKER_NAME}")), Marker::of(backup).encode().map_err(in_target)?);
    target.store.put(&key, marker.clone()).await.map_err(in_target)?;
    target.store.validate_overwrite(&key, marker.clone()).await.map_err(in_target)?;
    tokio::select! {
        copied = copy_data(source, target, &folder) => copied?,
        never = renew(target, &key, marker) => match never {},
    }
    copy_whole(source, target, &format!("{folder}{RECORD_NAME}")).await?;
    Deleter::Writer.delete(target.store, target.location, &key).await.map_err(in_target)
}

async fn renew(target: Side<'_>, key: &str, marker: Bytes) -> Infallible {
    loop {
        tokio::time::sleep(Marker::RENEW_EVERY).await;
        if let Err(error) = target.store.put(key, marker.clone()).await {
            tracing::warn!(%error, "failed to renew the marker of a backup in the mirror");
        }
    }
}

/// An object appears whole or not at all, so one that is in the mirror need not be copied again.
async fn copy_data(source: Side<'_>, target: Side<'_>, folder: &str) -> Result<(), MirrorError> {
    let present = BTreeMap::from_iter(target.store.list(&target.key(folder)).await.map_err(in_target)?);
    for (key, size) in source.store.list(&source.key(folder)).await.map_err(in_source)? {
        let Some(name) = key.strip_prefix(&source.key(folder)) else { continue };
        let path = format!("{folder}{name}");
        if name == RECORD_NAME || !is_mirrored(source.location, &key) || present.contains_key(&target.key(&path)) {
            continue;
        }
        if size <= PART_BYTES {
            copy_whole(source, target, &path).await?;
        } else {
            copy_in_parts(source, target, &path, size).await?;
        }
    }
    Ok(())
}

async fn copy_in_parts(source: Side<'_>, target: Side<'_>, path: &str, size: u64) -> Result<(), MirrorError> {
    let (from, to) = (source.key(path), target.key(path));
    // A run that was killed has left its upload open.
    target.store.abort_stale_uploads(std::slice::from_ref(&to)).await.map_err(in_target)?;
    let mut upload = MultipartUpload::begin(target.store, &to, CONCURRENT).await.map_err(in_target)?;
    let part_bytes = PART_BYTES.max(size.div_ceil(OBJECT_PARTS));
    let copied = async {
        let offsets = stream::iter(0..size.div_ceil(part_bytes)).map(|number| number * part_bytes);
        let reads = offsets.map(|offset| source.store.get_range(&from, offset, part_bytes.min(size - offset)));
        let mut parts = reads.buffered(CONCURRENT);
        while let Some(part) = parts.next().await {
            upload.push_part(part.map_err(in_source)?).await.map_err(in_target)?;
        }
        upload.complete().await.map(drop).map_err(in_target)
    }
    .await;
    if copied.is_err()
        && let Err(error) = upload.abort().await
    {
        tracing::warn!(%error, "failed to abort an upload to the mirror; the next run does that");
    }
    copied
}
