//! Who may log in, and to which databases: the same block in `PostgresCluster.spec.roles` and in a `PostgresRole`.

use std::collections::BTreeMap;

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{postgres_cluster::LocaleProvider, shared::LocalReference};

/// A role, its password and its databases. A right that you remove from it is revoked. Rights that were granted by hand stay.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct RoleDefinition {
    /// A Secret whose key `password` has the password, not a hash. It may be created later. A change takes effect
    /// within a minute. Default: pgherd generates a password.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password_secret_ref: Option<LocalReference>,
    /// Who keeps the password in PostgreSQL. Default: `Managed`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password_policy: Option<PasswordPolicy>,
    /// The role's databases. A missing database is created, with this role as its owner. Removing an entry revokes what its
    /// `access` has granted. It drops nothing, and an owner keeps its database.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 50), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["name"]))]
    pub databases: Option<Vec<RoleDatabase>>,
    /// Whether it may log in. Default: true for a new role. Removing `true` locks only a role that was locked by hand before.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub login: Option<bool>,
    /// Roles that this role is a member of. Removing one ends that membership. Memberships that were granted by hand stay.
    #[x_kube(validation = Rule::new("self.all(r, !r.contains('\\n') && !r.contains('\\r'))").message("inRoles must be names without line breaks"))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 50), inner(length(min = 1, max = 63)))]
    pub in_roles: Option<Vec<String>>,
    /// The most connections that the role may have at a time. -1 means no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = -1, max = 262_143))]
    pub connection_limit: Option<i32>,
    /// When the password expires, in RFC 3339, or `infinity` for never.
    #[x_kube(validation = Rule::new("self == 'infinity' || self.matches('^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}([.][0-9]+)?(Z|[+-][0-9]{2}:[0-9]{2})$')").message("validUntil must be RFC 3339 with a zone, such as 2027-01-01T00:00:00Z, or infinity"))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub valid_until: Option<String>,
    /// Where the role's connection Secrets lead, and which further keys they have. With this field, or with a relay, they also get the key
    /// `direct-uri`, which leads through neither a pooler nor the relay.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret: Option<RoleSecret>,
}

/// The content of a role's connection Secrets.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RoleSecret {
    /// Where the keys lead.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub via: Option<SecretRoute>,
    /// Further keys, such as `DATABASE_URL: "{uri}&connect_timeout=5"`. A placeholder names another key of the Secret.
    /// `{username-escaped}`, `{password-escaped}` and `{dbname-escaped}` are escaped for a URI, and `{{` is a literal brace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("maxProperties" = 50))]
    pub extra_keys: Option<BTreeMap<String, String>>,
}

/// Where the keys of a connection Secret lead. `Primary`: directly to the instances. `Pooler`: to `spec.pooler`, and the keys for readers to
/// `spec.replicaPooler`, as soon as that pooler is ready. Default: to the instances. With `spec.relay`, the keys for writers lead
/// through the relay, except with `Primary`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum SecretRoute {
    /// To the Services of the instances.
    Primary,
    /// To the Services of the poolers.
    Pooler,
}

/// Who controls the password. `Managed`: pgherd replaces any password that is not the Secret's, within ten minutes and
/// on each new primary. `External`: another tool, such as Vault, rotates it in PostgreSQL. pgherd then sets the
/// Secret's password only while the role has none, and does not update the Secret. Default: `Managed`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum PasswordPolicy {
    /// The Secret's password holds.
    #[default]
    Managed,
    /// The password in PostgreSQL holds.
    External,
}

/// A role of a cluster, with what only somebody who may edit the cluster can give.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("!self.name.startsWith('pg_') && self.name != 'pgherd_replication' && self.name != 'public' && self.name != 'none'").message("name must not be pgherd_replication, public, none or begin with pg_: these names are reserved"))]
#[x_kube(validation = Rule::new("self.name != 'postgres' || has(self.passwordSecretRef)").message("the role postgres needs passwordSecretRef: with it the superuser may log in over TLS"))]
#[x_kube(validation = Rule::new("!has(self.secret) || !has(self.login) || self.login").message("secret needs a role that can log in: remove secret, or login: false"))]
#[x_kube(validation = Rule::new("!has(self.secret) || !has(self.secret.via) || self.secret.via != 'Pooler' || !(self.name == 'postgres' || (has(self.superuser) && self.superuser) || (has(self.replication) && self.replication))").message("the pooler admits no superuser and no role with replication: remove secret.via"))]
pub struct ClusterRole {
    /// The role's name in PostgreSQL. `postgres` lets the superuser log in over the network, by the password of `passwordSecretRef`.
    #[x_kube(validation = Rule::new("!self.contains('\\n') && !self.contains('\\r') && !self.contains('\\t')").message("name must not have line breaks or tabs"))]
    #[schemars(length(min = 1, max = 63))]
    pub name: String,
    /// What a PostgresRole can say as well.
    #[serde(flatten)]
    pub definition: RoleDefinition,
    /// Whether it is a superuser. Removing `true` revokes that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub superuser: Option<bool>,
    /// Whether it may create databases. Removing `true` revokes that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub createdb: Option<bool>,
    /// Whether it may create roles. Removing `true` revokes that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub createrole: Option<bool>,
    /// Whether the role may open replication connections, as tools for change data capture do. Removing `true` revokes that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replication: Option<bool>,
    /// Whether the role bypasses row-level security. Removing `true` revokes that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bypassrls: Option<bool>,
}

/// A database that a role works in.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("!has(self.access) || self.access == 'Owner' || !(has(self.extensions) || has(self.schemas) || has(self.connectionLimit) || has(self.encoding) || has(self.locale) || has(self.localeProvider))").message("extensions, schemas, connectionLimit, encoding and locale need access Owner: set them at the role that owns the database"))]
pub struct RoleDatabase {
    /// The database's name.
    #[x_kube(validation = Rule::new("!(self in ['postgres','template0','template1']) && !self.contains('\\n') && !self.contains('\\r') && !self.contains('\\t')").message("name must be a database of your own, without line breaks or tabs: not postgres, template0 or template1"))]
    #[schemars(length(min = 1, max = 63))]
    pub name: String,
    /// Default: `Owner`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub access: Option<DatabaseAccess>,
    /// Extensions to create in the database, along with those that they depend on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 50), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["name"]))]
    pub extensions: Option<Vec<Extension>>,
    /// Schemas that are created in it, and belong to the role.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 50), inner(length(min = 1, max = 63)))]
    pub schemas: Option<Vec<String>>,
    /// The most connections that the database accepts at a time. -1 means no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = -1, max = 262_143))]
    pub connection_limit: Option<i32>,
    /// Encoding of a new database. Default: the cluster's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub encoding: Option<String>,
    /// Who knows the rules of `locale`. Default: the cluster's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub locale_provider: Option<LocaleProvider>,
    /// Locale of a new database. Default: the cluster's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub locale: Option<String>,
}

/// What the role may do in the database. `Owner`: it owns the database. `Connect`: it can connect to another role's database
/// and gets a Secret for it, but no rights on its tables. `ReadOnly`: it can also read all tables of that
/// database, including those that the owner creates later. `ReadWrite`: it can also change their rows. On tables
/// of extensions and privileged roles, it gets no more rights than the database's owner has. Default: `Owner`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum DatabaseAccess {
    /// The database belongs to it.
    #[default]
    Owner,
    /// It connects.
    Connect,
    /// It reads.
    ReadOnly,
    /// It reads and changes rows.
    ReadWrite,
}

/// An extension of a database.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Extension {
    /// Its name, as in `CREATE EXTENSION`. The image must have it.
    #[schemars(length(min = 1, max = 63))]
    pub name: String,
    /// The schema for the extension's objects. Default: the extension's own choice, usually `public`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub schema: Option<String>,
    /// The version to install or update to. Default: a new extension gets the image's default version, and an installed
    /// one keeps its version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub version: Option<String>,
}
