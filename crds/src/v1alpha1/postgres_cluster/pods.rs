//! What a cluster's pods carry besides PostgreSQL.

use std::collections::BTreeMap;

use kube::KubeSchema;
use serde::{Deserialize, Serialize};

/// Labels and annotations for what pgherd makes: pods, Jobs, Services, volume claims and connection Secrets. Labels of pgherd's own can't
/// be changed by them. Pods that run, volume claims and Secrets keep what they were made with.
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
pub struct ServiceAccounts {
    /// Annotations that give the pods a cloud role for the object store, such as `eks.amazonaws.com/role-arn`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("maxProperties" = 50))]
    pub annotations: Option<BTreeMap<String, String>>,
}

/// An environment variable of PostgreSQL's container.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct EnvVariable {
    /// The variable's name. Names that begin with POD_, PG or AWS_ are reserved for pgherd.
    #[x_kube(validation = Rule::new("self.matches('^[A-Za-z_][A-Za-z0-9_]*$') && !self.matches('^(POD_|PG|AWS_)')").message("name must have letters, digits and '_', and not begin with POD_, PG or AWS_, which pgherd sets"))]
    #[schemars(length(min = 1, max = 100))]
    pub name: String,
    /// Its value.
    #[schemars(length(max = 10000))]
    pub value: String,
}
