//! What a cluster's pods carry besides PostgreSQL.

use std::collections::BTreeMap;

use kube::KubeSchema;
use serde::{Deserialize, Serialize};

use crate::v1alpha1::shared::{KeyReference, LocalReference};

/// Labels for the objects that pgherd makes, and annotations for its pods, Jobs, Services, volume claims and Secrets. Labels of pgherd's
/// own can't be changed by them. Running pods, volume claims, Secrets and the Lease keep what they were made with.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct InheritedMetadata {
    /// Labels, such as `team: shop`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("maxProperties" = 50))]
    pub labels: Option<BTreeMap<String, String>>,
    /// Annotations, such as `sidecar.istio.io/inject: "false"`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("maxProperties" = 50))]
    pub annotations: Option<BTreeMap<String, String>>,
}

/// The ServiceAccounts that the instances and the backup Jobs run under.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("!has(self.name) || !has(self.annotations)")
    .message("pgherd does not change a ServiceAccount that name refers to: remove annotations, and annotate that account yourself"))]
pub struct ServiceAccounts {
    /// An existing ServiceAccount for the instances and all Jobs, for example one that a cloud already trusts. pgherd gives it the rights
    /// that the pods need. Default: pgherd creates `<cluster>-instance` and `<cluster>-backup`.
    #[x_kube(validation = Rule::new("self.matches('^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$')").message("name must be the name of a ServiceAccount"))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub name: Option<String>,
    /// Annotations that give the pods a cloud role for the object store, such as `eks.amazonaws.com/role-arn`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("maxProperties" = 50))]
    pub annotations: Option<BTreeMap<String, String>>,
}

/// An environment variable of PostgreSQL's container.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("[has(self.value), has(self.secretKeyRef), has(self.configMapKeyRef)].exists_one(given, given)")
    .message("set exactly one of value, secretKeyRef and configMapKeyRef"))]
pub struct EnvVariable {
    /// The variable's name. Names that begin with POD_, PG or AWS_ are reserved for pgherd.
    #[x_kube(validation = Rule::new("self.matches('^[A-Za-z_][A-Za-z0-9_]*$') && !self.matches('^(POD_|PG|AWS_)')").message("name must have letters, digits and '_', and not begin with POD_, PG or AWS_, which pgherd sets"))]
    #[schemars(length(min = 1, max = 100))]
    pub name: String,
    /// Its value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 10000))]
    pub value: Option<String>,
    /// The key of a Secret that holds the value. An instance reads it when it starts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret_key_ref: Option<KeyReference>,
    /// The key of a ConfigMap that holds the value. An instance reads it when it starts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub config_map_key_ref: Option<KeyReference>,
}

/// A folder in PostgreSQL's container, with one file for each key of a Secret or a ConfigMap.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("has(self.secretRef) != has(self.configMapRef)").message("set exactly one of secretRef and configMapRef"))]
pub struct MountedFiles {
    /// The files are in `/etc/pgherd/files/<name>`.
    #[x_kube(validation = Rule::new("self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')").message("name must have small letters, digits and '-'"))]
    #[schemars(length(min = 1, max = 40))]
    pub name: String,
    /// The Secret with the files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret_ref: Option<LocalReference>,
    /// The ConfigMap with the files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub config_map_ref: Option<LocalReference>,
    /// PostgreSQL may run the files as programs. Default: false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub executable: Option<bool>,
}
