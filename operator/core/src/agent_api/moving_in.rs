//! What the operator asks an agent about a move by streaming, and what a primary says of its outside replica.

use std::{collections::BTreeMap, time::Duration};

use serde::{Deserialize, Serialize};

use super::ServerAccess;
use crate::postgres::lsn::Lsn;

/// A follower answers a [`ClientsQuestion`] there with a [`ClientsReport`].
pub const CLIENTS_PATH: &str = "/v1/source-clients";
/// A primary answers a [`FormerServerQuestion`] there with a list of [`FormerHost`].
pub const FORMER_SERVER_PATH: &str = "/v1/former-server";
/// The operator waits so long for either answer.
pub const SOURCE_QUESTION_TIMEOUT: Duration = Duration::from_secs(30);

/// Which of the source's clients would the promoted cluster refuse?
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ClientsQuestion {
    /// The password that each role gets with the promotion.
    pub passwords: BTreeMap<String, String>,
}

/// The answer to a [`ClientsQuestion`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ClientsReport {
    /// The roles of the question that have another password now.
    pub other_passwords: Vec<String>,
    /// None if the cluster admits clients without TLS.
    pub plain_clients: Option<PlainClients>,
}

/// What is known about the source's clients without TLS.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum PlainClients {
    /// The source shows its sessions.
    Seen {
        /// The roles that have had a session without TLS lately, each with its databases.
        roles: BTreeMap<String, Vec<String>>,
        /// If the source offers no TLS, its clients had no choice, and may well be able to use it.
        offers_tls: bool,
    },
    /// It does not. These rules of its `pg_hba.conf` admit clients without TLS.
    Admitted(Vec<String>),
    /// Neither its sessions nor its rules can be read.
    Unknown,
}

/// What answers at the hosts of the server from which this cluster has taken over?
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct FormerServerQuestion {
    /// The content of its Secret.
    pub access: ServerAccess,
    /// Its system identifier. A major upgrade gives the cluster another one.
    pub system_id: String,
}

/// One host of the former server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct FormerHost {
    /// Its name and its port.
    pub host: String,
    /// What it has answered.
    pub answer: HostAnswer,
}

/// What answers at a host, the most pressing answer first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum HostAnswer {
    /// A primary of the same database, which is not the instance that asks.
    Primary,
    /// A server that does not admit the login, for this reason.
    Refused(String),
    /// A server of the same database that is in recovery.
    Replica,
    /// The instance that asks.
    Own,
    /// A server with another system identifier.
    OtherDatabase,
    /// No PostgreSQL, or one that is starting or stopping.
    Silent,
}

/// What the source needs to follow the promoted cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct FailbackNeeds {
    /// Each setting that the source must raise, with its present and its needed value.
    pub low_settings: BTreeMap<String, (u64, u64)>,
    /// The role of `spec.outsideReplica`, if it can't log in as a replica with a SCRAM password.
    pub unfit_role: Option<String>,
}

/// The replica of `spec.outsideReplica`, as the primary sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum OutsideReplicaReport {
    /// No replica streams with that login.
    Absent,
    /// It streams.
    Connected {
        /// None for a client that only stores WAL, such as `pg_receivewal`.
        replayed: Option<Lsn>,
        /// The end of the primary's WAL.
        wal_end: Lsn,
        /// See [`crate::cluster::standby::outside_replica`].
        is_stalled: bool,
    },
}

impl OutsideReplicaReport {
    /// Without the positions, which change with every write.
    #[must_use]
    pub(super) fn coarse(self) -> Self {
        match self {
            Self::Absent => self,
            Self::Connected { replayed, is_stalled, .. } => {
                Self::Connected { replayed: replayed.map(|_| Lsn::ZERO), wal_end: Lsn::ZERO, is_stalled }
            }
        }
    }
}
