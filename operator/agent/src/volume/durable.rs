//! Brings a whole data directory to disk. PostgreSQL's programs leave some files unsynced, so pgherd takes no program's word for it.

use std::{fs, io, path::Path};

use pgherd_backup::os::FileSystem;

use super::VolumeError;
use crate::volume::folders::read_entries;

/// Syncs the file system of a data directory, and those of its WAL and its tablespaces.
pub fn sync_data_directory(directory: &Path) -> Result<(), VolumeError> {
    let sync =
        |folder: &Path| FileSystem::open(folder).and_then(|it| it.sync()).map_err(VolumeError::file("sync", folder));
    let (mut links, tablespaces) = (vec![directory.join("pg_wal")], directory.join("pg_tblspc"));
    let listed = read_entries(&tablespaces).map(|all| links.extend(all.iter().map(fs::DirEntry::path)));
    match listed {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            return Err(VolumeError::file("list", &tablespaces)(error));
        }
        _ => links.retain(|path| path.is_symlink()),
    }
    links.iter().try_for_each(|link| sync(link))?;
    sync(directory)
}
