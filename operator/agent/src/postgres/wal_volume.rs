//! pg_wal on a volume of its own: a link in the data directory leads to a folder there, and no two data directories share one. So one that was
//! moved aside keeps its WAL, and goes with it.

use std::{
    fs::{self, File},
    io::{
        self,
        ErrorKind::{InvalidInput, NotADirectory, NotFound},
    },
    path::{Path, PathBuf},
};

use crate::{layout::Layout, local_state::sync_folder, postgres::wal_dir::list};

/// In the data directory: what was here until the link was in its place.
const MOVED: &str = "pg_wal.moved";
/// Folders on the volume are named with it and a number.
const PREFIX: &str = "pg_wal-";

/// Brings the WAL of a stopped server to the volume for it, if there is one; a move that was interrupted begins anew.
///
/// # Errors
/// Any error of the file systems; the WAL is then where it was.
pub fn place_wal(layout: &Layout) -> io::Result<()> {
    let Some(volume) = &layout.wal_volume else { return Ok(()) };
    let (link, moved) = (layout.pgdata.join("pg_wal"), layout.pgdata.join(MOVED));
    if !is_there(&link) && is_there(&moved) {
        fs::rename(&moved, &link)?;
    }
    if !link.is_symlink() {
        remove_unused(layout)?;
        let folder = make_folder(volume)?;
        copy_folder(&link, &folder)?;
        fs::rename(&link, &moved)?;
        std::os::unix::fs::symlink(&folder, &link)?;
        sync_folder(&layout.pgdata)?;
    }
    move_kept(layout)?;
    remove_if_there(&moved)?;
    remove_unused(layout)
}

/// The data directory's WAL was on a volume that the pod has no more.
#[must_use]
pub fn is_without_wal(pgdata: &Path) -> bool {
    let link = pgdata.join("pg_wal");
    link.is_symlink() && !link.exists()
}

/// Removes folders to which no data directory leads any more.
///
/// # Errors
/// Any error of the file system.
pub fn remove_unused(layout: &Layout) -> io::Result<()> {
    let Some(volume) = &layout.wal_volume else { return Ok(()) };
    let mut used = Vec::new();
    for entry in fs::read_dir(&layout.volume)? {
        let entry = entry?;
        match fs::read_link(entry.path().join("pg_wal")) {
            Ok(folder) => used.push(folder),
            Err(error) if matches!(error.kind(), NotFound | NotADirectory | InvalidInput) => {}
            // The volume may have folders of others, such as lost+found.
            Err(_) if !entry.file_name().to_string_lossy().starts_with("pgdata") => {}
            Err(error) => return Err(error),
        }
    }
    let ours = list(volume).into_iter().filter(|name| name.starts_with(PREFIX)).map(|name| volume.join(name));
    ours.filter(|folder| !used.contains(folder)).try_for_each(fs::remove_dir_all)
}

fn make_folder(volume: &Path) -> io::Result<PathBuf> {
    let mut number = 1_u32;
    loop {
        let folder = volume.join(format!("{PREFIX}{number}"));
        match fs::create_dir(&folder) {
            Ok(()) => return Ok(folder),
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => number = number.saturating_add(1),
            Err(error) => return Err(error),
        }
    }
}

/// What the archive has yet to get was kept beside the data directory, where there was no volume for WAL.
fn move_kept(layout: &Layout) -> io::Result<()> {
    let before = Layout { wal_volume: None, ..layout.clone() }.kept_wal();
    if before.is_dir() {
        fs::create_dir_all(layout.kept_wal())?;
        copy_folder(&before, &layout.kept_wal())?;
        fs::remove_dir_all(&before)?;
    }
    Ok(())
}

/// Copies all that is in a folder, and brings it to disk.
fn copy_folder(from: &Path, to: &Path) -> io::Result<()> {
    for entry in fs::read_dir(from)? {
        let entry = entry?;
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

fn is_there(path: &Path) -> bool {
    fs::symlink_metadata(path).is_ok()
}

fn remove_if_there(folder: &Path) -> io::Result<()> {
    match fs::remove_dir_all(folder) {
        Err(error) if error.kind() != NotFound => Err(error),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
            assert_eq!(list(&root.path().join("wal")), ["lost+found", "pg_wal-1"]);
            assert_eq!(list(&layout.pgdata), ["pg_wal"]);
        }
        assert!(!is_without_wal(&layout.pgdata));
        fs::remove_dir_all(root.path().join("wal")).unwrap();
        assert!(is_without_wal(&layout.pgdata));
    }

    #[test]
    fn a_directory_that_was_moved_aside_keeps_its_wal_until_it_goes() {
        let root = tempfile::tempdir().unwrap();
        let layout = scene(root.path());
        place_wal(&layout).unwrap();
        let aside = layout.volume.join("pgdata.aside-1");
        fs::rename(&layout.pgdata, &aside).unwrap();
        make_wal(&layout, "second");
        place_wal(&layout).unwrap();
        assert_eq!((read(&aside), read(&layout.pgdata)), ("first".to_owned(), "second".to_owned()));
        fs::remove_dir_all(&aside).unwrap();
        remove_unused(&layout).unwrap();
        assert_eq!(list(&root.path().join("wal")), ["lost+found", "pg_wal-2"]);
        assert_eq!(read(&layout.pgdata), "second");
    }

    #[test]
    fn no_wal_is_deleted_while_the_data_volume_cannot_be_read() {
        let root = tempfile::tempdir().unwrap();
        let layout = scene(root.path());
        place_wal(&layout).unwrap();
        remove_unused(&Layout { volume: root.path().join("unreadable"), ..layout.clone() }).unwrap_err();
        assert_eq!(read(&layout.pgdata), "first");
    }

    #[test]
    fn an_interrupted_move_is_made_anew() {
        let root = tempfile::tempdir().unwrap();
        let layout = scene(root.path());
        // Half a copy; then the folder was out of the way and no link there yet; then only the rest had to go.
        fs::create_dir(root.path().join("wal/pg_wal-1")).unwrap();
        place_wal(&layout).unwrap();
        assert_eq!(read(&layout.pgdata), "first");
        fs::remove_file(layout.pgdata.join("pg_wal")).unwrap();
        make_wal(&layout, "again");
        fs::rename(layout.pgdata.join("pg_wal"), layout.pgdata.join(MOVED)).unwrap();
        place_wal(&layout).unwrap();
        assert_eq!(read(&layout.pgdata), "again");
        fs::create_dir(layout.pgdata.join(MOVED)).unwrap();
        place_wal(&layout).unwrap();
        assert_eq!((read(&layout.pgdata).as_str(), list(&layout.pgdata).len()), ("again", 1));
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
