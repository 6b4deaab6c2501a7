//! A pod that fails to make the cluster's first database is replaced once the spec gives it another template, for example with the Secret
//! that `spec.bootstrap` lacked. Pure. No rollout does that, because the Secrets of a recovery must not restart a cluster that has data.

use pgherd_core::agent_api::Phase;
use pgherd_crds::v1alpha1::postgres_cluster::UpdateStrategy;

use super::{Action, Plan, PlanInput, PlannedAction, PodRestart};
use crate::postgres_cluster::observe::outdated::{Outdated, find_outdated};

/// Plans the restart, if the reconcile has nothing else to do. The pod keeps its claims.
pub(super) fn plan_replacement(input: &PlanInput<'_>, plan: &mut Plan) {
    let may_restart = input.cluster.updates.strategy != UpdateStrategy::OnDelete && plan.action == Action::Nothing;
    let Some(pod) = input.observed.holder_pod().filter(|pod| may_restart && !pod.terminating) else { return };
    let has_failed = pod.status().is_some_and(|status| status.phase == Phase::Failed && status.member.is_none());
    let is_outdated = find_outdated(input.observed, pod, None) == Some(Outdated::Template);
    if input.view.register.system_id.is_none() && has_failed && is_outdated {
        let restart = PodRestart { pod: pod.name.clone(), uid: pod.uid.clone(), claims: Vec::new() };
        plan.action = Action::Planned(PlannedAction::Restart(restart));
    }
}
