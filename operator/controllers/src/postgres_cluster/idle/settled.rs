//! Whether a reconcile has left nothing to do, and nothing that it counts seconds for.

use pgherd_core::cluster::view::ClusterView;
use pgherd_crds::{
    PostgresClusterStatus, Reason,
    v1alpha1::conditions::{INSTANCES_CURRENT, RECONCILING, STALLED},
};

use super::LONGEST_MS;
use crate::postgres_cluster::{observe::ObservedPod, status::StatusInput};

pub(super) fn is_settled(input: &StatusInput<'_>, status: &PostgresClusterStatus) -> bool {
    let StatusInput { cluster, observed, plan, applied, memory, .. } = *input;
    let is_applied = applied.writes == 0 && applied.problems.is_empty();
    if !plan.is_idle() || !is_applied || status.is_true(RECONCILING) || status.is_true(STALLED) {
        return false;
    }
    if cluster.instances == 0 {
        return observed.pods.is_empty();
    }
    let current = status.condition(INSTANCES_CURRENT);
    let rolls = current.is_some_and(|is| is.reason == Reason::Updating || is.reason == Reason::UpdateStopped);
    let is_changing = rolls || plan.changes.turn.running.is_some();
    let all_serve = |view: ClusterView<'_>| {
        let is_quiet = view.register.handover.is_none() && view.register.pending.is_none();
        is_quiet && observed.pods.iter().all(|pod| serves(&view, pod))
    };
    let returns_soon = plan.changes.place.as_ref().is_some_and(|place| place.is_due_within(LONGEST_MS));
    !is_changing && !returns_soon && memory.changes.waiting.is_none() && observed.view().is_some_and(all_serve)
}

fn serves(view: &ClusterView<'_>, pod: &ObservedPod) -> bool {
    let Some((status, primary)) = pod.status().zip(view.admitting_primary()) else { return false };
    let is_well = pod.ready && !pod.terminating && status.slowness.is_none();
    is_well && status.failsafe_ack.is_none() && (status.pod == primary.pod || view.streams(status))
}
