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
    /// The databases to copy. Default: all except `postgres` and those of a hosted service itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 50), inner(length(min = 1, max = 63)))]
    pub databases: Option<Vec<String>>,
    /// Which server takes writes; the other one follows. Default: `Source`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub writes: Option<WritesGo>,
    /// Other names for the source's database `postgres` and role `postgres`, because this cluster has its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rename: Option<MigrationRename>,
    /// What stays behind.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leave_out: Option<MigrationLeaveOut>,
    /// Superusers whose sessions don't make the cutover wait, such as that of a monitoring agent. pgherd can't keep a
    /// superuser from writing to the former server, and such writes don't reach the other one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 50), inner(length(min = 1, max = 63)))]
    pub accepted_superusers: Option<Vec<String>>,
    /// Where the source reaches this cluster's primary, to follow it after the move. Without this, a source with a superuser's login
    /// uses the names of the pods, and the move from any other source is final.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub way_back: Option<MigrationWayBack>,
    /// By how many seconds the move may lengthen its pause, to copy large objects and the rows of unlogged tables and of extensions'
    /// tables. If they need longer, the writes stay where they are. Default: 10.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 86400))]
    pub max_extra_pause_seconds: Option<u32>,
    /// After a move has failed, pgherd does not close the databases again by itself. Raise this number to try again. Default: 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(max = 1_000_000))]
    pub attempt: Option<u32>,
    /// Performs the cutover although data may be missing, even if the source is gone. Such a cutover has no failback. It holds for one cutover,
    /// and for a further one only with a higher `attempt`. If it is set before the copy begins, it also needs a higher `attempt`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub force: Option<bool>,
}

/// Other names for what the source calls `postgres`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MigrationRename {
    /// Copies the source's database `postgres` into a database with this name. Default: it stays behind.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub postgres_database: Option<String>,
    /// Only for a login that is no superuser: the ordinary role that gets the objects and grants of the source's role `postgres`.
    /// Default: `former_postgres`, with a number if a server has that role already.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub postgres_role: Option<String>,
}

/// What a migration leaves behind.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MigrationLeaveOut {
    /// Schemas that are not copied from any database, with all that is in them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 50), inner(length(min = 1, max = 63)))]
    pub schemas: Option<Vec<String>>,
    /// Extensions that are not created here.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 50), inner(length(min = 1, max = 63)))]
    pub extensions: Option<Vec<String>>,
    /// Roles that need not work here as they do on the source. The cutover happens although such a role is in use, and could not log in
    /// with its present password, or would lose access to tables.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 100), inner(length(min = 1, max = 63)))]
    pub logins: Option<Vec<String>>,
    /// Tables and materialized views, as `schema.name`, whose rows need not be equal in any database. The rows of an unlogged table or
    /// of an extension's table then stay behind. Any other table is still replicated, but is not compared.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 500), inner(length(min = 3, max = 260)))]
    pub rows: Option<Vec<String>>,
    /// Databases whose large objects stay behind. No new object gets the number of an old one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 50), inner(length(min = 1, max = 63)))]
    pub large_objects: Option<Vec<String>>,
}

/// An address of this cluster's primary outside Kubernetes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MigrationWayBack {
    /// One host name or IP address, such as that of a load balancer.
    #[schemars(length(min = 1, max = 253), pattern(r"^[A-Za-z0-9._:-]+$"))]
    pub host: String,
    /// Default: 5432.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 65535))]
    pub port: Option<u16>,
}

/// The server that databases come from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("has(self.clusterRef) != has(self.connectionSecretRef)").message("give exactly one of clusterRef and connectionSecretRef"))]
pub struct MigrationSource {
    /// A PostgresCluster in this namespace. Once writes go to this cluster, the Services of that one lead here as well.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_ref: Option<LocalReference>,
    /// Secret with `uri`, the connection string of a superuser or of a login for pgherd alone, and `ca.crt`, the CA of the server's certificate.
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
    /// writes. It includes the `obstacles`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub differences: Vec<String>,
    /// The PostgresCluster that databases came from, whose clients come here.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
    /// The Secret that says how the other server is reached.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub connection_secret: Option<String>,
    /// The tables that clients have written on the server that should only follow. The other server lacks these writes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub former_server_writes: Option<String>,
    /// With a login that is no superuser: the WAL that the source keeps for this cluster, in bytes, and rounded down.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source_wal_bytes: Option<i64>,
    /// `sslmode=verify-ca` in the Secret has its usual meaning, so the server's name is not checked.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allows_verify_ca: bool,
    /// The generation of the spec that the last step has followed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// What blocks the first copy or the cutover until you act. In each entry, every line after the first is a command.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub obstacles: Vec<String>,
    /// Why the last move has failed, or why changes were lost. It does not pass by itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// The WAL that the following server has yet to apply, in bytes, and rounded down.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lag_bytes: Option<i64>,
    /// How far the copy and the comparison are.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tables: Option<MigrationTables>,
    /// By how many whole seconds the data that logical replication does not carry would lengthen the pause, as the last dry run has measured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub extra_pause_seconds: Option<u32>,
    /// Whether the writes can go back to the source after they have moved here.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub has_way_back: Option<bool>,
    /// `force` was set with this `attempt` before the copy began. It may be left from an earlier migration, so it has no effect.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ignored_force_attempt: Option<u32>,
    /// The last ten cutovers. The newest is the last one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub moves: Vec<MigrationMove>,
    /// When the phase became `Completed` or `Cancelled`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub ended_at: Option<String>,
}

/// How far the tables of all databases are.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MigrationTables {
    /// The tables whose changes are replicated.
    pub total: u32,
    /// Those whose first copy has ended.
    pub copied: u32,
    /// Those that need no further comparison before the cutover.
    pub compared: u32,
}

/// One cutover.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MigrationMove {
    /// When the operator learned of it.
    #[schemars(extend("format" = "date-time"))]
    pub at: String,
    /// The server that took the writes afterwards.
    pub to: WritesGo,
    /// How long both servers were closed, if that is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pause_milliseconds: Option<u32>,
    /// The move was forced, and this may be missing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub missing: Option<String>,
}
