//! What the status says about a move by streaming: who would be locked out, the failback, and the former server.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Clients of the source that the promoted cluster would refuse.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClientLockout {
    /// `Password`: the role is declared with another password than it has. `Tls`: the role has sessions without TLS, although the source
    /// offers it. `MaybeTls`: the source may have clients that can't use TLS, but pgherd has no proof.
    #[schemars(with = "String")]
    pub cause: LockoutCause,
    /// The role, if it is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
    /// What was found, and the remedy.
    pub message: String,
}

/// Why clients would be refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LockoutCause {
    /// The promotion replaces the role's password.
    Password,
    /// The client has turned TLS down.
    Tls,
    /// There may be clients that can't use TLS.
    MaybeTls,
    /// A cause of a later release.
    #[serde(other)]
    Other,
}

impl ClientLockout {
    /// It was seen, and is no mere suspicion.
    #[must_use]
    pub fn is_certain(&self) -> bool {
        self.cause != LockoutCause::MaybeTls
    }
}

/// Whether the source could follow this cluster after the promotion.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct WayBackStatus {
    /// No blocker was found. pgherd can't check whether the source reaches the cluster.
    pub ready: bool,
    /// What is missing, one sentence each. None of it blocks the promotion.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub obstacles: Vec<String>,
    /// The settings that the source must raise, because a replica replays nothing with less than its primary has.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub settings: Vec<SettingToRaise>,
}

/// A setting that is lower on the source than in this cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SettingToRaise {
    /// Its name, such as `max_wal_senders`.
    pub name: String,
    /// Its value on the source.
    pub source: i64,
    /// The lowest value that works.
    pub needed: i64,
}

/// What answers at the addresses of the former server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct FormerServerStatus {
    /// `TakesWrites`, `Replica`, `Gone` (no host answers), `Replaced` (this cluster or another database answers), or `Unknown` (the
    /// Secret is gone, or a host refuses the login).
    #[schemars(with = "String")]
    pub state: FormerServerState,
    /// The host that takes writes or is a replica, or why the state is unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
}

/// The states of [`FormerServerStatus`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FormerServerState {
    /// It is a primary beside this cluster's.
    TakesWrites,
    /// It is in recovery.
    Replica,
    /// No host answers.
    Gone,
    /// Its address leads to this cluster, or to another database.
    Replaced,
    /// It can't be asked.
    #[serde(other)]
    Unknown,
}

/// The replica of `spec.outsideReplica`, as the primary sees it. Of several replicas with that login, it is the one furthest behind.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct OutsideReplicaStatus {
    /// `NeverConnected`, `Streaming`, `Stalled` (it is connected, and has replayed nothing of its WAL for a minute) or `Disconnected`.
    #[schemars(with = "String")]
    pub state: OutsideReplicaState,
    /// The WAL position that it has replayed, such as 0/3000060. It can be half a minute old.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replay_lsn: Option<String>,
    /// The bytes of WAL that the primary has written and the replica has not replayed. It is absent while the replica is not connected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lag_bytes: Option<i64>,
    /// When the other fields last changed, RFC 3339. It is absent while the cluster is hibernated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub changed_at: Option<String>,
}

/// The states of [`OutsideReplicaStatus`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum OutsideReplicaState {
    /// It was not seen yet.
    NeverConnected,
    /// It receives WAL.
    Streaming,
    /// It is connected, but its replay stands still.
    Stalled,
    /// It was connected before.
    Disconnected,
    /// A state of a later release.
    #[serde(other)]
    Other,
}
