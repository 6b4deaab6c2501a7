//! Why a step could not be carried out, in words for a status or a log.

use std::{io, path::PathBuf};

use jiff::Timestamp;
use pgherd_core::agent_api::EmptyStartRefusal;

use crate::{
    base::causes::describe_chain,
    lease::holding::LeaseError,
    postgres::{binaries::ProgramError, error::PostgresError, log::LogWatch, sql::SqlError, upstream::UpstreamError},
    volume::{VolumeError, local_state::LocalStateError},
};

#[derive(Debug, thiserror::Error)]
pub enum StepError {
    /// The register.
    #[error(transparent)]
    Lease(#[from] LeaseError),
    /// `pgherd.json`.
    #[error(transparent)]
    LocalState(#[from] LocalStateError),
    /// This instance's server.
    #[error(transparent)]
    Postgres(#[from] PostgresError),
    /// The primary.
    #[error(transparent)]
    Upstream(#[from] UpstreamError),
    /// The folders and records of the volumes.
    #[error(transparent)]
    Volume(#[from] VolumeError),
    /// Another file on a volume.
    #[error("failed to {action} {path}")]
    Files {
        action: &'static str,
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    /// What the first data directory is to be made from is not there or can't be reached; nothing of it was read.
    #[error("{what}: {why}")]
    Plan { what: &'static str, why: String },
    /// A new cluster can't ask the object store whether it may start empty.
    #[error(transparent)]
    StoreAwaited(EmptyStartRefusal),
    /// The first data directory could not be made.
    #[error("{what}: {why}")]
    Bootstrap { what: &'static str, why: String },
    /// What reads a backup from end to end failed, and is not tried again at once.
    #[error("{}; the next attempt is at {again_at:.0}", describe_chain(error))]
    Restore {
        error: Box<StepError>,
        /// Unless something changes before.
        again_at: Timestamp,
    },
    /// The server ends right after its start, for example because of a parameter.
    #[error("PostgreSQL ended right after its start: {why}; pgherd starts it again")]
    EndsAtOnce {
        /// The last that it said.
        why: String,
    },
    /// PostgreSQL can never start on the data directory.
    #[error("{damage}, and pgherd does not rebuild it because {why}")]
    Unreadable { damage: &'static str, why: &'static str },
    /// A data directory must stay, and takes the room that its successor needs.
    #[error(
        "it can't rejoin, because its folder {folder} may have commits that are saved nowhere else, and the volume has no room for a \
         second copy of the database. Set a larger spec.storage.size{}. To give these commits up instead, dismiss the report \
         CommitsLost",
        if *has_store { ", or repair the object store if it fails" } else { "" }
    )]
    Unsaved { folder: String, has_store: bool },
    /// Something that is expected to change by itself.
    #[error("{0}")]
    NotYet(String),
}

impl From<SqlError> for StepError {
    fn from(error: SqlError) -> Self {
        Self::Postgres(error.into())
    }
}

impl StepError {
    /// The server ends right after each of its starts.
    #[must_use]
    pub fn ends_at_once(log: &LogWatch) -> Self {
        Self::EndsAtOnce { why: last_words(log) }
    }

    /// Another instance, or the API server, is waited for: it is tried again within moments.
    #[must_use]
    pub fn passes_soon(&self) -> bool {
        matches!(self, Self::NotYet(_) | Self::Upstream(_) | Self::Lease(_) | Self::Postgres(PostgresError::Sql(_)))
    }

    /// Somebody has to change something; everything else may well pass by itself.
    #[must_use]
    pub fn needs_somebody(&self) -> bool {
        matches!(
            self,
            Self::Plan { .. }
                | Self::Bootstrap { .. }
                | Self::Restore { .. }
                | Self::EndsAtOnce { .. }
                | Self::Volume(VolumeError::Full { .. })
                | Self::Unreadable { .. }
                | Self::Unsaved { .. }
                | Self::Postgres(PostgresError::Program(ProgramError::NotFound | ProgramError::UnknownVersion(_)))
        )
    }

    /// What failed, without what differs from one time to the next.
    #[must_use]
    pub fn name_cause(&self) -> &'static str {
        match self {
            Self::Plan { what, .. } | Self::Bootstrap { what, .. } => what,
            _ => "",
        }
    }
}

/// What the server ended with, as far as its log says it.
pub(crate) fn last_words(log: &LogWatch) -> String {
    log.last_fatal().unwrap_or_else(|| "its log says why".to_owned())
}
