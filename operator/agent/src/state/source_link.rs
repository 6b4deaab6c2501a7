//! What the steps of a follower share with the task that watches its source server.

use std::collections::BTreeMap;

use pgherd_backup::replication::{ConnectOptions, ReplicationClient, WalSlot};
use pgherd_core::postgres::lsn::Lsn;
use tokio::{
    sync::{Mutex, watch},
    time::Instant,
};

use crate::postgres::source_server::{SourceError, SourceServer};

#[derive(Default)]
pub struct SourceLink {
    /// A copy leaves its session here, so that its slot also covers the first replay.
    pub(crate) session: Mutex<Option<LinkSession>>,
    /// The outcome of the last check.
    pub(crate) found: watch::Sender<Option<Result<Approval, SourceError>>>,
    /// The source's settings, if they were read since a step has last stored them.
    pub(crate) settings: watch::Sender<Option<BTreeMap<String, String>>>,
    pub(crate) clients: Mutex<SeenClients>,
}

/// What the source has shown of its sessions.
#[derive(Default)]
pub(crate) struct SeenClients {
    /// When each role has last had a session without TLS in each database.
    pub(crate) plain: BTreeMap<(String, String), Instant>,
    /// None unless it has shown them.
    pub(crate) offers_tls: Option<bool>,
    /// When it has last refused the login an ordinary session.
    pub(crate) refused_at: Option<Instant>,
}

/// A primary from which this instance may stream.
#[derive(Clone)]
pub(crate) struct Approval {
    pub(crate) conninfo: String,
    /// The end of its WAL.
    pub(crate) lsn: Lsn,
    /// The WAL receiver has not streamed for a long time, although nothing is known to be wrong.
    pub(crate) does_receiver_fail: bool,
}

/// The agent's own session with the source's primary.
pub(crate) struct LinkSession {
    pub(crate) server: SourceServer,
    pub(crate) host: ConnectOptions,
    pub(crate) hold: Hold,
}

pub(crate) enum Hold {
    /// A temporary slot, and the position to which it was last moved.
    Slot(WalSlot, Option<Lsn>),
    Nothing(ReplicationClient),
}

impl Hold {
    pub(crate) fn client(&mut self) -> &mut ReplicationClient {
        match self {
            Self::Slot(slot, _) => slot.client(),
            Self::Nothing(client) => client,
        }
    }
}
