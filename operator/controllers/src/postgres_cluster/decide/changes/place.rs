//! The preferred place of the primary. Pure; whether the role returns is decided in `pgherd_core`, and [`super::switchover`] moves it.
//!
//! Everything that must survive a restart of the operator is in `status.preference`.

mod stored;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use pgherd_core::cluster::{
    place::{Candidate, PlaceRecord, ReturnBlocker, ReturnInput, ReturnVerdict, Streaks, decide_return},
    register::Term,
    rollout::window::is_time,
};
use pgherd_crds::v1alpha1::postgres_cluster::{PreferenceStatus, RolloutPhase, UpdateStrategy};

use self::stored::{read_record, write_record};
use super::{Action, Plan, PlanInput, PlannedAction, PlannedChanges, SwitchoverStep};
use crate::postgres_cluster::decide::find_mode;
use crate::postgres_cluster::{observe::ObservedPod, validate::ValidatedPreference};

/// Where the primary is, compared with `spec.primary`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Placement {
    /// The operator is not allowed to read nodes.
    NodesDenied,
    /// It is on a preferred node.
    Preferred,
    /// It is on another node.
    Elsewhere(ReturnVerdict),
}

/// What the preference adds to the plan of a reconcile.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlannedPlace {
    pub record: PreferenceStatus,
    /// None while the role moves, or its node is not known.
    pub placement: Option<Placement>,
    /// The replicas that win a tie in a switchover.
    pub(super) preferred: Vec<String>,
}

impl PlannedPlace {
    /// Whether the preferred replica will have streamed for long enough within so many milliseconds.
    #[must_use]
    pub fn is_due_within(&self, ms: u64) -> bool {
        let Some(Placement::Elsewhere(ReturnVerdict::Wait(target, ReturnBlocker::Streaming))) = &self.placement else {
            return false;
        };
        target.streamed_ms.is_some_and(|streamed_ms| streamed_ms.saturating_add(ms) >= target.wait_ms)
    }

    /// The replica to which the role may return now.
    pub(super) fn find_target(&self) -> Option<&Candidate> {
        match &self.placement {
            Some(Placement::Elsewhere(ReturnVerdict::Begin(target))) => Some(target),
            _ => None,
        }
    }
}

/// What the preference carries from one reconcile to the next.
#[derive(Debug, Default)]
pub struct PlaceMemory {
    streaks: Streaks,
    /// The published record, and the one that was decided from it, in case that one could not be written.
    decided: Option<(Option<PreferenceStatus>, PreferenceStatus)>,
    /// The term in which a return was begun, and the node that it leads to.
    returning: Option<(Term, String)>,
}

/// None for a cluster without a preference.
pub(super) fn plan_place(
    input: &PlanInput<'_>,
    barred: &BTreeMap<String, String>,
    memory: &mut PlaceMemory,
    plan: &Plan,
) -> Option<PlannedPlace> {
    let Some(preference) = &input.cluster.preference else {
        *memory = PlaceMemory::default();
        return None;
    };
    let published = &input.cluster.status.preference;
    let unwritten = memory.decided.take().filter(|(from, _)| from == published).map(|(_, decided)| decided);
    let mut record = read_record(unwritten.as_ref().or(published.as_ref()), preference);
    let holder = input.observed.holder_pod();
    let (node, has_request) = (holder.and_then(|pod| pod.node.as_deref()), input.cluster.requests.switchover.is_some());
    record.follow(input.view.register, node, has_request, input.now.wall);
    if let Some((_, wanted)) = memory.returning.take_if(|(term, _)| *term != input.view.register.term)
        && node != Some(wanted.as_str())
    {
        // The election has chosen another instance. Without a longer wait, clients would be disconnected again and again.
        record.note_failure(&wanted, input.now.wall);
    }
    let candidates = list_candidates(input, preference, &mut record, &mut memory.streaks, plan);
    let placement = match holder.and_then(|pod| input.observed.places.of(pod)) {
        _ if input.observed.places.is_denied => Some(Placement::NodesDenied),
        _ if input.view.register.state().is_moving() => None,
        None => None,
        Some(place) if place.is_preferred => Some(Placement::Preferred),
        Some(_) => Some(Placement::Elsewhere(decide_return(&ReturnInput {
            mode: find_mode(input.cluster),
            view: input.view,
            candidates: &candidates,
            barred,
            is_chosen: record.is_chosen,
            is_automatic: input.cluster.updates.strategy == UpdateStrategy::Automatic,
            is_busy: is_busy(input, &plan.changes),
            is_time: is_time(&input.cluster.updates.windows(), input.now.wall),
        }))),
    };
    // A user who has moved the primary to a preferred node has not overruled the preference.
    record.is_chosen &= placement != Some(Placement::Preferred);
    let record = write_record(&record, preference);
    memory.decided = Some((published.clone(), record.clone()));
    let preferred = candidates.into_iter().filter(Candidate::wins_ties).map(|candidate| candidate.pod).collect();
    Some(PlannedPlace { record, placement, preferred })
}

/// Takes in the step that the reconcile has planned. `is_return` says whether the preference is its cause.
pub(super) fn note_step(input: &PlanInput<'_>, is_return: bool, memory: &mut PlaceMemory, plan: &mut Plan) {
    let (Some(place), Some(preference)) = (&mut plan.changes.place, &input.cluster.preference) else { return };
    match &plan.action {
        Action::Planned(PlannedAction::HandOver(SwitchoverStep::Begin { .. })) if is_return => {
            memory.returning = place.find_target().map(|target| (input.view.register.term, target.node.clone()));
        }
        Action::Planned(PlannedAction::HandOver(SwitchoverStep::Withdraw { .. })) => {
            let Some((_, node)) = memory.returning.take() else { return };
            let mut record = read_record(Some(&place.record), preference);
            record.note_failure(&node, input.now.wall);
            place.record = write_record(&record, preference);
            memory.decided = Some((input.cluster.status.preference.clone(), place.record.clone()));
        }
        _ if !input.view.register.state().is_moving() => memory.returning = None,
        _ => {}
    }
}

/// Whether a user's switchover could be taken for another one by the next operator, because the status does not show it yet.
pub(super) fn is_request_unrecorded(input: &PlanInput<'_>) -> bool {
    let holder = super::holder_name(input.view.register);
    let is_shown = |record: &PreferenceStatus| record.switchover_requested && record.pod == holder;
    input.cluster.preference.is_some() && !input.cluster.status.preference.as_ref().is_some_and(is_shown)
}

/// The replicas on preferred nodes. Their failures go into the record.
fn list_candidates(
    input: &PlanInput<'_>,
    preference: &ValidatedPreference,
    record: &mut PlaceRecord,
    streaks: &mut Streaks,
    plan: &Plan,
) -> Vec<Candidate> {
    let holder = super::holder_name(input.view.register);
    let is_preferred = |pod: &ObservedPod| input.observed.places.of(pod).is_some_and(|place| place.is_preferred);
    let pods = Vec::from_iter(input.observed.pods.iter().filter(|pod| pod.name != holder && is_preferred(pod)));
    let staying = Vec::from_iter(pods.iter().filter(|pod| !pod.terminating).map(|pod| pod.name.as_str()));
    let failed = streaks.update(input.view, &staying, input.now.monotonic_ms);
    // A planned change may stop a replica on purpose.
    let failed = pods.iter().filter(|pod| failed.contains(&pod.name.as_str()) && plan.changes.turn.running.is_none());
    for node in failed.filter_map(|pod| pod.node.as_ref()) {
        record.note_failure(node, input.now.wall);
    }
    let describe = |pod: &&ObservedPod| {
        let node = pod.node.clone()?;
        Some(Candidate {
            pod: pod.name.clone(),
            failures: record.count_failures(&node),
            wait_ms: record.find_wait_ms(&node, preference.return_after_ms),
            streamed_ms: streaks.streamed_ms(&pod.name),
            node,
        })
    };
    pods.iter().filter_map(describe).collect()
}

/// A rollout that waits or has stopped counts too, because it may be holding the primary where it is on purpose.
pub(super) fn is_busy(input: &PlanInput<'_>, changes: &PlannedChanges) -> bool {
    let cluster = input.cluster;
    let rolls = changes.rollout.as_ref().is_some_and(|rollout| rollout.phase != RolloutPhase::Completed);
    rolls || changes.turn.running.is_some() || cluster.is_last_valid_spec || cluster.requests.rebuild.is_some()
}
