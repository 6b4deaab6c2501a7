//! `mirrored.json` in the first store says how far the mirror has the WAL, so that retention leaves the rest for the next run.
//! Otherwise a short retention would tear a gap into the mirror after each backup.

use jiff::{SignedDuration, Timestamp};
use pgherd_core::{
    backup::record::ClusterLocation,
    postgres::{lsn::Lsn, timeline::TimelineId},
};
use serde::{Deserialize, Serialize};

use crate::{
    layout::ObjectKind,
    notes::{NoteError, read},
    store::{ObjectStore, StoreError},
};

/// Retention ignores an older note. A mirror that fails, or that was removed, must not fill the first store.
const HOLDS_FOR: SignedDuration = SignedDuration::from_hours(72);

/// The note's content.
#[derive(Serialize, Deserialize)]
pub(crate) struct Mirrored {
    pub(crate) timeline: TimelineId,
    pub(crate) lsn: Lsn,
}

/// The position from which a mirror still needs the WAL of this store. `now` is by the store's clock.
pub(crate) async fn observe_mirrored(
    store: &ObjectStore,
    location: &ClusterLocation,
    now: Timestamp,
) -> Result<Option<(TimelineId, Lsn)>, StoreError> {
    let key = ObjectKind::Mirrored.key(location);
    let Some(listed) = store.find_listed(&key).await? else { return Ok(None) };
    if listed.modified.is_some_and(|written| now.duration_since(written) > HOLDS_FOR) {
        return Ok(None);
    }
    match read(store, ObjectKind::Mirrored, &key).await {
        Ok(note) => Ok(note.map(|Mirrored { timeline, lsn }| (timeline, lsn))),
        Err(NoteError::Store(error)) => Err(error),
        Err(error) => {
            tracing::warn!(%error, "all WAL stays until the mirror has written its note again");
            Ok(Some((TimelineId(0), Lsn(0))))
        }
    }
}
