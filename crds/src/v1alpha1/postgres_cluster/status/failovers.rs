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
    /// Why the old primary was replaced.
    pub reason: String,
    /// The term that the new primary began.
    pub term: u64,
    /// When it was decided, RFC 3339.
    pub at: String,
    /// The instances that could have become primary, and why each was chosen or not.
    pub candidates: Vec<FailoverCandidate>,
    /// The time from the first sign of the failure, or from the beginning of a clean stop, until the failover began, in milliseconds.
    pub detect_ms: i64,
    /// The time until enough replicas had stopped following the old primary, in milliseconds.
    pub seal_ms: i64,
    /// The time until the new primary took writes, in milliseconds.
    pub promote_ms: i64,
    /// The time until `<cluster>-rw` led to the new primary, in milliseconds.
    pub route_ms: i64,
    /// Without synchronous replicas: an estimate of how many bytes of the old primary's WAL the new one may lack. It
    /// assumes that the old primary wrote at twice its fastest pace of the last minute, from its last report until it
    /// was stopped. `divergentBytes` has the true figure once it is back. 0 means that nothing can be missing.
    pub possible_loss_bytes: i64,
    /// True if nobody can tell whether commits were lost, because the Lease was new or the object store did not answer.
    /// `possibleLossBytes` is then one page of WAL, and no estimate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub loss_unknown: Option<bool>,
    /// True if somebody forced the promotion although too few instances had answered. Commits that only the missing
    /// ones had may be lost.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub forced: Option<bool>,
    /// WAL of the old primary that never became part of the cluster's history, as it reported when it came back. It is 0 if a loss was
    /// possible, but that WAL had no commit.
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
    /// The first unlogged tables and sequences that the change of the primary has emptied. Absent if that is not known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub emptied: Option<Vec<String>>,
    /// True if `withoutWritesMs` is only a lower bound, because no operator saw the outage begin.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub without_writes_at_least: Option<bool>,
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
    /// Why the old primary was replaced.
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
    /// True if that is only a lower bound, as in `lastFailover`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub without_writes_at_least: Option<bool>,
    /// How much WAL may have been lost, as in `lastFailover`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub possible_loss_bytes: Option<i64>,
    /// True if nobody could tell whether commits were lost, as in `lastFailover`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub loss_unknown: Option<bool>,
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
    /// The pods that have not answered, among the old primary and the replicas that confirm commits.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing: Vec<String>,
}
