//! A restore in place, because `spec.restore` asks for it. Pure; which step comes next is decided in `pgherd_core`. Each id is
//! carried out once: the register remembers it, and so does the status.

use pgherd_core::cluster::{
    changes::Change,
    in_place::{InPlacePhase, InPlaceStep},
    register::{Register, RestoreMark},
    restore::{RestoreInput, RestoreRequest, decide_restore},
};
use pgherd_crds::v1alpha1::postgres_cluster::RestoreStatus;

use super::{
    Action, Memory, Plan, PlanInput, PlannedAction,
    in_place::{CHECKING, Question, REFUSED, describe_step, plan_step},
};
use crate::controllers::postgres_cluster::{decide::settle::decide_settle, validate::ValidatedCluster};

/// The mark of a register that is made while a restore stands in the spec: that one is not carried out.
#[must_use]
pub fn ignored(cluster: &ValidatedCluster) -> Option<RestoreMark> {
    cluster.restore.as_ref().map(|request| RestoreMark { id: request.id.clone(), order: None })
}

/// Adds the step; true if nothing else is to be decided in this round.
pub fn plan_restore(input: &PlanInput<'_>, memory: &Memory, plan: &mut Plan) -> bool {
    let Some(observation) = memory.observation.as_ref() else { return false };
    let request = input.cluster.restore.as_ref().filter(|request| !is_ended(input.cluster, request));
    let answer = request.and_then(|request| memory.changes.restore.as_ref()?.to(request, input.now));
    let take_over_ms = input.cluster.timings.take_over_ms;
    let step = match plan.changes.turn.why_waiting(Change::Restore) {
        Some(why) => InPlaceStep::Wait { why },
        None => decide_restore(&RestoreInput { request, view: input.view, observation, answer, take_over_ms }),
    };
    plan.changes.restore = describe(input, &step);
    let note = plan.changes.restore.as_ref().map(|restore| format!("restore {}: {}", restore.id, restore.phase));
    let is_running = matches!(step, InPlaceStep::Await { phase: InPlacePhase::Running, .. });
    let takes_over = plan_step(input, step, request.cloned().map(Question::Restore), note, plan);
    if is_running {
        // The restore ends when the register has the member that serves the restored data.
        decide_settle(input, plan);
        if let (Some(check), Action::Nothing) = (plan.changes.check.take(), &plan.action) {
            plan.action = Action::Planned(PlannedAction::Check(check));
        }
    }
    takes_over
}

/// The old backups are of a history that is left in part: one of the new history comes at once.
pub(super) fn name_backup(input: &PlanInput<'_>) -> Option<String> {
    let published = input.cluster.status.restore.as_ref()?;
    let mark = input.view.register.restore.as_ref().filter(|mark| mark.id == published.id)?;
    let term = mark.order.as_ref()?.term?;
    let due = published.phase == "Completed" && published.backup.is_none() && input.cluster.store.is_some();
    due.then(|| format!("{}-restored-{term}", input.cluster.name))
}

fn is_ended(cluster: &ValidatedCluster, request: &RestoreRequest) -> bool {
    let published = cluster.status.restore.as_ref().filter(|known| known.id == request.id);
    published.is_some_and(|known| known.phase == "Completed" || known.phase == "Ignored")
}

/// For the status; times and what was reached are added there.
fn describe(input: &PlanInput<'_>, step: &InPlaceStep) -> Option<RestoreStatus> {
    let wanted = input.cluster.restore.as_ref().map(|request| request.id.as_str());
    let published = input.cluster.status.restore.as_ref().filter(|known| Some(known.id.as_str()) == wanted);
    let refusal = published.filter(|known| known.phase == REFUSED).and_then(|known| known.message.as_ref());
    let Some((phase, message)) = describe_step(input, step, [CHECKING, "Restoring"], refusal) else {
        return describe_ended(input.view.register, wanted?);
    };
    let next = step.register_after(input.view.register);
    let mark = next.and_then(|register| register.restore.as_ref());
    let order = mark.and_then(|mark| mark.order.as_ref());
    let id = mark.map(|mark| mark.id.as_str()).or(wanted)?.to_owned();
    let pod =
        next.and_then(|register| register.holder.as_ref()).filter(|_| step.phase() == Some(&InPlacePhase::Running));
    Some(RestoreStatus {
        id,
        phase: phase.to_owned(),
        message,
        backup_id: order.map(|order| order.backup_id.clone()),
        pod: pod.map(|holder| holder.pod.clone()),
        ..RestoreStatus::default()
    })
}

fn describe_ended(register: &Register, wanted: &str) -> Option<RestoreStatus> {
    let mark = register.restore.as_ref().filter(|mark| mark.id == wanted)?;
    let (phase, message) = match &mark.order {
        Some(_) => ("Completed", None),
        None => (
            "Ignored",
            Some(
                "this id was in the spec before the cluster had a database, so it is ignored; set a new one".to_owned(),
            ),
        ),
    };
    Some(RestoreStatus {
        id: mark.id.clone(),
        phase: phase.to_owned(),
        message,
        backup_id: mark.order.as_ref().map(|order| order.backup_id.clone()),
        ..RestoreStatus::default()
    })
}

#[cfg(test)]
#[path = "restore_tests.rs"]
mod tests;
