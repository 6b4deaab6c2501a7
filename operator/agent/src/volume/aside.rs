//! The data directories that were moved aside, until the guard lets them go or a person deletes them.

use std::path::{Path, PathBuf};

use pgherd_core::cluster::{register::Register, removal::Lineage};

use super::{
    VolumeError,
    folders::{Kind, list_folders, name_of, rename},
    lineage::{OF, read_lineage},
    orphans::observe_orphans,
};
use crate::base::layout::Layout;

/// The kinds that the guard may let go.
const ASIDE: [Kind; 4] = [Kind::Aside, Kind::Discarded, Kind::Superseded, Kind::BeforeRestore];
/// The kinds that stay.
const KEPT: [Kind; 2] = [Kind::Unsaved, Kind::Former];

/// Gives a data directory of this database a new name of this kind.
pub(super) fn rename_aside(directory: &Path, kind: Kind, lineage: &Lineage) -> Result<(), VolumeError> {
    let database = lineage.system_id.as_ref().map(|id| format!("{OF}{id}")).unwrap_or_default();
    rename(directory, &kind.name_beside(directory, &database))
}

/// Gives a data directory that was moved aside a name under which it stays until a person deletes it.
pub fn keep_aside(directory: &Path) -> Result<(), VolumeError> {
    rename_aside(directory, Kind::Former, &read_lineage(directory))
}

/// Gives a data directory that was moved aside a name under which it stays until its commits are saved or given up.
pub fn hold_unsaved(directory: &Path) -> Result<(), VolumeError> {
    rename_aside(directory, Kind::Unsaved, &read_lineage(directory))
}

/// Lets the guard decide on such a data directory again.
pub fn release_unsaved(directory: &Path) -> Result<(), VolumeError> {
    rename_aside(directory, Kind::Aside, &read_lineage(directory))
}

/// The data directories that stay until their commits are saved or given up, oldest first.
pub fn observe_unsaved(layout: &Layout) -> Result<Vec<PathBuf>, VolumeError> {
    list_folders(&layout.volume, &[Kind::Unsaved])
}

/// PGDATA, and the data directories that may be members of this cluster too.
pub fn list_data_directories(layout: &Layout) -> Result<Vec<PathBuf>, VolumeError> {
    list_folders(&layout.volume, &[Kind::Data, Kind::Aside, Kind::Unsaved, Kind::BeforeRestore])
}

/// Whether any data directory lies beside PGDATA.
pub fn has_data_aside(layout: &Layout) -> Result<bool, VolumeError> {
    Ok(!list_folders(&layout.volume, &[&ASIDE[..], &KEPT].concat())?.is_empty())
}

/// The data directories that the guard may let go, oldest first.
///
/// # Errors
/// [`VolumeError::Files`] if the volume can't be read.
pub fn observe_aside(layout: &Layout) -> Result<Vec<PathBuf>, VolumeError> {
    list_folders(&layout.volume, &ASIDE)
}

/// The name of a folder on either volume that pgherd must not delete, not even together with the volume.
pub fn find_kept_folder(layout: &Layout, register: Option<&Register>) -> Result<Option<String>, VolumeError> {
    // The folder of another database is renamed to `pgdata.former-TIME` only when the new copy streams.
    let mut kept = observe_aside(layout)?;
    kept.retain(|directory| register.is_some_and(|register| !read_lineage(directory).belongs_to(register)));
    kept.extend(list_folders(&layout.volume, &KEPT)?);
    kept.extend(observe_orphans(layout)?);
    Ok(kept.first().map(|folder| name_of(folder)))
}
