//! What the status says of logical replication slots.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A logical replication slot. A replica is in neither of the two lists while it is not known whether it has a copy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LogicalSlotStatus {
    /// The slot's name.
    pub name: String,
    /// The last term in which the primary had the slot.
    pub term: u64,
    /// The replicas that have a usable copy. The slot survives if one of them becomes the primary.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub copied_to: Vec<String>,
    /// The replicas that have no usable copy. The slot is lost if one of them becomes the primary.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing_on: Vec<String>,
    /// True if the primary no longer has the slot, or PostgreSQL has invalidated it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lost: bool,
    /// When a slot of this name was last lost, RFC 3339. It stays for a day, also if the consumer has created the slot again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub lost_at: Option<String>,
    /// Why the slot is lost or at risk, and what helps.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
}
