//! Tablespaces that a user has created, although an instance has no place for them. A replay of `CREATE TABLESPACE` needs the folder at
//! the source's path.

use std::{
    fs,
    os::unix::fs::symlink,
    path::{Component, Path},
};

use super::{
    VolumeError,
    folders::{exists, is_data_directory, is_empty, list_entries, list_names},
};
use crate::base::layout::Layout;

/// The folder in a data directory that holds the tablespaces of its replay. They are moved and deleted with that directory, so a later
/// attempt never replays into the files of an earlier one.
const REPLAYED: &str = "pgherd_tablespaces";

/// The folders of a data directory's tablespaces.
pub fn list_tablespaces(pgdata: &Path) -> Result<Vec<String>, VolumeError> {
    let links = pgdata.join("pg_tblspc");
    // A tablespace that was created in place is a folder and no link.
    let locate =
        |oid: String| fs::read_link(links.join(&oid)).unwrap_or_else(|_| links.join(oid)).display().to_string();
    Ok(list_names(&links)?.into_iter().map(locate).collect())
}

/// Whether any data directory on the volume has a tablespace.
pub fn has_tablespaces(layout: &Layout) -> Result<bool, VolumeError> {
    for directory in list_entries(&layout.volume)? {
        if is_data_directory(&directory) && directory.is_dir() && !is_empty(&directory.join("pg_tblspc"))? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Makes `path` lead to a new folder in PGDATA. False if it exists already, or if it lies on no volume and would vanish with the pod.
pub fn provide_folder(layout: &Layout, path: &Path) -> Result<bool, VolumeError> {
    let is_on_volume = layout.wal_volume.iter().chain([&layout.volume]).any(|volume| path.starts_with(volume));
    let (Ok(relative), Some(parent)) = (path.strip_prefix("/"), path.parent()) else { return Ok(false) };
    if !is_on_volume || path.components().any(|part| part == Component::ParentDir) || exists(path)? {
        return Ok(false);
    }
    let folder = layout.pgdata.join(REPLAYED).join(relative);
    let create = || {
        fs::create_dir_all(&folder)?;
        fs::create_dir_all(parent)?;
        // An earlier attempt may have left the link.
        if path.is_symlink() { Ok(()) } else { symlink(&folder, path) }
    };
    create().map_err(VolumeError::file("create", path))?;
    exists(path)
}
