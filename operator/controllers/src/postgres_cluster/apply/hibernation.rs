//! Ends the pods of a cluster that is to have no instances. Everything else stays as it is.

use k8s_openapi::api::apps::v1::StatefulSet;
use kube::ResourceExt;
use pgherd_crds::{Reason, names};
use serde_json::json;

use super::Applied;
use crate::{
    context::Context,
    kubernetes::{client::Kind, owner::is_controlled_by},
    postgres_cluster::{problem::ApplyProblem, validate::ValidatedCluster},
    telemetry::error_chain,
};

/// Scales the StatefulSet and the poolers to nothing. A cluster that never ran has neither.
pub(crate) async fn end_pods(context: &Context, cluster: &ValidatedCluster, live: Option<&StatefulSet>) -> Applied {
    let mut applied = Applied::default();
    if let Some(set) = live.filter(|set| set.spec.as_ref().is_some_and(|spec| spec.replicas > Some(0))) {
        scale_to_zero(context, set, &mut applied).await;
    }
    for name in [names::pooler(&cluster.name), names::replica_pooler(&cluster.name)] {
        if let Some(poolers) = context.stores.deployments.get(&cluster.namespace, &name)
            && is_controlled_by(&poolers.metadata, &cluster.uid)
            && poolers.spec.as_ref().is_some_and(|spec| spec.replicas > Some(0))
        {
            scale_to_zero(context, &*poolers, &mut applied).await;
        }
    }
    applied
}

async fn scale_to_zero<K: Kind>(context: &Context, live: &K, applied: &mut Applied) {
    let (namespace, name) = (live.namespace().unwrap_or_default(), live.name_any());
    applied.writes += 1;
    if let Err(error) = context.client.merge::<K>(&namespace, &name, json!({"spec": {"replicas": 0}})).await {
        let message = format!("the {} {name} can't be scaled down: {}", K::kind(&()), error_chain(&error));
        applied.problems.push(ApplyProblem::new(Reason::ApplyFailed, message));
    }
}
