//! The relay on each node, through which clients reach the primary.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{ResourceRequirements, Toleration};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A DaemonSet that forwards the connections of the clients on its node.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Relay {
    /// Whether the connection Secrets lead through the relay. Before you remove the relay, set this to `false` and restart the
    /// applications. Default: true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub use_in_secrets: Option<bool>,
    /// The labels of the nodes that get a relay. A client on another node can't connect through it. Default: all Linux nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node_selector: Option<BTreeMap<String, String>>,
    /// The taints that the relay tolerates. Default: all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tolerations: Option<Vec<Toleration>>,
    /// CPU and memory of each pod. Default: requests of 25m and 16Mi.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resources: Option<ResourceRequirements>,
}
