//! `retention/_makers.json` says who made a backup, where its Backup object has said something else than its `backup.json`.
//!
//! A bucket can still have `retention/<schedule>.json`. It is not read, because it also lists the backups of other schedules.

use pgherd_core::backup::{
    maker::Makers,
    record::{BackupRecord, ClusterLocation},
};
use serde::Deserialize;
use serde_json::json;

use super::{PruneError, put_unless_full};
use crate::{
    layout::ObjectKind,
    notes::{NoteError, read, render},
    store::{ObjectStore, StoreError},
};

#[derive(Default, Deserialize)]
struct Note {
    makers: Makers,
}

/// Reads the note. An absent one is empty.
///
/// # Errors
/// [`PruneError::DamagedMakers`], or an error of the store.
pub async fn read_noted_makers(store: &ObjectStore, location: &ClusterLocation) -> Result<Makers, PruneError> {
    match read::<Note>(store, ObjectKind::Makers, &ObjectKind::Makers.key(location)).await {
        Ok(note) => Ok(note.unwrap_or_default().makers),
        Err(NoteError::Damaged(key, source)) => Err(PruneError::DamagedMakers { key, source }),
        Err(NoteError::Vanished(key)) => Err(StoreError::NoSuchObject(key).into()),
        Err(NoteError::Store(error)) => Err(error.into()),
    }
}

/// Replaces the note, unless the store is full. This run of retention then makes room, and the next one writes the note.
pub async fn write_noted_makers(
    store: &ObjectStore,
    location: &ClusterLocation,
    makers: &Makers,
) -> Result<(), StoreError> {
    put_unless_full(store, &ObjectKind::Makers.key(location), render(&json!({"makers": makers}))).await.map(drop)
}

/// Who made each of these backups, as far as the store alone says.
pub fn find_makers<'a>(backups: impl IntoIterator<Item = &'a BackupRecord>, noted: &Makers) -> Makers {
    let find = |backup: &BackupRecord| (backup.id.clone(), noted.get(&backup.id).unwrap_or(&backup.made_by).clone());
    backups.into_iter().map(find).collect()
}
