//! The register's form in its Lease, which agents and the operator both read and write.
//!
//! A register that is damaged in any part is an error for everybody, and is never overwritten: the operator decides nothing on it, and
//! the primary can't renew and stops.

use std::error::Error;

use jiff::Timestamp;
use k8s_openapi::api::coordination::v1::Lease;
use pgherd_core::{
    cluster::{
        mark::MARK_ANNOTATION,
        register::{LSN_ANNOTATION, LSN_LIMIT_ANNOTATION, LeaseView, Position, REGISTER_ANNOTATION, Register},
    },
    postgres::lsn::{Lsn, ParseLsnError},
};

/// Why the register could not be read or written.
#[derive(Debug, thiserror::Error)]
pub enum RegisterError {
    /// Somebody else wrote first: read again.
    #[error("the register was changed by somebody else")]
    Conflict,
    /// There is no Lease.
    #[error("the Lease does not exist")]
    NotFound,
    /// The API server answered and refused; not an outage.
    #[error("the API server refused: {0}")]
    Refused(String),
    /// The pod's token is not valid.
    #[error("the API server does not accept this pod's token; its ServiceAccount may have been deleted")]
    Unauthorized,
    /// No answer in time, or none that means anything; whether a write took effect is unknown.
    #[error("the API server can't be reached: {0}")]
    Unreachable(#[source] Box<dyn Error + Send + Sync>),
    /// A Lease of this name exists, but it holds no register that can be understood. Somebody has to look at it.
    #[error(
        "the register in the Lease {lease} can't be read ({detail}): repair its annotation, or delete the Lease so that the register \
         is rebuilt from the instances"
    )]
    Malformed {
        /// Its name.
        lease: String,
        detail: String,
    },
    /// A register cannot be written as JSON.
    #[error("the register cannot be written as JSON")]
    Serialize(#[source] serde_json::Error),
}

impl From<kube::Error> for RegisterError {
    fn from(error: kube::Error) -> Self {
        match error {
            kube::Error::Api(status) => match status.code {
                // A webhook chooses its own code, which says nothing about the Lease or the pod's token.
                401 | 404 | 409 if status.message.contains("admission webhook ") => {
                    Self::Refused(status.message.clone())
                }
                409 => Self::Conflict,
                404 => Self::NotFound,
                401 => Self::Unauthorized,
                400..500 if status.code != 429 => Self::Refused(status.message.clone()),
                _ => Self::Unreachable(status.message.clone().into()),
            },
            other => Self::Unreachable(other.into()),
        }
    }
}

/// A register as it was read, with the Lease around it that a write has to replace.
#[derive(Clone, Debug)]
pub struct StoredRegister {
    /// The register, the Lease's version and the primary's last LSN.
    pub view: LeaseView,
    /// When the Lease was made, on the API server's clock.
    pub created_at: Option<Timestamp>,
    /// The Lease itself.
    pub lease: Lease,
}

impl StoredRegister {
    /// When the holder last renewed the Lease, on the holder's clock.
    #[must_use]
    pub fn renewed_at(&self) -> Option<Timestamp> {
        self.lease.spec.as_ref()?.renew_time.as_ref().map(|time| time.0)
    }
}

/// Reads the register out of a Lease.
///
/// # Errors
/// [`RegisterError::Malformed`] says what is missing or wrong.
pub fn parse_lease(lease: Lease) -> Result<StoredRegister, RegisterError> {
    let malformed =
        |detail: String| RegisterError::Malformed { lease: lease.metadata.name.clone().unwrap_or_default(), detail };
    let annotation = |key: &str| lease.metadata.annotations.as_ref().and_then(|map| map.get(key));
    let text = annotation(REGISTER_ANNOTATION)
        .ok_or_else(|| malformed(format!("it has no annotation {REGISTER_ANNOTATION}")))?;
    let register: Register = serde_json::from_str(text).map_err(|error| malformed(error.to_string()))?;
    if register.seal_term < register.term {
        return Err(malformed(format!("sealTerm {} is below term {}", register.seal_term, register.term)));
    }
    let lsn = |key: &str| {
        let parsed = annotation(key).map_or(Ok(Lsn::ZERO), |text| text.parse());
        parsed.map_err(|error: ParseLsnError| malformed(format!("{key}: {error}")))
    };
    let flushed = lsn(LSN_ANNOTATION)?;
    let mark = annotation(MARK_ANNOTATION).map(|text| serde_json::from_str(text)).transpose();
    let mark = mark.map_err(|error| malformed(format!("{MARK_ANNOTATION}: {error}")))?;
    let position = Position { flushed, limit: lsn(LSN_LIMIT_ANNOTATION)?.max(flushed), mark };
    let version = lease.metadata.resource_version.clone().filter(|version| !version.is_empty());
    let version = version.ok_or_else(|| malformed("it has no resourceVersion".to_owned()))?;
    let created_at = lease.metadata.creation_timestamp.as_ref().map(|time| time.0);
    Ok(StoredRegister { view: LeaseView { register, version, position }, created_at, lease })
}

/// Puts the register into the Lease's annotation; nothing else changes.
pub fn insert_register(lease: &mut Lease, register: &Register) -> Result<(), RegisterError> {
    let text = serde_json::to_string(register).map_err(RegisterError::Serialize)?;
    lease.metadata.annotations.get_or_insert_default().insert(REGISTER_ANNOTATION.to_owned(), text);
    Ok(())
}
