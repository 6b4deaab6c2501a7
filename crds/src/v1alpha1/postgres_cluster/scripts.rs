//! SQL that pgherd runs in a cluster.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::v1alpha1::shared::KeyReference;

/// A file of SQL statements. It runs on the primary, as one transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("has(self.secretKeyRef) != has(self.configMapKeyRef)").message("set exactly one of secretKeyRef and configMapKeyRef"))]
pub struct Script {
    /// The database remembers by this name that the script has run. A script with a new name runs again.
    #[x_kube(validation = Rule::new("self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')").message("name must have small letters, digits and '-'"))]
    #[schemars(length(min = 1, max = 40))]
    pub name: String,
    /// The database to run it in. Default: the first database that a role of `spec.roles` owns, or else `app`. Once the script was
    /// tried, it stays with that database.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub database: Option<String>,
    /// The role that the script logs in as. `postgres` is the superuser. Default: the role that owned the database when the script first
    /// ran.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub role: Option<String>,
    /// When it runs: `Once`, `OnChange` (again whenever its text changes), or `EachCopy` (in a cluster that is made with
    /// `bootstrap.recovery`, before any client can connect). Default: `Once`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub run: Option<ScriptRun>,
    /// The key of a ConfigMap that holds the SQL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub config_map_key_ref: Option<KeyReference>,
    /// The key of a Secret that holds the SQL. The status never shows any of its text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret_key_ref: Option<KeyReference>,
}

/// When a script runs: `Once`, `OnChange` (again whenever its text changes), or `EachCopy` (in a cluster that is made with
/// `bootstrap.recovery`, before any client can connect). Default: `Once`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum ScriptRun {
    /// Once in the life of the database.
    #[default]
    Once,
    /// Again whenever its text changes.
    OnChange,
    /// In each copy, before any client can connect.
    EachCopy,
}

/// Where a script runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ScriptStatus {
    /// The script's name.
    pub name: String,
    /// Its database. Only the script's own field `database` changes it.
    pub database: String,
}
