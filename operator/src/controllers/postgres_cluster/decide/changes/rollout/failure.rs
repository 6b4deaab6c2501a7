//! When a change is at fault, so that what the instances ran with before is put back.

use pgherd_core::cluster::rollout::InstanceState;
use serde_json::{Map, Value};

use super::{PATIENCE_MS, RESTARTED_AT, Round};
use crate::controllers::postgres_cluster::observe::ObservedPod;

/// Once nobody has served for so many milliseconds it is enough that an instance has made no progress for as long, where it is known why
/// it can't run.
const OUTAGE_PATIENCE_MS: u64 = 60_000;

/// Fields of the spec that the scheduler does not look at.
const UNSCHEDULED: [&str; 5] = ["/image", "/version", "/env", "/postgresql/parameters", "/imagePullSecrets"];

impl Round<'_> {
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
        let (pod, _) = current.find(|(pod, instance)| {
            let is_outage =
                self.memory.away_ms(now_ms) >= OUTAGE_PATIENCE_MS && instance.state == InstanceState::Broken;
            let patience = if is_outage { OUTAGE_PATIENCE_MS } else { PATIENCE_MS };
            self.memory.progress.stuck_ms(pod, now_ms).min(tried_ms) >= patience
        })?;
        let seen = self.input.observed.pod(pod);
        let said = seen.and_then(|seen| {
            let of_pod = seen.problem.as_ref().map(|problem| problem.message.as_str());
            of_pod.or_else(|| seen.status().map(|status| status.message.as_str()).filter(|said| !said.is_empty()))
        });
        Some(format!(
            "{pod} did not come up with the spec as it is now: {}. The instances go on with what they ran with before. Correct the spec, or \
             try again with the annotation pgherd.dev/restart=now",
            said.unwrap_or("its log may say why").trim_end_matches('.')
        ))
    }

    /// The change may be why a pod finds no node.
    fn changes_scheduling(&self, worked: &Map<String, Value>) -> bool {
        let rolled = &self.input.cluster.rolled;
        let mut changed = rolled.keys().chain(worked.keys()).filter(|field| rolled.get(*field) != worked.get(*field));
        changed.any(|field| field != RESTARTED_AT && !UNSCHEDULED.contains(&field.as_str()))
    }
}
