//! `retention/_automatic.json` says where the first backup of the automatic schedule began. That schedule deletes no earlier WAL, because
//! a backup that pgherd does not know may need it. The note outlives that first backup.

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

/// Where the schedule's own WAL begins. The first call notes the start of the oldest of its `own` backups. Until it has one, all WAL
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
    match read(store, ObjectKind::AutomaticStart, &key).await {
        Ok(Some(noted)) => return Ok(noted),
        Ok(None) => {}
        Err(NoteError::Damaged(key, source)) => return Err(PruneError::DamagedMakers { key, source }),
        Err(NoteError::Vanished(key)) => return Err(StoreError::NoSuchObject(key).into()),
        Err(NoteError::Store(error)) => return Err(error.into()),
    }
    let starts = own.into_iter().map(|backup| ArchivePosition { timeline: backup.timeline, lsn: backup.start_lsn });
    let Some(first) = starts.min() else {
        return Ok(ArchivePosition { timeline: TimelineId(u32::MAX), lsn: Lsn(u64::MAX) });
    };
    // In a full store this run makes room, and the next one writes the note.
    put_unless_full(store, &key, render(&first)).await?;
    Ok(first)
}
