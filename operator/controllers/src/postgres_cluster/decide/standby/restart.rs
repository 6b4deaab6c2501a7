//! Restarts the outdated instances of a standby, one at a time. They are all alike, so no rollout has to order them.

use pgherd_core::{agent_api::Phase, cluster::rollout::window::is_time};
use pgherd_crds::v1alpha1::postgres_cluster::UpdateStrategy;

use crate::postgres_cluster::{
    decide::{
        Action, Plan, PlanInput,
        bootstrap::replace_unbound_claims,
        changes::{PlannedAction, PodRestart},
    },
    observe::{
        ObservedPod,
        outdated::{Outdated, find_outdated, is_outdated_follower},
    },
};

/// An instance that serves restarts only while all others serve too. So a bad change stops at the first one.
pub(super) fn plan_restart(input: &PlanInput<'_>, plan: &mut Plan) {
    plan_repair(input, plan);
    let PlanInput { cluster, observed, now, .. } = *input;
    let serving = observed.pods.iter().filter(|pod| pod.serves_as_follower() && pod.ready && !pod.terminating);
    let may_restart = serving.count() >= cluster.instances as usize && is_time(&cluster.updates.windows(), now.wall);
    let next = observed.pods.iter().rfind(|pod| pod.ordinal < cluster.instances && is_outdated_follower(observed, pod));
    restart(input, next.filter(|_| may_restart), plan);
}

/// An instance that can't run gets the present template at once, because the spec may have been corrected.
pub(super) fn plan_repair(input: &PlanInput<'_>, plan: &mut Plan) {
    let observed = input.observed;
    plan.action = replace_unbound_claims(observed).map_or(Action::Nothing, Action::Planned);
    let is_broken = |pod: &&ObservedPod| {
        let has_failed = pod.status().map_or(pod.problem.is_some(), |status| status.phase == Phase::Failed);
        has_failed && !pod.terminating && find_outdated(observed, pod, None) == Some(Outdated::Template)
    };
    restart(input, observed.pods.iter().find(is_broken), plan);
}

fn restart(input: &PlanInput<'_>, pod: Option<&ObservedPod>, plan: &mut Plan) {
    let is_free = plan.action == Action::Nothing && input.cluster.updates.strategy != UpdateStrategy::OnDelete;
    if let Some(pod) = pod.filter(|_| is_free) {
        let restart = PodRestart { pod: pod.name.clone(), uid: pod.uid.clone(), claims: Vec::new() };
        plan.action = Action::Planned(PlannedAction::Restart(restart));
    }
}
