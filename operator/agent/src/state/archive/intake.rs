//! What a sealed member remembers of the WAL that it takes from the archive. [`crate::archive::fetch::before_promotion`] downloads that WAL.

use pgherd_backup::wal::WalError;
use pgherd_core::postgres::{
    lsn::Lsn,
    timeline::{ParseHistoryError, TimelineId},
};
use tokio::{sync::mpsc, time::Instant};
use tokio_util::task::AbortOnDropHandle;

/// Why the archive's newer WAL can't be had.
#[derive(Debug, thiserror::Error)]
pub enum NewerWalError {
    #[error("the object store did not answer in time")]
    Timeout(#[from] tokio::time::error::Elapsed),
    #[error("the archive can't be used: {0}")]
    Unusable(String),
    #[error(transparent)]
    Wal(#[from] WalError),
    #[error(transparent)]
    History(#[from] ParseHistoryError),
    #[error("this instance has WAL that is not on the history of the last primary")]
    OtherBranch,
}

/// A whole segment from the archive.
pub struct Segment {
    pub timeline: TimelineId,
    pub begin: Lsn,
    pub content: Vec<u8>,
}

/// The segments from a position on. They are downloaded one ahead, also between two requests for a seal.
pub struct NewerWal {
    /// The history files that the member lacks, newest first.
    pub history_files: Vec<(TimelineId, Vec<u8>)>,
    /// The channel closes at the first segment that the archive lacks.
    pub segments: mpsc::Receiver<Result<Segment, NewerWalError>>,
    pub(crate) _download: AbortOnDropHandle<()>,
}

/// What a sealed member has taken from the archive so far.
#[derive(Default)]
pub struct Intake {
    /// The download that is under way.
    pub source: Option<NewerWal>,
    /// The end of the last segment that was put into pg_wal.
    pub placed: Lsn,
    /// Errors in a row since the last segment was placed.
    pub failures: u32,
    /// When the store last failed to answer in time.
    pub timed_out_at: Option<Instant>,
}

/// Whether the archive may have more.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ArchiveRemainder {
    /// pg_wal has all that the archive has for this member.
    Nothing,
    /// The batch is full, the time is over, or the store is to be asked again.
    More,
    /// An error has ended the download.
    Unknown,
}
