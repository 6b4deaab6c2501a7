//! When a change is at fault, so that what the instances ran with before is put back.

use pgherd_core::cluster::rollout::InstanceState;
use serde_json::{Map, Value};

use super::{RolloutPlanner, STALL_TIMEOUT_MS, message::list_changed, resize::RESOURCES};
use crate::postgres_cluster::observe::ObservedPod;

/// Once nobody has served for so many milliseconds it is enough that an instance has made no progress for as long, where it is known why
/// it can't run.
const OUTAGE_STALL_TIMEOUT_MS: u64 = 60_000;
/// The same where a second pod fails with the change: that is no accident of one node.
const REPEATED_STALL_TIMEOUT_MS: u64 = 3_000;

/// Fields of the spec that the scheduler does not look at.
const UNSCHEDULED: [&str; 7] = [
    "/image",
    "/version",
    "/env",
    "/files",
    "/postgresql/parameters",
    "/postgresql/extensionImages",
    "/imagePullSecrets",
];

impl RolloutPlanner<'_> {
    /// An instance that has the change and does not get anywhere, while no other one runs with it: then the change is at fault.
    pub(super) fn find_failure(&self, worked: &Map<String, Value>) -> Option<String> {
        let now_ms = self.input.now.monotonic_ms;
        let tried = self.memory.tried.as_ref().filter(|tried| !tried.is_proven)?;
        // A cluster that never served has nothing to go back to.
        self.input.cluster.status.system_id.as_ref()?;
        let mut current = self.instances.iter().filter(|(_, instance)| !instance.is_outdated);
        if current.clone().any(|(_, instance)| instance.state == InstanceState::Settled) {
            return None;
        }
        if self.input.observed.pods.iter().any(ObservedPod::is_unschedulable) && !self.changes_scheduling(worked) {
            return None;
        }
        let tried_ms = now_ms.saturating_sub(tried.since_ms);
        let refusal = |pod: &str| self.find_refusal(worked).filter(|_| self.input.observed.pod(pod).is_none());
        let failing = current.clone().filter(|(pod, _)| self.input.observed.pod(pod).is_some_and(fails_on_node));
        let in_outage = if failing.count() > 1 { REPEATED_STALL_TIMEOUT_MS } else { OUTAGE_STALL_TIMEOUT_MS };
        let (pod, _) = current.find(|(pod, instance)| {
            let is_broken = instance.state == InstanceState::Broken || refusal(pod).is_some();
            let time_limit =
                if is_broken && self.memory.away_ms(now_ms) >= in_outage { in_outage } else { STALL_TIMEOUT_MS };
            self.memory.progress.stuck_ms(pod, now_ms).min(tried_ms) >= time_limit
        })?;
        let seen = self.input.observed.pod(pod);
        let said = seen.and_then(|seen| {
            let of_pod = seen.problem.as_ref().map(|problem| problem.message.as_str());
            of_pod.or_else(|| seen.status().map(|status| status.message.as_str()).filter(|said| !said.is_empty()))
        });
        Some(format!(
            "the last change is undone. Correct the spec, or try again with the annotation pgherd.dev/restart=now. {pod} did not \
             come up with it: {}",
            said.or(refusal(pod)).unwrap_or("its log may say why").trim_end_matches('.')
        ))
    }

    /// The change may be why a pod finds no node.
    fn changes_scheduling(&self, worked: &Map<String, Value>) -> bool {
        list_changed(worked, &self.input.cluster.rolled).iter().any(|field| !UNSCHEDULED.contains(field))
    }

    /// Why Kubernetes makes no pod, if the change may be the cause. A quota is full whatever the image is.
    fn find_refusal(&self, worked: &Map<String, Value>) -> Option<&str> {
        let changes_resources = worked.get(RESOURCES) != self.input.cluster.rolled.get(RESOURCES);
        self.input.observed.refusal.as_deref().filter(|why| changes_resources || !why.contains("quota"))
    }
}

/// It has a node, and the kubelet can't run it.
fn fails_on_node(pod: &ObservedPod) -> bool {
    pod.problem.is_some() && !pod.is_unschedulable() && pod.answer.is_none()
}
