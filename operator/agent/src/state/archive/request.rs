//! What archive_command, restore_command and the plugin ask the agent over its socket, one line of JSON each, and its answers.

use serde::{Deserialize, Serialize};

/// What a client asks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Request {
    /// Archive a file of pg_wal.
    Archive {
        /// Its path, relative to PGDATA (`%p`).
        path: String,
        /// Its name (`%f`).
        name: String,
    },
    /// Fetch a file of the archive.
    Restore {
        /// Its name (`%f`).
        name: String,
        /// Where to put it (`%p`): relative to PGDATA, or absolute where pg_rewind asks.
        path: String,
    },
    /// The source of this standby is about to archive WAL that somebody waits for.
    ExpectWal,
}

/// What the agent answers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Answer {
    Done,
    /// The archive surely has no such file.
    Absent,
    /// It is not known, or did not work; try again later.
    Failed(String),
}
