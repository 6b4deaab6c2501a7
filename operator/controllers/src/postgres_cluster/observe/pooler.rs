//! What is read off the poolers' Deployments and pods.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use k8s_openapi::api::{apps::v1::Deployment, core::v1::Pod};
use kube::ResourceExt;
use pgherd_core::agent_api::{ParameterRecord, PoolName, PoolerTarget};
use pgherd_crds::names::keys;

use crate::{
    context::Context,
    kubernetes::agent_client::AgentAddress,
    postgres_cluster::{
        build::pooler::{VERSION_CONTAINER, pooler_app, pooler_name},
        validate::ValidatedCluster,
    },
};

/// One Deployment of poolers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ObservedPooler {
    /// One of its pods is ready, or none is asked for.
    pub serves: bool,
    /// Why Kubernetes can't bring its pods to the spec.
    pub problem: Option<String>,
    /// The versions of PgBouncer that its pods have reported.
    pub versions: BTreeSet<String>,
    /// What PgBouncer has made of the user's parameters.
    pub parameters: ParameterRecord,
    /// Why PgBouncer can't use the certificate of `tlsSecretRef`.
    pub certificate_fault: Option<String>,
    /// The pools whose clients have been waiting for a minute. None if the pods have not been asked yet.
    pub full_pools: Option<BTreeSet<PoolName>>,
}

/// The Deployments that the spec asks for, and that exist.
pub(super) fn observe_poolers(context: &Context, cluster: &ValidatedCluster) -> BTreeMap<PoolerTarget, ObservedPooler> {
    let observe = |target| {
        let name = pooler_name(&cluster.name, target);
        let deployment = context.stores.deployments.get(&cluster.namespace, &name)?;
        let pods = list_pooler_pods(context, &cluster.namespace, &cluster.name, target);
        let versions = pods.iter().filter_map(|pod| find_version(pod)).collect();
        // A record that can't be read is made anew from what the pods report.
        let map = context.stores.config_maps.get(&cluster.namespace, &name);
        let record = map.and_then(|map| serde_json::from_str(map.data.as_ref()?.get(ParameterRecord::KEY)?).ok());
        Some((
            target,
            ObservedPooler { versions, parameters: record.unwrap_or_default(), ..observe_pooler(&deployment) },
        ))
    };
    cluster.poolers.iter().filter_map(|pooler| observe(pooler.target)).collect()
}

/// The pods of one Deployment of poolers.
#[must_use]
pub fn list_pooler_pods(context: &Context, namespace: &str, cluster: &str, target: PoolerTarget) -> Vec<Arc<Pod>> {
    let mut pods = context.stores.pods.of_cluster(namespace, cluster);
    pods.retain(|pod| pod.labels().get(keys::NAME).is_some_and(|name| name == pooler_app(target)));
    pods
}

/// None for a pod that has no address yet, or is being deleted.
#[must_use]
pub fn find_pooler_address(cluster: &str, pod: &Pod) -> Option<AgentAddress> {
    let status = pod.status.as_ref().filter(|_| pod.metadata.deletion_timestamp.is_none())?;
    Some(AgentAddress::new(cluster, &pod.namespace()?, &pod.name_any(), status.pod_ip.as_ref()?.parse().ok()?))
}

/// The addresses of the pods of both Deployments.
pub(super) fn list_pooler_addresses(context: &Context, cluster: &ValidatedCluster) -> Vec<AgentAddress> {
    let list = |target| list_pooler_pods(context, &cluster.namespace, &cluster.name, target);
    let pods = cluster.poolers.iter().flat_map(|pooler| list(pooler.target));
    pods.filter_map(|pod| find_pooler_address(&cluster.name, &pod)).collect()
}

fn find_version(pod: &Pod) -> Option<String> {
    let containers = pod.status.as_ref()?.init_container_statuses.as_ref()?;
    let container = containers.iter().find(|container| container.name == VERSION_CONTAINER)?;
    container.state.as_ref()?.terminated.as_ref().filter(|ended| ended.exit_code == 0)?.message.clone()
}

fn observe_pooler(deployment: &Deployment) -> ObservedPooler {
    let Some(status) = &deployment.status else { return ObservedPooler::default() };
    let find = |type_: &str, value: &str| {
        status.conditions.iter().flatten().find(|is| is.type_ == type_ && is.status == value)?.message.clone()
    };
    let is_unwanted = deployment.spec.as_ref().is_some_and(|spec| spec.replicas == Some(0));
    ObservedPooler {
        serves: is_unwanted || status.ready_replicas.is_some_and(|ready| ready > 0),
        problem: find("ReplicaFailure", "True").or_else(|| find("Progressing", "False")),
        ..ObservedPooler::default()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn refused_and_stuck_pods_are_a_problem_in_the_deployments_words() {
        for (type_, value, problem) in [
            ("ReplicaFailure", "True", Some("why")),
            ("Progressing", "False", Some("why")),
            ("Progressing", "True", None),
        ] {
            let status = json!({"conditions": [{"type": type_, "status": value, "message": "why"}]});
            let seen = observe_pooler(&serde_json::from_value(json!({"status": status})).unwrap());
            assert_eq!((seen.serves, seen.problem.as_deref()), (false, problem));
        }
    }
}
