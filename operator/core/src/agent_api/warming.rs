//! How an instance reads the pages of the primary's buffers into its own cache.

use serde::{Deserialize, Serialize};

/// How far an instance is with warming its cache.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Warming {
    /// It would begin after `POST /v1/warm`.
    Idle,
    /// It reads.
    Reading {
        /// How much of the work is done.
        percent: u8,
    },
    /// It was asked a moment ago, and has done what it could. That includes a failure.
    Done,
}

/// `POST /v1/buffered-pages`, from a replica to the primary. The answer is empty unless the primary has another list than the replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PagesRequest {
    /// The CRC-32C of the list that the replica has.
    pub known: u32,
    /// A switchover waits for the list.
    pub is_urgent: bool,
}
