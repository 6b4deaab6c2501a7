//! The kinds of folders that pgherd keeps on the volumes, their names, and how one is renamed. It deletes nothing.

use std::{
    ffi::OsStr,
    fs,
    io::{
        self,
        ErrorKind::{InvalidInput, NotADirectory, NotFound},
    },
    path::{Path, PathBuf},
};

use super::VolumeError;
use crate::{
    base::{causes::describe_chain, layout::KEPT_WAL},
    volume::local_state::sync_folder,
};

/// What a folder is for. Its name alone tells that.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// PGDATA.
    Data,
    /// The data from before a restore in place that is not complete.
    BeforeRestore,
    /// A standby's data that a new copy has replaced.
    Superseded,
    /// A data directory whose commits were accounted for before it was moved aside: pg_rewind has begun on it, or a restore has replaced it.
    Discarded,
    /// Any other data directory that was moved aside, and that the guard may let go.
    Aside,
    /// A data directory with commits that are saved nowhere else. It stays until they are saved or given up.
    Unsaved,
    /// A data directory that may hold commits which exist nowhere else. It stays until a person deletes it.
    Former,
    /// A standby's new copy while it is made.
    Incoming,
    /// That copy when it is complete, until it takes the place of PGDATA.
    Copied,
    /// The data directory of the next major version, until it takes the place of PGDATA.
    NextVersion,
    /// The data directory of the old major version, after the upgrade's point of no return.
    OldVersion,
    /// The WAL of one data directory, on the volume for WAL.
    Wal,
    /// In PGDATA: its `pg_wal` from before that was copied to the volume for WAL.
    MovedWal,
    /// Segments that the archive has yet to get.
    Unarchived,
    /// The unarchived segments of a [`Self::Former`] data directory.
    FormerWal,
    /// The last WAL of a primary that had no successor, until the archive has it.
    LastWal,
    /// Such a folder while it is made.
    UnfinishedLastWal,
    /// A copy of divergent WAL that the object store did not get.
    DivergentWal,
    /// Another such copy, made while the first one was there.
    LaterDivergentWal,
    /// Such a copy while it is made.
    UnfinishedWalCopy,
    /// In PGDATA: a replication slot.
    Slot,
}

impl Kind {
    /// The first kind whose name fits counts, so the special kinds come before [`Self::Aside`].
    const BY_NAME: [Self; 20] = [
        Self::Data,
        Self::BeforeRestore,
        Self::Superseded,
        Self::Discarded,
        Self::Aside,
        Self::Unsaved,
        Self::Former,
        Self::Incoming,
        Self::Copied,
        Self::NextVersion,
        Self::OldVersion,
        Self::Wal,
        Self::MovedWal,
        Self::Unarchived,
        Self::FormerWal,
        Self::LastWal,
        Self::UnfinishedLastWal,
        Self::DivergentWal,
        Self::LaterDivergentWal,
        Self::UnfinishedWalCopy,
    ];

    /// The name on the volume, which every release must understand. A name that ends with `-` goes on with a time or a number. For a
    /// slot, this is the name of the folder around it.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Data => "pgdata",
            Self::BeforeRestore => "pgdata.aside-before-restore",
            Self::Superseded => "pgdata.aside-followed-",
            Self::Discarded => "pgdata.aside-discarded-",
            Self::Aside => "pgdata.aside-",
            Self::Unsaved => "pgdata.former-unsaved-",
            Self::Former => "pgdata.former-",
            Self::Incoming => "pgdata.incoming",
            Self::Copied => "pgdata.copied",
            Self::NextVersion => "pgdata.upgrade",
            Self::OldVersion => "pgdata.former",
            Self::Wal => "pg_wal-",
            Self::MovedWal => "pg_wal.moved",
            Self::Unarchived => KEPT_WAL,
            Self::FormerWal => "pgherd.former-wal-",
            Self::LastWal => "pgherd.last-wal-",
            Self::UnfinishedLastWal => "pgherd.last-wal.unfinished",
            Self::DivergentWal => "divergent-wal",
            Self::LaterDivergentWal => "divergent-wal-",
            Self::UnfinishedWalCopy => "divergent-wal.unfinished",
            Self::Slot => "pg_replslot",
        }
    }

    /// None for a folder that is not pgherd's.
    #[must_use]
    pub fn of(folder: &Path) -> Option<Self> {
        if folder.parent()?.file_name() == Some(OsStr::new(Self::Slot.name())) {
            return Some(Self::Slot);
        }
        let name = folder.file_name()?.to_str()?;
        let fits = |own: &str| if own.ends_with('-') { name.starts_with(own) } else { name == own };
        Self::BY_NAME.into_iter().find(|kind| fits(kind.name()))
    }

    /// The place of the one folder of this kind in `parent`.
    #[must_use]
    pub fn within(self, parent: &Path) -> PathBuf {
        parent.join(self.name())
    }

    /// A new place for a folder of this kind beside `folder`, named after the present time and `suffix`.
    pub(super) fn name_beside(self, folder: &Path, suffix: &str) -> PathBuf {
        let time = jiff::Timestamp::now().strftime("%Y%m%dT%H%M%S%.6fZ");
        folder.with_file_name(format!("{}{time}{suffix}", self.name()))
    }
}

/// The folders of these kinds on a volume, sorted by name.
pub(super) fn list_folders(volume: &Path, kinds: &[Kind]) -> Result<Vec<PathBuf>, VolumeError> {
    let mut folders = list_entries(volume)?;
    folders.retain(|folder| Kind::of(folder).is_some_and(|kind| kinds.contains(&kind)));
    Ok(folders)
}

/// The agent's only way to read a folder. The result is either complete or an error, so no entry can be dropped by mistake.
#[expect(clippy::disallowed_methods, reason = "this is the function to use instead")]
pub fn read_entries(folder: impl AsRef<Path>) -> io::Result<Vec<fs::DirEntry>> {
    fs::read_dir(folder)?.collect()
}

/// Everything in a folder, sorted by name. A folder that can't be read is an error, and never counts as empty.
pub(super) fn list_entries(folder: &Path) -> Result<Vec<PathBuf>, VolumeError> {
    let listed = read_entries(folder).map_err(VolumeError::file("read", folder))?;
    let mut entries = Vec::from_iter(listed.iter().map(fs::DirEntry::path));
    entries.sort();
    Ok(entries)
}

/// The names in a folder, sorted. Only a folder that does not exist counts as empty.
pub fn list_names(folder: &Path) -> Result<Vec<String>, VolumeError> {
    match list_entries(folder) {
        Err(VolumeError::Files { source, .. }) if source.kind() == NotFound => Ok(Vec::new()),
        entries => Ok(entries?.iter().map(|entry| name_of(entry)).collect()),
    }
}

/// The same for a cleanup that may be left undone. It logs an error, and returns no names then.
pub(crate) fn list_for_cleanup(folder: &Path) -> Vec<String> {
    list_names(folder).unwrap_or_else(|error| {
        tracing::warn!(error = describe_chain(&error), "failed to look for leftover files");
        Vec::new()
    })
}

/// Each data directory on `volume` whose `pg_wal` is a link, with the place that the link names.
pub(super) fn list_wal_links(volume: &Path) -> Result<Vec<(PathBuf, PathBuf)>, VolumeError> {
    let mut links = Vec::new();
    for directory in list_entries(volume)? {
        match fs::read_link(directory.join("pg_wal")) {
            Ok(wal) => links.push((directory, wal)),
            Err(error) if matches!(error.kind(), NotFound | NotADirectory | InvalidInput) => {}
            // The volume may have folders of others, such as lost+found.
            Err(_) if !is_data_directory(&directory) => {}
            Err(source) => return Err(VolumeError::Files { action: "read", path: directory, source }),
        }
    }
    Ok(links)
}

/// The data directory's WAL was on a volume that the pod has no more.
#[must_use]
pub fn is_without_wal(pgdata: &Path) -> bool {
    let link = pgdata.join("pg_wal");
    link.is_symlink() && !may_exist(&link)
}

/// The name of every kind of data directory begins like that of PGDATA.
pub(super) fn is_data_directory(folder: &Path) -> bool {
    name_of(folder).starts_with(Kind::Data.name())
}

/// The last part of the path, for people.
pub(crate) fn name_of(folder: &Path) -> String {
    folder.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

/// Unlike [`Path::exists`], this does not take an error for absence.
pub(crate) fn exists(path: &Path) -> Result<bool, VolumeError> {
    path.try_exists().map_err(VolumeError::file("look for", path))
}

/// False only if the path is proven to be absent. Use it where absence permits something.
pub(crate) fn may_exist(path: &Path) -> bool {
    path.try_exists().unwrap_or(true)
}

/// True only if the path is proven to exist. Use it where presence permits something, or where an error must not stop a promotion.
pub(crate) fn surely_exists(path: &Path) -> bool {
    path.try_exists().unwrap_or(false)
}

/// A folder that does not exist is empty too.
pub fn is_empty(folder: &Path) -> Result<bool, VolumeError> {
    match read_entries(folder) {
        Ok(entries) => Ok(entries.is_empty()),
        Err(error) if error.kind() == NotFound => Ok(true),
        Err(source) => Err(VolumeError::Files { action: "read", path: folder.to_owned(), source }),
    }
}

/// Renames within one folder. The new name is on disk when this returns.
pub(super) fn rename(from: &Path, to: &Path) -> Result<(), VolumeError> {
    if is_data_directory(from) {
        tracing::warn!(from = %name_of(from), to = %name_of(to), "renaming a data directory");
    }
    let renamed = fs::rename(from, to).and_then(|()| to.parent().map_or(Ok(()), sync_folder));
    renamed.map_err(VolumeError::file("rename", from))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn similar_names_are_told_apart() {
        for (name, kind) in [
            ("pgdata", Some(Kind::Data)),
            ("pgdata.former", Some(Kind::OldVersion)),
            ("pgdata.former-20260101T000000.000000Z", Some(Kind::Former)),
            ("pgdata.aside-20260101T000000.000000Z-of-7", Some(Kind::Aside)),
            ("pgdata.aside-followed-20260101T000000.000000Z", Some(Kind::Superseded)),
            ("pgdata.aside-discarded-20260101T000000.000000Z-of-7", Some(Kind::Discarded)),
            ("pgdata.former-unsaved-20260101T000000.000000Z-of-7", Some(Kind::Unsaved)),
            ("pgdata.aside-before-restore", Some(Kind::BeforeRestore)),
            ("pgdata/pg_replslot/pgdata", Some(Kind::Slot)),
            ("pgdata/pg_wal", None),
            ("pgdata.building", None),
            ("lost+found", None),
        ] {
            assert_eq!(Kind::of(&Path::new("/volume").join(name)), kind, "{name}");
        }
    }
}
