//! PgBouncer between clients and the instances.

use std::collections::BTreeMap;

use k8s_openapi::{api::core::v1::ResourceRequirements, apimachinery::pkg::util::intstr::IntOrString};
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::v1alpha1::shared::LocalReference;

/// A Deployment of PgBouncer.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("!has(self.resetAfterTransaction) || (has(self.mode) && self.mode == 'Transaction')")
    .message("resetAfterTransaction needs mode: Transaction; in mode Session the pooler always resets when a client has gone"))]
pub struct Pooler {
    /// How many pods run. Default: 2.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 50))]
    pub instances: Option<u32>,
    /// When a client's connection to PostgreSQL is free for the next one. A new pooler needs PgBouncer 1.26.2 or later for `Transaction`,
    /// and otherwise runs in mode `Session`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mode: Option<PoolMode>,
    /// In mode `Transaction`: whether the session is reset before the next client gets it. With `false` short transactions are faster,
    /// but a client can see the settings, the role and the temporary tables of another client of the same role and database. Default: true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reset_after_transaction: Option<bool>,
    /// PgBouncer's settings, such as `default_pool_size`. You can't change its addresses, its authentication or its
    /// target. The status names a setting that PgBouncer refuses, and the pods keep its last accepted value.
    #[x_kube(validation = Rule::new("self.all(name, name.matches('^[a-z0-9_]+$'))")
        .message("parameters are PgBouncer's settings in small letters, such as default_pool_size"))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("maxProperties" = 100))]
    pub parameters: Option<BTreeMap<String, IntOrString>>,
    /// CPU and memory of each pod.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resources: Option<ResourceRequirements>,
    /// An image with PgBouncer 1.19 or later. Default: the one of the operator's chart.
    #[x_kube(validation = Rule::new("self.matches('^[A-Za-z0-9][A-Za-z0-9._/:@-]*$')").message("image must be an image reference without spaces"))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 500))]
    pub image: Option<String>,
    /// A Secret with the `tls.crt` and `tls.key` that the pooler presents to clients, for example from a public CA.
    /// Default: the certificate of the instances.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls_secret_ref: Option<LocalReference>,
}

/// When a client's connection to PostgreSQL is free for the next one. `Session`: once the client has gone; all that PostgreSQL offers works.
/// `Transaction`: at each transaction's end; what a session keeps, such as LISTEN or SET, is lost, and a planned switchover is a pause and no error. Default:
/// `Session`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum PoolMode {
    /// Once the client has gone.
    #[default]
    Session,
    /// At each transaction's end.
    Transaction,
}
