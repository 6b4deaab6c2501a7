//! Databases that come over from another server while it serves.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::MigrationPhase;
use crate::v1alpha1::shared::LocalReference;

/// Databases that are copied from another server while it serves, and that go on following it, or are followed by it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Migration {
    /// The server that the databases come from.
    pub from: MigrationSource,
    /// The databases to copy. Default: all except `postgres`.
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

/// Which server takes the writes, while the other one follows it. `Source`: the old server. `Here`: this cluster. A
/// change moves the writes after a short pause, and loses none. Default: `Source`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum WritesGo {
    /// The server that the databases come from.
    #[default]
    Source,
    /// This cluster.
    Here,
}

/// How far databases from another server have come.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MigrationStatus {
    /// `Pending`, `Refused` (nothing was changed, or it needs your help), `Copying`, `Following` (this cluster has all
    /// the data, and takes no writes), `Leading` (this cluster takes the writes), `Completed` (finished, with the
    /// writes here) or `Cancelled` (finished, with the writes on the old server; this cluster keeps a copy).
    pub phase: MigrationPhase,
    /// What the migration is waiting for, or what blocks it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// The migration has begun, but it can't go on until you correct what `message` names.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub failing: bool,
    /// The settings, rights and data that were not copied or are not the same here. Read this before you move the
    /// writes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub differences: Vec<String>,
    /// The PostgresCluster that databases came from, whose clients come here.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
    /// The Secret that says how the other server is reached.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub connection_secret: Option<String>,
}
