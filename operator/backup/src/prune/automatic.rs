//! `retention/_automatic.json` says where the oldest backup began whose WAL the automatic schedule may delete. That schedule deletes no
//! earlier WAL, because a backup that pgherd does not know may need it. The note outlives that backup.

use pgherd_core::{
    backup::record::{BackupRecord, ClusterLocation},
    postgres::{lsn::Lsn, timeline::TimelineId},
};
use serde::{Deserialize, Serialize};

use super::{PruneError, put_unless_full};
use crate::{
    layout::ObjectKind,
    notes::{NoteError, read, render},
    store::{ObjectStore, StoreError},
};

/// A place in an archive. All of a lower timeline comes before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ArchivePosition {
    pub timeline: TimelineId,
    pub lsn: Lsn,
}

/// Where the schedule's own WAL begins: at the start of the oldest backup that has ever been among its `own`. Until it has one, all WAL
/// comes before the result.
///
/// # Errors
/// [`PruneError::DamagedMakers`], or an error of the store.
pub async fn settle_automatic_start<'a>(
    store: &ObjectStore,
    location: &ClusterLocation,
    own: impl IntoIterator<Item = &'a BackupRecord>,
) -> Result<ArchivePosition, PruneError> {
    let key = ObjectKind::AutomaticStart.key(location);
    let noted = match read(store, ObjectKind::AutomaticStart, &key).await {
        Ok(noted) => noted,
        Err(NoteError::Damaged(key, source)) => return Err(PruneError::DamagedMakers { key, source }),
        Err(NoteError::Vanished(key)) => return Err(StoreError::NoSuchObject(key).into()),
        Err(NoteError::Store(error)) => return Err(error.into()),
    };
    let starts = own.into_iter().map(|backup| ArchivePosition { timeline: backup.timeline, lsn: backup.start_lsn });
    let Some(first) = starts.chain(noted).min() else {
        return Ok(ArchivePosition { timeline: TimelineId(u32::MAX), lsn: Lsn(u64::MAX) });
    };
    // In a full store this run makes room, and the next one writes the note.
    if noted != Some(first) {
        put_unless_full(store, &key, render(&first)).await?;
    }
    Ok(first)
}
