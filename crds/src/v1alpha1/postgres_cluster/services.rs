//! How clients reach a cluster from where its Services of type ClusterIP can't be reached.

use std::collections::BTreeMap;

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The three Services for clients.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Services {
    /// `NAME-rw`, which leads to the primary.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rw: Option<ServiceTemplate>,
    /// `NAME-ro`, which leads to replicas.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ro: Option<ServiceTemplate>,
    /// `NAME-r`, which leads to any instance.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub r: Option<ServiceTemplate>,
    /// A replica whose data is older than this, such as 30s, leaves `NAME-ro` and `NAME-r` until its lag has fallen to half of that.
    /// Sessions that are open stay. If all replicas are that far behind, `NAME-ro` refuses connections. Default: no limit.
    #[x_kube(validation = Rule::new("self.matches('^[1-9][0-9]{0,5}(s|m|h)$')").message("maxReplicaLag must be a duration of at least one second, such as 30s"))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 2, max = 7))]
    pub max_replica_lag: Option<String>,
}

/// What a Service has that pgherd does not decide. Fields mean what they mean in Kubernetes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("(has(self.type) && self.type == 'LoadBalancer') || (!has(self.loadBalancerClass) && !has(self.loadBalancerSourceRanges))")
    .message("loadBalancerClass and loadBalancerSourceRanges need type: LoadBalancer"))]
#[x_kube(validation = Rule::new("!has(self.externalTrafficPolicy) || (has(self.type) && self.type != 'ClusterIP')")
    .message("externalTrafficPolicy needs type: LoadBalancer or NodePort"))]
pub struct ServiceTemplate {
    /// From where it is reached.
    #[serde(default, rename = "type", skip_serializing_if = "Option::is_none")]
    pub type_: Option<ServiceType>,
    /// Annotations, such as `external-dns.alpha.kubernetes.io/hostname: db.example.com`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("maxProperties" = 50))]
    pub annotations: Option<BTreeMap<String, String>>,
    /// The class of the load balancer. Set it together with the type, because an existing load balancer keeps its
    /// class.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub load_balancer_class: Option<String>,
    /// The addresses that may connect, such as 203.0.113.0/24, if the load balancer supports that.
    #[x_kube(validation = Rule::new("self.all(range, isCIDR(range))").message("loadBalancerSourceRanges must be CIDRs such as 203.0.113.0/24"))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 100), inner(length(max = 60)))]
    pub load_balancer_source_ranges: Option<Vec<String>>,
    /// How traffic from outside reaches PostgreSQL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub external_traffic_policy: Option<TrafficPolicy>,
}

/// The type of the Service. `ClusterIP`: it can be reached only inside Kubernetes. `NodePort`: also through a port of
/// each node. `LoadBalancer`: also through a load balancer. Default: `ClusterIP`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum ServiceType {
    /// From within the Kubernetes cluster.
    #[default]
    #[serde(rename = "ClusterIP")]
    ClusterIp,
    /// Besides, by a port of each node.
    NodePort,
    /// Besides, by an address of its own.
    LoadBalancer,
}

/// How traffic from outside reaches PostgreSQL. `Cluster`: through any node, and PostgreSQL sees the node's address.
/// `Local`: only through the instance's node, and PostgreSQL sees the client's address, so `pgHba` rules can use it.
/// Default: `Cluster`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum TrafficPolicy {
    /// It may.
    Cluster,
    /// It does not.
    Local,
}
