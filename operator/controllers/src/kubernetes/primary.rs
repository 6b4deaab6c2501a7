//! Finds a cluster's primary in what the watches have seen. It is for requests to that agent, and must not decide who is the primary.

use kube::ResourceExt;
use pgherd_crds::{PostgresCluster, names::keys};

use super::{agent_client::AgentAddress, cache::Stores, pins::Pins};

/// The pod that clients are led to: its UID, and where its agent is.
#[must_use]
pub fn find_primary(stores: &Stores, cluster: &PostgresCluster) -> Option<(String, AgentAddress)> {
    let (name, namespace) = (cluster.name_any(), cluster.namespace()?);
    let pods = stores.pods.of_cluster(&namespace, &name);
    // The watch of pods may be behind the status, or ahead of it.
    let holder = cluster.status.as_ref()?.primary.as_ref()?;
    let pod = pods.iter().find(|pod| pod.name_any() == *holder)?;
    let label = pod.labels().get(keys::ROLE).map(String::as_str);
    Pins::observe(stores, &namespace, &name).selects_as_primary(holder, label).then_some(())?;
    let ip = pod.status.as_ref()?.pod_ip.as_ref()?.parse().ok()?;
    Some((pod.uid()?, AgentAddress::new(&name, &namespace, &pod.name_any(), ip)))
}
