//! One reconcile of an election. The members replay the archive only where that can change the result, so that an ordinary failover does
//! not wait for the object store.

use std::time::Duration;

use pgherd_core::{
    agent_api::{SealReport, SealRequest},
    cluster::{
        election::ElectionBlocker,
        failover::Step,
        fence::find_fence_wait_ms,
        register::{LeaseView, Term},
    },
};
use tokio::time::sleep;

use super::Execution;
use crate::postgres_cluster::{
    decide::{Memory, decide_failover_step, find_mode, is_forced},
    observe::ObservedPod,
};

/// A reconcile waits for the fence itself if no more milliseconds are left. Another reconcile would first wait for the silent primary's answer.
const IN_RECONCILE_MS: u64 = 1_500;

impl Execution<'_> {
    /// Collects the seals of these pods. Returns their reports, and the step that follows from them.
    pub(super) async fn hold_election(
        &self,
        term: Term,
        pods: &[String],
        seen: &LeaseView,
        memory: &Memory,
    ) -> (Vec<SealReport>, Step) {
        let has_begun = self.observed.pods.iter().filter_map(ObservedPod::status).any(|it| it.health.is_catching_up);
        // While commits wait for no replica, the members replay the archive without being asked.
        let replays_archive =
            seen.register.every_commit_waits() && (has_begun || is_forced(self.cluster, &seen.register));
        let (mut reports, mut step) =
            self.collect_seals(SealRequest { term, replays_archive }, pods, seen, memory).await;
        if !replays_archive && matches!(step, Step::Blocked { blocker: ElectionBlocker::OldData, .. }) {
            (reports, step) = self.collect_seals(SealRequest { term, replays_archive: true }, pods, seen, memory).await;
        }
        let could_improve = matches!(step, Step::Blocked { .. }) || reports.iter().any(|it| it.archive.may_have_more());
        if could_improve && let Some(wait) = self.find_replay(pods, &reports, seen, memory).await {
            step = wait;
        }
        let may_promote = matches!(step, Step::Claim { .. }) || is_forced(self.cluster, &seen.register);
        if may_promote && let Some(wait) = self.await_fence(&reports, seen, memory).await {
            step = wait;
        }
        (reports, step)
    }

    /// None once the former primary answers no client any more. A longer wait is left to the next reconciles.
    async fn await_fence(&self, reports: &[SealReport], seen: &LeaseView, memory: &Memory) -> Option<Step> {
        let (observation, view) = (memory.observation.as_ref()?, self.observed.view_over(&seen.register));
        let wait_ms = find_fence_wait_ms(find_mode(self.cluster), &view, reports, observation, &self.cluster.timings);
        if wait_ms == 0 {
            return None;
        }
        let left_ms = (observation.now_ms + wait_ms).saturating_sub(self.context.clock.now().monotonic_ms);
        if left_ms > IN_RECONCILE_MS {
            let why = "failover: waiting until the fence has stopped the former primary".to_owned();
            return Some(Step::Wait { why, recheck_after_ms: Some(left_ms - IN_RECONCILE_MS) });
        }
        sleep(Duration::from_millis(left_ms)).await;
        None
    }

    /// A member that has not reported may have begun a long replay in this very reconcile, which its status from before does not show.
    async fn find_replay(
        &self,
        pods: &[String],
        reports: &[SealReport],
        seen: &LeaseView,
        memory: &Memory,
    ) -> Option<Step> {
        let mut observed = self.observed.clone();
        let is_missing = |name: &String| pods.contains(name) && reports.iter().all(|report| report.pod != *name);
        for pod in observed.pods.iter_mut().filter(|pod| is_missing(&pod.name)) {
            let Some(address) = pod.address(self.cluster) else { continue };
            if let Some(status) = self.agents.status(&address).await.ok().filter(|status| status.pod_uid == pod.uid) {
                pod.answer = Some(Box::new(status));
            }
        }
        let step = decide_failover_step(self.cluster, seen, &observed, memory, Some(reports));
        matches!(step, Step::Wait { .. }).then_some(step)
    }
}
