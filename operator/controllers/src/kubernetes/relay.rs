//! How far a cluster's relay is ready, as the watches show it.

use std::sync::Arc;

use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use pgherd_crds::names::{self, keys};

use super::cache::Stores;

/// The default stands for a DaemonSet that does not exist yet.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RelayCoverage {
    /// The number of nodes with a ready relay.
    pub ready: usize,
    /// The number of nodes that should have one and don't. Nodes that are down have no clients, and are not counted.
    pub missing: usize,
}

impl RelayCoverage {
    #[must_use]
    pub fn observe(stores: &Stores, namespace: &str, cluster: &str) -> Self {
        let set = stores.daemon_sets.get(namespace, &names::relay(cluster));
        let Some(status) = set.as_ref().and_then(|set| set.status.as_ref()) else { return Self::default() };
        let ready = usize::try_from(status.number_ready).unwrap_or(0);
        let mut missing = usize::try_from(status.desired_number_scheduled - status.number_ready).unwrap_or(0);
        if missing > 0 {
            let pods = list_relay_pods(stores, namespace, cluster);
            let mut nodes = Vec::from_iter(pods.iter().filter_map(|pod| pod.spec.as_ref()?.node_name.as_ref()));
            nodes.sort();
            nodes.dedup();
            missing = missing.saturating_sub(nodes.into_iter().filter(|node| stores.nodes.is_down(node)).count());
        }
        Self { ready, missing }
    }

    /// Whether a client can use the relay, on whichever of its nodes it runs.
    #[must_use]
    pub fn is_complete(self) -> bool {
        self.ready > 0 && self.missing == 0
    }
}

/// The list includes the pods that are being deleted, and still serve their clients.
#[must_use]
pub fn list_relay_pods(stores: &Stores, namespace: &str, cluster: &str) -> Vec<Arc<Pod>> {
    let prefix = names::relay(cluster);
    let mut pods = stores.pods.of_namespace_except(namespace, |name, _| !name.starts_with(&prefix));
    pods.retain(|pod| pod.labels().get(keys::RELAY_OF).is_some_and(|of| of == cluster));
    pods
}
