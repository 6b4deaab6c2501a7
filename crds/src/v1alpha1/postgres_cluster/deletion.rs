//! What a deleted cluster leaves.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// What happens when the cluster is deleted. `Retain` (default): the volumes and Secrets stay, and a new cluster of
/// this name uses them again. `Delete`: they are deleted too. `Forbid`: the chart's admission policy refuses the
/// deletion; without that policy, this means `Retain`. Backups always stay.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum ClusterDeletionPolicy {
    /// They stay, and a new cluster of that name takes them up.
    #[default]
    Retain,
    /// They go.
    Delete,
    /// The deletion is refused.
    Forbid,
}

impl ClusterDeletionPolicy {
    /// What holds where nothing is said.
    #[must_use]
    pub fn is_retain(&self) -> bool {
        *self == Self::Retain
    }
}
