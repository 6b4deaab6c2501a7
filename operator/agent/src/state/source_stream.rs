//! What the steps of a follower share with the task that streams from its source.

use std::sync::Arc;

use bytes::BytesMut;
use jiff::Timestamp;
use pgherd_core::postgres::{lsn::Lsn, timeline::TimelineHistory};
use tokio::sync::{Mutex, watch};

#[derive(Default)]
pub struct SourceStream {
    /// None while nothing may be streamed.
    pub(crate) request: watch::Sender<Option<StreamRequest>>,
    /// It outlasts the connection, because a promotion takes it.
    pub(crate) held: watch::Sender<Option<HeldWal>>,
    /// Held while WAL is written into pg_wal.
    pub(crate) placing: Arc<Mutex<()>>,
    pub(crate) flow: watch::Sender<Flow>,
    /// The follower has received all WAL that the source had written by this time.
    pub(crate) level_at: watch::Sender<Option<Timestamp>>,
}

/// What a step wants streamed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct StreamRequest {
    pub(crate) secret_dir: String,
    pub(crate) system_id: String,
    /// The history that the follower has taken from the archive.
    pub(crate) history: TimelineHistory,
}

/// WAL that was received, and is not in pg_wal yet.
pub(crate) struct HeldWal {
    pub(crate) history: TimelineHistory,
    pub(crate) segment_bytes: u64,
    pub(crate) from: Lsn,
    pub(crate) wal: BytesMut,
}

impl HeldWal {
    pub(crate) fn end(&self) -> Lsn {
        Lsn(self.from.0 + self.wal.len() as u64)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Flow {
    /// The stream begins once the archive has nothing more.
    #[default]
    NotBegun,
    /// It runs, but lacks WAL that is some seconds old.
    Behind,
    Level,
    /// The last attempt has failed with this message.
    Failed(String),
}

impl SourceStream {
    /// Sets the request. A change ends the present connection.
    pub(crate) fn give(&self, request: Option<StreamRequest>) {
        self.request.send_if_modified(|known| std::mem::replace(known, request) != *known);
    }

    /// Ends the stream and forgets its WAL. Nothing is written into pg_wal once this returns.
    pub(crate) async fn forget(&self) {
        self.give(None);
        let _placing = self.placing.lock().await;
        self.held.send_replace(None);
    }
}
