//! What a cluster's instances tell a Prometheus.

use kube::KubeSchema;
use serde::{Deserialize, Serialize};

use crate::v1alpha1::shared::KeyReference;

/// Metrics of PostgreSQL itself: every instance serves them over plain HTTP at `/metrics`, port 9187.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Monitoring {
    /// If true, pgherd creates a PodMonitor, by which the Prometheus Operator finds the instances. Default: false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pod_monitor: Option<bool>,
    /// Queries of your own, in the form of postgres_exporter's queries.yaml. They are run on each instance as a role that can read
    /// statistics and change nothing, for five seconds at most.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 20))]
    pub queries: Option<Vec<QueriesSource>>,
}

/// Where queries stand.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct QueriesSource {
    /// A key of a ConfigMap in this namespace.
    pub config_map_key_ref: KeyReference,
}
