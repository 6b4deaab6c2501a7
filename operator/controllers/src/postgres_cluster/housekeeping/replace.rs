//! Pods that can't run and that only a new pod helps. One kind never ran, because of a template that has been corrected since: a changed
//! template leaves all pods alone. Another kind lacks the memory to start: files in /dev/shm count as memory and last as long as the pod.
//! A third kind has a file system that takes no writes until it is mounted again. A fourth kind belongs to a cluster that can't make its
//! first database, and lacks the Secrets that a corrected spec names.

pub(super) mod accounts;

use std::collections::{BTreeMap, BTreeSet};

use async_trait::async_trait;
use k8s_openapi::api::core::v1::{ContainerStatus, Pod};
use kube::{
    ResourceExt,
    api::{DeleteParams, Preconditions},
};
use pgherd_core::agent_api::{InstanceStatus, Phase, SlowPart, VolumeFault};
use pgherd_crds::v1alpha1::postgres_cluster::UpdateStrategy;

use super::{HousekeepingInput, HousekeepingTask};
use crate::{
    kubernetes::events::EventType,
    postgres_cluster::{
        apply::Applied,
        guard::Guard,
        observe::{
            Observed, ObservedPod, observe_pod,
            outdated::{Outdated, find_outdated},
        },
        validate::ValidatedCluster,
    },
    telemetry::error_chain,
};

/// Before the same pod is asked to go again, in milliseconds.
const RETRY_MS: u64 = 60_000;

/// After a primary was killed for its memory, its agent has so many milliseconds to answer again. That leaves a new pod the time to start
/// within the shortest wait for a former primary.
const RESTART_MS: u64 = 30_000;

/// A volume must have refused every write for so many milliseconds before its pod is replaced. A failover comes first.
const UNWRITABLE_MS: u64 = 30_000;

/// Remembers the pods that it has deleted.
#[derive(Debug, Default)]
pub(super) struct ReplacePods {
    /// When, by UID.
    asked: BTreeMap<String, u64>,
    /// The instances that got a new pod for their memory or their volume, and that have not worked since. Another new pod would not help.
    replaced: BTreeSet<String>,
}

#[async_trait]
impl HousekeepingTask for ReplacePods {
    /// Deletes such pods, as they were seen: one of which the kubelet says anything more in the meantime stays.
    async fn run(&mut self, input: HousekeepingInput<'_>, applied: &mut Applied) {
        let HousekeepingInput { context, cluster, observed, silences, now, .. } = input;
        let Some(revision) = observed.template.revision.as_deref() else { return };
        let holder = observed.register().and_then(|register| register.holder.as_ref());
        self.asked.retain(|_, at_ms| now.monotonic_ms.saturating_sub(*at_ms) < RETRY_MS);
        self.replaced.retain(|name| !observed.pod(name).is_some_and(works));
        for pod in context.stores.pods.of_cluster(&cluster.namespace, &cluster.name) {
            let (name, uid) = (pod.name_any(), pod.uid().unwrap_or_default());
            let holds = holder.is_some_and(|holder| holder.pod_uid == uid);
            let seen = observed.pod(&name).filter(|seen| seen.uid == uid && !self.replaced.contains(&name));
            let is_full =
                seen.is_some_and(|seen| needs_empty_memory(cluster, observed, seen, silences.unreachable_ms(&name)));
            let unwritable = seen.and_then(|seen| find_unwritable(cluster, observed, seen));
            let note = match (find_stillborn(&cluster.name, &pod, revision).filter(|_| !holds), unwritable) {
                (Some(why), _) => {
                    format!("{name} never ran and is created again from the present template; it could not run: {why}")
                }
                _ if seen.is_some_and(|seen| lacks_corrected_spec(cluster, observed, seen)) => {
                    format!("{name} has no data and is created again from the present template")
                }
                _ if is_full => {
                    format!("{name} runs out of memory at each start and is created again, with an empty /dev/shm")
                }
                (None, Some(fault)) => format!("{name} is created again to get a new mount, because {fault}"),
                (None, None) => continue,
            };
            if self.asked.contains_key(&uid) {
                continue;
            }
            self.asked.insert(uid.clone(), now.monotonic_ms);
            if let Err(why) = (Guard { context, cluster, observed }).validate_end(&name).await {
                tracing::warn!(pod = name, why = error_chain(&why), "a pod that can't run is not replaced");
                continue;
            }
            let preconditions = Some(Preconditions { uid: Some(uid), resource_version: pod.resource_version() });
            applied.writes += 1;
            let params = DeleteParams { preconditions, ..DeleteParams::default() };
            match context.client.delete::<Pod>(&cluster.namespace, &name, &params).await {
                Ok(_) => {
                    self.replaced.extend((is_full || unwritable.is_some()).then_some(name));
                    context.recorder.publish(&cluster.reference, EventType::Normal, "PodReplaced", "Apply", &note);
                }
                Err(error) => {
                    tracing::warn!(pod = name, error = error_chain(&error), "failed to replace a pod that can't run")
                }
            }
        }
    }
}

/// The pod runs out of memory before its agent answers, and a new pod would bring no change that the user holds back.
fn needs_empty_memory(
    cluster: &ValidatedCluster,
    observed: &Observed,
    pod: &ObservedPod,
    silent_ms: Option<u64>,
) -> bool {
    // With almost no free memory a container can also hang instead of being killed again.
    let has_crashed = observed.crashed_holder().is_some_and(|holder| holder.uid == pod.uid);
    let hangs = has_crashed && pod.restarted_for_memory && silent_ms >= Some(RESTART_MS);
    (pod.starts_out_of_memory || hangs)
        && pod.answer.is_none()
        && !pod.terminating
        && !is_held_back(cluster, observed, pod)
}

/// The cluster can't make its first database, and this pod without data is from an earlier template. No rollout would replace it, because
/// the Secrets of a recovery start none, and a rollout waits for a primary.
fn lacks_corrected_spec(cluster: &ValidatedCluster, observed: &Observed, pod: &ObservedPod) -> bool {
    let is_stuck = |status: &InstanceStatus| {
        status.phase == Phase::Failed || status.resume.as_ref().is_some_and(|resume| resume.refusal.is_some())
    };
    let is_vacant = |status: &InstanceStatus| status.member.is_none() && status.volume_content().is_vacant();
    cluster.status.system_id.is_none()
        && observed.register().is_some_and(|register| register.system_id.is_none())
        && observed.holder_pod().and_then(ObservedPod::status).is_some_and(|it| is_vacant(it) && is_stuck(it))
        && pod.status().is_some_and(is_vacant)
        && find_outdated(observed, pod, None) == Some(Outdated::Template)
        && !pod.terminating
        && !is_held_back(cluster, observed, pod)
}

fn works(pod: &ObservedPod) -> bool {
    pod.status().is_some_and(|status| status.postgres_up && status.health.volume_fault.is_none())
}

/// The fault of a volume that has lasted, and that a new pod may end.
fn find_unwritable(cluster: &ValidatedCluster, observed: &Observed, pod: &ObservedPod) -> Option<VolumeFault> {
    let status = pod.status().filter(|_| !pod.terminating && !is_held_back(cluster, observed, pod))?;
    let lasts = status.slowness.is_some_and(|slow| slow.part == SlowPart::Disk && slow.silent_ms >= UNWRITABLE_MS);
    status.health.volume_fault.filter(|fault| lasts && fault.needs_new_mount())
}

/// A new pod would bring a change that the user holds back.
fn is_held_back(cluster: &ValidatedCluster, observed: &Observed, pod: &ObservedPod) -> bool {
    let is_by_hand = cluster.updates.strategy == UpdateStrategy::OnDelete && pod.revision != observed.template.revision;
    // The rollback of an upgrade needs the old image.
    let is_kept = observed.register().and_then(|register| register.kept()).is_some_and(|kept| kept.pod == pod.name);
    is_by_hand || is_kept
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
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
    use pgherd_core::agent_api::Slowness;
    use serde_json::{Value, json};

    use super::*;
    use crate::postgres_cluster::{
        observe::{
            pod::Crash,
            testing::{at, empty_agent, settled},
        },
        test_support::{MINIMAL, validated},
    };

    #[test]
    fn a_primary_that_hangs_after_it_ran_out_of_memory_is_replaced_unless_it_has_renewed_since() {
        for (renewed_at_ms, silent_ms, expected) in
            [(4_000, RESTART_MS, true), (4_000, 9_000, false), (9_000, RESTART_MS, false)]
        {
            let mut seen = settled(at(60_000), "1", 0);
            seen.register.as_mut().unwrap().lease.spec.get_or_insert_default().renew_time =
                Some(MicroTime(at(renewed_at_ms).wall));
            let last_crash = Some(Crash { at: at(5_000).wall, why: String::new() });
            seen.pods[0] = ObservedPod { last_crash, restarted_for_memory: true, answer: None, ..seen.pods[0].clone() };
            assert_eq!(needs_empty_memory(&validated(MINIMAL), &seen, &seen.pods[0], Some(silent_ms)), expected);
        }
    }

    #[test]
    fn a_pod_is_replaced_for_a_volume_that_has_refused_writes_for_long_and_not_for_a_slow_or_full_one() {
        for (fault, silent_ms, expected) in [
            (Some(VolumeFault::ReadOnly), UNWRITABLE_MS, true),
            (Some(VolumeFault::Failing), UNWRITABLE_MS, true),
            (Some(VolumeFault::ReadOnly), 9_000, false),
            (Some(VolumeFault::Full), UNWRITABLE_MS, false),
            (None, UNWRITABLE_MS, false),
        ] {
            let mut seen = settled(at(60_000), "1", 0);
            let status = seen.pods[0].answer.as_mut().unwrap();
            status.health.volume_fault = fault;
            status.slowness = Some(Slowness { silent_ms, ..Slowness::recovered(SlowPart::Disk) });
            assert_eq!(find_unwritable(&validated(MINIMAL), &seen, &seen.pods[0]).is_some(), expected, "{fault:?}");
            assert_eq!(works(&seen.pods[0]), fault.is_none(), "a second pod would not help");
        }
    }

    #[test]
    fn an_empty_pod_gets_a_corrected_template_only_while_the_first_database_is_stuck() {
        for (phase, revision, system_id, expected) in [
            (Phase::Failed, "r1", None, [true, true, false]),
            (Phase::Restoring, "r1", None, [false; 3]),
            (Phase::Failed, "r2", None, [false; 3]),
            (Phase::Failed, "r1", Some("7".to_owned()), [false; 3]),
        ] {
            let mut seen = settled(at(1), "1", 0);
            seen.register.as_mut().unwrap().view.register.system_id = system_id;
            seen.template.revision = Some("r2".to_owned());
            seen.pods.iter_mut().for_each(|pod| pod.revision = Some(revision.to_owned()));
            seen.pods[0].answer = Some(Box::new(InstanceStatus { phase, ..empty_agent(0) }));
            seen.pods[1].answer = Some(Box::new(empty_agent(1)));
            let replaced = [0, 1, 2].map(|at| lacks_corrected_spec(&validated(MINIMAL), &seen, &seen.pods[at]));
            assert_eq!(replaced, expected, "{phase:?} {revision}");
        }
    }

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
