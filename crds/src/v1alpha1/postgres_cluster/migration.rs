//! Databases that come over from another server while it serves.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::v1alpha1::shared::LocalReference;

/// Databases that are copied from another server while it serves, and that go on following it, or are followed by it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Migration {
    /// The other server.
    pub from: MigrationSource,
    /// The databases. Default: all but `postgres`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 50), inner(length(min = 1, max = 63)))]
    pub databases: Option<Vec<String>>,
    /// Which server takes writes; the other one follows. Default: `Source`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub writes: Option<WritesGo>,
}

/// The server that databases come from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("has(self.clusterRef) != has(self.connectionSecretRef)").message("give exactly one of clusterRef and connectionSecretRef"))]
pub struct MigrationSource {
    /// A PostgresCluster in this namespace. Once writes go to this cluster, the Services of that one lead here as well.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_ref: Option<LocalReference>,
    /// Secret with `uri`, the connection string of a superuser, and `ca.crt`, the CA of the server's certificate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub connection_secret_ref: Option<LocalReference>,
}

/// Which of two servers takes writes. `Source`: the other one. `Here`: this cluster. A change moves them within a moment, without losing any.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum WritesGo {
    /// The other server.
    #[default]
    Source,
    /// This cluster.
    Here,
}

/// How far databases from another server have come.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MigrationStatus {
    /// `Pending`, `Refused` (nothing was changed, or it waits for somebody), `Copying`, `Following` (this cluster has all and takes no writes), `Leading` (writes
    /// come here), `Completed` (accepted: writes go on here, and the other server follows no more), or `Cancelled` (writes go on there, and this cluster keeps
    /// a copy).
    pub phase: String,
    /// What is waited for, or what is in the way.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// What applications would find different here: settings, rights and data that did not come along. Read it before the writes move.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub differences: Vec<String>,
    /// The PostgresCluster that databases came from, whose clients come here.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
    /// The Secret that says how the other server is reached.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub connection_secret: Option<String>,
}
