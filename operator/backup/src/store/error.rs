//! Errors of the object store, told apart so that a condition can name the cause.

use std::{error::Error, io, path::PathBuf};

use pgherd_core::backup::fault::StoreFault;

/// What the SDK reported.
pub type StoreSource = Box<dyn Error + Send + Sync>;

/// The codes with which S3 and Azure refuse to read an object in an archive class.
pub(super) const FROZEN: [&str; 3] = ["InvalidObjectState", "BlobArchived", "BlobBeingRehydrated"];
/// The codes with which stores refuse a write because a quota or their disks are full.
pub(super) const FULL: [&str; 6] =
    ["QuotaExceeded", "XMinioAdminBucketQuotaExceeded", "XMinioStorageFull", "InsufficientStorage", "507", STORAGE_CAP];
/// Backblaze B2 answers with `AccessDenied` when an account has reached one of its caps, and names the cap only in the message.
pub(super) const STORAGE_CAP: &str = "AccessDenied (storage cap)";
pub(super) const OTHER_CAP: &str = "AccessDenied (daily cap)";

/// Why the object store did not do what was asked.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// The endpoint, region or CA file is unusable.
    #[error("the object store's configuration is unusable: {0}")]
    Config(String),
    /// A credentials file is missing or unreadable.
    #[error("reading the credentials file {}", path.display())]
    CredentialsFile {
        path: PathBuf,
        /// The folder has no file at all, which is how a missing Secret is mounted.
        is_empty: bool,
        #[source]
        source: io::Error,
    },
    /// The pod is to have credentials of its own, and gets none.
    #[error("no credentials for the object store: {reason}")]
    NoCredentials {
        /// Why, and what helps.
        reason: String,
        /// Who gives them did not answer, or could not: a little later it may.
        passing: bool,
    },
    /// The store does not accept the credentials, or they lack a right.
    #[error("the object store refuses the credentials{} ({code}) for {what}{}", after(" in ", origin.as_deref()), after("; ", detail.as_deref()))]
    WrongCredentials {
        what: String,
        /// Where the credentials come from, if that is known.
        origin: Option<String>,
        /// The store's code, like `InvalidAccessKeyId`, `SignatureDoesNotMatch`, `AccessDenied`.
        code: String,
        /// The store's own words, which may name a missing right, and what to change.
        detail: Option<String>,
    },
    /// There is no such bucket.
    #[error(
        "the bucket \"{0}\" does not exist: create it, or correct the field bucket, which on Azure names the container"
    )]
    NoSuchBucket(String),
    /// Another process has aborted the upload, or the store has forgotten it.
    #[error("the upload of {0} was aborted")]
    Aborted(String),
    /// The object is not there where it must be.
    #[error("the object {0} does not exist")]
    NoSuchObject(String),
    /// The table in [`crate::layout`] forbids this deletion, so no request was sent.
    #[error("pgherd refuses to delete the object {0}, because this task may not delete objects of that kind")]
    Undeletable(String),
    /// No answer: name not resolved, connection refused, timeout.
    #[error("the object store at {endpoint} cannot be reached for {what}: {reason}")]
    Unreachable {
        endpoint: String,
        what: String,
        /// The innermost cause, in short.
        reason: String,
        /// What the SDK reported. It is not the error's source, because its own layers tell a reader nothing.
        details: StoreSource,
    },
    /// The TLS handshake failed: unknown CA, wrong name, expired.
    #[error("TLS with the object store at {endpoint} failed: {reason}")]
    Tls {
        endpoint: String,
        /// The innermost cause, in short.
        reason: String,
        /// What the SDK reported. It is not the error's source, because its own layers tell a reader nothing.
        details: StoreSource,
    },
    /// Anything else that the store answered.
    #[error("the object store answered {what} with {code}: {message}")]
    Other {
        what: String,
        /// The store's code or the HTTP status.
        code: String,
        /// The store's message.
        message: String,
        /// The store is overloaded, fails by itself, or got something else than was sent: the same request may be answered otherwise.
        passing: bool,
    },
    /// A listing is known to lack objects, so nothing may be concluded from it.
    #[error(
        "the object store's listing of {prefix} is incomplete: {problem}. Try again, and report this to the store's makers if it lasts"
    )]
    IncompleteListing { prefix: String, problem: String },
    /// An object has other bytes or another size than it must have.
    #[error("the object {key} is damaged: {problem}")]
    Damaged { key: String, problem: String },
}

fn after(separator: &str, text: Option<&str>) -> String {
    text.map(|text| format!("{separator}{text}")).unwrap_or_default()
}

impl StoreError {
    pub(super) fn listing_without_end(prefix: &str) -> Self {
        Self::IncompleteListing {
            prefix: prefix.to_owned(),
            problem: "a page is truncated, and leads to no further one".to_owned(),
        }
    }

    pub(crate) fn listing_without(prefix: &str, key: &str) -> Self {
        Self::IncompleteListing { prefix: prefix.to_owned(), problem: format!("it lacks {key}, which exists") }
    }

    /// The same request may succeed a little later, without anybody's doing.
    #[must_use]
    pub fn may_pass(&self) -> bool {
        matches!(
            self,
            Self::Unreachable { .. } | Self::Other { passing: true, .. } | Self::NoCredentials { passing: true, .. }
        )
    }

    /// A temporary token has run out. Whatever wrote it into the Secret renews it, and the next request reads the new one.
    #[must_use]
    pub fn is_expired(&self) -> bool {
        matches!(self, Self::WrongCredentials { code, .. } if code == "ExpiredToken")
    }

    /// The kind of cause, by which a status chooses its advice.
    #[must_use]
    pub fn fault(&self) -> StoreFault {
        match self {
            Self::CredentialsFile { is_empty: true, .. } => StoreFault::NoSecret,
            Self::CredentialsFile { .. } | Self::WrongCredentials { .. } => StoreFault::Credentials,
            Self::NoCredentials { .. } => StoreFault::NoIdentity,
            Self::NoSuchBucket(_) => StoreFault::NoBucket,
            Self::Config(_) => StoreFault::Settings,
            Self::Tls { .. } => StoreFault::Tls,
            Self::Unreachable { .. } => StoreFault::Unreachable,
            Self::Aborted(_)
            | Self::NoSuchObject(_)
            | Self::Undeletable(_)
            | Self::Other { .. }
            | Self::IncompleteListing { .. }
            | Self::Damaged { .. } => StoreFault::Other,
        }
    }

    /// The store has no room for what was to be written.
    #[must_use]
    pub fn is_full(&self) -> bool {
        matches!(self, Self::Other { code, .. } if FULL.contains(&code.as_str()))
    }

    /// The object can't be read until somebody restores it from an archive class.
    #[must_use]
    pub fn is_frozen(&self) -> bool {
        matches!(self, Self::Other { code, .. } if FROZEN.contains(&code.as_str()))
    }
}
