//! A standby cluster, from its creation until its first primary has data. The register names no holder unless `promote` is set and a follower
//! has what it asks for. Whatever volumes or Lease an earlier cluster has left, none of their data is ever elected here.

mod restart;
#[cfg(test)]
mod tests;

use pgherd_core::{
    agent_api::{FollowerStage, InstanceStatus, PromotionTarget, TroubleKind},
    cluster::{
        register::Register,
        standby::choice::{Choice, TIMEOUT_MS, choose_follower, register_given_up, register_taken_over},
    },
};
use pgherd_crds::{
    Reason,
    names::{self, ROLE_PRIMARY, keys},
    v1alpha1::postgres_cluster::StandbyPhase,
};

use super::{
    Action, ChangeKind, Memory, Plan, PlanInput, StalledCondition,
    changes::{Answer, Request, restore::ignored},
    routing::{decide_roles, decide_unrouted},
};
use crate::{
    kubernetes::owner::is_controlled_by,
    postgres_cluster::{
        observe::{Observed, ObservedPod},
        validate::ValidatedCluster,
    },
};

/// Clients may be waiting for a promotion, so the followers are asked this often, in milliseconds.
const PROMOTION_POLL_MS: u64 = 100;

/// `Following` or `Promoting`; None if the cluster is no standby, or no longer one.
#[must_use]
pub fn find_phase(cluster: &ValidatedCluster, observed: &Observed) -> Option<StandbyPhase> {
    let standby = cluster.standby.as_ref()?;
    match find_own_holder(cluster, observed).filter(|_| standby.promote.is_some()) {
        Some(register) => register.system_id.is_none().then_some(StandbyPhase::Promoting),
        None => Some(StandbyPhase::Following),
    }
}

/// The register, if it names a holder and the Lease belongs to this very cluster.
fn find_own_holder<'a>(cluster: &ValidatedCluster, observed: &'a Observed) -> Option<&'a Register> {
    let stored = observed.register.as_ref().filter(|stored| is_controlled_by(&stored.lease.metadata, &cluster.uid))?;
    Some(&stored.view.register).filter(|register| register.holder.is_some())
}

/// Plans the reconcile of a standby. False if the ordinary rules apply instead.
pub(super) fn plan_standby(input: &PlanInput<'_>, memory: &mut Memory, plan: &mut Plan) -> bool {
    let PlanInput { cluster, observed, view, .. } = *input;
    let Some(phase) = find_phase(cluster, observed) else { return false };
    let target = cluster.standby.as_ref().and_then(|standby| standby.promote.as_ref());
    let was_promoted =
        |status: &InstanceStatus| status.follower.as_ref().is_some_and(|it| it.stage == FollowerStage::Promoted);
    let is_ordinary = match &view.register.holder {
        None => target.is_some() && observed.pods.iter().filter_map(ObservedPod::status).any(was_promoted),
        Some(holder) => phase == StandbyPhase::Promoting && observed.pod(&holder.pod).is_some_and(has_taken_over),
    };
    if is_ordinary {
        return false;
    }
    plan.roles = decide_roles(observed);
    plan.roles.retain(|change| change.role != Some(ROLE_PRIMARY));
    plan.roles.extend(decide_unrouted(observed, None));
    refuse_requests(cluster, plan);
    let since_ms = memory.target_met_since_ms.take();
    if view.register.holder.is_none() {
        // Leftover claims get no pods, unless their data may have been promoted for this target before. That is so until an instance follows.
        let has_followed = cluster.status.standby.as_ref().is_some_and(|standby| standby.reached_time.is_some());
        if target.is_none() || has_followed {
            plan.replicas = cluster.instances;
        }
        plan.stalled = find_promoted_data(observed);
    }
    match (&view.register.holder, target) {
        (None, _) if plan.stalled.is_some() => restart::plan_repair(input, plan),
        (None, None) => restart::plan_restart(input, plan),
        (None, Some(target)) => memory.target_met_since_ms = plan_choice(input, target, since_ms, plan),
        (Some(holder), _)
            if find_own_holder(cluster, observed).is_some_and(|register| register.system_id.is_none()) =>
        {
            plan.note = Some(format!("{} is being promoted", holder.pod));
            plan.requeue_after_ms = PROMOTION_POLL_MS;
            if is_holder_lost(input, memory) {
                let register = Box::new(register_given_up(view.register));
                plan.action = Action::Change { register, kind: ChangeKind::GiveUp };
            }
        }
        (Some(holder), _) => {
            let message = format!(
                "the Lease {} is of an earlier cluster, and names {} as its primary. A standby takes no writes, so it waits until that \
                 Lease is deleted",
                cluster.name, holder.pod
            );
            plan.stalled = Some(StalledCondition::new(Reason::LeaseLeftOver, message));
        }
    }
    true
}

/// No follower is promoted beside such a volume, because its data would then replace the newer data there.
fn find_promoted_data(observed: &Observed) -> Option<StalledCondition> {
    observed.pods.iter().find_map(|pod| {
        let trouble =
            pod.status()?.follower.as_ref()?.trouble.as_ref().filter(|it| it.kind == TroubleKind::PromotedData)?;
        Some(StalledCondition::new(Reason::PromotedData, format!("{}: {}", pod.name, trouble.message)))
    })
}

/// Its data is a member now, so clients may have written to it.
fn has_taken_over(pod: &ObservedPod) -> bool {
    pod.role.as_deref() == Some(ROLE_PRIMARY) || pod.status().is_some_and(|status| status.member.is_some())
}

/// No client has reached the holder, and it can't start as a primary without renewing the Lease. So another follower may be chosen.
fn is_holder_lost(input: &PlanInput<'_>, memory: &Memory) -> bool {
    let register = input.view.register;
    let is_replaced = register.holder.as_ref().is_some_and(|holder| {
        input.observed.pod(&holder.pod).is_some_and(|pod| pod.uid != holder.pod_uid && pod.status().is_some())
    });
    let observation = memory.observation.as_ref();
    is_replaced || observation.is_some_and(|seen| seen.nobody_serves(register, input.cluster.timings.take_over_ms))
}

/// Takes and returns the time since which a follower has met the promotion target.
fn plan_choice(input: &PlanInput<'_>, target: &PromotionTarget, since_ms: Option<u64>, plan: &mut Plan) -> Option<u64> {
    let PlanInput { cluster, observed, now, .. } = *input;
    let pods = (0..cluster.instances).map(|ordinal| observed.pod(&names::pod(&cluster.name, ordinal)));
    let instances: Vec<_> = pods.map(|pod| pod.filter(|pod| !pod.terminating).and_then(ObservedPod::status)).collect();
    let (status, is_unanimous) = match choose_follower(target, &instances) {
        Choice::Best { status, is_unanimous } => (status, is_unanimous),
        Choice::Pending(why) => {
            plan.note = Some(why);
            plan.requeue_after_ms = PROMOTION_POLL_MS * 2;
            restart::plan_repair(input, plan);
            return None;
        }
        Choice::Refused(why) => {
            plan.stalled = Some(StalledCondition::new(Reason::PromotionRefused, why));
            return None;
        }
    };
    let since_ms = since_ms.unwrap_or(now.monotonic_ms);
    plan.requeue_after_ms = PROMOTION_POLL_MS;
    if is_unanimous || now.monotonic_ms.saturating_sub(since_ms) >= TIMEOUT_MS {
        let former = instances.iter().flatten().map(|it| it.term.max(it.sealed_term)).max().unwrap_or_default();
        let first = register_taken_over(input.view.register, status, former, cluster.first_acks());
        let register = Box::new(Register { restore: ignored(cluster), ..first });
        plan.action = Action::Change { register, kind: ChangeKind::Bootstrap };
    }
    plan.note = Some(format!("{} has what promote asks for", status.pod));
    Some(since_ms)
}

/// A request that stayed would be carried out by surprise, right after the promotion.
fn refuse_requests(cluster: &ValidatedCluster, plan: &mut Plan) {
    let (requests, to_promote) = (&cluster.requests, "to promote it, run kubectl pgherd take-over");
    for (key, value, instead) in [
        (keys::SWITCHOVER, &requests.switchover, to_promote),
        (keys::FORCE_PROMOTE, &requests.force_promote, to_promote),
        (keys::REBUILD, &requests.rebuild, "delete the instance's PersistentVolumeClaims and then its pod"),
        (keys::RESTART, &requests.restart, "delete its pods one at a time"),
        (keys::UPGRADE, &requests.upgrade, "it has no upgrade to accept"),
    ] {
        if let Some(value) = value.clone() {
            let refused = Some(format!("the cluster is a standby: {instead}"));
            plan.changes.answers.push(Answer { request: Request { key, value }, refused });
        }
    }
}

/// The source's backups are not in this cluster's archive, so it gets one of its own at once. The UID tells it from an earlier drill's.
pub(super) fn name_backup(input: &PlanInput<'_>) -> Option<String> {
    let cluster = input.cluster;
    let standby = cluster.status.standby.as_ref()?;
    let is_due = standby.phase == StandbyPhase::Promoted && standby.backup.is_none() && cluster.store.is_some();
    is_due.then(|| name_first_backup(cluster))
}

/// See [`name_backup`].
#[must_use]
pub fn name_first_backup(cluster: &ValidatedCluster) -> String {
    format!("{}-promoted-{}", cluster.name, cluster.uid.get(..8).unwrap_or(&cluster.uid))
}
