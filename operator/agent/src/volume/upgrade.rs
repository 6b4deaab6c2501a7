//! The data directories on a volume during an upgrade, and how one that can be started is left after an interruption at any moment.
//!
//! The old and the new directory share the users' files by hard links. [`Volume::commit`] is the point of no return. Before it no server
//! has changed these files, and the old directory goes on. After it the old one must never start again, and the new one takes its place.

use std::{
    fs::{File, TryLockError},
    path::{Path, PathBuf},
};

use super::{
    VolumeError,
    durable::sync_data_directory,
    folders::{Kind, exists, rename},
    removal::{Proof, remove},
    upgrade_record::Record,
};
use crate::volume::{
    inherited::copy_inherited,
    local_state::{FILE_NAME, LocalState},
};

/// The control file of a data directory.
pub(crate) const CONTROL: &str = "global/pg_control";
/// pg_upgrade gives the control file this name before the first link, so that the old server does not start.
const CONTROL_KEPT: &str = "global/pg_control.old";

/// The places on the volume.
#[derive(Clone, Debug)]
pub struct Volume {
    pub data: PathBuf,
    /// The directory of the new version, until it takes the place of `data`.
    pub next: PathBuf,
    /// The directory of the old version, while it is deleted.
    former: PathBuf,
}

impl Volume {
    /// The volume of this data directory.
    #[must_use]
    pub fn of(data: &Path) -> Self {
        let (next, former) =
            (data.with_file_name(Kind::NextVersion.name()), data.with_file_name(Kind::OldVersion.name()));
        Self { data: data.to_owned(), next, former }
    }

    /// Ends what an interrupted upgrade has left.
    ///
    /// # Errors
    /// [`VolumeError::Busy`] while the upgrade still runs: its container can outlive the agent. No server may be started then.
    pub fn recover(&self) -> Result<(), VolumeError> {
        if !exists(&self.next)? && !exists(&self.former)? && !self.is_disabled()? {
            return Ok(());
        }
        match self.lock(File::try_lock) {
            Ok(_lock) => self.settle(),
            // A check holds a shared lock, and leaves the data alone.
            Err(VolumeError::Busy) => self.lock(File::try_lock_shared).map(drop),
            Err(error) => Err(error),
        }
    }

    /// Keeps other containers from these directories until the file is closed.
    pub(crate) fn lock(&self, take: fn(&File) -> Result<(), TryLockError>) -> Result<File, VolumeError> {
        let path = self.data.with_file_name("pgherd.upgrade.lock");
        let file = File::options().read(true).append(true).create(true).open(&path);
        let file = file.map_err(VolumeError::file("open", &path))?;
        match take(&file) {
            Ok(()) => Ok(file),
            Err(TryLockError::WouldBlock) => Err(VolumeError::Busy),
            Err(TryLockError::Error(error)) => {
                tracing::warn!(error = %error, "the volume's file system does not support file locks");
                Ok(file)
            }
        }
    }

    /// Makes the new directory the one that counts.
    pub(crate) fn commit(&self, local: &LocalState) -> Result<(), VolumeError> {
        // The old directory shares this file system, so the rename of its control file is synced too.
        sync_data_directory(&self.next)?;
        Ok(local.write(&self.next)?)
    }

    /// Leaves one data directory. It can be interrupted and called again. The caller holds the lock.
    pub(crate) fn settle(&self) -> Result<(), VolumeError> {
        let is_moved = !exists(&self.data)? && exists(&self.former)?;
        // An old directory that has its control file again was repaired by hand, and may have newer commits.
        if exists(&self.next.join(FILE_NAME))? && (self.is_disabled()? || is_moved) {
            self.take_place()?;
        } else if self.is_disabled()? {
            rename(&self.data.join(CONTROL_KEPT), &self.data.join(CONTROL))?;
        }
        // Nothing is deleted unless a data directory is in place.
        if exists(&self.data.join(CONTROL))? {
            remove(&self.next, Proof::Unused)?;
            remove(&self.former, Proof::Replaced)?;
        }
        Ok(())
    }

    fn is_disabled(&self) -> Result<bool, VolumeError> {
        Ok(exists(&self.data.join(CONTROL_KEPT))? && !exists(&self.data.join(CONTROL))?)
    }

    fn take_place(&self) -> Result<(), VolumeError> {
        if exists(&self.data)? {
            remove(&self.former, Proof::Replaced)?;
            rename(&self.data, &self.former)?;
        }
        // A volume can lack both of these files.
        if Record::read(&self.next)?.is_none() {
            copy_inherited(&self.former, &self.next).map_err(VolumeError::file("copy settings to", &self.next))?;
            Record::of_earlier_release().write(&self.next)?;
        }
        rename(&self.next, &self.data)
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    const OLD: (&str, &str) = ("pgdata/global/pg_control", "old");
    const DISABLED: (&str, &str) = ("pgdata/global/pg_control.old", "old");
    const MOVED: (&str, &str) = ("pgdata.former/global/pg_control.old", "old");
    const NEXT: (&str, &str) = ("pgdata.upgrade/global/pg_control", "new");
    const COMMITTED: (&str, &str) = ("pgdata.upgrade/pgherd.json", "");
    const PLACED: (&str, &str) = ("pgdata/global/pg_control", "new");

    fn volume(root: &Path, files: &[(&str, &str)]) -> Volume {
        for (path, content) in files {
            fs::create_dir_all(root.join(path).parent().unwrap()).unwrap();
            fs::write(root.join(path), content).unwrap();
        }
        Volume::of(&root.join("pgdata"))
    }

    #[test]
    fn an_interruption_at_any_moment_leaves_the_one_directory_that_is_safe() {
        let cases: [(&[_], _); 7] = [
            (&[OLD, NEXT], "old"),
            (&[DISABLED, NEXT], "old"),
            (&[DISABLED], "old"),
            (&[DISABLED, NEXT, COMMITTED], "new"),
            (&[MOVED, NEXT, COMMITTED], "new"),
            (&[MOVED, PLACED], "new"),
            // Repaired by hand.
            (&[OLD, NEXT, COMMITTED], "old"),
        ];
        for (files, expected) in cases {
            let root = tempfile::tempdir().unwrap();
            let volume = volume(root.path(), files);
            volume.recover().unwrap();
            assert_eq!(fs::read_to_string(volume.data.join(CONTROL)).unwrap(), expected, "{files:?}");
            assert!(!volume.next.exists() && !volume.former.exists(), "{files:?}");
        }
    }

    #[test]
    fn nothing_is_touched_while_a_check_or_an_upgrade_runs() {
        let root = tempfile::tempdir().unwrap();
        let volume = volume(root.path(), &[DISABLED, NEXT]);
        let lock = volume.lock(File::try_lock).unwrap();
        assert!(matches!(volume.recover(), Err(VolumeError::Busy)));
        lock.lock_shared().unwrap();
        volume.recover().unwrap();
        assert!(volume.next.exists() && volume.is_disabled().unwrap());
    }
}
