//! Settings with which a cluster meets the rules of its Kubernetes: for evictions, for Jobs, and for users and groups.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Toleration;
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Which evictions are held back. `Primary`: the primary is evicted only after a switchover, and the replicas one at a
/// time. `Replicas`: one instance at a time is evicted, and evicting the primary causes a failover. `None`: the
/// instances have no budget. While a volume claim with the only copy of the data is being deleted, no instance is
/// evicted in any mode. Default: `Primary`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum DisruptionBudget {
    /// The primary is evicted only after a switchover.
    #[default]
    Primary,
    /// One instance at a time is evicted, whatever its role is.
    Replicas,
    /// The instances have no budget.
    None,
}

/// Settings for the Jobs alone.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct JobSettings {
    /// Labels for the Jobs and their pods. They override those of `inheritedMetadata`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("maxProperties" = 50))]
    pub labels: Option<BTreeMap<String, String>>,
    /// Annotations for the Jobs and their pods. They override those of `inheritedMetadata`, and pgherd's two hints for
    /// autoscalers, `cluster-autoscaler.kubernetes.io/safe-to-evict` and `karpenter.sh/do-not-disrupt`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("maxProperties" = 50))]
    pub annotations: Option<BTreeMap<String, String>>,
    /// Node labels that the Jobs need, or `{}` for any node. Default: the cluster's `nodeSelector` and `nodeAffinity`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("maxProperties" = 50))]
    pub node_selector: Option<BTreeMap<String, String>>,
    /// Taints that the Jobs tolerate. Default: the cluster's `tolerations`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 50))]
    pub tolerations: Option<Vec<Toleration>>,
}

/// The user and the group of the pods.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct RunAs {
    /// The user's ID. PostgreSQL does not run as root.
    #[schemars(range(min = 1, max = 2_147_483_647))]
    pub user: u32,
    /// The group's ID, which also owns the volumes. Default: the same number as `user`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 2_147_483_647))]
    pub group: Option<u32>,
}
