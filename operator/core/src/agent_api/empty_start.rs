//! What an agent reports when it does not make the empty database of a new cluster.

use serde::{Deserialize, Serialize};

/// Why a new cluster does not start empty.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "camelCase")]
pub enum EmptyStartRefusal {
    /// The object store has backups under the cluster's name.
    #[error(transparent)]
    BackupsFound(FoundBackups),
    /// The object store has failed with this error.
    #[error("it is not known whether the object store has backups under this cluster's name: {0}")]
    StoreFails(String),
}

/// The newest database that has backups under a cluster's name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "camelCase")]
#[error(
    "the object store has backups under this cluster's name{}",
    last_backup.as_ref().map(|time| format!(", the newest of {time}")).unwrap_or_default()
)]
pub struct FoundBackups {
    /// Its system identifier.
    pub system_id: String,
    /// When its newest backup ended, RFC 3339. None if no record of a backup can be read.
    pub last_backup: Option<String>,
    /// Its major version, if the instance runs another one.
    pub other_version: Option<u32>,
}
