//! `inprogress.json`: says that a backup is being made or deleted, by whom, and by its age in the store whether that process lives.

use std::time::Duration;

use bytes::Bytes;
use jiff::Timestamp;
use pgherd_core::backup::record::BackupRecord;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::BackupOwner;
use crate::layout::ObjectKind;

/// A longer marker is refused: it names a cluster's tablespaces.
pub(crate) const MAX_MARKER_BYTES: u64 = ObjectKind::BackupMarker.max_bytes();

/// What a running backup writes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Marker {
    pub(crate) id: String,
    pub(crate) started_at: Timestamp,
    /// `base` and OIDs of tablespaces: with them the keys of open uploads are known.
    pub(crate) archives: Vec<String>,
    /// Tells processes with the same id apart.
    #[serde(default)]
    pub(crate) run: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) owner: Option<BackupOwner>,
    /// The backup was complete and is being deleted: nobody writes here any more.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) deleting: bool,
}

impl Marker {
    /// Whoever writes a backup's objects writes its marker anew this often.
    pub(crate) const RENEW_EVERY: Duration = Duration::from_secs(60);

    /// Makes the marker for copying or deleting a backup that is complete.
    pub(crate) fn of(record: &BackupRecord) -> Self {
        Self {
            id: record.id.clone(),
            started_at: Timestamp::now(),
            archives: record.archives.iter().map(|archive| archive.name.clone()).collect(),
            run: Uuid::new_v4().simple().to_string(),
            owner: None,
            deleting: false,
        }
    }

    pub(crate) fn encode(&self) -> Result<Bytes, serde_json::Error> {
        serde_json::to_vec(self).map(Bytes::from)
    }
}
