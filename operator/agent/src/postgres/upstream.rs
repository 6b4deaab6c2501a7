//! Another instance's PostgreSQL: where it is, how it is reached, and what it says of itself.

use std::{net::IpAddr, path::Path};

use pgherd_backup::replication::{ConnectOptions, ReplicationError};
use pgherd_core::{
    agent_api::REPLICATION_ROLE,
    postgres::{
        lsn::Lsn,
        timeline::{TimelineHistory, TimelineId},
    },
};

use super::probe::TIMEOUT;
use crate::network::tls::client_files;

/// Where an instance is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Upstream {
    pub pod: String,
    /// Its host name, as in its certificate.
    pub host: String,
    /// Its address, where it is known without DNS.
    pub address: Option<IpAddr>,
    pub port: u16,
}

impl Upstream {
    /// How to connect over the replication protocol, as the replication role with its certificate. By address or, without one, by name;
    /// the server's certificate must bear the name in any case. SQL needs a database.
    #[must_use]
    pub fn connect_options(&self, tls: &Path, application_name: &str, database: Option<&str>) -> ConnectOptions {
        ConnectOptions {
            host: self.address.map_or_else(|| self.host.clone(), |address| address.to_string()),
            port: self.port,
            server_name: self.host.clone(),
            user: REPLICATION_ROLE.to_owned(),
            database: database.map(str::to_owned),
            tls: Some(client_files(tls)),
            password_file: None,
            application_name: application_name.to_owned(),
            connect_timeout: TIMEOUT,
            silence_timeout: None,
        }
    }
}

/// What an instance says of itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UpstreamState {
    /// The database system identifier.
    pub system_id: String,
    /// `server_version_num`.
    pub server_version: u32,
    /// It does not take writes (yet).
    pub in_recovery: bool,
    /// Its timeline and how that came to be; only on a primary is this the timeline that is written.
    pub history: TimelineHistory,
    /// The origin that this history names: of the archives with its system identifier, only those with the same origin are its own.
    pub origin: Option<String>,
    /// The timeline of its last checkpoint. After a promotion, it is the former one until a whole checkpoint is written.
    pub checkpoint_timeline: TimelineId,
    /// Flushed, or replayed in recovery.
    pub lsn: Lsn,
}

/// Why an instance could not be asked.
#[derive(Debug, thiserror::Error)]
pub enum UpstreamError {
    /// It did not answer, or with an error.
    #[error("failed to ask {pod}: {source}")]
    Ask {
        /// Which one.
        pod: String,
        source: ReplicationError,
    },
    /// It answered with something that can't be understood.
    #[error("{pod} gave an unusable {what}")]
    Answer {
        /// Which one.
        pod: String,
        /// What was unusable.
        what: &'static str,
    },
}

impl UpstreamError {
    /// The answer did not arrive, because the instance was slow or the connection ended. It may arrive the next time.
    #[must_use]
    pub fn is_interruption(&self) -> bool {
        match self {
            Self::Ask { source: ReplicationError::Server(error), .. } => error.ends_session(),
            Self::Ask { source, .. } => matches!(
                source,
                ReplicationError::Timeout { .. } | ReplicationError::Io(_) | ReplicationError::UnexpectedEnd(_)
            ),
            Self::Answer { .. } => false,
        }
    }
}
