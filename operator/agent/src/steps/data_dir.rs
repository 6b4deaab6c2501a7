//! The data directory as a whole: the marker of one that is being filled, and moving an old one aside.
//! Nothing is deleted here that may be the only copy of somebody's data.

use std::{fs, io, path::Path};

use pgherd_backup::restore::remove_scratch;
use pgherd_core::cluster::removal::Lineage;
use serde::{Deserialize, Serialize};

use super::aside::{ASIDE, name_aside, read_lineage, read_system_id};
use crate::{
    agent::Agent,
    error::StepError,
    health::checksums,
    layout::Layout,
    local_state::{FILE_NAME, LocalState, LocalStateError, sync_folder, write_durably},
    postgres::wal_volume::is_without_wal,
    standby::record::Followed,
    status,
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
}

/// The record of followed data, if the data directory is that of a standby.
pub fn observe_followed(layout: &Layout) -> Result<Option<Followed>, StepError> {
    let is_followed = read_marker(layout).is_some_and(|marker| marker.purpose == Purpose::Follow);
    if is_followed && !is_without_wal(&layout.pgdata) { Followed::read(&layout.pgdata) } else { Ok(None) }
}

/// Why PGDATA is marked as incomplete. None without a readable marker.
pub(super) fn observe_purpose(layout: &Layout) -> Option<Purpose> {
    read_marker(layout).map(|marker| marker.purpose)
}

/// Whose data PGDATA holds. An unfinished copy holds nobody's.
pub(super) fn observe_lineage(layout: &Layout) -> Lineage {
    match read_marker(layout) {
        Some(marker) if marker.purpose.is_disposable() => Lineage::default(),
        Some(Marker { system_id: system_id @ Some(_), .. }) => Lineage { system_id, upgraded_from: None },
        _ => read_lineage(&layout.pgdata),
    }
}

/// What this data directory knows of itself; it must be there.
pub fn read_local(layout: &Layout) -> Result<LocalState, StepError> {
    let missing = || LocalStateError::Io {
        action: "read",
        path: layout.pgdata.join(FILE_NAME),
        source: io::ErrorKind::NotFound.into(),
    };
    Ok(LocalState::read(&layout.pgdata)?.ok_or_else(missing)?)
}

pub(super) fn is_empty(folder: &Path) -> Result<bool, StepError> {
    match fs::read_dir(folder) {
        Ok(mut entries) => Ok(entries.next().is_none()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(true),
        Err(source) => Err(StepError::Files { action: "read", path: folder.to_owned(), source }),
    }
}

/// Marks PGDATA as incomplete, on disk, before its first byte is changed.
pub fn mark(layout: &Layout, purpose: Purpose) -> Result<(), StepError> {
    mark_because(layout, purpose, None)
}

/// [`mark`] with the reason, which outlasts a restart.
pub fn mark_because(layout: &Layout, purpose: Purpose, why: Option<String>) -> Result<(), StepError> {
    let path = layout.building_marker();
    let system_id = read_system_id(&layout.pgdata).filter(|_| purpose == Purpose::Rewind);
    let text = serde_json::to_vec(&Marker { purpose, why, system_id }).unwrap_or_default();
    write_durably(&path, &text).map_err(|source| StepError::Files { action: "write", path, source })
}

fn read_marker(layout: &Layout) -> Option<Marker> {
    serde_json::from_slice(&fs::read(layout.building_marker()).ok()?).ok()
}

/// Why the data directory that was here is made anew; an interrupted pg_rewind is a reason as well.
#[must_use]
pub fn observe_reason(layout: &Layout) -> Option<String> {
    let marker = read_marker(layout)?;
    let interrupted = || (marker.purpose == Purpose::Rewind).then(|| "pg_rewind was interrupted".to_owned());
    marker.why.clone().or_else(interrupted)
}

/// Writes who the data directory is and removes the marker: from here on it may be started.
pub fn complete(agent: &Agent, local: &LocalState, system_id: &str) -> Result<(), StepError> {
    local.write(&agent.layout.pgdata)?;
    // pg_rewind copies only what has changed, so damaged pages stay.
    if read_marker(&agent.layout).is_some_and(|marker| marker.purpose.is_disposable()) {
        checksums::forget(agent)?;
    }
    let path = agent.layout.building_marker();
    fs::remove_file(&path).and_then(|()| sync_folder(&agent.layout.volume)).map_err(|source| StepError::Files {
        action: "remove",
        path,
        source,
    })?;
    status::show_local(&agent.board, Some(local), Some(system_id));
    Ok(())
}

/// The data directory holds more than an interrupted copy.
pub fn may_be_unique(layout: &Layout) -> Result<bool, StepError> {
    Ok(!is_empty(&layout.pgdata)? && read_marker(layout).is_none_or(|marker| !marker.purpose.is_disposable()))
}

/// Makes room for a new data directory. An interrupted copy, or first data directory, is deleted: it was never complete, nobody could
/// write into it, and kept it would take the room that the next try needs. Anything else is moved aside.
pub fn clear(layout: &Layout) -> Result<(), StepError> {
    remove_scratch(&layout.pgdata).map_err(|source| StepError::Files {
        action: "remove the scratch directory of",
        path: layout.pgdata.clone(),
        source,
    })?;
    if is_empty(&layout.pgdata)? {
        return Ok(());
    }
    if read_marker(layout).is_some_and(|marker| marker.purpose.is_disposable()) {
        let path = layout.pgdata.clone();
        return fs::remove_dir_all(&path).map_err(|source| StepError::Files { action: "remove", path, source });
    }
    let aside = name_aside(layout, ASIDE, &observe_lineage(layout));
    tracing::warn!(to = %aside.display(), "moving the data directory aside");
    let moved = fs::rename(&layout.pgdata, &aside).and_then(|()| sync_folder(&layout.volume));
    moved.map_err(|source| StepError::Files { action: "move aside", path: layout.pgdata.clone(), source })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{layout::Peers, steps::aside::observe_aside};

    fn layout(root: &Path) -> Layout {
        Layout { volume: root.to_owned(), pgdata: root.join("pgdata"), peers: Peers::Dns, ..Layout::pod() }
    }

    #[test]
    fn a_directory_whose_rewind_has_emptied_pg_control_still_names_its_database() {
        let root = tempfile::tempdir().unwrap();
        let layout = layout(root.path());
        fs::create_dir_all(layout.pgdata.join("global")).unwrap();
        fs::write(layout.pgdata.join("global/pg_control"), 7_u64.to_le_bytes()).unwrap();
        mark(&layout, Purpose::Rewind).unwrap();
        fs::write(layout.pgdata.join("global/pg_control"), "").unwrap();
        clear(&layout).unwrap();
        assert_eq!(read_lineage(&observe_aside(&layout).unwrap()[0]).system_id.as_deref(), Some("7"));
    }

    #[test]
    fn an_interrupted_copy_or_bootstrap_is_deleted_and_anything_else_moved_aside() {
        let root = tempfile::tempdir().unwrap();
        let layout = layout(root.path());
        let cases = [
            (Some(Purpose::Copy), 0),
            (Some(Purpose::Bootstrap), 0),
            (Some(Purpose::Rewind), 1),
            (None, 2),
            (Some(Purpose::Bootstrap), 2),
        ];
        for (purpose, kept) in cases {
            fs::create_dir(&layout.pgdata).unwrap();
            fs::write(layout.pgdata.join("PG_VERSION"), "15").unwrap();
            let _ = fs::remove_file(layout.building_marker());
            if let Some(purpose) = purpose {
                mark(&layout, purpose).unwrap();
            }
            clear(&layout).unwrap();
            assert!(!layout.pgdata.exists());
            assert_eq!(observe_aside(&layout).unwrap().len(), kept, "{purpose:?}");
        }
    }
}
