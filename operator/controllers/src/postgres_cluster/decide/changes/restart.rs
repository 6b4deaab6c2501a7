//! The restart in place of a primary that has replicas: its beginning, and the steps after the primary has stopped. Pure; those steps are
//! decided in `pgherd_core`. While the primary stops, the handover is watched like that of a switchover.

use std::time::Duration;

use pgherd_core::{
    agent_api::Phase,
    cluster::{
        register::{Register, Term},
        restart::{
            PodStage, RestartInput, RestartStep, decide_restart, register_restart_given_up, register_restarting,
        },
        transitions::register_continued,
    },
    watchdog::Watchdog,
};

use super::{Action, ChangeKind, Plan, PlanInput, PlannedAction, holder_name, in_place::STOPPING_MS, rollout};
use crate::postgres_cluster::{
    decide::{
        is_forced,
        routing::{decide_roles, decide_unrouted},
        voters::fit_to_followers,
    },
    observe::{
        ObservedPod,
        outdated::{Outdated, find_outdated},
    },
};

/// A change of the register for a restart in place that gets an Event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestartChange {
    pub register: Box<Register>,
    pub kind: RestartChangeKind,
    /// The note of the Event.
    pub note: String,
}

/// What such a change does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RestartChangeKind {
    /// It asks for the restart.
    Begin,
    /// It lets a failover follow instead.
    GiveUp,
}

/// What a restart in place carries from one reconcile to the next.
#[derive(Debug, Default)]
pub struct RestartMemory {
    /// The term whose holder has an agent of 0.12.0 and was deleted for a restart, and the loss that the restart avoids.
    deleted: Option<(Term, String)>,
    /// The term whose holder has stopped, and how far its pod has come since.
    progress: Option<(Term, Watchdog<PodStage, Duration>)>,
}

/// The first step. `loss` says what a switchover could lose.
///
/// An agent of 0.12.0 would start as a standby after a handover. So its pod is deleted first, and the register is changed once it ends.
pub(super) fn begin(input: &PlanInput<'_>, holder: &ObservedPod, loss: &str, memory: &mut RestartMemory) -> Action {
    if holder.status().is_some_and(|status| status.health.unlogged.is_some()) {
        return record(input, loss).unwrap_or_default();
    }
    memory.deleted = Some((input.view.register.term, loss.to_owned()));
    replace_pod(holder)
}

/// A claim that never got a volume would hold the next pod up, so it goes too.
fn replace_pod(pod: &ObservedPod) -> Action {
    let replaced = pod.volume_change.iter().flat_map(|change| &change.replaced);
    rollout::restart(pod, replaced.filter(|claim| !claim.has_volume()).cloned().collect())
}

fn record(input: &PlanInput<'_>, loss: &str) -> Option<Action> {
    let register = Box::new(register_restarting(input.view.register)?);
    let note = format!("{} restarts in place, because {loss}", holder_name(&register));
    let change = RestartChange { register, kind: RestartChangeKind::Begin, note };
    Some(Action::Planned(PlannedAction::RestartInPlace(change)))
}

/// While the primary stops. Its label goes early, because it admits no client right after its start, and libraries don't retry that error.
pub(super) fn watch_stop(input: &PlanInput<'_>, plan: &mut Plan) {
    plan.requeue_after_ms = plan.requeue_after_ms.min(STOPPING_MS);
    let is_stopping = |pod: &&ObservedPod| pod.status().is_some_and(|status| status.phase == Phase::HandingOver);
    if let Some(pod) = input.observed.holder_pod().filter(is_stopping).filter(|pod| pod.role.is_some()) {
        plan.roles = decide_unrouted(input.observed, Some(&pod.name));
    }
}

/// Adds the next step to the plan. True if no failover may begin in this reconcile.
pub(super) fn plan_restart(input: &PlanInput<'_>, memory: &mut RestartMemory, plan: &mut Plan) -> bool {
    let Some(action) = record_deletion(input, memory).or_else(|| go_on(input, memory)) else { return false };
    (plan.action, plan.roles, plan.requeue_after_ms) = (action, decide_roles(input.observed), STOPPING_MS);
    plan.note = Some(format!("{} restarts in place", holder_name(input.view.register)));
    true
}

fn record_deletion(input: &PlanInput<'_>, memory: &mut RestartMemory) -> Option<Action> {
    let register = input.view.register;
    memory.deleted.take_if(|(term, _)| *term != register.term || register.handover.is_some());
    let is_ending = input.view.holder_pod().and_then(|pod| pod.status).is_some_and(|status| status.is_ending);
    let (_, loss) = memory.deleted.as_ref().filter(|_| is_ending || register.released)?;
    record(input, loss)
}

fn go_on(input: &PlanInput<'_>, memory: &mut RestartMemory) -> Option<Action> {
    let register = input.view.register;
    if !register.released || !register.awaits_restart() {
        return None;
    }
    let name = holder_name(register);
    let (pod, now) = (input.observed.pod(&name), Duration::from_millis(input.now.monotonic_ms));
    let stage = find_stage(input, pod);
    memory.progress.take_if(|(term, _)| *term != register.term);
    let (_, watchdog) = memory.progress.get_or_insert((register.term, Watchdog::new(now)));
    // A pod that is replaced again and again comes no nearer by that.
    watchdog.observe(watchdog.mark().copied().max(Some(stage)), now);
    let idle_ms = u64::try_from(watchdog.idle(now).as_millis()).unwrap_or(u64::MAX);
    let is_forced = is_forced(input.cluster, register);
    Some(match decide_restart(&RestartInput { view: input.view, pod: stage, idle_ms, is_forced })? {
        RestartStep::Wait => Action::Nothing,
        RestartStep::ReplacePod => replace_pod(pod?),
        RestartStep::Continue { pod_uid } => {
            let next = fit_to_followers(input.cluster, input.observed, register_continued(register, &name, &pod_uid));
            Action::Change { register: Box::new(next), kind: ChangeKind::Regrant }
        }
        RestartStep::GiveUp { why } => Action::Planned(PlannedAction::RestartInPlace(RestartChange {
            register: Box::new(register_restart_given_up(register)),
            kind: RestartChangeKind::GiveUp,
            note: format!("{why}, so its restart in place is given up, and a failover follows"),
        })),
    })
}

/// A change of parameters needs no new pod, so PostgreSQL starts again at once.
fn find_stage(input: &PlanInput<'_>, pod: Option<&ObservedPod>) -> PodStage {
    let Some(pod) = pod else { return PodStage::Missing };
    let has_stopped = input.observed.holder_pod().is_some();
    match find_outdated(input.observed, pod, None) {
        _ if pod.terminating => PodStage::Ending,
        Some(Outdated::Template | Outdated::Volumes) if has_stopped => PodStage::Outdated,
        _ if !has_stopped && !pod.is_started && pod.status().is_none() => PodStage::Missing,
        _ => PodStage::Current,
    }
}
