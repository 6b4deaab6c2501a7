//! Databases of another server that this cluster follows, or that follow this cluster.

use serde::{Deserialize, Serialize};

use crate::postgres::roles::WantedRole;

/// Where a [`MigrationRequest`] goes.
pub const MIGRATION_WITH_OPTIONS_PATH: &str = "/v2/migration";

/// What the primary is to bring about. Asked again and again. No `Debug`: it holds passwords.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MigrationRequest {
    /// The other server.
    pub source: ServerAccess,
    /// This cluster, as the other server reaches it.
    pub own: ServerAccess,
    /// Databases; none: all but `postgres`.
    #[serde(default)]
    pub databases: Vec<String>,
    /// What it is to come to.
    pub goal: MigrationGoal,
    /// The roles that are declared for this cluster, with the passwords of their `passwordSecretRef`. What they say wins over the other server.
    #[serde(default)]
    pub declared: Vec<WantedRole>,
    /// The spec chooses an encoding or a locale, so databases that exist here keep theirs.
    #[serde(default)]
    pub keeps_locale: bool,
    /// The further fields of `spec.migration`.
    #[serde(default)]
    pub options: MigrationOptions,
    /// The declared roles whose passwords pgherd has generated. No application of the source knows these passwords.
    #[serde(default)]
    pub generated_passwords: Vec<String>,
    /// The status shows a refusal. If its cause is gone, the agent says so before it begins long work.
    #[serde(default)]
    pub was_refused: bool,
    /// `sslmode=verify-ca` may skip the check of the source's name.
    #[serde(default)]
    pub allows_verify_ca: bool,
    /// The operator reads [`MigrationReport::blockers`] and [`MigrationPhase::Refused`]. One of 0.12.0 needs the commands in the message.
    #[serde(default)]
    pub reads_blockers: bool,
}

/// What the user has chosen in `spec.migration`, which describes each field.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct MigrationOptions {
    /// `rename.postgresDatabase`.
    pub postgres_database: Option<String>,
    /// `rename.postgresRole`.
    pub postgres_role: Option<String>,
    /// `leaveOut.schemas`.
    pub left_out_schemas: Vec<String>,
    /// `leaveOut.extensions`.
    pub left_out_extensions: Vec<String>,
    /// `leaveOut.logins`.
    pub left_out_logins: Vec<String>,
    /// `acceptedSuperusers`.
    pub accepted_superusers: Vec<String>,
    /// The host and the port of `wayBack`.
    #[serde(rename = "wayBack")]
    pub failback: Option<(String, u16)>,
    /// `leaveOut.rows`.
    pub left_out_rows: Vec<String>,
    /// `leaveOut.largeObjects`.
    pub left_out_large_objects: Vec<String>,
    /// `maxExtraPauseSeconds`.
    pub max_extra_pause_seconds: Option<u32>,
    /// `attempt`.
    pub attempt: u32,
    /// `force`.
    pub force: bool,
}

/// How a server is reached.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ServerAccess {
    /// `postgresql://user:password@host:port/database`; empty at the end of a migration from a cluster that was deleted.
    pub uri: String,
    /// The CA of its certificate, in PEM; none only where the URI says `sslmode=disable`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca: Option<String>,
}

/// Which server takes writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MigrationGoal {
    /// The other one; this one follows.
    Source,
    /// This one; the other one follows.
    Here,
    /// This one, and none follows any more.
    Apart,
}

/// How far it is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MigrationReport {
    /// Where both servers are.
    pub phase: MigrationPhase,
    /// What is waited for, or what is in the way; for people.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// The message names something that fails until a person corrects it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_failing: bool,
    /// What did not come along, for people; none where this call did not compare the servers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub differences: Option<Vec<String>>,
    /// None if this call did not look, so that what is known stays.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub watch: Option<MigrationWatch>,
    /// None if this call did not look, so that what is known stays.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outlook: Option<MigrationOutlook>,
    /// This call has performed the cutover, and both servers were closed for so long.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pause_milliseconds: Option<u32>,
    /// The last cutover was forced. This says what may be missing, for people.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub missing: Option<String>,
    /// The blockers with their commands. None if this call did not look, or if the agent is of 0.12.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub blockers: Option<Vec<MigrationBlocker>>,
}

/// Something that only the user can remove.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct MigrationBlocker {
    /// What it is and what helps, without any statement.
    pub message: String,
    /// The statements or the shell command of which the message speaks.
    pub commands: Vec<String>,
}

impl From<String> for MigrationBlocker {
    fn from(message: String) -> Self {
        Self { message, commands: Vec::new() }
    }
}

/// What the next cutover would meet. `status.migration` describes each field.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[expect(missing_docs, reason = "the fields are those of the status")]
pub struct MigrationOutlook {
    #[serde(rename = "obstacles")]
    pub blockers: Vec<String>,
    pub error: Option<String>,
    pub lag_bytes: Option<i64>,
    pub tables: Option<MigrationTables>,
    pub extra_pause_seconds: Option<u32>,
    #[serde(rename = "hasWayBack")]
    pub has_failback: Option<bool>,
}

/// How far the tables of all databases are.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct MigrationTables {
    /// The tables whose changes are replicated.
    pub total: u32,
    /// Those whose first copy has ended.
    pub copied: u32,
    /// Those that need no further comparison before the cutover.
    pub compared: u32,
}

impl MigrationReport {
    /// A report of a call that has not examined the servers.
    #[must_use]
    pub fn brief(phase: MigrationPhase, message: Option<String>) -> Self {
        Self {
            phase,
            message,
            is_failing: false,
            differences: None,
            watch: None,
            outlook: None,
            pause_milliseconds: None,
            missing: None,
            blockers: None,
        }
    }
}

/// What pgherd watches while a migration runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct MigrationWatch {
    /// What clients have written on the server that should only follow, for people.
    pub follower_writes: Option<String>,
    /// The WAL that a hosted source keeps for this cluster.
    pub source_wal_bytes: Option<i64>,
}

/// Where two servers are.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MigrationPhase {
    /// A database can't be copied until the user has removed the blockers.
    Refused,
    /// Not all is here yet.
    Copying,
    /// All is here, and what is written there follows.
    Following,
    /// This cluster takes the writes.
    Leading,
    /// Neither follows the other: writes go on here.
    Completed,
    /// Neither follows the other: writes go on there.
    Cancelled,
    /// Neither follows the other, and that was so before.
    Apart,
}
