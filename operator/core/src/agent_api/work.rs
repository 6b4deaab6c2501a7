//! What an instance reports while PostgreSQL does something that takes longer with a larger database.

use serde::{Deserialize, Serialize};

use crate::postgres::lsn::Lsn;

/// What PostgreSQL is doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum WorkKind {
    /// It replays WAL, and admits no session yet.
    Recovery,
    /// It was chosen as the primary, and ends its recovery.
    Promotion,
    /// It writes the checkpoint that prepares a planned stop, and serves meanwhile.
    Checkpoint,
    /// It stops cleanly.
    Stop,
}

/// How far that work is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Work {
    /// What it is.
    pub kind: WorkKind,
    /// A count that grows while the work advances. It begins at 0 with each start of PostgreSQL.
    pub advances: u64,
    /// For how many milliseconds the work has not advanced.
    pub idle_ms: u64,
    /// In a recovery or a promotion: the beginning of the WAL segment that is being replayed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replayed_lsn: Option<Lsn>,
    /// In a checkpoint or a stop: how many bytes the checkpointer has written for it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub written_bytes: Option<u64>,
}
