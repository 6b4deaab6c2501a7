//! What the labels of the instances' nodes say.

use std::collections::BTreeMap;

use super::ObservedPod;
use crate::{kubernetes::nodes::Nodes, postgres_cluster::validate::ValidatedCluster};

const ZONE_LABEL: &str = "topology.kubernetes.io/zone";

/// The nodes of a cluster's pods.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Places {
    /// The operator is not allowed to read nodes.
    pub is_denied: bool,
    /// By the node's name. Nothing is known about a node that is missing here.
    pub nodes: BTreeMap<String, NodePlacement>,
}

/// One node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodePlacement {
    pub zone: Option<String>,
    /// It has all labels of `spec.primary.preferredNodeSelector`.
    pub is_preferred: bool,
}

impl Places {
    pub(super) fn observe(nodes: &Nodes, cluster: &ValidatedCluster, pods: &[ObservedPod]) -> Self {
        let place = |name: &String| {
            let node = nodes.find(name)?;
            let label = |key: &str| node.metadata.labels.as_ref()?.get(key);
            let wanted = cluster.preference.as_ref().map(|preference| &preference.labels);
            let is_preferred = wanted.is_some_and(|all| all.iter().all(|(key, value)| label(key) == Some(value)));
            Some((name.clone(), NodePlacement { zone: label(ZONE_LABEL).cloned(), is_preferred }))
        };
        Self { is_denied: nodes.is_denied(), nodes: pods.iter().filter_map(|pod| place(pod.node.as_ref()?)).collect() }
    }

    /// The node of this pod, if it has one that is known.
    #[must_use]
    pub fn of(&self, pod: &ObservedPod) -> Option<&NodePlacement> {
        self.nodes.get(pod.node.as_ref()?)
    }
}
