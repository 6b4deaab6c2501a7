//! Why a source server can't be followed, each with its remedy.

use std::io::ErrorKind;

use pgherd_backup::replication::{ConnectOptions, ReplicationError};
use pgherd_core::{
    agent_api::{Trouble, TroubleKind},
    postgres::lsn::Lsn,
};
use tokio_postgres::error::SqlState;

use super::name_host;
use crate::{base::causes::describe_chain, postgres::remote::AccessError};

const COPY_AGAIN: &str =
    "The instance keeps its data. To copy the source again, delete its PersistentVolumeClaims and then its pod";

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SourceError {
    #[error("the Secret of spec.bootstrap.recovery.from.connectionSecretRef can't be used: {0}")]
    Secret(String),
    #[error("{}", .0.iter().map(ToString::to_string).collect::<Vec<_>>().join("; "))]
    NoPrimary(Vec<SourceError>),
    #[error("{host} is unreachable ({error})")]
    Unreachable { host: String, error: String },
    #[error("{0} is a replica")]
    Replica(String),
    #[error("{host} can't be used ({error}). {remedy}")]
    Refused { host: String, error: String, remedy: String },
    #[error(
        "the source runs PostgreSQL {theirs}, but the image has {own}. Use the source's version in spec.version or spec.image. If you want \
         another version, or the source is older than 15, use spec.migration or a dump instead"
    )]
    Version { theirs: u32, own: u32 },
    #[error(
        "the source's synchronous_standby_names is '{0}', so this instance could acknowledge commits that a failover of the source would \
         lose. Name only the source's own replicas there"
    )]
    Synchronous(String),
    #[error(
        "the source has the system identifier {theirs}, but this instance has copied {own}. Correct the hosts in the Secret's uri"
    )]
    OtherDatabase { theirs: String, own: String },
    #[error(
        "this instance has replayed WAL up to {0}, and the source's present primary lacks some of it. {COPY_AGAIN}"
    )]
    Forked(Lsn),
    #[error(
        "the source has deleted the WAL at {0}, which this instance needs. Raise the source's wal_keep_size. {COPY_AGAIN}"
    )]
    WalDeleted(Lsn),
    #[error(
        "the source has created a tablespace in {0}, which stops the replay. Drop that tablespace on the source. {COPY_AGAIN}"
    )]
    Tablespace(String),
    #[error("its data has left the source's history by a promotion that was not completed. {COPY_AGAIN}")]
    Promoted,
    #[error("PostgreSQL's WAL receiver does not stream, although the source admits the agent: {0}")]
    Receiver(String),
}

impl From<AccessError> for SourceError {
    fn from(error: AccessError) -> Self {
        Self::Secret(match error {
            AccessError::NoAuthority => {
                "add the CA of the server's certificate under the key ca.crt, or sslmode=require to uri".to_owned()
            }
            error => describe_chain(&error),
        })
    }
}

impl SourceError {
    pub(crate) fn of_host(options: &ConnectOptions, error: &ReplicationError) -> Self {
        let (host, text) = (name_host(options), describe_chain(error));
        match find_remedy(options, error).filter(|_| !is_silence(error)) {
            Some(remedy) => Self::Refused { host, error: text, remedy },
            None => Self::Unreachable { host, error: text },
        }
    }

    pub(crate) fn kind(&self) -> TroubleKind {
        match self {
            Self::NoPrimary(errors) => errors.iter().map(Self::kind).min().unwrap_or(TroubleKind::ServerUnreachable),
            Self::Unreachable { .. } | Self::Replica(_) => TroubleKind::ServerUnreachable,
            Self::Forked(_) | Self::WalDeleted(_) | Self::Tablespace(_) | Self::Promoted => TroubleKind::CopyNeeded,
            _ => TroubleKind::ServerUnusable,
        }
    }

    pub(crate) fn to_trouble(&self) -> Trouble {
        Trouble { kind: self.kind(), message: self.to_string() }
    }

    /// A stream that runs must end. After other errors it goes on, because a server that stops still sends its last WAL.
    pub(crate) fn forbids_streaming(&self) -> bool {
        matches!(self, Self::Synchronous(_) | Self::Forked(_) | Self::WalDeleted(_))
    }
}

/// No PostgreSQL has answered. A proxy without a server closes the connection.
pub(super) fn is_silence(error: &ReplicationError) -> bool {
    match error {
        ReplicationError::Handshake { source, .. } | ReplicationError::Io(source) => {
            source.kind() != ErrorKind::InvalidData
        }
        error => matches!(
            error,
            ReplicationError::Connect { .. } | ReplicationError::Timeout { .. } | ReplicationError::UnexpectedEnd(_)
        ),
    }
}

/// None for an error that may pass by itself.
fn find_remedy(options: &ConnectOptions, error: &ReplicationError) -> Option<String> {
    let (user, kind) = (&options.user, if options.tls.is_some() { "hostssl" } else { "host" });
    let line = format!("the line \"{kind} replication {user} ADDRESS scram-sha-256\" in the source's pg_hba.conf");
    let has = |state: SqlState| error.code() == Some(state.code());
    Some(match error {
        ReplicationError::Tls(_) | ReplicationError::Handshake { .. } => {
            "Check ca.crt in the Secret. If the certificate lacks the host's name, add sslmode=verify-ca or sslmode=require to uri".to_owned()
        }
        ReplicationError::TlsRefused(_) => "Turn on ssl on the source, or add sslmode=disable to uri".to_owned(),
        ReplicationError::AuthenticationRefused(_) | ReplicationError::Unbound => format!("The role needs a SCRAM password, and {line}"),
        _ if has(SqlState::INVALID_PASSWORD) => "Correct the user or the password in the Secret's uri".to_owned(),
        _ if has(SqlState::INVALID_AUTHORIZATION_SPECIFICATION) => format!("The role needs LOGIN, and {line}"),
        _ if has(SqlState::INSUFFICIENT_PRIVILEGE) => format!("Give the role {user} the right REPLICATION"),
        _ if has(SqlState::TOO_MANY_CONNECTIONS) => "Raise the source's max_wal_senders: each instance needs two, and a copy one more".to_owned(),
        _ if has(SqlState::CONFIGURATION_LIMIT_EXCEEDED) => "Raise the source's max_replication_slots: each instance needs one, and a copy one more".to_owned(),
        // PgBouncer refuses the settings of a replication session in this way.
        _ if has(SqlState::PROTOCOL_VIOLATION) => "If that address is a pooler, name the server itself in uri".to_owned(),
        // The session asks for idle_session_timeout, which came with version 14.
        _ if has(SqlState::UNDEFINED_OBJECT) => "The source is older than PostgreSQL 15, so move it with a dump".to_owned(),
        _ => return None,
    })
}
