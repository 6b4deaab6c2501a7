//! The scratch directory of a chain: beside the target, on its file system, so that the result gets there by a rename. What an
//! earlier restore into the same target left is removed first, unless this one can use it. Nothing else has this name.

use std::{
    fs::{self, DirBuilder, File},
    io,
    os::unix::fs::{DirBuilderExt, MetadataExt},
    path::{Path, PathBuf},
};

use pgherd_core::backup::record::BackupRecord;

use super::{
    RestoreError,
    target::{read_subject, validate_space},
    writers::{DirectoryLock, Writer},
};
use crate::os;

/// The file in the scratch directory that names the backup which is being restored.
const BACKUP_ID: &str = "backup-id";

#[derive(Debug)]
pub(super) struct Scratch {
    folder: PathBuf,
    target: PathBuf,
    file_system: os::FileSystem,
    /// A later attempt may use what this one leaves.
    continues: bool,
    /// Let go before the writer is gone.
    _claim: DirectoryLock,
    writer: Writer,
}

/// `.<target>.pgherd-chain` beside the target; none for a target without a name, like `/`.
fn name_folder(target: &Path) -> Option<PathBuf> {
    let name = target.file_name()?.to_string_lossy();
    Some(target.with_file_name(format!(".{name}.pgherd-chain")))
}

/// Where a member goes. Its manifest's hash must have been checked.
pub(super) fn locate_member(target: &Path, member: &BackupRecord) -> Result<PathBuf, RestoreError> {
    let folder = name_folder(target).ok_or_else(|| RestoreError::NoRoomBeside(target.to_owned()))?;
    Ok(folder.join(&member.manifest_sha256))
}

/// The bytes that an unfinished restore into `target` takes on its file system. What can't be read counts as nothing.
#[must_use]
pub fn measure_unfinished(target: &Path) -> u64 {
    measure_folder(target) + name_folder(target).map_or(0, |folder| measure_folder(&folder))
}

/// It follows no link.
pub(super) fn measure_folder(folder: &Path) -> u64 {
    let measure = |entry: fs::DirEntry| match entry.metadata() {
        Ok(found) if found.is_dir() => measure_folder(&entry.path()),
        found => found.map_or(0, |found| found.blocks() * 512),
    };
    fs::read_dir(folder).into_iter().flatten().flatten().map(measure).sum()
}

/// Fails if the restore of a chain into `target` was interrupted. The restore of a full backup would leave all of that behind.
pub(super) fn refuse_unfinished_chain(target: &Path) -> Result<(), RestoreError> {
    let Some(folder) = name_folder(target).filter(|folder| folder.exists()) else { return Ok(()) };
    Err(RestoreError::OtherChain { backup_id: fs::read_to_string(folder.join(BACKUP_ID)).ok(), folder })
}

/// Removes the scratch directory of a restore into `target` that was broken off.
///
/// # Errors
/// When it is there and cannot be removed.
pub fn remove_scratch(target: &Path) -> io::Result<()> {
    match name_folder(target).map(fs::remove_dir_all) {
        Some(Err(error)) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

impl Scratch {
    /// Makes the directory, on a file system with room for `needed` bytes. The target must be empty or absent, and no mount
    /// point of its own. `kept` has the members that stay from an earlier attempt, and is none for a restore that never continues.
    pub(super) fn prepare(
        target: &Path,
        needed: u64,
        kept: Option<&[PathBuf]>,
        writer: Writer,
    ) -> Result<Self, RestoreError> {
        let failed = |what, path: &Path| {
            let path = path.to_owned();
            move |source| RestoreError::File { what, path, source }
        };
        let folder = name_folder(target).ok_or_else(|| RestoreError::NoRoomBeside(target.to_owned()))?;
        let mut claim = DirectoryLock::take(&folder)?;
        let parent = folder.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
        let create = |path: &Path| DirBuilder::new().recursive(true).mode(0o700).create(path);
        create(parent).map_err(failed("making", parent))?;
        match fs::read_dir(target) {
            Ok(mut entries) => {
                if entries.next().is_some() {
                    if let Some(subject) = read_subject(target) {
                        return Err(RestoreError::OtherRestore {
                            path: target.to_owned(),
                            backup_id: subject.backup_id,
                        });
                    }
                    let incomplete = target.join(super::INCOMPLETE_MARKER).exists();
                    return Err(RestoreError::TargetNotEmpty { path: target.to_owned(), incomplete });
                }
                let device = |path: &Path| fs::metadata(path).map(|found| found.dev());
                let same = device(target).and_then(|ours| Ok(ours == device(parent)?));
                if !same.map_err(failed("looking at", target))? {
                    return Err(RestoreError::NoRoomBeside(target.to_owned()));
                }
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(source) => return Err(failed("listing", target)(source)),
        }
        create(&folder).map_err(failed("making", &folder))?;
        claim.exclude_other_processes()?;
        remove_others(&folder, kept.unwrap_or_default()).map_err(failed("emptying", &folder))?;
        let file_system = os::FileSystem::open(&folder).map_err(failed("opening", &folder))?;
        let scratch =
            Self { folder, file_system, target: target.to_owned(), continues: kept.is_some(), _claim: claim, writer };
        match validate_space(&scratch.folder, needed.saturating_sub(measure_folder(&scratch.folder))) {
            Ok(()) => Ok(scratch),
            Err(error) => scratch.finish(Err(error)),
        }
    }

    /// Notes which backup is being restored, so that a later attempt can name it.
    pub(super) fn note_backup(&self, id: &str) -> Result<(), RestoreError> {
        let path = self.folder.join(BACKUP_ID);
        fs::write(&path, id).map_err(|source| RestoreError::File { what: "writing", path, source })
    }

    /// Where the result goes at first.
    pub(super) fn combined(&self) -> PathBuf {
        self.folder.join("combined")
    }

    /// Puts the result in place unless something failed, and removes the rest unless a later attempt can use it.
    pub(super) fn finish<T>(self, outcome: Result<T, RestoreError>) -> Result<T, RestoreError> {
        let done = outcome.and_then(|value| {
            self.writer.validate()?;
            let put = self.put_in_place();
            let failed = |source| RestoreError::File { what: "completing", path: self.target.clone(), source };
            put.map(|()| value).map_err(failed)
        });
        let is_of_use = self.continues && done.as_ref().is_err_and(|error| !error.spoils_target());
        if !is_of_use && let Err(error) = fs::remove_dir_all(&self.folder) {
            tracing::warn!(error = %error, folder = %self.folder.display(), "failed to remove the scratch directory of an incremental backup");
        }
        done
    }

    fn put_in_place(&self) -> io::Result<()> {
        // pg_combinebackup has synced its files; what lies between is not its concern.
        self.file_system.sync()?;
        fs::rename(self.combined(), &self.target)?;
        let parent = self.folder.parent().filter(|parent| !parent.as_os_str().is_empty());
        File::open(parent.unwrap_or(Path::new(".")))?.sync_all()
    }
}

fn remove_others(folder: &Path, kept: &[PathBuf]) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        match entry?.path() {
            path if kept.contains(&path) => {}
            path if path.is_dir() => fs::remove_dir_all(path)?,
            path => fs::remove_file(path)?,
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_result_is_put_in_place_and_the_rest_removed() {
        let dir = tempfile::tempdir().unwrap();
        let target = dir.path().join("deep/pgdata");
        let scratch = Scratch::prepare(&target, 0, None, Writer::alone()).unwrap();
        fs::create_dir_all(scratch.combined().join("global")).unwrap();
        assert!(!target.exists(), "not before the end");
        scratch.finish(Ok(())).unwrap();
        assert!(target.join("global").exists());
        assert_eq!(fs::read_dir(dir.path().join("deep")).unwrap().count(), 1);
        assert!(matches!(
            Scratch::prepare(&target, 0, None, Writer::alone()),
            Err(RestoreError::TargetNotEmpty { incomplete: false, .. })
        ));
    }

    #[test]
    fn a_failure_and_a_broken_off_restore_leave_nothing() {
        let dir = tempfile::tempdir().unwrap();
        let target = dir.path().join("pgdata");
        fs::create_dir(&target).unwrap();
        let scratch = Scratch::prepare(&target, 0, None, Writer::alone()).unwrap();
        fs::write(scratch.folder.join("rest"), "x").unwrap();
        // Killed here; the next one begins anew.
        drop(scratch);
        let again = Scratch::prepare(&target, 0, None, Writer::alone()).unwrap();
        assert!(!again.folder.join("rest").exists());
        assert!(again.finish::<()>(Err(RestoreError::Cancelled)).is_err());
        assert!(matches!(
            Scratch::prepare(&target, u64::MAX, None, Writer::alone()),
            Err(RestoreError::NoSpace { .. })
        ));
        let left: Vec<_> = fs::read_dir(dir.path()).unwrap().map(|entry| entry.unwrap().file_name()).collect();
        assert_eq!(left, ["pgdata"]);
    }
}
