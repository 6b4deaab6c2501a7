//! Roles and databases as the operator wants them, and the statements that bring them about. Pure: the agent of the primary runs them.

pub mod databases;
pub mod record;
mod statements;
pub mod tenants;

use serde::{Deserialize, Serialize};

use super::quote::quote_literal;
use crate::agent_api::{METRICS_ROLE, POOLER_ROLE, REPLICATION_ROLE};

pub use statements::{
    render_database, render_database_settings, render_drop_owned, render_extension, render_membership, render_role,
    render_schema,
};

/// The bootstrap superuser. Over the network it is let in only where that is asked for.
pub const SUPERUSER: &str = "postgres";
/// The databases that PostgreSQL makes for itself.
const RESERVED_DATABASES: [&str; 3] = ["postgres", "template0", "template1"];

/// The superuser by which the two servers of a migration reach each other.
pub const MIGRATION_ROLE: &str = "pgherd_migration";
/// The login with which a hosted source follows this cluster after a migration. It is no superuser.
pub const FAILBACK_ROLE: &str = "pgherd_way_back";
/// The roles that pgherd makes for itself.
pub const OWN_ROLES: [&str; 5] = [METRICS_ROLE, MIGRATION_ROLE, POOLER_ROLE, REPLICATION_ROLE, FAILBACK_ROLE];

/// `POST /v1/roles`: what the primary is to have. Roles that are not named stay as they are.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct RolesRequest {
    /// The roles, in the order in which they are made.
    pub roles: Vec<WantedRole>,
    /// Roles that go, with the databases that they own.
    pub dropped: Vec<String>,
    /// `roles` are all of `spec.roles`. So the password of the application's role, and the members of pgherd's own roles, are checked too.
    pub is_whole_spec: bool,
    /// [`MIGRATION_ROLE`] is dropped, and nothing else is done.
    pub ends_migration: bool,
    /// No extension is created or updated, because an instance that could become the primary may lack its files.
    pub holds_extensions: bool,
    /// The namespace that asks, unless it is the cluster's. Such a request goes to [`tenants::PATH`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tenant: Option<String>,
    /// `spec.roleNamespaces`. Only the request for `spec.roles` has it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub admitted: Option<Vec<String>>,
    /// Roles and databases that are not created, because another namespace has declared them earlier.
    #[serde(skip_serializing_if = "tenants::Claims::is_empty")]
    pub claimed: tenants::Claims,
    /// Who declares `roles`. Without it, nothing is recorded, and so nothing is seen to leave a declaration.
    #[serde(rename = "witness", skip_serializing_if = "Option::is_none")]
    pub author: Option<record::RecordAuthor>,
}

/// The answer to [`RolesRequest`]: what could not be done, by the role's name. A role that is not named is as it should be.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct RolesReport {
    /// Role and reason.
    pub problems: Vec<RoleProblem>,
    /// Roles that had another password than the Secret's.
    pub replaced: Option<Vec<String>>,
    /// Rights that were taken back, in sentences.
    pub revoked: Vec<String>,
    /// Rights that have left a declaration and stay, in sentences.
    pub kept: Vec<String>,
}

/// Why a role is not as it should be.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RoleProblem {
    /// The role.
    pub role: String,
    /// What is wrong, for people.
    pub message: String,
    /// How much of the role is affected.
    #[serde(default)]
    pub lacks: Lack,
    /// The role belongs to another namespace.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_foreign: bool,
    /// The problem is that special rights have outlasted their declaration. This is the UID of the object that declared the role last.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_declarer: Option<String>,
}

impl RoleProblem {
    /// The message for a role's access to a database that nobody has created.
    #[must_use]
    pub fn describe_absent_database(name: &str) -> String {
        format!("the database \"{name}\" does not exist yet")
    }

    /// The database, if its absence is the problem. The message tells that, because an agent of 0.12.0 sends nothing else.
    #[must_use]
    pub fn find_absent_database(&self) -> Option<&str> {
        match &self.lacks {
            Lack::Database(name) if self.message == Self::describe_absent_database(name) => Some(name),
            _ => None,
        }
    }

    /// A problem of the role with this name.
    #[must_use]
    pub fn new(role: &str, lacks: Lack, message: impl Into<String>) -> Self {
        Self { role: role.to_owned(), message: message.into(), lacks, is_foreign: false, last_declarer: None }
    }

    /// The role has all that pgherd can give it.
    #[must_use]
    pub fn is_warning(&self) -> bool {
        self.lacks == Lack::Nothing
    }
}

/// What a role with a problem lacks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Lack {
    /// It may not exist, or have another password.
    #[default]
    Login,
    /// It has its password, but not this database.
    Database(String),
    /// It can connect, but lacks an extension, a schema, a membership or rights.
    Part,
    /// An extension waits because of [`RolesRequest::holds_extensions`].
    ExtensionFiles,
    /// All was done, but the result is probably not what was meant.
    Nothing,
}

/// A role. No `Debug`: it holds a password.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct WantedRole {
    /// Its name.
    pub name: String,
    /// Its password; none: it keeps the one that it has.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub password: Option<String>,
    /// The password for a role that has none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub first_password: Option<String>,
    /// Something else rotates its password.
    pub has_external_password: bool,
    /// What it may do.
    pub attributes: RoleAttributes,
    /// Roles that it is to be a member of.
    pub in_roles: Vec<String>,
    /// Its databases, but for those with [`Access::Connect`].
    pub databases: Vec<WantedDatabase>,
    /// Its databases with [`Access::Connect`]. Programs of 0.12.0 expect them apart from `databases`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub connects_to: Vec<WantedDatabase>,
    /// It was asked for by somebody who may not make superusers: it must be an ordinary role, and stay one.
    pub ordinary: bool,
}

impl WantedRole {
    /// All its databases.
    pub fn list_databases(&self) -> impl Iterator<Item = &WantedDatabase> {
        self.databases.iter().chain(&self.connects_to)
    }

    /// The role with the password of its Secret.
    #[must_use]
    pub fn with_password(self, password: String) -> Self {
        if self.has_external_password {
            Self { first_password: Some(password), ..self }
        } else {
            Self { password: Some(password), ..self }
        }
    }
}

/// Attributes of CREATE ROLE; none: it stays as it is.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[expect(missing_docs, reason = "each field is named after its keyword")]
pub struct RoleAttributes {
    pub login: Option<bool>,
    pub superuser: Option<bool>,
    pub createdb: Option<bool>,
    pub createrole: Option<bool>,
    pub replication: Option<bool>,
    pub bypassrls: Option<bool>,
    pub connection_limit: Option<i32>,
    pub valid_until: Option<String>,
}

/// A database that a role works in.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct WantedDatabase {
    /// Its name.
    pub name: String,
    /// Whose it is.
    pub access: Access,
    /// Extensions that it is to have.
    pub extensions: Vec<WantedExtension>,
    /// Schemas that are to be there.
    pub schemas: Vec<String>,
    /// How many connections it takes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub connection_limit: Option<i32>,
    /// The encoding, if the database has to be created.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub encoding: Option<String>,
    /// Of a new one: `libc`, `icu` or `builtin`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub locale_provider: Option<String>,
    /// The locale, if the database has to be created.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub locale: Option<String>,
}

/// What a role may do in a database.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Access {
    /// It is its own.
    #[default]
    Owner,
    /// It connects to another role's, and gets no rights inside.
    Connect,
    /// It reads another role's.
    ReadOnly,
    /// It changes rows in another role's.
    ReadWrite,
}

/// An extension of a database.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct WantedExtension {
    /// Its name.
    pub name: String,
    /// Where its objects go; none: to public, or where it wants them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub schema: Option<String>,
    /// The version that it is brought to; none: the image's for a new one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
}

/// Why no role can have this name; none: it can.
#[must_use]
pub fn why_reserved(name: &str) -> Option<&'static str> {
    if name.starts_with("pg_") {
        return Some("names that begin with pg_ are PostgreSQL's own");
    }
    match name {
        _ if name.starts_with(tenants::GROUP_PREFIX) => Some("such names are reserved for the groups of tenants"),
        "" => Some("a role needs a name"),
        "public" | "none" => Some("PostgreSQL keeps this name"),
        REPLICATION_ROLE => Some("replicas use this role"),
        POOLER_ROLE => Some("spec.pooler uses this role"),
        METRICS_ROLE => Some("queries of spec.monitoring run as this role"),
        _ => None,
    }
}

/// Why an ordinary role is refused that names one of pgherd's own, as itself or as a role to join.
#[must_use]
pub fn why_not_ordinary(role: &WantedRole) -> Option<String> {
    let own = role.in_roles.iter().chain([&role.name]).find(|name| OWN_ROLES.contains(&name.as_str()))?;
    Some(format!("the role \"{own}\" is pgherd's own: a PostgresRole can't have it as name or in inRoles"))
}

/// The superuser that every cluster has.
#[must_use]
pub fn is_superuser(name: &str) -> bool {
    name == SUPERUSER
}

/// A database that no role can be given.
#[must_use]
pub fn is_reserved_database(name: &str) -> bool {
    name.is_empty() || RESERVED_DATABASES.contains(&name)
}

/// The condition in SQL that `role`, an expression, has special rights or is a member of a role that has. The owner of the session's database is
/// always in `pg_database_owner`, which gives nothing.
#[must_use]
pub fn render_is_powerful(role: &str) -> String {
    format!(
        "EXISTS (SELECT FROM pg_roles power WHERE (power.rolsuper OR power.rolcreaterole OR power.rolcreatedb OR power.rolreplication \
         OR power.rolbypassrls OR power.rolname ~ '^pg_' AND power.rolname <> 'pg_database_owner' OR power.rolname IN ({})) \
         AND pg_has_role({role}, power.oid, 'MEMBER'))",
        OWN_ROLES.map(quote_literal).join(", ")
    )
}
