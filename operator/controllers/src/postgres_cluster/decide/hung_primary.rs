//! The operator's answer to a primary that reports a stall: it confirms the stall only if a healthy replica can take over.

use pgherd_core::cluster::{
    observation::Observation,
    register::LeaseView,
    slowness::{StallInput, StallVerdict, decide_stall, register_stall_answered},
};
use pgherd_crds::v1alpha1::postgres_cluster::SynchronousMode;

use super::{Action, ChangeKind, Plan, PlanInput, SOONEST_MS, build_rules, is_forced};

/// Plans the answer, unless the reconcile already replaces the holder for another reason.
pub(super) fn plan_hung_primary(input: &PlanInput<'_>, lease: &LeaseView, observation: &Observation, plan: &mut Plan) {
    let cluster = input.cluster;
    let is_replaced = matches!(
        plan.action,
        Action::Failover(_) | Action::Change { kind: ChangeKind::Regrant | ChangeKind::InPlace, .. }
    );
    let lease_age_ms = observation.lease_unchanged_ms();
    let verdict = decide_stall(&StallInput {
        view: input.view,
        lease_age_ms,
        timeout_ms: cluster.timings.stall_ms,
        required_acks: if cluster.synchronous_mode == SynchronousMode::Required { cluster.acks } else { 0 },
        rules: build_rules(cluster, lease),
    });
    let Some(verdict) = verdict.filter(|_| !is_replaced) else { return };
    plan.stall_verdict = Some(verdict);
    if let StallVerdict::Tolerate { left_ms } = verdict {
        plan.requeue_after_ms = plan.requeue_after_ms.min(left_ms.max(SOONEST_MS));
    }
    // A user who forces a promotion or asks for a restore has decided that this primary is not needed.
    let is_asked_for = is_forced(cluster, &lease.register) || lease.register.awaits_restore();
    let is_given_up = verdict == StallVerdict::GiveUp || is_asked_for;
    if let Some(register) = register_stall_answered(&lease.register, is_given_up, lease_age_ms) {
        plan.action = Action::Change { register: Box::new(register), kind: ChangeKind::Stall };
    }
}
