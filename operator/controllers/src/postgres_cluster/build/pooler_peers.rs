//! The list by which poolers forward cancel requests to each other.

use std::sync::Arc;

use k8s_openapi::api::core::v1::{ConfigMap, Pod};
use kube::ResourceExt;
use pgherd_core::agent_api::PoolerPeers;

/// The ConfigMap of a Deployment of poolers, with its `pods`. A pod is listed before it is ready, and until its last client has gone.
#[must_use]
pub fn with_peers(wanted: &ConfigMap, live: Option<&ConfigMap>, pods: &[Arc<Pod>]) -> ConfigMap {
    let addresses = pods.iter().filter_map(|pod| {
        let status =
            pod.status.as_ref().filter(|status| !matches!(status.phase.as_deref(), Some("Failed" | "Succeeded")))?;
        Some((pod.name_any(), status.pod_ip.as_ref()?.parse().ok()?))
    });
    // A list that can't be read is made anew.
    let known: Option<PoolerPeers> =
        live.and_then(|live| serde_json::from_str(live.data.as_ref()?.get(PoolerPeers::KEY)?).ok());
    let peers = known.unwrap_or_default().with_pods(&addresses.collect());
    let mut map = wanted.clone();
    map.data.get_or_insert_default().insert(PoolerPeers::KEY.to_owned(), serde_json::json!(peers).to_string());
    map
}
