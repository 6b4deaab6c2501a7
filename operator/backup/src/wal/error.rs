//! Errors of the WAL archive.

use std::{io, path::PathBuf};

use pgherd_core::postgres::lsn::Lsn;
use pgherd_encryption::keys::KeyError;

use crate::store::StoreError;

/// Why the archive failed.
#[derive(Debug, thiserror::Error)]
pub enum WalError {
    /// Not a name that PostgreSQL archives.
    #[error("\"{0}\" is not the name of a WAL file")]
    Name(String),
    /// Reading or writing a local file.
    #[error("{what} {}", path.display())]
    File {
        /// What was done.
        what: &'static str,
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    /// The file's own header contradicts its name or the cluster.
    #[error("{name} does not belong here: {problem}")]
    Foreign {
        /// The file's name.
        name: String,
        problem: String,
    },
    /// The archive holds other bytes under this name. Never overwritten.
    #[error("the archive already holds {key} with other content")]
    WalConflict { key: String },
    /// The archive holds this file encrypted, and nothing tells whether it is the same: its metadata was lost, and no identity is
    /// configured.
    #[error(
        "the archive already holds {key}; without an identity that opens it pgherd can't tell whether the content is the same"
    )]
    Unproven { key: String },
    /// A key is missing or wrong, or an object is no age file.
    #[error("the keys of the WAL archive")]
    Key(#[from] KeyError),
    /// A background task died.
    #[error("a background task died")]
    Task(#[from] tokio::task::JoinError),
    /// The store failed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// A `.history` is not what was archived, or cannot be one.
    #[error("the object {key} is damaged: {problem}")]
    Damaged { key: String, problem: String },
    /// No archive holds so much WAL: a position that came from the store is wrong.
    #[error("the WAL from {from} to {to} is more than can be replayed")]
    Span {
        /// The begin.
        from: Lsn,
        /// The end.
        to: Lsn,
    },
    /// The archived object cannot be decoded.
    #[error("decoding {key}")]
    Decode {
        key: String,
        #[source]
        source: io::Error,
    },
}

impl WalError {
    /// Whether the archive has the file, and its content is at fault.
    #[must_use]
    pub fn is_damage(&self) -> bool {
        matches!(
            self,
            Self::Foreign { .. } | Self::Damaged { .. } | Self::Decode { .. } | Self::Key(KeyError::Object { .. })
        )
    }
}
