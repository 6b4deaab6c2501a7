//! pg_wal on a volume of its own: a link in the data directory leads to a folder there, and no two data directories share one. So one that was
//! moved aside keeps its WAL, and goes with it.

use std::{
    fs::{self, File},
    io,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
};

use super::{
    VolumeError,
    folders::{Kind, exists, list_wal_links, rename},
    orphans::{UNFINISHED, describe_orphans, list_unlinked, may_hold_commits},
    removal::{Proof, remove},
};
use crate::{
    base::layout::Layout,
    volume::{folders::read_entries, local_state::sync_folder},
};

/// Brings the WAL of a stopped server to the volume for it, if there is one; a move that was interrupted begins anew.
///
/// # Errors
/// Any error of the file systems; the WAL is then where it was.
pub fn place_wal(layout: &Layout) -> Result<(), VolumeError> {
    let Some(volume) = &layout.wal_volume else { return Ok(()) };
    let (link, moved) = (layout.pgdata.join("pg_wal"), Kind::MovedWal.within(&layout.pgdata));
    let failed = || VolumeError::file("bring the WAL to", volume);
    if !link.is_symlink() {
        if !exists(&link)? && exists(&moved)? {
            rename(&moved, &link)?;
        }
        remove_unfinished(layout)?;
        let folder = name_folder(layout, volume)?;
        copy_unfinished(&link, &folder, volume).map_err(failed())?;
        rename(&link, &moved)?;
        symlink(&folder, &link).and_then(|()| sync_folder(&layout.pgdata)).map_err(failed())?;
    }
    // The mark must be gone before a server writes WAL that only this folder has.
    if exists(&link.join(UNFINISHED))? {
        fs::remove_file(link.join(UNFINISHED)).and_then(|()| sync_folder(&link)).map_err(failed())?;
    }
    move_kept(layout)?;
    remove(&moved, Proof::Replaced)?;
    describe_orphans(layout)?.iter().for_each(|why| tracing::warn!(why, "a folder of WAL stays"));
    Ok(())
}

/// Deletes the copies of moves that were interrupted.
fn remove_unfinished(layout: &Layout) -> Result<(), VolumeError> {
    for folder in list_unlinked(layout)? {
        if !may_hold_commits(&folder)? {
            remove(&folder, Proof::Incomplete(layout))?;
        }
    }
    Ok(())
}

/// A place that is free, and that no data directory names whose WAL was lost.
fn name_folder(layout: &Layout, volume: &Path) -> Result<PathBuf, VolumeError> {
    let links = list_wal_links(&layout.volume)?;
    let mut number = 1_u32;
    loop {
        let folder = volume.join(format!("{}{number}", Kind::Wal.name()));
        if !exists(&folder)? && links.iter().all(|(_, wal)| *wal != folder) {
            return Ok(folder);
        }
        number = number.saturating_add(1);
    }
}

/// Copies `pg_wal` into a new folder of `volume`, which is marked as unfinished before it has a segment.
fn copy_unfinished(pg_wal: &Path, folder: &Path, volume: &Path) -> io::Result<()> {
    fs::create_dir(folder)?;
    File::create(folder.join(UNFINISHED))?;
    sync_folder(folder)?;
    sync_folder(volume)?;
    copy_folder(pg_wal, folder)
}

/// What the archive has yet to get was kept beside the data directory, where there was no volume for WAL.
fn move_kept(layout: &Layout) -> Result<(), VolumeError> {
    let (before, kept) = (Kind::Unarchived.within(&layout.volume), layout.kept_wal());
    if exists(&before)? {
        let copied = fs::create_dir_all(&kept).and_then(|()| copy_folder(&before, &kept));
        copied.and_then(|()| sync_folder(layout.place_of_wal())).map_err(VolumeError::file("copy WAL to", &kept))?;
        remove(&before, Proof::Replaced)?;
    }
    Ok(())
}

/// Copies all that is in a folder, and brings it to disk.
fn copy_folder(from: &Path, to: &Path) -> io::Result<()> {
    for entry in read_entries(from)? {
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            fs::create_dir_all(&target)?;
            copy_folder(&entry.path(), &target)?;
        } else {
            fs::copy(entry.path(), &target)?;
            File::open(&target)?.sync_all()?;
        }
    }
    sync_folder(to)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::volume::{
        aside::find_kept_folder,
        folders::{is_without_wal, list_names},
    };

    const SEGMENT: &str = "000000010000000000000001";

    /// A data directory with a segment, and an empty volume for WAL.
    fn scene(root: &Path) -> Layout {
        let volume = root.join("data");
        let layout =
            Layout { pgdata: volume.join("pgdata"), volume, wal_volume: Some(root.join("wal")), ..Layout::pod() };
        fs::create_dir_all(root.join("wal/lost+found")).unwrap();
        make_wal(&layout, "first");
        layout
    }

    fn make_wal(layout: &Layout, text: &str) {
        fs::create_dir_all(layout.pgdata.join("pg_wal/archive_status")).unwrap();
        fs::write(layout.pgdata.join("pg_wal").join(SEGMENT), text).unwrap();
        fs::write(layout.pgdata.join(format!("pg_wal/archive_status/{SEGMENT}.done")), "").unwrap();
    }

    fn read(pgdata: &Path) -> String {
        assert!(pgdata.join(format!("pg_wal/archive_status/{SEGMENT}.done")).is_file());
        fs::read_to_string(pgdata.join("pg_wal").join(SEGMENT)).unwrap()
    }

    #[test]
    fn wal_comes_to_its_volume_once_and_stays_there() {
        let root = tempfile::tempdir().unwrap();
        let layout = scene(root.path());
        for _ in 0..2 {
            place_wal(&layout).unwrap();
            assert_eq!(read(&layout.pgdata), "first");
            assert_eq!(list_names(&root.path().join("wal")).unwrap(), ["lost+found", "pg_wal-1"]);
            assert_eq!(list_names(&layout.pgdata).unwrap(), ["pg_wal"]);
        }
        assert!(!is_without_wal(&layout.pgdata));
        fs::remove_dir_all(root.path().join("wal")).unwrap();
        assert!(is_without_wal(&layout.pgdata));
    }

    #[test]
    fn a_directory_that_was_moved_aside_keeps_its_wal() {
        let root = tempfile::tempdir().unwrap();
        let layout = scene(root.path());
        place_wal(&layout).unwrap();
        let aside = layout.volume.join("pgdata.aside-1");
        fs::rename(&layout.pgdata, &aside).unwrap();
        make_wal(&layout, "second");
        place_wal(&layout).unwrap();
        assert_eq!((read(&aside), read(&layout.pgdata)), ("first".to_owned(), "second".to_owned()));
        assert_eq!(find_kept_folder(&layout, None).unwrap(), None);
    }

    #[test]
    fn wal_that_has_lost_its_data_volume_stays_and_is_reported() {
        let root = tempfile::tempdir().unwrap();
        let layout = scene(root.path());
        place_wal(&layout).unwrap();
        fs::remove_dir_all(&layout.volume).unwrap();
        make_wal(&layout, "restored");
        place_wal(&layout).unwrap();
        assert_eq!(fs::read_to_string(root.path().join("wal/pg_wal-1").join(SEGMENT)).unwrap(), "first");
        assert_eq!(read(&layout.pgdata), "restored");
        assert_eq!(find_kept_folder(&layout, None).unwrap().as_deref(), Some("pg_wal-1"));
        assert!(describe_orphans(&layout).unwrap().concat().contains("wal/pg_wal-1 has the WAL"));
    }

    #[test]
    fn no_wal_is_deleted_while_the_data_volume_cannot_be_read() {
        let root = tempfile::tempdir().unwrap();
        let layout = scene(root.path());
        place_wal(&layout).unwrap();
        remove_unfinished(&Layout { volume: root.path().join("unreadable"), ..layout.clone() }).unwrap_err();
        assert_eq!(read(&layout.pgdata), "first");
    }

    #[test]
    fn an_interrupted_move_is_made_anew() {
        let root = tempfile::tempdir().unwrap();
        let layout = scene(root.path());
        // Half a copy; then the folder was out of the way and no link there yet; then only the rest had to go.
        let wal = root.path().join("wal");
        copy_unfinished(&layout.pgdata.join("pg_wal"), &wal.join("pg_wal-1"), &wal).unwrap();
        assert_eq!(find_kept_folder(&layout, None).unwrap(), None);
        place_wal(&layout).unwrap();
        assert_eq!(list_names(&wal).unwrap(), ["lost+found", "pg_wal-1"]);
        assert_eq!(read(&layout.pgdata), "first");
        fs::remove_file(layout.pgdata.join("pg_wal")).unwrap();
        make_wal(&layout, "again");
        fs::rename(layout.pgdata.join("pg_wal"), Kind::MovedWal.within(&layout.pgdata)).unwrap();
        place_wal(&layout).unwrap();
        assert_eq!(read(&layout.pgdata), "again");
        fs::create_dir(Kind::MovedWal.within(&layout.pgdata)).unwrap();
        place_wal(&layout).unwrap();
        assert_eq!((read(&layout.pgdata).as_str(), list_names(&layout.pgdata).unwrap().len()), ("again", 1));
    }

    #[test]
    fn what_the_archive_has_yet_to_get_comes_along() {
        let root = tempfile::tempdir().unwrap();
        let layout = scene(root.path());
        let before = layout.volume.join("pgherd.unarchived");
        fs::create_dir(&before).unwrap();
        fs::write(before.join(SEGMENT), "kept").unwrap();
        place_wal(&layout).unwrap();
        assert!(!before.exists());
        assert_eq!(fs::read_to_string(layout.kept_wal().join(SEGMENT)).unwrap(), "kept");
        assert!(layout.kept_wal().starts_with(root.path().join("wal")));
    }
}
