//! A major upgrade in place, because `spec.version` is above the data's and `spec.updates.majorVersion` lets it. Pure; which step comes next is decided in
//! `pgherd_core`. Until the data has that version, instances run with what they had (see `effective/held.rs`); then the new image reaches them as any change does.

mod status;

use pgherd_core::{
    agent_api::{UpgradeAnswer, UpgradeQuestion},
    cluster::{
        changes::Change,
        in_place::{InPlacePhase, InPlaceStep},
        rollout::window::{is_time, next_opening},
        upgrade::{UpgradeInput, decide_upgrade},
    },
};
use pgherd_crds::{
    Reason,
    names::keys,
    v1alpha1::postgres_cluster::{RolloutPhase, UpgradePhase, UpgradeStatus},
};

use self::status::{describe, new_status};
use super::{
    Action, Answer, ChangeKind, Memory, Plan, PlanInput, PlannedAction, PodRestart, Request,
    claims::find_unsafe_to_delete,
    in_place::{AWAITS_VALID_SPEC, Question, STOPPING_MS, plan_step},
};
use crate::postgres_cluster::{
    decide::{StalledCondition, voters::decide_voters_anywhere},
    effective::LossConsent,
    observe::ObservedPod,
    validate::PendingUpgrade,
};

/// Adds the step; true if nothing else is to be decided in this reconcile.
pub fn plan_upgrade(input: &PlanInput<'_>, memory: &mut Memory, plan: &mut Plan) -> bool {
    let Some(observation) = memory.observation.as_ref() else { return false };
    let register = input.view.register;
    let pending = input.cluster.upgrade.as_ref().filter(|pending| register.upgraded_to() != Some(pending.version));
    let held = pending.and_then(|pending| find_hold(input, pending, plan.changes.turn.why_waiting(Change::Upgrade)));
    let wanted = pending.filter(|_| held.is_none());
    let answer = wanted.and_then(|pending| find_answer(input, memory, pending));
    let step = decide_upgrade(&UpgradeInput {
        wanted: wanted.map(|pending| pending.version),
        is_cancelled: pending.is_none(),
        goes_back: wanted.is_some_and(|pending| pending.goes_back),
        view: input.view,
        observation,
        answer,
        take_over_ms: input.cluster.timings.take_over_ms,
    });
    let step = match step {
        InPlaceStep::Write { phase: InPlacePhase::Stopping, .. }
            if answer == Some(&UpgradeAnswer::Possible) && plan.voters.is_some() && lacks_rollback_replica(input) =>
        {
            plan.voters = decide_voters_anywhere(input, memory).or(plan.voters.take());
            InPlaceStep::Wait {
                why: "it begins once two replicas vote, so that one can keep the old data for a rollback".to_owned(),
            }
        }
        step => step,
    };
    plan.changes.upgrade = describe(input, &step, answer).or(held);
    let question = wanted
        .map(|pending| Question::Upgrade { question: build_question(input, pending), image: pending.image.clone() });
    let status = plan.changes.upgrade.as_ref();
    // A retry must be checked again, because the user has changed something.
    if status.is_some_and(|upgrade| upgrade.phase == UpgradePhase::Failed) {
        memory.changes.upgrade = None;
    }
    let note = status.map(|upgrade| format!("upgrade to PostgreSQL {}: {}", upgrade.version, upgrade.phase));
    plan_step(input, step, question, note, plan) || restart_for_image(input, plan)
}

/// One of the voters keeps the data from before an upgrade, and mode `Preferred` may have left that replica out.
fn lacks_rollback_replica(input: &PlanInput<'_>) -> bool {
    let register = input.view.register;
    input.cluster.instances >= 3 && (register.pending.is_some() || register.choose_kept().is_none())
}

fn build_question(input: &PlanInput<'_>, pending: &PendingUpgrade) -> UpgradeQuestion {
    let consent = LossConsent { cluster: input.cluster, version: pending.version };
    UpgradeQuestion { version: pending.version, accepted_losses: consent.find_accepted().map(str::to_owned) }
}

/// What the primary said. It does not stop for an upgrade whose container has ended since.
fn find_answer<'a>(input: &PlanInput<'_>, memory: &'a Memory, pending: &PendingUpgrade) -> Option<&'a UpgradeAnswer> {
    let pod = input.observed.holder_pod()?;
    let answer = memory.changes.upgrade.as_ref()?.to(&(pod.uid.clone(), build_question(input, pending)), input.now)?;
    (*answer != UpgradeAnswer::Possible || pod.helper_images.contains(&pending.image)).then_some(answer)
}

/// Once the data is upgraded, the pod that has it can't serve before it has the next image: true until then.
fn restart_for_image(input: &PlanInput<'_>, plan: &mut Plan) -> bool {
    let register = input.view.register;
    // With the next term it has served.
    let is_of_term = register.upgrade.as_ref().is_some_and(|entry| entry.term == Some(register.term));
    let is_due = register.released && is_of_term && register.upgraded_to().is_some();
    let Some(holder) = register.holder.as_ref().filter(|_| is_due) else { return false };
    let image = Some(input.cluster.image.clone());
    plan.requeue_after_ms = STOPPING_MS;
    let Some(pod) = input.observed.pod(&holder.pod).filter(|pod| !pod.terminating) else {
        // Commits will wait for a replica: those that are to follow come back with it.
        restart_former(input, plan);
        return true;
    };
    if pod.images.contains(&image) {
        return false;
    }
    let template = &input.observed.template;
    if pod.has_deleted_claim() {
        let why = format!("{} needs a new pod for the upgraded data, but its volume claim is being deleted", pod.name);
        plan.stalled = Some(StalledCondition::new(Reason::ClaimDeleted, why));
    } else if template.revision.is_some() && template.images.contains(&image) {
        let (pod, uid) = (pod.name.clone(), pod.uid.clone());
        plan.action = Action::Planned(PlannedAction::Restart(PodRestart { pod, uid, claims: Vec::new() }));
    }
    true
}

/// Restarts a pod that still has the old version's data and image, unless it is the kept replica. No rollout does that where the upgrade
/// was accepted later.
fn restart_former(input: &PlanInput<'_>, plan: &mut Plan) -> bool {
    let (register, image) = (input.view.register, Some(input.cluster.image.clone()));
    let kept = register.kept().map(|kept| kept.pod.as_str());
    let is_left = |pod: &&ObservedPod| {
        let is_former = pod.has_former_data(register) && kept != Some(pod.name.as_str());
        let may_end = find_unsafe_to_delete(input.cluster, input.observed, pod).is_none();
        is_former && !pod.terminating && !pod.images.contains(&image) && may_end
    };
    let left = input.observed.pods.iter().find(is_left).filter(|_| input.observed.template.images.contains(&image));
    let Some(pod) = left else { return false };
    let (pod, uid) = (pod.name.clone(), pod.uid.clone());
    plan.action = Action::Planned(PlannedAction::Restart(PodRestart { pod, uid, claims: Vec::new() }));
    true
}

/// Somebody gives the rollback up, or asks for something else: true then. The request stands until the register has it, since a renewal of the Lease may be faster
/// than the write.
fn accept(input: &PlanInput<'_>, plan: &mut Plan) -> bool {
    let Some(value) = input.cluster.requests.upgrade.clone() else { return false };
    let register = input.view.register;
    let refused = match value.as_str() {
        "accept" if register.kept().is_some() => {
            plan.action = Action::Change { register: Box::new(register.accepted()), kind: ChangeKind::InPlace };
            return true;
        }
        "accept" if register.upgraded_to().is_some() => None,
        "accept" => Some("there is no upgrade to accept".to_owned()),
        "retry" => match input.cluster.status.upgrade.as_ref().filter(|known| known.phase == UpgradePhase::Failed) {
            Some(failed) => {
                plan.changes.upgrade = Some(new_status(input, failed.version, UpgradePhase::Pending, None));
                None
            }
            None => Some("no upgrade has failed".to_owned()),
        },
        _ => Some("the values are accept and retry; to go back, set spec.version back".to_owned()),
    };
    plan.changes.answers.push(Answer { request: Request { key: keys::UPGRADE, value }, refused });
    true
}

/// Deals with a request to accept or retry, or with a pod that an upgrade left behind; true if there is one.
pub(super) fn plan_aftermath(input: &PlanInput<'_>, plan: &mut Plan) -> bool {
    accept(input, plan) || restart_former(input, plan)
}

/// What is in the store is of the old version: without a backup of its own the upgraded cluster has none.
pub(super) fn name_backup(input: &PlanInput<'_>) -> Option<String> {
    let known = input.cluster.status.upgrade.as_ref()?;
    let is_due = known.phase == UpgradePhase::Completed && known.backup.is_none() && input.cluster.store.is_some();
    is_due.then(|| format!("{}-postgresql-{}", input.cluster.name, known.version))
}

/// Why it has to wait, where that is not up to the data.
fn find_hold(input: &PlanInput<'_>, pending: &PendingUpgrade, waiting: Option<String>) -> Option<UpgradeStatus> {
    let status = &input.cluster.status;
    let failed =
        status.upgrade.as_ref().filter(|known| known.phase == UpgradePhase::Failed && known.version == pending.version);
    // Each attempt stops the primary: neither a change of other fields nor a new default image of the operator starts one.
    let has_other_image = |known: &UpgradeStatus| {
        known.generation != input.cluster.generation && known.image.as_ref().is_some_and(|was| *was != pending.image)
    };
    if let Some(failed) = failed.filter(|known| !has_other_image(known)) {
        // Both follow, so that only a change of the spec that itself brings another image counts.
        let (generation, image) = (input.cluster.generation, Some(pending.image.clone()));
        return Some(UpgradeStatus { generation, image, ..failed.clone() });
    }
    let waits = |why: String| Some(new_status(input, pending.version, UpgradePhase::Pending, Some(why)));
    if input.cluster.is_last_valid_spec {
        return waits(AWAITS_VALID_SPEC.to_owned());
    }
    if let Some(why) = waiting {
        return waits(why);
    }
    if let Some(pod) = input.observed.pods.iter().find(|pod| pod.has_deleted_claim()) {
        return waits(format!(
            "it restarts every pod, and a volume claim of {} is being deleted: see the condition VolumesStay",
            pod.name
        ));
    }
    if pending.goes_back {
        return None;
    }
    if status.rollout.as_ref().is_none_or(|rollout| rollout.phase != RolloutPhase::Completed) {
        return waits("it begins once all instances run with the rest of the spec".to_owned());
    }
    let (windows, now) = (input.cluster.updates.windows(), input.now.wall);
    if !is_time(&windows, now) {
        let opens = next_opening(&windows, now).map_or_else(String::new, |at| format!(", {at}"));
        return waits(format!("it begins with the next window of spec.updates{opens}"));
    }
    None
}

#[cfg(test)]
mod tests;
