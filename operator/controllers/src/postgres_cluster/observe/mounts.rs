//! Finds pods whose volumes can't be attached or mounted. Only a pod's Events tell: its status merely says `ContainerCreating`.

use futures::future::join_all;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Pod;
use pgherd_crds::Reason;

use super::{ObservedPod, PodProblem};
use crate::{context::Context, postgres_cluster::validate::ValidatedCluster};

/// An ordinary start can have such an Event too, for example while a new Secret is on its way to the node.
const GRACE: SignedDuration = SignedDuration::from_secs(20);

/// The problems by the pods' UIDs. It sends no request unless a pod has waited for a while.
pub(super) async fn find_failed_mounts(context: &Context, cluster: &ValidatedCluster) -> Vec<(String, PodProblem)> {
    let now = context.clock.now();
    let pods = context.stores.pods.of_cluster(&cluster.namespace, &cluster.name);
    let asked = pods.iter().filter(|pod| awaits_sandbox(pod, now.wall)).map(|pod| async move {
        let said = context.refusals.explain_mount(&context.client, now, &pod.metadata).await?;
        let message = format!("a volume can't be mounted: {said}");
        Some((pod.metadata.uid.clone()?, PodProblem { reason: Reason::FailedMount, message }))
    });
    join_all(asked).await.into_iter().flatten().collect()
}

/// Gives each pod its problem.
pub(super) fn note_failed_mounts(pods: &mut [ObservedPod], failed: Vec<(String, PodProblem)>) {
    for (uid, problem) in failed {
        if let Some(pod) = pods.iter_mut().find(|pod| pod.uid == uid) {
            pod.failed_mount = Some(problem);
        }
    }
}

/// An Event outlasts its cause. But the kubelet gives a pod its address only after it has mounted all volumes.
fn awaits_sandbox(pod: &Pod, now: Timestamp) -> bool {
    let waiting = pod.status.as_ref().filter(|status| status.pod_ip.is_none());
    let since =
        waiting.filter(|status| status.phase.as_deref() == Some("Pending")).and_then(|it| it.start_time.as_ref());
    pod.metadata.deletion_timestamp.is_none() && since.is_some_and(|since| now.duration_since(since.0) >= GRACE)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_pod_that_has_had_a_node_and_no_address_for_a_while_is_asked_about() {
        let now: Timestamp = "2026-12-31T07:01:00Z".parse().unwrap();
        for (status, expected) in [
            (json!({"phase": "Pending", "startTime": "2026-12-31T07:00:00Z"}), true),
            (json!({"phase": "Pending", "startTime": "2026-12-31T07:00:50Z"}), false),
            (json!({"phase": "Pending", "startTime": "2026-12-31T07:00:00Z", "podIP": "10.0.0.1"}), false),
            (json!({"phase": "Pending"}), false),
        ] {
            let pod: Pod = serde_json::from_value(json!({"metadata": {}, "status": status})).unwrap();
            assert_eq!(awaits_sandbox(&pod, now), expected, "{status}");
        }
    }
}
