//! `PostgresRole`: a role and its databases, for an application that is declared apart from the cluster it works on.

use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    role::RoleDefinition,
    shared::{Condition, LocalReference},
};

/// A role of a PostgresCluster, with its password and its databases. Anybody who may create one can reach the data of the
/// ordinary roles of the same namespace, but can't become a superuser.
#[allow(clippy::duplicated_attributes, reason = "each column has a type of its own")]
#[derive(CustomResource, Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[kube(
    group = "pgherd.dev",
    version = "v1alpha1",
    kind = "PostgresRole",
    plural = "postgresroles",
    shortname = "pgr",
    category = "pgherd",
    namespaced,
    status = "PostgresRoleStatus",
    derive = "PartialEq",
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.clusterRef.name"),
    printcolumn(name = "Role", type_ = "string", json_path = ".status.name"),
    printcolumn(name = "Ready", type_ = "string", json_path = ".status.conditions[?(@.type==\"Ready\")].status"),
    printcolumn(name = "Secret", type_ = "string", json_path = ".status.binding.name"),
    printcolumn(name = "Status", type_ = "string", json_path = ".status.conditions[?(@.type==\"Ready\")].reason"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("self.clusterRef == oldSelf.clusterRef && has(self.name) == has(oldSelf.name) && (!has(self.name) || self.name == oldSelf.name)").message("clusterRef and name cannot be changed: make another PostgresRole"))]
#[x_kube(validation = Rule::new("!has(self.secret) || !has(self.login) || self.login").message("secret needs a role that can log in: remove secret, or login: false"))]
pub struct PostgresRoleSpec {
    /// The cluster.
    pub cluster_ref: ClusterReference,
    /// The role's name in PostgreSQL. Default: the name of this object.
    #[x_kube(validation = Rule::new("!self.startsWith('pg_') && !(self in ['postgres','pgherd_replication','public','none']) && !self.contains('\\n') && !self.contains('\\r') && !self.contains('\\t')").message("name must be an ordinary role, without line breaks or tabs: not postgres, pgherd_replication, public, none, or one that begins with pg_"))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub name: Option<String>,
    /// The role.
    #[serde(flatten)]
    pub definition: RoleDefinition,
    /// What becomes of the role and its databases when this object is deleted. Default: `Retain`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deletion_policy: Option<RoleDeletionPolicy>,
}

/// A PostgresCluster in this or in another namespace.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClusterReference {
    /// The cluster's name.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
    /// The cluster's namespace. The cluster must list this object's namespace in `spec.roleNamespaces`. Default: this object's namespace.
    #[x_kube(validation = Rule::new("self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')").message("namespace must be the name of a namespace, with small letters, digits and '-'"))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub namespace: Option<String>,
}

impl PostgresRole {
    /// The namespace of its cluster.
    #[must_use]
    pub fn cluster_namespace(&self) -> &str {
        self.spec.cluster_ref.namespace.as_deref().or(self.metadata.namespace.as_deref()).unwrap_or_default()
    }

    /// Its own namespace, if that is not the cluster's.
    #[must_use]
    pub fn tenant(&self) -> Option<&str> {
        self.metadata.namespace.as_deref().filter(|own| *own != self.cluster_namespace())
    }
}

/// What happens to the role when this object is deleted. `Retain`: the role, its databases and its Secret stay.
/// `Delete`: the role is dropped, along with the databases that it owns and all their data. Default: `Retain`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum RoleDeletionPolicy {
    /// It stays.
    #[default]
    Retain,
    /// It is dropped, with the databases that it owns.
    Delete,
}

/// What became of a role.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PostgresRoleStatus {
    /// The generation of the spec that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// Conditions. `Ready`: role, password and databases are as the spec says.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["type"]))]
    pub conditions: Vec<Condition>,
    /// The role's name in PostgreSQL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The Secret with what its application needs to connect, where the Service Binding specification looks for it. A role with several databases has
    /// a Secret for each: `secrets` names them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub binding: Option<LocalReference>,
    /// The role's Secrets, one for each database.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub secrets: Vec<String>,
}
