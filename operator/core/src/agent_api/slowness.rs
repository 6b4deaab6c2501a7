//! What an instance reports while its disk or its PostgreSQL is slow. [`crate::cluster::slowness`] decides what follows from it.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The part of an instance that is slow.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SlowPart {
    /// A volume has not completed the agent's test write.
    Disk,
    /// PostgreSQL has not answered the agent's query, or its new connection.
    Postgres,
    /// A primary that was started again has not finished its crash recovery in the time that it is given.
    Recovery,
}

impl fmt::Display for SlowPart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Disk => "its disk does not complete writes",
            Self::Postgres => "its PostgreSQL does not answer queries or new connections",
            Self::Recovery => "its crash recovery takes long",
        })
    }
}

/// An instance is slow, or was slow a moment ago. In the second case both times are 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Slowness {
    /// What is slow.
    pub part: SlowPart,
    /// For how many milliseconds that part has not responded.
    pub silent_ms: u64,
    /// For how many of those milliseconds no WAL was written either. While WAL is written, clients still commit. If only new
    /// connections get no answer, all of those milliseconds count.
    pub stalled_ms: u64,
}

impl Slowness {
    /// The report of an instance whose `part` has just begun to respond again.
    #[must_use]
    pub fn recovered(part: SlowPart) -> Self {
        Self { part, silent_ms: 0, stalled_ms: 0 }
    }
}
