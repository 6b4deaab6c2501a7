//! Where the primary is preferred to run, and what the operator remembers for that.

use std::collections::BTreeMap;

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The preferred place of the primary.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct PrimaryPreference {
    /// A node is preferred if it has all of these labels. The primary returns to an instance on such a node by a switchover, inside
    /// `updates.windows`. This field does not schedule any pod, and has no part in a failover.
    #[schemars(extend("minProperties" = 1, "maxProperties" = 20))]
    pub preferred_node_selector: BTreeMap<String, String>,
    /// How long that instance must have streamed without a break. Each failure on its node doubles this time. At least 10s. Default: 5m.
    #[x_kube(validation = Rule::new("self.matches('^[0-9]{1,4}(s|m|h)$') && duration(self) >= duration('10s')").message("returnAfter must be a duration of 10s or longer, such as 5m"))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 5))]
    pub return_after: Option<String>,
}

/// What the operator remembers for `spec.primary`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PreferenceStatus {
    /// The selector that was in force.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub node_selector: BTreeMap<String, String>,
    /// The pod that was last seen as the primary.
    #[serde(default)]
    pub pod: String,
    /// Its node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// True while a user's switchover away from that pod is under way.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub switchover_requested: bool,
    /// True if a user's switchover has made that pod the primary. The preference then leaves it there.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub chosen_by_user: bool,
    /// The nodes on which an instance has failed. A node is removed after a day without a failure.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failures: Vec<NodeFailures>,
}

/// The recent failures of the instances on one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct NodeFailures {
    /// The node.
    pub node: String,
    /// How many failures there were.
    pub count: u32,
    /// When the last one was noticed, RFC 3339.
    #[schemars(extend("format" = "date-time"))]
    pub last_at: String,
}
