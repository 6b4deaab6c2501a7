//! Errors of a backup from local files.

use std::{
    io,
    path::{Path, PathBuf},
};

use pgherd_core::postgres::timeline::TimelineId;
use tokio::task::JoinError;

use crate::{format::frames::FrameError, replication::ReplicationError};

/// Why a backup from local files failed.
#[derive(Debug, thiserror::Error)]
pub enum LocalError {
    /// The session that holds the backup open, or one of its answers.
    #[error("the session that holds the backup open")]
    Session(#[from] ReplicationError),
    /// A file or folder could not be read.
    #[error("reading {}", place.display())]
    Read {
        place: PathBuf,
        #[source]
        source: io::Error,
    },
    /// The server that is connected to does not run on this data directory.
    #[error("{} is not the data directory of the server: {problem}", data.display())]
    OtherServer {
        /// The folder.
        data: PathBuf,
        /// What shows it.
        problem: &'static str,
    },
    /// The server on the data directory has no unix socket.
    #[error("{} names no unix socket", .0.display())]
    NoSocket(PathBuf),
    /// A page is not as it was written.
    #[error("the source has corrupt pages: block {block} of {path} does not match its checksum")]
    CorruptPage {
        /// The file, below the data directory.
        path: String,
        /// The block in its relation, from 0.
        block: u32,
    },
    /// `pg_control` never fitted its own checksum.
    #[error("pg_control does not match its checksum, even after several reads")]
    ControlChanges,
    /// The server says something else about the start at the end.
    #[error("the label of the backup does not fit its start: {0:?}")]
    Label(String),
    /// The instance went to another timeline while the backup ran.
    #[error("the backup began on timeline {start} and ended on timeline {stop}")]
    TimelineChanged {
        start: TimelineId,
        /// The timeline at the end.
        stop: TimelineId,
    },
    /// Data lies behind a symbolic link.
    #[error("{} is a symbolic link; {}", .0.display(), crate::format::linked::ADVICE)]
    Linked(PathBuf),
    /// A name that is not UTF-8.
    #[error("the name of {} is not UTF-8", .0.display())]
    Name(PathBuf),
    /// A name that PostgreSQL does not put into an archive either.
    #[error("the name {0} is too long for a tar archive")]
    TooLong(String),
    /// A chunk could not be compressed.
    #[error("compressing what was read")]
    Frame(#[from] FrameError),
    /// A background task died.
    #[error("a background task died")]
    Task(#[from] JoinError),
    /// The manifest could not be kept.
    #[error("compressing the manifest")]
    Manifest(#[source] io::Error),
    /// Nobody takes what is read.
    #[error("nothing reads the backup any more")]
    Stopped,
    /// Asked for events after the end.
    #[error("the backup is over already")]
    Finished,
}

impl LocalError {
    /// Makes an error of what went wrong at a place.
    pub(super) fn reading(place: &Path) -> impl FnOnce(io::Error) -> Self {
        let place = place.to_owned();
        move |source| Self::Read { place, source }
    }
}
