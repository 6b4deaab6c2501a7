//! `mirrored.json` in the first store says how far the mirror has the WAL, so that retention leaves the rest for the next run.
//! Otherwise a short retention would tear a gap into the mirror after each backup.

use jiff::{SignedDuration, Timestamp};
use pgherd_core::{
    backup::record::ClusterLocation,
    postgres::{lsn::Lsn, timeline::TimelineId},
};
use serde::{Deserialize, Serialize};

use crate::store::{ObjectStore, StoreError};

const MAX_BYTES: u64 = 64 << 10;
/// Retention ignores an older note. A mirror that fails, or that was removed, must not fill the first store.
const HOLDS_FOR: SignedDuration = SignedDuration::from_hours(72);

/// The note's content.
#[derive(Serialize, Deserialize)]
pub(crate) struct Mirrored {
    pub(crate) timeline: TimelineId,
    pub(crate) lsn: Lsn,
}

impl Mirrored {
    pub(crate) fn key(location: &ClusterLocation) -> String {
        format!("{}/mirrored.json", location.root())
    }
}

/// The position from which a mirror still needs the WAL of this store. `now` is by the store's clock.
pub(crate) async fn observe_mirrored(
    store: &ObjectStore,
    location: &ClusterLocation,
    now: Timestamp,
) -> Result<Option<(TimelineId, Lsn)>, StoreError> {
    let key = Mirrored::key(location);
    let listed = store.find_listed(&key).await?;
    if listed.and_then(|object| object.modified).is_none_or(|written| now.duration_since(written) > HOLDS_FOR) {
        return Ok(None);
    }
    let Some(bytes) = store.get_at_most(&key, MAX_BYTES).await? else { return Ok(None) };
    let note =
        serde_json::from_slice(&bytes).inspect_err(|error| tracing::warn!(key, %error, "a damaged note is ignored"));
    Ok(note.ok().map(|Mirrored { timeline, lsn }| (timeline, lsn)))
}
