//! Errors of a backup.

use pgherd_core::postgres::timeline::TimelineId;
use pgherd_encryption::{age::AgeError, keys::KeyError};

use crate::{
    format::{frames::FrameError, index::IndexError, manifest::ManifestError, tar::TarError},
    local::LocalError,
    replication::{ReplicationError, base_backup::BaseBackupError, wal_stream::WalStreamError},
    store::StoreError,
    wal::OwnerError,
};

/// Why a backup failed. Nothing of it is visible in the store.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// Connecting to the instance, or one of its answers.
    #[error("talking to the instance")]
    Replication(#[from] ReplicationError),
    /// The stream failed; see [`BaseBackupError::CorruptSource`] for corrupt pages.
    #[error("streaming from the instance")]
    BaseBackup(#[from] BaseBackupError),
    /// Reading local files failed; see [`LocalError::CorruptPage`] for corrupt pages.
    #[error("reading the data directory")]
    Local(#[from] LocalError),
    /// The store failed.
    #[error("writing to the object store")]
    Store(#[from] StoreError),
    /// The place is another cluster's archive, or whose it is can't be told.
    #[error("checking which cluster the archive belongs to")]
    Owner(#[from] OwnerError),
    /// The server sent an archive that is not acceptable.
    #[error("the server's tar archive")]
    Tar(#[from] TarError),
    /// Compression failed.
    #[error("compressing")]
    Frame(#[from] FrameError),
    /// The recipients cannot be used.
    #[error("the keys of the backup")]
    Key(#[from] KeyError),
    /// Encryption failed.
    #[error("encrypting")]
    Age(#[from] AgeError),
    /// What passed does not fit the manifest.
    #[error("checking the backup against its manifest")]
    Manifest(#[from] ManifestError),
    /// The index could not be written.
    #[error("writing the index")]
    Index(#[from] IndexError),
    /// What is told of each file could not be kept.
    #[error("compressing the list of files")]
    Spool(#[source] std::io::Error),
    /// The record could not be written.
    #[error("writing the record")]
    Record(#[source] serde_json::Error),
    /// A background task died.
    #[error("a background task died")]
    Task(#[source] tokio::task::JoinError),
    /// The server named an archive in an unknown way.
    #[error("the server sent an archive named \"{0}\"")]
    ArchiveName(String),
    /// The manifest would be longer than a restore can read.
    #[error(
        "the instance has more files than a backup can list, which is about 3.5 million: drop tables or partitions"
    )]
    TooManyFiles,
    /// A segment between start and stop is not in the backup.
    #[error("the WAL segment {0} is missing in the backup")]
    MissingWal(String),
    /// The instance was promoted, or follows another primary, since the checkpoint at which the backup began.
    #[error(
        "the backup began on timeline {start}, but the instance has gone on to timeline {stop}. Try again. A replica's backup begins at \
         the last checkpoint, so for a replica run CHECKPOINT on the primary first"
    )]
    TimelineChanged {
        start: TimelineId,
        /// The timeline on which the change was noticed.
        stop: TimelineId,
    },
    /// The instance belongs to another database system than the location says.
    #[error("the instance has the system identifier {found}, the location says {expected}")]
    WrongSystem {
        /// What the location says.
        expected: String,
        /// What the instance says.
        found: String,
    },
    /// The connection that holds the replication slot ended while the data came.
    #[error("the replication slot that keeps the WAL of the backup is lost, perhaps because of max_slot_wal_keep_size")]
    SlotLost(#[source] ReplicationError),
    /// Something with this id is in the store already.
    #[error("the object store holds something under the id {0} already")]
    IdTaken(String),
    /// Without its parent an incremental backup restores nothing.
    #[error("the parent backup {id}: {problem}")]
    ParentLost {
        /// The parent.
        id: String,
        /// What became of it.
        problem: String,
    },
    /// Another process took this backup for dead and removed what it had stored.
    #[error("another process took this backup for abandoned and removed it")]
    Abandoned,
    /// The stream stopped or was not in order.
    #[error("the stream was broken off")]
    Interrupted,
    #[error("the backup was cancelled")]
    Cancelled,
}

impl From<WalStreamError> for BackupError {
    fn from(error: WalStreamError) -> Self {
        match error {
            WalStreamError::SlotLost(error) => Self::SlotLost(error),
            WalStreamError::TimelineChanged { start, now } => Self::TimelineChanged { start, stop: now },
            WalStreamError::Receive(error) => Self::Replication(error),
        }
    }
}
