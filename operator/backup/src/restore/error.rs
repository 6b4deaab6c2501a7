//! Errors of a restore, of a copy and of an import.

use std::{io, path::PathBuf};

use pgherd_core::backup::chain::{ChainError, UntrustedChain};
use pgherd_encryption::keys::KeyError;

use crate::{
    catalog::CatalogError,
    format::{frames::FrameError, index::IndexError, manifest::ManifestError, tar::TarError},
    store::StoreError,
};

/// Why a restore failed. Where writing had begun, the marker stays in the target and `pg_control` is absent.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// The store failed.
    #[error("reading from the object store")]
    Store(#[from] StoreError),
    /// The backup's record cannot be read.
    #[error("reading the backup's record")]
    Catalog(#[from] CatalogError),
    /// The index is unreadable.
    #[error("reading the backup's index")]
    Index(#[from] IndexError),
    /// The manifest is wrong, or does not fit.
    #[error("checking against the manifest")]
    Manifest(#[from] ManifestError),
    /// The backup is encrypted, and there is no identity that opens it, or one of its objects is damaged.
    #[error("decrypting the backup")]
    Key(#[from] KeyError),
    /// A path or an archive is not acceptable.
    #[error("the backup's tar archive")]
    Tar(#[from] TarError),
    /// There is something in the target directory.
    #[error("{} is not empty{}", path.display(), if *incomplete { ": an earlier restore did not finish, and can't be continued. Empty the folder" } else { "" })]
    TargetNotEmpty {
        /// The directory.
        path: PathBuf,
        /// It carries the marker of an unfinished restore or clone.
        incomplete: bool,
    },
    /// The target holds a part of another backup, or of this one with other places for its tablespaces.
    #[error(
        "{} holds an unfinished restore of the backup {backup_id}. To continue it, give --backup-id {backup_id} and the same places for \
         tablespaces as before. Otherwise empty the folder", path.display()
    )]
    OtherRestore { path: PathBuf, backup_id: String },
    /// The scratch directory beside the target holds a part of a chain, and does not say of which backup.
    #[error(
        "{} holds an unfinished restore of an incremental backup. To continue it, give --backup-id {}. Otherwise delete that folder",
        folder.display(), backup_id.as_deref().unwrap_or("with that backup's id")
    )]
    OtherChain { folder: PathBuf, backup_id: Option<String> },
    /// The caller's last step failed.
    #[error("preparing the restored directory for PostgreSQL")]
    LastStep(#[source] Box<dyn std::error::Error + Send + Sync>),
    /// Another process writes into the directory, or an attempt of this process that was broken off still does.
    #[error("another restore is writing into {}", .0.display())]
    TargetInUse(PathBuf),
    /// The file system is too small.
    #[error("{needed} bytes are needed, {free} are free")]
    NoSpace {
        /// Bytes needed.
        needed: u64,
        /// Bytes free.
        free: u64,
    },
    /// The backup has tablespaces, and nobody said where they are to lie.
    #[error("there are tablespaces without a place ({}); only pgherd restore can place them, with --tablespace OID=DIR", .0.join(", "))]
    Tablespaces(Vec<String>),
    /// A tablespace's place is not an absolute path.
    #[error("the place of a tablespace, \"{}\", is not an absolute path", .0.display())]
    TablespacePlace(PathBuf),
    /// What an incremental backup needs is not there, or does not fit.
    #[error("an incremental backup cannot be restored")]
    Chain(#[from] ChainError),
    /// The restored data may be wrong.
    #[error(transparent)]
    Untrusted(#[from] UntrustedChain),
    /// An incremental backup, and nothing to combine it with.
    #[error("the backup {0} is an incremental one, and pg_combinebackup was not found")]
    NoCombine(String),
    /// The program is of another major version than the backups.
    #[error("{} says it is \"{found}\", and the backup is of PostgreSQL {expected}", program.display())]
    CombineVersion {
        program: PathBuf,
        /// What it printed.
        found: String,
        /// The backup's major version.
        expected: u32,
    },
    /// The program failed.
    #[error("{} failed ({status}): {printed}", program.display())]
    Combine {
        program: PathBuf,
        /// How it ended.
        status: String,
        printed: String,
    },
    /// A chain needs a scratch directory beside the target.
    #[error("{} is the root of a file system, but an incremental backup needs room beside its target: choose a folder below it", .0.display())]
    NoRoomBeside(PathBuf),
    /// Retention is deleting the backup.
    #[error("the backup {0} is being deleted")]
    BeingDeleted(String),
    /// The backup was deleted while it was read.
    #[error("the backup {0} was deleted meanwhile")]
    Deleted(String),
    /// The backup holds a symbolic link.
    #[error("the symbolic link \"{0}\" is not supported")]
    Symlink(String),
    /// A frame is damaged.
    #[error("the frame at byte {offset} of {key} is damaged")]
    Frame {
        key: String,
        /// The position in the object.
        offset: u64,
        #[source]
        source: FrameError,
    },
    /// A file has other bytes than it must have.
    #[error("\"{path}\" has CRC32C {found:08x} instead of {expected:08x}, or another length")]
    Damaged {
        path: String,
        /// The value that the manifest records.
        expected: u32,
        /// As written.
        found: u32,
    },
    /// Record, index and objects contradict each other.
    #[error("the backup contradicts itself: {0}")]
    Inconsistent(String),
    /// An imported archive can't be decompressed.
    #[error("decompressing {key}")]
    Compression {
        key: String,
        #[source]
        source: io::Error,
    },
    /// An imported archive is not what pg_basebackup writes, or not enough to recover from.
    #[error("{key} can't be imported: {problem}")]
    Import {
        key: String,
        /// What is missing.
        problem: String,
    },
    /// An object that belongs to the backup is missing.
    #[error("the object {0} is missing")]
    MissingObject(String),
    /// A local file.
    #[error("{what} {}", path.display())]
    File {
        /// What was done.
        what: &'static str,
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    /// A background task died.
    #[error("a background task died")]
    Task(#[from] tokio::task::JoinError),
    #[error("the restore was cancelled")]
    Cancelled,
}

impl RestoreError {
    /// What was written is of no use to a later attempt, or is in doubt. A store that fails, or a volume that is full, spoils nothing.
    #[must_use]
    pub fn spoils_target(&self) -> bool {
        match self {
            Self::File { source, .. } => {
                !matches!(source.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
            }
            Self::TargetNotEmpty { .. } | Self::OtherRestore { .. } | Self::OtherChain { .. } | Self::Task(_) => true,
            _ => self.lies_in_backup(),
        }
    }

    /// The fault lies in the objects of this backup or of its parents, so the restore of another backup may succeed.
    #[must_use]
    pub fn lies_in_backup(&self) -> bool {
        matches!(
            self,
            Self::Index(_)
                | Self::Manifest(_)
                | Self::Key(KeyError::Object { .. })
                | Self::Tar(_)
                | Self::Chain(_)
                | Self::Combine { .. }
                | Self::Frame { .. }
                | Self::Damaged { .. }
                | Self::Inconsistent(_)
                | Self::MissingObject(_)
        )
    }
}
