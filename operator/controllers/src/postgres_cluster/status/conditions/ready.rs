//! The condition `Ready`: the most pressing reason against it, or a remark on a cluster that serves.

use pgherd_core::{agent_api::InstanceStatus, cluster::changes::Change};
use pgherd_crds::{
    Reason, names,
    v1alpha1::{
        conditions::READY,
        postgres_cluster::{MigrationPhase, RestorePhase, RolloutPhase, UpgradePhase},
    },
};

use super::{
    DEMOTED, Draft, StatusInput, Why,
    parameters::name_refused,
    recovery_skipped, serving,
    volumes::{name_deletion, volumes_stay},
    why,
};
use crate::{
    condition::Status,
    postgres_cluster::validate::{Closure, InstancesKept},
};

/// The conditions that have a part in it.
pub(super) struct Parts<'a> {
    pub(super) stalled: Option<&'a Why>,
    pub(super) blocked: &'a Draft,
    pub(super) primary: &'a Draft,
    pub(super) replicas: &'a Draft,
}

/// True, with a reason for `kubectl get` where the cluster is not what its spec suggests.
pub(super) fn build_ready(input: &StatusInput<'_>) -> Draft {
    let is_refused = |status: &InstanceStatus| status.is_primary && status.archive.refused;
    if input.cluster.demoted {
        return Draft::new(READY, Status::True, Reason::Retired, DEMOTED);
    }
    if let Some(successor) = input.observed.leads_to.as_ref().filter(|_| input.cluster.instances > 0) {
        let message = format!("a migration has moved the writes to {successor}, and the Services lead there");
        return Draft::new(READY, Status::True, Reason::WritesMoved, message);
    }
    let (reason, more) = if input.cluster.instances == 0 {
        (Reason::Hibernated, "")
    } else if recovery_skipped(input).is_some() {
        (Reason::RecoverySkipped, "; spec.bootstrap.recovery was not carried out: see the condition RecoverySkipped")
    } else if let Some(reason) = name_following(input) {
        (reason, "; the source of the migration takes the writes, and its databases admit no clients here")
    } else if input.rollout().is_some_and(|rollout| rollout.phase == RolloutPhase::Pending)
        || input.pending_upgrade().is_some()
    {
        (Reason::UpdatePending, "; a change of the spec waits: see the condition InstancesCurrent")
    } else if input.holder_status().is_some_and(is_refused) && input.cluster.store.is_some() {
        (Reason::ArchiveRefused, "; WAL is not archived: see the condition Archiving")
    } else if !name_refused(input).is_empty() {
        (Reason::ParametersRefused, "; a parameter of the spec is not in effect: see the condition InstancesCurrent")
    } else {
        (Reason::Ready, "")
    };
    Draft::new(READY, Status::True, reason, serving(input.wanted_instances()) + more)
}

fn name_following(input: &StatusInput<'_>) -> Option<Reason> {
    match input.migration?.phase {
        MigrationPhase::Copying => Some(Reason::Copying),
        MigrationPhase::Following => Some(Reason::Following),
        _ => None,
    }
}

/// What keeps a cluster from hibernating.
pub(super) fn find_unended(input: &StatusInput<'_>) -> Option<Why> {
    let pods: Vec<&str> = input.observed.pods.iter().map(|pod| pod.name.as_str()).collect();
    let reason = if input.cluster.demoted { Reason::Retiring } else { Reason::Hibernating };
    (!pods.is_empty()).then(|| why(reason, format!("waiting for {} to end", pods.join(", "))))
}

/// The most pressing reason why the instances are not as the spec asks.
pub(super) fn find_unready(input: &StatusInput<'_>, parts: &Parts<'_>) -> Option<Why> {
    let of_pod = find_pod_problem(input);
    let rollout = input.rollout().filter(|rollout| rollout.phase == RolloutPhase::Running);
    let lost = parts.stalled.filter(|_| lacks_usable_data(input)).cloned();
    lost.or_else(|| find_outage(input, parts, parts.stalled.or(of_pod.as_ref())))
        .or_else(|| parts.stalled.cloned())
        .or_else(|| find_held_scale_down(input))
        .or_else(|| Some(why(Reason::Updating, rollout?.message.clone().unwrap_or_default())))
        .or_else(|| (parts.replicas.status != Status::True).then(|| of_pod.unwrap_or_else(|| parts.replicas.why())))
        .or_else(|| find_unsettled_voters(input))
        .or_else(|| find_extra_instances(input))
        .or_else(|| find_coming_stop(input))
}

/// Why the first pod whose agent is silent does not run.
pub(super) fn find_pod_problem(input: &StatusInput<'_>) -> Option<Why> {
    input
        .observed
        .pods
        .iter()
        .filter(|pod| pod.status().is_none())
        .find_map(|pod| pod.blocker().map(|problem| why(problem.reason, format!("{}: {}", pod.name, problem.message))))
}

/// The data is lost or can't start, which explains everything else.
pub(super) fn lacks_usable_data(input: &StatusInput<'_>) -> bool {
    input
        .plan
        .stalled
        .as_ref()
        .is_some_and(|stall| matches!(stall.reason, Reason::DataLost | Reason::DataUnusable | Reason::WalVolumeMissing))
}

fn find_held_scale_down(input: &StatusInput<'_>) -> Option<Why> {
    match input.cluster.instances_kept.as_ref()? {
        InstancesKept::ForDeletedClaim(held) => {
            Some(why(name_deletion(input), held).and(volumes_stay(input).map(|it| it.message).as_deref()))
        }
        InstancesKept::ForShutdownMarker => {
            Some(why(Reason::Hibernating, "the hibernation is being noted in the object store"))
        }
        InstancesKept::ForOtherChange | InstancesKept::ForDemotion | InstancesKept::ForInvalidSpec => None,
    }
}

/// The instances learn a moment after the operator that they may admit clients.
pub(super) fn find_closed(input: &StatusInput<'_>) -> Option<Why> {
    let mut statuses = input.observed.pods.iter().filter_map(|pod| pod.status());
    let is_closed = input.cluster.closure.is_some() || statuses.any(|status| status.awaits_masking);
    let reason =
        if input.cluster.closure == Some(Closure::Unmasked) { Reason::ScriptsPending } else { Reason::Routing };
    is_closed.then(|| why(reason, "clients are refused until every instance knows that its data may be served"))
}

/// A script connects as soon as the cluster is Ready, so the Service has to work by then.
pub(super) fn find_unrouted(input: &StatusInput<'_>) -> Option<Why> {
    let service = names::rw_service(&input.cluster.name);
    (!input.was_true(READY) && !input.availability.is_reachable(input.now))
        .then(|| why(Reason::Routing, format!("waiting for the Service {service} to lead to the primary")))
}

/// That clients can't write comes before its cause, but for a cluster that has no database yet.
fn find_outage(input: &StatusInput<'_>, parts: &Parts<'_>, cause: Option<&Why>) -> Option<Why> {
    let outage = match (parts.blocked.status, parts.primary.status) {
        (Status::True, _) => why(Reason::FailoverBlocked, &parts.blocked.message),
        (_, Status::True) => return None,
        _ => parts.primary.why().and(input.note().as_deref()),
    };
    let has_database = input.observed.register().is_some_and(|register| register.system_id.is_some());
    Some(match cause {
        Some(cause) if !has_database => cause.clone(),
        _ => outage.and(cause.map(|cause| cause.message.as_str())),
    })
}

fn find_unsettled_voters(input: &StatusInput<'_>) -> Option<Why> {
    let register = input.observed.register()?;
    // Once it was Ready, a replica that joins or leaves the voters stops nothing.
    let is_new = !input.was_true(READY) && (register.pending.is_some() || input.awaits_voters(register));
    // In mode `Preferred`, W follows the replicas without any change of the spec, and that stops nothing either.
    let is_unedited = input.cluster.status.observed_generation == Some(input.cluster.generation);
    if input.plan.voters.is_some() && input.was_true(READY) && is_unedited {
        return None;
    }
    if is_new || register.sets().any(|set| set.acks != input.wanted_acks()) {
        let message = "the set of voters, which commits wait for and elections go by, is being changed";
        return Some(why(Reason::ChangingVoters, message));
    }
    let in_force = register.quorum_to_apply();
    let message = "commits wait because fewer replicas are available than synchronous.replicas asks for";
    (in_force.voters.len() < in_force.acks as usize).then(|| why(Reason::TooFewVoters, message))
}

fn find_extra_instances(input: &StatusInput<'_>) -> Option<Why> {
    let pods = input.observed.pods.iter().skip(input.cluster.instances as usize);
    let extra: Vec<&str> = pods.map(|pod| pod.name.as_str()).collect();
    let held = input.observed.holder_pod().is_some_and(|holder| extra.contains(&holder.name.as_str()));
    let hint = if held { "; the primary is one of them and stays until its role has moved" } else { "" };
    let message = format!("instances above the number asked for still exist: {}{hint}", extra.join(", "));
    (!extra.is_empty()).then(|| why(Reason::ScalingDown, message))
}

/// A restore or an upgrade that has not stopped the primary yet: `kubectl wait` must not take it for done.
fn find_coming_stop(input: &StatusInput<'_>) -> Option<Why> {
    let changes = &input.plan.changes;
    let has_turn = |change| !changes.turn.waiting.contains(&change);
    let checking = |what| why(Reason::Checking, format!("{what}: it is being checked; the cluster still serves"));
    let stopping = |what| why(Reason::Stopping, format!("{what}: the primary stops"));
    let of_restore = changes.restore.as_ref().filter(|_| has_turn(Change::Restore)).and_then(|restore| {
        let what = format!("restore {}", restore.id);
        match restore.phase {
            RestorePhase::Checking => Some(checking(what)),
            RestorePhase::Stopping => Some(stopping(what)),
            _ => None,
        }
    });
    of_restore.or_else(|| {
        let upgrade = changes.upgrade.as_ref().filter(|_| has_turn(Change::Upgrade))?;
        let what = format!("upgrade to PostgreSQL {}", upgrade.version);
        match upgrade.phase {
            UpgradePhase::Checking => Some(checking(what)),
            UpgradePhase::Stopping => Some(stopping(what)),
            _ => None,
        }
    })
}
