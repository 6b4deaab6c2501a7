//! `pgdata.building`: the marker of a data directory that is being filled, and that must not be started. Without a readable marker, what
//! PGDATA holds counts as data.

use std::io;

use pgherd_core::{backup::unfinished::UnfinishedRestore, cluster::removal::Lineage};
use serde::{Deserialize, Serialize};

use super::{
    VolumeError,
    lineage::{read_lineage, read_system_id},
    stored::{Stored, write_record},
};
use crate::{
    base::{file_work::remove_stale, layout::Layout},
    volume::local_state::sync_folder,
};

/// Why PGDATA is not complete.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Purpose {
    /// The first data directory of a cluster is being made.
    Bootstrap,
    /// A copy for a replica is being made; nothing in it is unique.
    Copy,
    /// pg_rewind changes what was a complete data directory: it may hold what nobody else has.
    Rewind,
    /// It follows the archive of a standby cluster's source, which may be lost. So it may be the only copy.
    Follow,
}

impl Purpose {
    /// The data directory was never complete, and nobody could write into it.
    fn is_disposable(self) -> bool {
        matches!(self, Self::Bootstrap | Self::Copy)
    }
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Marker {
    purpose: Purpose,
    /// Why a new copy is needed, where there was one before.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    why: Option<String>,
    /// The database that is being rewound. pg_rewind empties the files that would tell.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    system_id: Option<String>,
    /// The restore that fills PGDATA, which a later attempt may continue. Each new mark forgets it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    restore: Option<serde_json::Value>,
}

/// Why PGDATA is marked as incomplete. None without a readable marker.
#[must_use]
pub fn observe_purpose(layout: &Layout) -> Option<Purpose> {
    read_marker(layout).map(|marker| marker.purpose)
}

/// Whose data PGDATA holds. An unfinished copy holds nobody's.
#[must_use]
pub fn observe_lineage(layout: &Layout) -> Lineage {
    match read_marker(layout) {
        Some(marker) if marker.purpose.is_disposable() => Lineage::default(),
        Some(Marker { system_id: system_id @ Some(_), .. }) => Lineage { system_id, upgraded_from: None },
        _ => read_lineage(&layout.pgdata),
    }
}

/// The marker says that PGDATA was never complete, so nobody could write into it.
#[must_use]
pub fn is_disposable(layout: &Layout) -> bool {
    observe_purpose(layout).is_some_and(Purpose::is_disposable)
}

/// Marks PGDATA as incomplete, on disk, before its first byte is changed.
pub fn mark(layout: &Layout, purpose: Purpose) -> Result<(), VolumeError> {
    mark_because(layout, purpose, None)
}

/// [`mark`] with the reason, which outlasts a restart.
pub fn mark_because(layout: &Layout, purpose: Purpose, why: Option<String>) -> Result<(), VolumeError> {
    let system_id = read_system_id(&layout.pgdata).filter(|_| purpose == Purpose::Rewind);
    write_record(&layout.building_marker(), &Marker { purpose, why, system_id, restore: None })
}

/// The restore that an earlier attempt has begun in PGDATA. A note that this release can't read counts as none.
#[must_use]
pub fn observe_restore(layout: &Layout) -> Option<UnfinishedRestore> {
    serde_json::from_value(read_marker(layout).filter(|marker| marker.purpose.is_disposable())?.restore?).ok()
}

/// Notes in the present marker which restore fills PGDATA, or that none can be continued. That is on disk when this returns.
pub fn note_restore(layout: &Layout, restore: Option<&UnfinishedRestore>) -> Result<(), VolumeError> {
    let path = layout.building_marker();
    let failed = |error: io::Error| VolumeError::file("note the restore in", &path)(error);
    let marker: Marker = Stored::read(&path).into_result()?.ok_or_else(|| failed(io::ErrorKind::NotFound.into()))?;
    let restore = restore.map(serde_json::to_value).transpose().map_err(|error| failed(error.into()))?;
    write_record(&path, &Marker { restore, ..marker })
}

/// Removes the marker. That is on disk when this returns.
pub fn unmark(layout: &Layout) -> Result<(), VolumeError> {
    let path = layout.building_marker();
    remove_stale(&path).and_then(|()| sync_folder(&layout.volume)).map_err(VolumeError::file("remove", &path))
}

fn read_marker(layout: &Layout) -> Option<Marker> {
    Stored::read(&layout.building_marker()).found()
}

/// Why the data directory that was here is made anew; an interrupted pg_rewind is a reason as well.
#[must_use]
pub fn observe_reason(layout: &Layout) -> Option<String> {
    let marker = read_marker(layout)?;
    let interrupted = || (marker.purpose == Purpose::Rewind).then(|| "pg_rewind was interrupted".to_owned());
    marker.why.clone().or_else(interrupted)
}
