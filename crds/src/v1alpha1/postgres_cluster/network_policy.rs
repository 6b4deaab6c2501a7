//! Who may connect to a cluster's pods.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube::KubeSchema;
use serde::{Deserialize, Serialize};

/// The NetworkPolicy of the instances and the poolers.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("!has(self.enabled) || self.enabled || (!has(self.clients) && !has(self.metricsClients))")
    .message("clients and metricsClients have no effect with enabled: false: remove them, or remove enabled"))]
pub struct NetworkPolicySettings {
    /// If false, pgherd deletes its NetworkPolicy, and only your own policies apply. Default: true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub enabled: Option<bool>,
    /// Who may connect to PostgreSQL and to the poolers, besides the cluster's own pods and backup Jobs. An empty list admits
    /// no client. Default: everybody, but nobody if another NetworkPolicy has restricted the pods since the cluster was new.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 50))]
    pub clients: Option<Vec<NetworkClient>>,
    /// Who may read the metrics that `monitoring` turns on. An empty list admits nobody. Default: as for `clients`, everybody
    /// unless another NetworkPolicy has restricted the pods since the cluster was new.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 50))]
    pub metrics_clients: Option<Vec<NetworkClient>>,
}

/// Pods or addresses, written like an entry of `from` in a NetworkPolicy.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("has(self.ipBlock) != (has(self.podSelector) || has(self.namespaceSelector))")
    .message("set either ipBlock, or one or both of podSelector and namespaceSelector"))]
pub struct NetworkClient {
    /// Selects pods by `matchLabels` or `matchExpressions`. Default: all pods of the selected namespaces.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pod_selector: Option<LabelSelector>,
    /// Selects namespaces by `matchLabels` or `matchExpressions`. Default: the cluster's namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespace_selector: Option<LabelSelector>,
    /// The addresses of clients outside Kubernetes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ip_block: Option<AddressBlock>,
}

/// A range of IP addresses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[x_kube(validation = Rule::new("isCIDR(self.cidr) && (!has(self.except) || self.except.all(range, isCIDR(range)))")
    .message("cidr and except must be CIDRs such as 203.0.113.0/24"))]
pub struct AddressBlock {
    /// The range, such as 203.0.113.0/24.
    #[schemars(length(max = 60))]
    pub cidr: String,
    /// Smaller ranges inside it that are not admitted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 20), inner(length(max = 60)))]
    pub except: Option<Vec<String>>,
}
