//! A restore in place, because `spec.restore` asks for it. Pure; which step comes next is decided in `pgherd_core`. Each id is
//! carried out once: the register remembers it, and so do the volumes.

use pgherd_core::{
    agent_api::RestoreAnswer,
    cluster::{
        changes::Change,
        in_place::{InPlacePhase, InPlaceStep},
        register::{Register, RestoreEntry},
        restore::{RestoreInput, RestoreRequest, decide_restore, decide_rolling_back, is_restoring},
        rollback::Rollback,
        used_restores::UsedRestores,
        view::ClusterView,
    },
    message::Message,
    quantity::render_bytes,
};
use pgherd_crds::v1alpha1::postgres_cluster::{RestorePhase, RestoreStatus};

use super::{
    Action, Memory, Plan, PlanInput, PlannedAction,
    in_place::{AWAITS_VALID_SPEC, Question, StepPhase, describe_step, plan_step},
    restore_room::{find_failed_growth, find_restore_size},
};
use crate::postgres_cluster::{
    decide::{is_forced, settle::decide_settle},
    validate::ValidatedCluster,
};

/// The restore's entry in a register that is made while a restore stands in the spec: that one is not carried out.
#[must_use]
pub fn ignored(cluster: &ValidatedCluster) -> Option<RestoreEntry> {
    cluster.restore.as_ref().map(|request| RestoreEntry { id: request.id.clone(), checked: None, rollback: None })
}

/// The ids that must not begin a restore, from the register, the volumes and the status.
#[must_use]
pub fn list_used(cluster: &ValidatedCluster, view: &ClusterView<'_>) -> UsedRestores {
    let on_volumes = view.pods.values().filter_map(|pod| pod.status?.used_restores.as_ref());
    let stored = on_volumes.fold(view.register.list_used_restores(), UsedRestores::union);
    list_ended(cluster).fold(stored, |all, ended| all.with(&ended.id, view.register.term))
}

/// Adds the step; true if nothing else is to be decided in this reconcile.
pub fn plan_restore(input: &PlanInput<'_>, memory: &Memory, plan: &mut Plan) -> bool {
    let Some(observation) = memory.observation.as_ref() else { return false };
    let is_marked = |id: &str| input.view.register.restore.as_ref().is_some_and(|entry| entry.id == id);
    let is_open = |request: &&RestoreRequest| {
        is_marked(&request.id) || !list_used(input.cluster, input.view).contains(&request.id)
    };
    let request = input.cluster.restore.as_ref().filter(is_open);
    // A restore begins only on an instance's answer, so none is taken while the user's spec is invalid.
    let may_begin = !input.cluster.is_last_valid_spec;
    let size = find_restore_size(input.cluster, &memory.changes, input.now);
    let has_grown = size.is_some() && input.observed.capacities.values().min() >= size.as_ref();
    let may_answer = may_begin && !has_grown;
    let answer =
        request.filter(|_| may_answer).and_then(|request| memory.changes.restore.as_ref()?.to(request, input.now));
    let failed_growth = size.and_then(|_| find_failed_growth(input.cluster)).map(RestoreAnswer::Refused);
    let answer = answer.map(|answer| failed_growth.as_ref().unwrap_or(answer));
    let (view, take_over_ms) = (input.view, input.cluster.timings.take_over_ms);
    let is_forced = is_forced(input.cluster, view.register);
    let asked = RestoreInput { request, view, observation, answer, take_over_ms, is_forced };
    let step = match plan.changes.turn.why_waiting(Change::Restore) {
        Some(why) => decide_rolling_back(&asked).unwrap_or(InPlaceStep::Wait { why }),
        None => match decide_restore(&asked) {
            InPlaceStep::Check { .. } if !may_begin => InPlaceStep::Wait { why: AWAITS_VALID_SPEC.to_owned() },
            step => step,
        },
    };
    plan.changes.restore = describe(input, &step, answer);
    let note = plan.changes.restore.as_ref().map(|restore| format!("restore {}: {}", restore.id, restore.phase));
    let is_running = matches!(step, InPlaceStep::Await { phase: InPlacePhase::Running, .. });
    let asks = matches!(step, InPlaceStep::Await { ask: Some(_), .. });
    let takes_over = plan_step(input, step, request.cloned().map(Question::Restore), note, plan);
    if is_running {
        // The restore ends when the register has the member that serves the restored data.
        decide_settle(input, plan);
    }
    if asks && let (Some(check), Action::Nothing) = (plan.changes.check.take(), &plan.action) {
        plan.action = Action::Planned(PlannedAction::Check(check));
    }
    takes_over
}

/// The old backups are of a history that is left in part: one of the new history comes at once.
pub(super) fn name_backup(input: &PlanInput<'_>) -> Option<String> {
    let published = input.cluster.status.restore.as_ref()?;
    let entry = input.view.register.restore.as_ref().filter(|entry| entry.id == published.id)?;
    let term = entry.checked.as_ref()?.term?;
    let due = published.phase == RestorePhase::Completed && published.backup.is_none() && input.cluster.store.is_some();
    due.then(|| format!("{}-restored-{term}", input.cluster.name))
}

/// A restore that has failed is often taken back by reverting the manifest, which may then name the last completed one again.
fn find_ended<'a>(cluster: &'a ValidatedCluster, id: &str) -> Option<&'a RestoreStatus> {
    list_ended(cluster).find(|known| known.id == id)
}

fn list_ended(cluster: &ValidatedCluster) -> impl Iterator<Item = &RestoreStatus> {
    cluster.status.restore.iter().chain(&cluster.status.earlier_restore).filter(|known| known.phase.has_ended())
}

/// For the status; times and what was reached are added there.
fn describe(input: &PlanInput<'_>, step: &InPlaceStep, answer: Option<&RestoreAnswer>) -> Option<RestoreStatus> {
    let wanted = input.cluster.restore.as_ref().map(|request| request.id.as_str());
    if let Some(status) = describe_cancelled_too_late(input, wanted) {
        return Some(status);
    }
    let published = input.cluster.status.restore.as_ref().filter(|known| Some(known.id.as_str()) == wanted);
    let refusal =
        published.filter(|known| known.phase == RestorePhase::Refused).and_then(|known| known.message.as_ref());
    let Some((phase, message)) = describe_step(input, step, refusal) else {
        return describe_ended(input, wanted?);
    };
    let next = step.register_after(input.view.register);
    let entry = next.and_then(|register| register.restore.as_ref());
    let id = entry.map(|entry| entry.id.as_str()).or(wanted)?.to_owned();
    // A newer request is checked beside a restore that can't be rolled back. Its refusal is what the user waits to hear.
    if let Some(wanted) = wanted.filter(|wanted| *wanted != id && matches!(step, InPlaceStep::Await { .. })) {
        let message = match answer {
            Some(RestoreAnswer::Refused(why)) => {
                Some(Message::parse(&format!("{why}. The restore {id} has not ended either")).to_string())
            }
            _ => refusal.cloned(),
        };
        if message.is_some() {
            return Some(RestoreStatus {
                id: wanted.to_owned(),
                phase: RestorePhase::Refused,
                message,
                ..Default::default()
            });
        }
    }
    let phase = name_phase(phase);
    let message = match (&phase, answer) {
        (RestorePhase::Checking, Some(RestoreAnswer::Searching { done, total })) => Some(format!(
            "looking for the target in the WAL: {} of at most {}",
            render_bytes(*done),
            render_bytes(*total)
        )),
        (RestorePhase::Failed, _) => message.as_deref().map(explain_rollback),
        _ => message,
    };
    let failed_attempts = match next.and_then(Register::rollback) {
        Some(Rollback::Possible { failed_attempts, .. }) => Some(failed_attempts),
        _ => None,
    };
    let pod =
        next.and_then(|register| register.holder.as_ref()).filter(|_| step.phase() == Some(&InPlacePhase::Running));
    Some(RestoreStatus {
        id,
        phase,
        message,
        failed_attempts: failed_attempts
            .map(|it| it.failures.saturating_add(it.interruptions))
            .filter(|count| *count > 0),
        last_error: failed_attempts.and_then(|it| it.last_failure.clone()),
        backup_id: entry.and_then(|entry| entry.checked.as_ref()).map(|checked| checked.backup_id.clone()),
        pod: pod.map(|holder| holder.pod.clone()),
        ..RestoreStatus::default()
    })
}

/// A restore whose data serves although the spec no longer asks for it. It is shown before anything else until the status has called it
/// complete, and its backup has been made.
fn describe_cancelled_too_late(input: &PlanInput<'_>, wanted: Option<&str>) -> Option<RestoreStatus> {
    let register = input.view.register;
    let entry =
        register.restore.as_ref().filter(|entry| Some(entry.id.as_str()) != wanted && entry.checked.is_some())?;
    let is_reported = find_ended(input.cluster, &entry.id).is_some() && name_backup(input).is_none();
    if is_restoring(register) || is_reported {
        return None;
    }
    let message = "the restore was cancelled too late, so the cluster has the restored data. To undo it, restore again to a time just \
                   before it began";
    Some(RestoreStatus { message: Some(message.to_owned()), ..describe_ended(input, &entry.id)? })
}

fn name_phase(phase: StepPhase) -> RestorePhase {
    match phase {
        StepPhase::Waiting | StepPhase::Checking => RestorePhase::Checking,
        StepPhase::Refused => RestorePhase::Refused,
        StepPhase::Stopping => RestorePhase::Stopping,
        StepPhase::Running | StepPhase::Starting => RestorePhase::Restoring,
        StepPhase::Failed => RestorePhase::Failed,
    }
}

fn explain_rollback(why: &str) -> String {
    format!("the cluster returns to the data from before this restore, because {why}")
}

fn describe_repeated(input: &PlanInput<'_>, id: &str) -> Option<RestoreStatus> {
    let why = "this id was used before, so it is ignored and the data stays as it is; to restore again, set a new id";
    list_used(input.cluster, input.view).contains(id).then(|| RestoreStatus {
        id: id.to_owned(),
        phase: RestorePhase::Ignored,
        message: Some(why.to_owned()),
        ..RestoreStatus::default()
    })
}

fn describe_ended(input: &PlanInput<'_>, wanted: &str) -> Option<RestoreStatus> {
    let published = find_ended(input.cluster, wanted);
    let Some(entry) = input.view.register.restore.as_ref().filter(|entry| entry.id == wanted) else {
        return published.cloned().or_else(|| describe_repeated(input, wanted));
    };
    let (phase, message) = match (&entry.checked, entry.rollback.as_deref()) {
        (Some(_), _) => (RestorePhase::Completed, None),
        (None, Some(Rollback::Taken { why, .. })) => (RestorePhase::Failed, Some(explain_rollback(why))),
        // The register can lack the record of a rollback.
        (None, _) if published.is_some() => return published.cloned(),
        (None, _) if input.view.register.used_restores.contains(wanted) => return describe_repeated(input, wanted),
        (None, _) => {
            let why = "this id was in the spec before the cluster had a database, so it is ignored; set a new one";
            (RestorePhase::Ignored, Some(why.to_owned()))
        }
    };
    Some(RestoreStatus {
        id: entry.id.clone(),
        phase,
        message,
        backup_id: entry.checked.as_ref().map(|checked| checked.backup_id.clone()),
        ..RestoreStatus::default()
    })
}

#[cfg(test)]
#[path = "restore_tests.rs"]
mod tests;
