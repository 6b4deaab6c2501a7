//! Tells an instance which pools are full, so that its history has them. The poolers have no volume, and no access to the agents' API.

use std::collections::BTreeSet;

use kube::ResourceExt;
use pgherd_crds::PostgresCluster;

use super::Reports;
use crate::{
    context::Context, kubernetes::agent_client::AgentClient, postgres_cluster::observe::pooler::find_pooler_address,
};

/// The primary is told. A standby has none, so one of its replicas is.
pub(super) async fn tell_full_pools(
    context: &Context,
    cluster: &PostgresCluster,
    client: &AgentClient,
    reports: &Reports,
) {
    let pools = BTreeSet::from_iter(reports.values().flatten().flat_map(|status| status.full_pools.iter().cloned()));
    let Some(status) = cluster.status.as_ref().filter(|_| !pools.is_empty()) else { return };
    let chosen = status.primary.as_ref().or(status.members.first().map(|member| &member.pod));
    let pods = context.stores.pods.of_cluster(&cluster.namespace().unwrap_or_default(), &cluster.name_any());
    let pod = pods.iter().find(|pod| pod.metadata.name.as_ref() == chosen);
    if let Some(agent) = pod.and_then(|pod| find_pooler_address(&cluster.name_any(), pod))
        && let Err(error) = client.note_full_pools(&agent, &pools).await
    {
        tracing::debug!(%error, "the full pools are missing in the history of the load");
    }
}
