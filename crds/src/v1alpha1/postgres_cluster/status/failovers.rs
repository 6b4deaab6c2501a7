//! What the status says of changes of the primary.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The last failover, and how it was decided.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LastFailover {
    /// The old primary's pod.
    pub from: String,
    /// The new primary's pod.
    pub to: String,
    /// Why the old one was given up.
    pub reason: String,
    /// The term that the new primary began.
    pub term: u64,
    /// When it was decided, RFC 3339.
    pub at: String,
    /// Who stood, and what became of each.
    pub candidates: Vec<FailoverCandidate>,
    /// From the first sign to the suspicion, in milliseconds.
    pub detect_ms: i64,
    /// Until enough voters had sealed.
    pub seal_ms: i64,
    /// Until the new primary took writes.
    pub promote_ms: i64,
    /// Until `<cluster>-rw` led to it.
    pub route_ms: i64,
    /// While commits wait for nobody: about so much WAL of the old primary may be missing on the new one. An estimate of how far the
    /// old one could come after its last report before it was fenced, at twice its fastest pace of the last minute;
    /// `divergentBytes` tells the true figure once it is back. 0 only where nothing can be missing: a quorum proved it, or the old
    /// primary had stopped and the new one has all of it.
    pub possible_loss_bytes: i64,
    /// True: somebody forced the promotion although too few voters had answered; what those hold may be lost.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub forced: Option<bool>,
    /// WAL of the old primary that never became part of the cluster's history, as it reported when it came back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub divergent_bytes: Option<i64>,
    /// True for a switchover.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub planned: Option<bool>,
    /// What happened to the old primary's pod, where Kubernetes shows it: deleted, evicted, out of memory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
    /// From the last sign that commits worked until they worked again, in milliseconds. Absent until then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub without_writes_ms: Option<i64>,
}

/// A replica that stood for election.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct FailoverCandidate {
    /// The pod.
    pub pod: String,
    /// Its timeline.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeline: Option<u32>,
    /// What it had received, such as 0/3000060.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lsn: Option<String>,
    /// Why it was chosen or not.
    pub why: String,
}

/// An earlier change of the primary.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct EarlierFailover {
    /// The old primary's pod.
    pub from: String,
    /// The new primary's pod.
    pub to: String,
    /// Why the old one was given up.
    pub reason: String,
    /// When it was decided, RFC 3339.
    pub at: String,
    /// True for a switchover.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub planned: Option<bool>,
    /// What happened to the old primary's pod.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
    /// For how long no commit worked, in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub without_writes_ms: Option<i64>,
    /// How much WAL may have been lost, as in `lastFailover`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub possible_loss_bytes: Option<i64>,
    /// How much WAL the old primary had that never became part of the cluster's history.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub divergent_bytes: Option<i64>,
    /// True if a user forced the promotion.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub forced: Option<bool>,
}

/// A failover that is not decided yet.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ElectionStatus {
    /// The instances that have answered, the one furthest ahead first. One that still receives WAL has no `lsn`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub answered: Vec<FailoverCandidate>,
    /// The pods of the voters and of the old primary that have not.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing: Vec<String>,
}
