//! What an instance reports of a logical replication slot.

use serde::{Deserialize, Serialize};

/// Whether a logical slot can outlive a change of the primary.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SlotState {
    /// On a primary: it was created with `failover = true`, and the replicas copy it.
    Failover,
    /// The same, but the version of PostgreSQL or the parameters let no replica copy it.
    NotCopied,
    /// On a replica: a copy that survives a promotion.
    UsableCopy,
    /// On a replica: a copy that PostgreSQL drops at a promotion. It becomes usable when the consumer has advanced.
    PendingCopy,
    /// PostgreSQL has removed WAL or rows that the slot needs.
    Invalid,
    /// It exists only on this instance.
    #[serde(other)]
    Local,
}
