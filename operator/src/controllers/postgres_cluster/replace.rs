//! Pods that never ran and can't, for what is wrong with a template that has been corrected since: they are made anew. Nothing else
//! would do it, since a changed template leaves all pods alone.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{ContainerStatus, Pod};
use kube::{
    Api, ResourceExt,
    api::{DeleteParams, Preconditions},
};

use super::{
    observe::{Observed, observe_pod},
    validate::ValidatedCluster,
};
use crate::{clock::Now, context::Context, kubernetes::events::EventType, telemetry::error_chain};

/// Before the same pod is asked to go again, in milliseconds.
const RETRY_MS: u64 = 60_000;

/// When each pod was asked to go, by its UID.
#[derive(Debug, Default)]
pub struct ReplaceMemory {
    asked: BTreeMap<String, u64>,
}

/// Deletes such pods, as they were seen: one of which the kubelet says anything more in the meantime stays. Returns how many.
pub(super) async fn replace_stillborn(
    context: &Context,
    cluster: &ValidatedCluster,
    observed: &Observed,
    memory: &mut ReplaceMemory,
    now: Now,
) -> u32 {
    let Some(revision) = observed.template.revision.as_deref() else { return 0 };
    let holder = observed.register().and_then(|register| register.holder.as_ref());
    memory.asked.retain(|_, at_ms| now.monotonic_ms.saturating_sub(*at_ms) < RETRY_MS);
    let mut writes = 0;
    for pod in context.stores.pods.of_cluster(&cluster.namespace, &cluster.name) {
        let uid = pod.uid().unwrap_or_default();
        let holds = holder.is_some_and(|holder| holder.pod_uid == uid);
        let Some(why) = find_stillborn(&cluster.name, &pod, revision).filter(|_| !holds) else { continue };
        if memory.asked.insert(uid.clone(), now.monotonic_ms).is_some() {
            continue;
        }
        let preconditions = Some(Preconditions { uid: Some(uid), resource_version: pod.resource_version() });
        let api: Api<Pod> = Api::namespaced(context.client.clone(), &cluster.namespace);
        context.metrics.api_writes.inc();
        writes += 1;
        let name = pod.name_any();
        match api.delete(&name, &DeleteParams { preconditions, ..DeleteParams::default() }).await {
            Ok(_) => {
                let note =
                    format!("{name} never ran and is created again from the present template; it could not run: {why}");
                context.recorder.publish(&cluster.reference, EventType::Normal, "PodReplaced", "Apply", &note).await;
            }
            Err(error) => {
                tracing::warn!(pod = name, error = error_chain(&error), "failed to replace a pod that never ran")
            }
        }
    }
    writes
}

/// What keeps the pod from running, if it was made from another template than the present one and none of its containers (but those that
/// prepare it) has ever run: it has no part in anything then.
fn find_stillborn(cluster: &str, pod: &Pod, revision: &str) -> Option<String> {
    let seen = observe_pod(cluster, pod).filter(|seen| !seen.terminating)?;
    let outdated = seen.revision.is_some_and(|made_from| made_from != revision);
    let status = pod.status.as_ref().filter(|status| status.phase.as_deref() == Some("Pending"))?;
    let never_ran = status.container_statuses.iter().flatten().all(has_never_run);
    seen.problem.filter(|_| outdated && never_ran).map(|problem| problem.message)
}

fn has_never_run(container: &ContainerStatus) -> bool {
    let waits = container.state.as_ref().is_none_or(|state| state.running.is_none() && state.terminated.is_none());
    let before =
        container.last_state.as_ref().is_some_and(|state| state.running.is_some() || state.terminated.is_some());
    waits && !before && container.restart_count == 0 && container.started != Some(true)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// A pod of the template `r1` whose container is in this state.
    fn pod(phase: &str, container: Value) -> Pod {
        let mut status = json!({"name": "postgres", "image": "pg:17.99", "imageID": "", "ready": false, "restartCount": 0,
            "state": {"waiting": {"reason": "ImagePullBackOff", "message": "not found"}}});
        status.as_object_mut().unwrap().extend(container.as_object().unwrap().clone());
        serde_json::from_value(json!({
            "metadata": {"name": "shop-1", "uid": "u1", "labels": {"controller-revision-hash": "r1"},
                "ownerReferences": [{"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "shop", "uid": "s"}]},
            "status": {"phase": phase, "containerStatuses": [status]},
        }))
        .unwrap()
    }

    #[test]
    fn a_pod_that_never_ran_goes_once_there_is_another_template() {
        let stuck = pod("Pending", json!({}));
        assert!(find_stillborn("shop", &stuck, "r2").unwrap().contains("pg:17.99"));
        assert_eq!(find_stillborn("shop", &stuck, "r1"), None, "a new one would be the same");
        assert_eq!(find_stillborn("other", &stuck, "r2"), None, "it is no instance of this cluster");
    }

    #[test]
    fn a_pod_of_which_a_container_runs_or_ever_ran_is_never_touched() {
        let ended = json!({"terminated": {"exitCode": 1}});
        for (phase, container) in [
            ("Running", json!({})),
            ("Pending", json!({"state": {"running": {}}})),
            ("Pending", json!({"started": true})),
            ("Pending", json!({"restartCount": 1})),
            ("Pending", json!({"lastState": ended})),
            ("Pending", json!({"state": ended})),
            // It is only slow.
            ("Pending", json!({"state": {"waiting": {"reason": "ContainerCreating"}}})),
        ] {
            assert_eq!(find_stillborn("shop", &pod(phase, container.clone()), "r2"), None, "{phase} {container}");
        }
        let mut going = pod("Pending", json!({}));
        going.metadata.deletion_timestamp = Some(serde_json::from_value(json!("2026-01-01T00:00:00Z")).unwrap());
        assert_eq!(find_stillborn("shop", &going, "r2"), None);
    }
}
