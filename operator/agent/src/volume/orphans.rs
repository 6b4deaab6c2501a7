//! Folders on the volume for WAL to which no data directory leads. That happens when only the data volume is lost, and such a folder may
//! then hold the only copy of the last commits. It keeps its name, so that it fits again if its data volume returns.

use std::path::{Path, PathBuf};

use pgherd_core::{
    cluster::removal::{Lineage, RemovalError},
    postgres::timeline::TimelineHistory,
};

use super::{
    VolumeError,
    folders::{Kind, exists, list_entries, list_folders, list_wal_links, name_of},
};
use crate::{
    base::layout::Layout,
    volume::{
        wal_dir::{is_diverged, is_segment_name, observe_history_in},
        wal_scan::observe_newest_wal_in,
    },
};

/// This file is in a folder for as long as WAL is copied into it, so the original still exists.
pub(super) const UNFINISHED: &str = "pgherd.unfinished";

/// All folders to which no data directory leads, whatever they hold.
pub(super) fn list_unlinked(layout: &Layout) -> Result<Vec<PathBuf>, VolumeError> {
    let Some(volume) = &layout.wal_volume else { return Ok(Vec::new()) };
    let mut folders = list_folders(volume, &[Kind::Wal])?;
    let links = list_wal_links(&layout.volume)?;
    folders.retain(|folder| links.iter().all(|(_, wal)| wal != folder));
    Ok(folders)
}

/// Those of them that may hold commits.
pub fn observe_orphans(layout: &Layout) -> Result<Vec<PathBuf>, VolumeError> {
    let mut orphans = Vec::new();
    for folder in list_unlinked(layout)? {
        if may_hold_commits(&folder)? {
            orphans.push(folder);
        }
    }
    Ok(orphans)
}

/// What the user has to know about each of them.
pub fn describe_orphans(layout: &Layout) -> Result<Vec<String>, VolumeError> {
    let describe = |folder: &PathBuf| {
        format!(
            "the folder {} has the WAL of a lost data volume, and may hold commits that this database lacks",
            folder.display()
        )
    };
    Ok(observe_orphans(layout)?.iter().map(describe).collect())
}

pub(super) fn may_hold_commits(folder: &Path) -> Result<bool, VolumeError> {
    Ok(!exists(&folder.join(UNFINISHED))? && !list_segments(folder)?.is_empty())
}

/// The names of the segments in a folder, without those that are known to be empty.
fn list_segments(folder: &Path) -> Result<Vec<String>, VolumeError> {
    let mut files = list_entries(folder)?;
    files.retain(|file| !file.metadata().is_ok_and(|found| found.len() == 0));
    Ok(files.iter().map(|file| name_of(file)).filter(|name| is_segment_name(name)).collect())
}

/// Whose WAL the folder holds, if all of it lies on `history` and the archive lacks none of it.
///
/// # Errors
/// [`VolumeError::Refused`] otherwise.
pub(super) fn prove_redundant(folder: &Path, history: &TimelineHistory) -> Result<Lineage, VolumeError> {
    for segment in list_segments(folder)? {
        if exists(&folder.join(format!("archive_status/{segment}.ready")))? {
            return Err(RemovalError::Unarchived.into());
        }
    }
    let wal = observe_newest_wal_in(folder).ok_or(RemovalError::OtherDatabase)?;
    if is_diverged(&observe_history_in(folder, wal.timeline), wal.end, history) {
        return Err(RemovalError::KeptFolder(name_of(folder)).into());
    }
    Ok(Lineage { system_id: Some(wal.system_id), upgraded_from: None })
}
