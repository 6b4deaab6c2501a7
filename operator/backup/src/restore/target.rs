//! A data directory that is being filled: empty at first, marked as incomplete until everything is on disk, `pg_control`
//! last. Without `pg_control` PostgreSQL does not start on it, whatever happens.

use std::{
    ffi::OsString,
    fs::{self, DirBuilder, File, OpenOptions, Permissions},
    io::{self, Write},
    os::unix::fs::{DirBuilderExt, FileExt, OpenOptionsExt, PermissionsExt},
    path::{Path, PathBuf},
    sync::{Mutex, PoisonError},
};

use super::{
    RestoreError,
    journal::{JOURNAL_NAME, Subject},
    writers::{DirectoryLock, Writer},
};
use crate::{
    format::tar::validate_path,
    os::{self, FileSystem},
};

/// A file in the target while it is not yet complete.
pub const INCOMPLETE_MARKER: &str = ".pgherd-incomplete";
const CONTROL_FILE: &str = "global/pg_control";
const CONTROL_FILE_UNTIL_DONE: &str = "global/pg_control.pgherd-incomplete";
const WARNING: &str = "This data directory is not complete. Do not start PostgreSQL on it.\n";

/// Whether a restore into this directory has come to its end.
#[must_use]
pub fn is_restored(root: &Path) -> bool {
    root.join(CONTROL_FILE).is_file() && matches!(root.join(INCOMPLETE_MARKER).try_exists(), Ok(false))
}

/// What is being restored into the directory, if a later attempt may continue that. It may not if PostgreSQL can have run on it.
pub(super) fn read_subject(root: &Path) -> Option<Subject> {
    let text = fs::read_to_string(root.join(INCOMPLETE_MARKER)).ok()?;
    let subject = serde_json::from_str(text.strip_prefix(WARNING)?).ok();
    let lacks = |path: &str| matches!(root.join(path).try_exists(), Ok(false));
    // A server writes postmaster.opts when it starts, and renames backup_label before it changes any data.
    subject.filter(|_| lacks(CONTROL_FILE) || (lacks("postmaster.opts") && root.join("backup_label").is_file()))
}

/// Fails when the file system of `folder` has less room than `needed` bytes.
pub(super) fn validate_space(folder: &Path, needed: u64) -> Result<(), RestoreError> {
    let free = os::observe_free_bytes(folder).map_err(|source| RestoreError::File {
        what: "asking for the free space of",
        path: folder.to_owned(),
        source,
    })?;
    if free < needed { Err(RestoreError::NoSpace { needed, free }) } else { Ok(()) }
}

/// A data directory that is being filled. Nothing in it is a symbolic link but those to tablespaces that the user placed, and
/// every path was checked: no write can leave it.
#[derive(Debug)]
pub(crate) struct Target {
    root: PathBuf,
    /// That of the directory, and those of its tablespaces.
    file_systems: Mutex<Vec<FileSystem>>,
    /// Let go before the writer is gone.
    claim: DirectoryLock,
    writer: Writer,
}

impl Target {
    /// Creates the directory, or takes an empty one, and marks it.
    pub(crate) fn prepare(root: &Path, writer: Writer) -> Result<Self, RestoreError> {
        let target = Self::claim(root, writer)?;
        target.begin(&target.list()?, "")?;
        Ok(target)
    }

    /// The same, but it also takes a directory in which a restore of the same subject was interrupted.
    pub(super) fn prepare_for(root: &Path, subject: &Subject, writer: Writer) -> Result<Self, RestoreError> {
        let mut target = Self::claim(root, writer)?;
        target.claim.exclude_other_processes()?;
        match read_subject(root) {
            Some(earlier) if earlier == *subject => target.withdraw_control_file()?,
            Some(Subject { backup_id, .. }) => {
                return Err(RestoreError::OtherRestore { path: root.to_owned(), backup_id });
            }
            None => {
                let json =
                    serde_json::to_string(subject).map_err(|error| target.failed("marking", root, error.into()))?;
                // An attempt that ended while it wrote the marker has written nothing else.
                let names = Some(target.list()?).filter(|names| *names != [INCOMPLETE_MARKER]);
                target.begin(&names.unwrap_or_default(), &format!("{json}\n"))?;
            }
        }
        Ok(target)
    }

    /// An earlier attempt may have ended just after it had put `pg_control` in place.
    fn withdraw_control_file(&self) -> Result<(), RestoreError> {
        let path = self.root.join(CONTROL_FILE);
        match fs::rename(&path, self.root.join(CONTROL_FILE_UNTIL_DONE)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            renamed => renamed.map_err(|source| self.failed("renaming", &path, source)).and_then(|()| self.sync()),
        }
    }

    fn claim(root: &Path, writer: Writer) -> Result<Self, RestoreError> {
        let target =
            Self { root: root.to_owned(), file_systems: Mutex::default(), claim: DirectoryLock::take(root)?, writer };
        let made = DirBuilder::new().recursive(true).mode(0o700).create(root);
        made.map_err(|source| target.failed("making", root, source))?;
        target.watch_file_system(root)?;
        Ok(target)
    }

    /// Every write error on the folder's file system from now on makes [`Self::sync`] fail.
    fn watch_file_system(&self, folder: &Path) -> Result<(), RestoreError> {
        let opened = FileSystem::open(folder).map_err(|source| self.failed("opening", folder, source))?;
        self.file_systems.lock().unwrap_or_else(PoisonError::into_inner).push(opened);
        Ok(())
    }

    fn list(&self) -> Result<Vec<OsString>, RestoreError> {
        let names = fs::read_dir(&self.root).and_then(|entries| entries.map(|entry| Ok(entry?.file_name())).collect());
        names.map_err(|source| self.failed("listing", &self.root, source))
    }

    /// Marks the directory, which has the entries `names`, if it is empty. `note` follows the marker's warning.
    fn begin(&self, names: &[OsString], note: &str) -> Result<(), RestoreError> {
        let (root, path) = (&self.root, self.root.join(INCOMPLETE_MARKER));
        if !names.is_empty() {
            let incomplete = names.iter().any(|name| name == INCOMPLETE_MARKER);
            return Err(RestoreError::TargetNotEmpty { path: root.clone(), incomplete });
        }
        let mode = Permissions::from_mode(0o700);
        fs::set_permissions(root, mode).map_err(|source| self.failed("changing the mode of", root, source))?;
        let write = || {
            fs::write(&path, format!("{WARNING}{note}"))?;
            File::open(&path)?.sync_all()?;
            File::open(root)?.sync_all()
        };
        write().map_err(|source| self.failed("writing", &path, source))
    }

    pub(super) fn root(&self) -> &Path {
        &self.root
    }

    /// Where a file of the backup lies until the restore is complete.
    pub(super) fn locate(&self, path: &str) -> Result<PathBuf, RestoreError> {
        self.resolve(if path == CONTROL_FILE { CONTROL_FILE_UNTIL_DONE } else { path })
    }

    /// Fails when the file system has less room than `needed` bytes.
    pub(crate) fn validate_space(&self, needed: u64) -> Result<(), RestoreError> {
        validate_space(&self.root, needed)
    }

    /// Gives a tablespace a place of its own, outside: an absolute path that is empty or absent.
    pub(crate) fn place_tablespace(&self, oid: &str, place: &Path) -> Result<(), RestoreError> {
        if !place.is_absolute() {
            return Err(RestoreError::TablespacePlace(place.to_owned()));
        }
        let link = self.resolve(&format!("pg_tblspc/{oid}"))?;
        // An earlier attempt has found the place empty.
        if fs::read_link(&link).is_ok_and(|linked| linked == place) && place.is_dir() {
            return self.watch_file_system(place);
        }
        match fs::read_dir(place) {
            Ok(entries) => {
                if entries.count() > 0 {
                    return Err(RestoreError::TargetNotEmpty { path: place.to_owned(), incomplete: false });
                }
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                let made = DirBuilder::new().recursive(true).mode(0o700).create(place);
                made.map_err(|source| self.failed("making", place, source))?;
            }
            Err(source) => return Err(self.failed("listing", place, source)),
        }
        self.watch_file_system(place)?;
        self.make_directory("pg_tblspc")?;
        self.remove_file(&format!("pg_tblspc/{oid}"))?;
        std::os::unix::fs::symlink(place, &link).map_err(|source| self.failed("linking", &link, source))
    }

    /// Appends a line to a file of settings.
    pub(crate) fn append_line(&self, path: &str, line: &str) -> Result<(), RestoreError> {
        let full = self.resolve(path)?;
        let append = || {
            let mut file = OpenOptions::new().append(true).create(true).mode(0o600).open(&full)?;
            writeln!(file, "{line}")
        };
        append().map_err(|source| self.failed("writing", &full, source))
    }

    /// Takes a file away that the source needed and this directory must not have.
    pub(crate) fn remove_file(&self, path: &str) -> Result<(), RestoreError> {
        let full = self.resolve(path)?;
        match fs::remove_file(&full) {
            Err(source) if source.kind() != io::ErrorKind::NotFound => Err(self.failed("removing", &full, source)),
            _ => Ok(()),
        }
    }

    /// Makes a directory and its parents, all with mode 0700.
    pub(crate) fn make_directory(&self, path: &str) -> Result<(), RestoreError> {
        let full = self.resolve(path)?;
        let made = DirBuilder::new().recursive(true).mode(0o700).create(&full);
        made.map_err(|source| self.failed("making", &full, source))
    }

    /// Opens a file to write pieces of it, in any order; makes it and its directory if they are not there.
    pub(crate) fn open(&self, path: &str, mode: u32) -> Result<File, RestoreError> {
        let full = self.locate(path)?;
        // Owner only, or owner and group as PostgreSQL allows; never more.
        let mode = if mode & 0o040 == 0 { 0o600 } else { 0o640 };
        let open = || OpenOptions::new().write(true).create(true).truncate(false).mode(mode).open(&full);
        let file = match open() {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                if let Some((parent, _)) = path.rsplit_once('/') {
                    self.make_directory(parent)?;
                }
                open()
            }
            other => other,
        };
        file.map_err(|source| self.failed("opening", &full, source))
    }

    /// Writes a piece of an open file.
    pub(crate) fn write_at(&self, file: &File, path: &str, bytes: &[u8], offset: u64) -> Result<(), RestoreError> {
        self.writer.validate()?;
        file.write_all_at(bytes, offset).map_err(|source| self.failed("writing", &self.root.join(path), source))?;
        start_writeback(file, offset, offset + bytes.len() as u64);
        Ok(())
    }

    /// Writes a whole small file.
    pub(crate) fn write_file(&self, path: &str, bytes: &[u8]) -> Result<(), RestoreError> {
        let file = self.open(path, 0o600)?;
        self.write_at(&file, path, bytes, 0)
    }

    /// Reads a whole small file back.
    pub(crate) fn read_file(&self, path: &str) -> Result<Vec<u8>, RestoreError> {
        let full = self.resolve(path)?;
        fs::read(&full).map_err(|source| self.failed("reading", &full, source))
    }

    /// Brings all that was written to disk.
    pub(super) fn sync(&self) -> Result<(), RestoreError> {
        let file_systems = self.file_systems.lock().unwrap_or_else(PoisonError::into_inner);
        let Err(source) = file_systems.iter().try_for_each(FileSystem::sync) else { return Ok(()) };
        // The kernel may go on showing bytes that the disk has refused, so a later attempt must not keep any of them.
        self.remove_journal().map_err(|source| self.failed("removing the journal of", &self.root, source))?;
        Err(self.failed("flushing", &self.root, source))
    }

    fn remove_journal(&self) -> io::Result<()> {
        match fs::remove_file(self.root.join(JOURNAL_NAME)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed,
        }
    }

    /// Flushes the file system, puts `pg_control` in place, and takes the mark off.
    pub(crate) fn finish(self) -> Result<(), RestoreError> {
        self.writer.validate()?;
        self.sync()?;
        // From here on the files are on disk: only now may the directory look like a database.
        let (from, to) = (self.root.join(CONTROL_FILE_UNTIL_DONE), self.root.join(CONTROL_FILE));
        let complete = || {
            fs::rename(&from, &to)?;
            File::open(&to)?.sync_all()?;
            File::open(self.root.join("global"))?.sync_all()?;
            self.remove_journal()?;
            fs::remove_file(self.root.join(INCOMPLETE_MARKER))?;
            File::open(&self.root)?.sync_all()
        };
        complete().map_err(|source| self.failed("completing", &self.root, source))
    }

    /// Tells everybody who writes into it to stop.
    pub(super) fn stop(&self) {
        self.writer.stop_all();
    }

    fn resolve(&self, path: &str) -> Result<PathBuf, RestoreError> {
        self.writer.validate()?;
        validate_path(path)?;
        Ok(self.root.join(path))
    }

    fn failed(&self, what: &'static str, path: &Path, source: io::Error) -> RestoreError {
        RestoreError::File { what, path: path.to_owned(), source }
    }
}

/// Has the kernel begin to write each stretch of a large file that a write has completed, without waiting for it. Left alone, the kernel
/// keeps gigabytes in memory, and the disk is idle until the final flush.
fn start_writeback(file: &File, from: u64, to: u64) {
    const STRETCH: u64 = 4 << 20;
    let (start, end) = (from - from % STRETCH, to - to % STRETCH);
    if let (Ok(start), Ok(length @ 1..)) = (i64::try_from(start), i64::try_from(end - start)) {
        os::start_writeback(file, start, length);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_target_is_marked_until_pg_control_is_in_place() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().join("deep/pgdata");
        let target = Target::prepare(&root, Writer::alone()).unwrap();
        assert!(root.join(INCOMPLETE_MARKER).exists());
        assert!(matches!(Target::prepare(&root, Writer::alone()), Err(RestoreError::TargetInUse(_))));
        target.write_file("global/pg_control", b"control").unwrap();
        target.write_file("base/1/2", b"").unwrap();
        assert!(!root.join(CONTROL_FILE).exists(), "not before the end");
        target.finish().unwrap();
        assert_eq!(fs::read(root.join(CONTROL_FILE)).unwrap(), b"control");
        assert!(!root.join(INCOMPLETE_MARKER).exists());
        let mode = |path: &str| fs::metadata(root.join(path)).unwrap().permissions().mode() & 0o777;
        assert_eq!((mode(""), mode("base/1"), mode("base/1/2")), (0o700, 0o700, 0o600));
    }

    #[test]
    fn only_an_idle_and_unfinished_restore_of_the_same_subject_is_continued() {
        let dir = tempfile::tempdir().unwrap();
        let (root, alias) = (dir.path().join("pgdata"), dir.path().join("alias"));
        let subject = |id: &str| Subject { backup_id: id.into(), manifest_sha256: "m".into(), tablespaces: Vec::new() };
        let prepare = |root: &Path, id: &str| Target::prepare_for(root, &subject(id), Writer::alone());
        fs::create_dir(&root).unwrap();
        fs::write(root.join(INCOMPLETE_MARKER), "This da").unwrap();
        let target = prepare(&root, "one").unwrap();
        target.write_file("global/pg_control", b"control").unwrap();
        // By another path, only the lock on the directory can tell, as for another process.
        std::os::unix::fs::symlink(&root, &alias).unwrap();
        assert!(matches!(prepare(&alias, "one"), Err(RestoreError::TargetInUse(_))));
        drop(target);
        assert!(
            matches!(prepare(&root, "two"), Err(RestoreError::OtherRestore { backup_id, .. }) if backup_id == "one")
        );
        drop(prepare(&root, "one").unwrap());
        fs::rename(root.join(CONTROL_FILE_UNTIL_DONE), root.join(CONTROL_FILE)).unwrap();
        assert!(matches!(prepare(&root, "one"), Err(RestoreError::TargetNotEmpty { incomplete: true, .. })));
        assert!(!is_restored(&root));
    }

    #[test]
    fn a_restore_that_ended_just_before_it_removed_its_marker_is_continued_unless_a_server_has_started() {
        let dir = tempfile::tempdir().unwrap();
        let subject = Subject { backup_id: "one".into(), manifest_sha256: "m".into(), tablespaces: Vec::new() };
        let (root, prepare) = (dir.path(), || Target::prepare_for(dir.path(), &subject, Writer::alone()));
        for file in [CONTROL_FILE, "backup_label", "postmaster.opts"] {
            prepare().unwrap().write_file(file, b"x").unwrap();
        }
        fs::rename(root.join(CONTROL_FILE_UNTIL_DONE), root.join(CONTROL_FILE)).unwrap();
        assert!(matches!(prepare(), Err(RestoreError::TargetNotEmpty { .. })));
        fs::remove_file(root.join("postmaster.opts")).unwrap();
        let target = prepare().unwrap();
        assert!(!root.join(CONTROL_FILE).exists());
        target.finish().unwrap();
        assert!(is_restored(root));
    }

    /// Only such a descriptor learns of a write error that another process has already seen.
    #[test]
    #[cfg(target_os = "linux")]
    fn the_sync_uses_descriptors_that_were_opened_before_the_first_write() {
        let dir = tempfile::tempdir().unwrap();
        let target = Target::prepare(&dir.path().join("before/pgdata"), Writer::alone()).unwrap();
        target.place_tablespace("16385", &dir.path().join("before/space")).unwrap();
        fs::rename(dir.path().join("before"), dir.path().join("after")).unwrap();
        target.sync().unwrap();
        assert_eq!(target.file_systems.lock().unwrap().len(), 2);
    }

    #[test]
    fn no_write_leaves_the_target() {
        let dir = tempfile::tempdir().unwrap();
        let target = Target::prepare(&dir.path().join("pgdata"), Writer::alone()).unwrap();
        for path in ["../escaped", "/tmp/escaped", "a/../../escaped", ""] {
            assert!(target.write_file(path, b"x").is_err(), "{path}");
            assert!(target.make_directory(path).is_err(), "{path}");
        }
        assert!(!dir.path().join("escaped").exists());
        assert!(matches!(target.validate_space(u64::MAX), Err(RestoreError::NoSpace { .. })));
    }
}
