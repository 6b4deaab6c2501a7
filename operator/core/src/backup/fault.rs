//! The causes for which an object store fails. Agents report them, so their names never change.

use serde::{Deserialize, Serialize};

/// What a user is told about a bucket with versioning.
pub const OLD_VERSIONS: &str = "the bucket keeps deleted objects as old versions: no space is freed until a lifecycle rule for noncurrent versions removes them";

/// Why a request to an object store failed. Each cause has another cure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum StoreFault {
    /// The Secret with the credentials is missing or empty.
    NoSecret,
    /// The credentials are incomplete, or the store refuses them.
    Credentials,
    /// The pod gets no token for its own identity.
    NoIdentity,
    /// The bucket does not exist.
    NoBucket,
    /// The endpoint, the region or the CA file is unusable.
    Settings,
    /// The TLS handshake failed.
    Tls,
    /// The store does not answer.
    Unreachable,
    /// Any other answer of the store, and a cause that only a later version knows.
    #[serde(other)]
    Other,
}
