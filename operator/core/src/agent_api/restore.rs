//! Whether a cluster can be restored in place.

use serde::{Deserialize, Serialize};

use super::config::RecoveryTarget;
use crate::postgres::timeline::TimelineId;

/// `POST /v1/restore-check`: can the cluster be restored in place like this? Asked again and again until the answer is there.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RestoreQuestion {
    /// The backup; None for the newest one from before the target.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup_id: Option<String>,
    /// Where recovery stops.
    pub target: RecoveryTarget,
    /// Whose history recovery follows; None for the one that was being written at a target's time, or else the present one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeline: Option<TimelineId>,
    /// Always true. Without it, an agent of 0.12.0 never answers [`RestoreAnswer::LacksRoom`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub wants_shortage: bool,
}

/// The answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum RestoreAnswer {
    /// It is being looked at.
    Checking,
    /// The WAL is being read to find the target.
    Searching {
        /// The bytes of WAL that were read.
        done: u64,
        /// The bytes of WAL between the backup and the end of the archive. The search ends earlier if it finds the target.
        total: u64,
    },
    /// By this backup along this history: nothing is missing in the store, and there is room.
    Possible {
        /// The backup.
        backup_id: String,
        /// The history.
        timeline: TimelineId,
        /// Where the search found the target. With it, the restore need not search again while the cluster is down.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        stop: Option<RecoveryTarget>,
    },
    /// The volume is too small to keep the present data beside the restored data.
    LacksRoom {
        /// The bytes that it must be able to hold.
        total: u64,
    },
    /// Why it can't be done, and what would help.
    Refused(String),
}
