//! The folders with the last WAL of a primary that had no successor. Each one has hard links to segments, and the history file of their
//! timeline. So it does not depend on its data directory, which a restore or an upgrade replaces.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use super::{
    VolumeError,
    folders::{Kind, list_folders, list_names, rename},
    local_state::{sync_folder, write_durably},
    removal::{Proof, remove},
    wal_dir::is_segment_name,
};
use crate::base::layout::Layout;

/// Makes a new folder with these files, which must be on the volume that has the WAL. It gets its name only when it is complete.
pub fn keep(layout: &Layout, files: &[PathBuf]) -> Result<(), VolumeError> {
    let unfinished = Kind::UnfinishedLastWal.within(layout.place_of_wal());
    remove(&unfinished, Proof::Unused)?;
    let link = |file: &PathBuf| link_or_copy(file, &unfinished.join(file.file_name().unwrap_or_default()));
    let linked = fs::create_dir(&unfinished).and_then(|()| files.iter().try_for_each(link));
    linked.and_then(|()| sync_folder(&unfinished)).map_err(VolumeError::file("keep WAL in", &unfinished))?;
    rename(&unfinished, &Kind::LastWal.name_beside(&unfinished, ""))
}

/// All such folders. One stays on the data volume if the instance gets a volume for WAL later.
pub fn list(layout: &Layout) -> Result<Vec<PathBuf>, VolumeError> {
    let mut folders = list_folders(&layout.volume, &[Kind::LastWal])?;
    if let Some(volume) = &layout.wal_volume {
        folders.extend(list_folders(volume, &[Kind::LastWal])?);
    }
    Ok(folders)
}

/// The segments in one folder, oldest first.
pub fn list_segments(folder: &Path) -> Result<Vec<String>, VolumeError> {
    Ok(list_names(folder)?.into_iter().filter(|name| is_segment_name(name)).collect())
}

/// The segments in all folders.
pub fn list_all_segments(layout: &Layout) -> Result<Vec<String>, VolumeError> {
    Ok(list(layout)?.iter().map(|folder| list_segments(folder)).collect::<Result<Vec<_>, _>>()?.concat())
}

/// Gives a file a second name, unless that name exists.
pub(crate) fn link(from: &Path, to: &Path) -> io::Result<()> {
    match fs::hard_link(from, to) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
        linked => linked,
    }
}

/// The same, but it copies the file where a hard link is not possible.
pub(crate) fn link_or_copy(from: &Path, to: &Path) -> io::Result<()> {
    use io::ErrorKind::{CrossesDevices, PermissionDenied, Unsupported};
    match link(from, to) {
        Err(error) if matches!(error.kind(), PermissionDenied | Unsupported | CrossesDevices) => {
            write_durably(to, &fs::read(from)?)
        }
        linked => linked,
    }
}
