//! Deletes Jobs that have never run and whose settings have changed, so that their controllers create them again. A Job's template can't
//! be changed, so a Job whose pod is refused would otherwise wait for ever although the user has corrected the spec.

use std::sync::Arc;

use k8s_openapi::api::{batch::v1::Job, core::v1::Pod};
use kube::{
    Resource, ResourceExt,
    api::{DeleteParams, Preconditions},
};
use pgherd_crds::{BackupSchedule, PostgresCluster};

use super::end::list_pods;
use crate::{
    context::Context,
    kubernetes::{answers::is_gone_or_changed, owner::is_controlled_by},
    telemetry::error_chain,
};

/// The key of the Job's annotation that holds the generation of an object of this kind.
fn name_annotation<K: Resource<DynamicType = ()>>() -> String {
    format!("pgherd.dev/{}-generation", K::kind(&()).to_lowercase())
}

/// Notes on a new Job which generation of `source` it was built from.
#[must_use]
pub fn note_generation<K: Resource<DynamicType = ()>>(mut job: Job, source: &K) -> Job {
    if let Some(generation) = source.meta().generation {
        job.annotations_mut().insert(name_annotation::<K>(), generation.to_string());
    }
    job
}

fn has_changed<K: Resource<DynamicType = ()>>(job: &Job, source: &K) -> bool {
    job.annotations().get(&name_annotation::<K>()).and_then(|text| text.parse().ok()) != source.meta().generation
}

fn is_outdated(job: &Job, cluster: &PostgresCluster, schedules: &[Arc<BackupSchedule>]) -> bool {
    let owner =
        schedules.iter().find(|schedule| schedule.uid().is_some_and(|uid| is_controlled_by(&job.metadata, &uid)));
    has_changed(job, cluster) || owner.is_some_and(|schedule| has_changed(job, &**schedule))
}

/// The Job has had no pod, or its pod has no node yet.
fn has_never_run(job: &Job, pods: &[Arc<Pod>]) -> bool {
    let Some(status) = &job.status else { return false };
    let has_ended = [status.succeeded, status.failed, status.terminating].iter().any(|count| *count > Some(0))
        || status.conditions.iter().flatten().any(|condition| condition.status == "True");
    let has_unseen_pod = status.active > Some(0) && pods.is_empty();
    let has_node = |pod: &Arc<Pod>| pod.spec.as_ref().is_some_and(|spec| spec.node_name.is_some());
    !has_ended && !has_unseen_pod && !pods.iter().any(has_node)
}

/// Controllers call this in each reconcile in which their Job can't start. So a failure is tried again, and the status already shows the Job.
pub async fn delete_outdated_jobs(context: &Context, namespace: &str, cluster: &str) {
    let Some(present) = context.stores.clusters.get(namespace, cluster) else { return };
    let schedules = context.stores.schedules.of_cluster(namespace, cluster);
    for job in context.stores.jobs.of_cluster(namespace, cluster) {
        let name = job.name_any();
        let is_due = job.metadata.deletion_timestamp.is_none() && is_outdated(&job, &present, &schedules);
        if !is_due || !has_never_run(&job, &list_pods(context, namespace, &name)) {
            continue;
        }
        // The new Job has the same name, so it can't be created before the pod of the old one is gone.
        let preconditions = Some(Preconditions { uid: job.uid(), resource_version: job.resource_version() });
        let params = DeleteParams { preconditions, ..DeleteParams::foreground() };
        match context.client.delete::<Job>(namespace, &name, &params).await {
            Ok(_) => {
                tracing::info!(job = name, "the Job has never run, and is replaced because its settings have changed")
            }
            Err(kube::Error::Api(status)) if is_gone_or_changed(&status) => {}
            Err(error) => tracing::warn!(job = name, error = error_chain(&error), "failed to replace an outdated Job"),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;
    use crate::postgres_cluster::test_support::{MINIMAL, cluster};

    #[test]
    fn a_job_is_outdated_once_the_spec_has_changed() {
        let mut cluster = cluster(MINIMAL);
        let job = note_generation(Job::default(), &cluster);
        assert!(!is_outdated(&job, &cluster, &[]));
        cluster.metadata.generation = Some(99);
        assert!(is_outdated(&job, &cluster, &[]));
    }

    #[test]
    fn a_job_that_may_have_done_any_work_is_not_replaced() {
        for (status, nodes, expected) in [
            (json!({}), vec![], true),
            (json!({"active": 1}), vec![None], true),
            (json!({"active": 1}), vec![], false),
            (json!({}), vec![Some("node")], false),
            (json!({"succeeded": 1}), vec![], false),
            (json!({"conditions": [{"type": "Failed", "status": "True"}]}), vec![], false),
        ] {
            let job = from_value(json!({"metadata": {}, "status": status})).unwrap();
            let pod = |node| {
                Arc::new(from_value(json!({"metadata": {}, "spec": {"containers": [], "nodeName": node}})).unwrap())
            };
            assert_eq!(has_never_run(&job, &nodes.iter().map(pod).collect::<Vec<_>>()), expected, "{status} {nodes:?}");
        }
    }
}
