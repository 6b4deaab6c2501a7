//! What is read off the poolers' Deployments and pods.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use k8s_openapi::api::{apps::v1::Deployment, core::v1::Pod};
use kube::ResourceExt;
use pgherd_core::agent_api::PoolerTarget;
use pgherd_crds::names::keys;

use crate::{
    context::Context,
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
}

/// The Deployments that the spec asks for, and that exist.
pub(super) fn observe_poolers(context: &Context, cluster: &ValidatedCluster) -> BTreeMap<PoolerTarget, ObservedPooler> {
    let observe = |target| {
        let deployment = context.stores.deployments.get(&cluster.namespace, &pooler_name(&cluster.name, target))?;
        let versions = list_pooler_pods(context, cluster, target).iter().filter_map(|pod| find_version(pod)).collect();
        Some((target, ObservedPooler { versions, ..observe_pooler(&deployment) }))
    };
    cluster.poolers.iter().filter_map(|pooler| observe(pooler.target)).collect()
}

/// The pods of one Deployment of poolers.
#[must_use]
pub fn list_pooler_pods(context: &Context, cluster: &ValidatedCluster, target: PoolerTarget) -> Vec<Arc<Pod>> {
    let mut pods = context.stores.pods.of_cluster(&cluster.namespace, &cluster.name);
    pods.retain(|pod| pod.labels().get(keys::NAME).is_some_and(|name| name == pooler_app(target)));
    pods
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
        versions: BTreeSet::new(),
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
