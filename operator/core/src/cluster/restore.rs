//! Restoring a running cluster in place, because somebody asked for it: what comes next. The cluster serves until an instance
//! has found that the restore can be done; then the holder stops, and the next term begins with the restored data instead of a
//! promotion. Everything follows from the register, so any replica of the operator can go on.
//!
//! Until the restored data is there nobody is promoted: an election would bring the old data back. A restore that keeps
//! failing, or that the spec no longer asks for, is rolled back: see [`super::rollback`].

use super::{
    in_place::{InPlacePhase, InPlaceStep},
    observation::Observation,
    rollback::{FailedAttempts, Former, Reinstatement, Rollback, decide_reinstatement, register_rolled_back},
    slowness::LASTING_MS,
    transitions::{register_restore_requested, register_restoring},
    view::ClusterView,
};
use crate::{
    agent_api::{Phase, RestoreAnswer, RestoreQuestion},
    cluster::register::{CheckedRestore, Register, RestoreEntry},
};

/// A restore waits this long for the pod whose volume has its unfinished work, before another pod begins anew (milliseconds). That is
/// enough for a new pod on another node.
pub const RETURN_MS: u64 = 120_000;

/// What somebody asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestoreRequest {
    /// Tells one request from the next. Each is carried out once.
    pub id: String,
    /// What, and to where.
    pub question: RestoreQuestion,
}

/// What the decision rests on.
#[derive(Clone, Copy, Debug)]
pub struct RestoreInput<'a> {
    /// What somebody asks for; None where nothing.
    pub request: Option<&'a RestoreRequest>,
    /// The register, and what the pods said.
    pub view: &'a ClusterView<'a>,
    /// What was seen up to now.
    pub observation: &'a Observation,
    /// What an instance said to this very request, if one was asked.
    pub answer: Option<&'a RestoreAnswer>,
    /// A Lease unchanged for so long may be taken over, in milliseconds.
    pub take_over_ms: u64,
    /// Somebody asks for a promotion in the present term, and accepts the loss of commits.
    pub is_forced: bool,
}

/// Decides.
#[must_use]
pub fn decide_restore(input: &RestoreInput<'_>) -> InPlaceStep {
    let register = input.view.register;
    let entry = register.restore.as_ref();
    let wanted = input.request.filter(|request| entry.is_none_or(|entry| entry.id != request.id));
    let under_way = match entry.and_then(|entry| Some((entry, find_open_restore(register, entry)?))) {
        Some((entry, checked)) => match carry_out(input, &entry.id, checked) {
            step @ InPlaceStep::Write { phase: InPlacePhase::GivenUp(_), .. } => return step,
            step if checked.term.is_none() => return step,
            step => Some(step),
        },
        None => decide_rolling_back(input),
    };
    match (under_way, wanted) {
        // No data serves or can be brought back, so the new request is checked as things are.
        (Some(under_way), Some(request)) => match (under_way, take_up(input, request, true)) {
            (_, begin @ InPlaceStep::Write { .. }) => begin,
            (InPlaceStep::Await { phase, .. }, InPlaceStep::Check { pod }) => {
                InPlaceStep::Await { phase, ask: Some(pod) }
            }
            (under_way, _) => under_way,
        },
        (Some(under_way), None) => under_way,
        // A primary can prove more than an instance that is still starting.
        (None, Some(_)) if register.is_rolling_back() && !nobody_serves(input) => {
            InPlaceStep::Wait { why: "it waits until the data from before the last restore serves again".to_owned() }
        }
        (None, Some(request)) => take_up(input, request, false),
        (None, None) => InPlaceStep::Nothing,
    }
}

/// The step of a rollback that must not be left to the failover. It does not wait for other planned changes.
#[must_use]
pub fn decide_rolling_back(input: &RestoreInput<'_>) -> Option<InPlaceStep> {
    let register = input.view.register;
    let Some(Rollback::Taken { why, .. }) = register.rollback() else { return None };
    Some(match decide_reinstatement(input.view).filter(|_| nobody_serves(input) && !input.is_forced)? {
        Reinstatement::Regrant(register) => InPlaceStep::Write { register, phase: InPlacePhase::GivenUp(why.clone()) },
        Reinstatement::Await(pod) => {
            let why = format!(
                "{why}. The cluster waits for {pod}, because no other instance is known to have every commit. To go on without it and \
                 lose such commits, annotate the PostgresCluster with pgherd.dev/force-promote=POD@{}",
                register.term
            );
            InPlaceStep::Await { phase: InPlacePhase::GivenUp(why), ask: None }
        }
    })
}

fn nobody_serves(input: &RestoreInput<'_>) -> bool {
    input.observation.nobody_serves(input.view.register, input.take_over_ms)
}

/// A restore was requested, and the restored data does not serve yet.
#[must_use]
pub fn is_restoring(register: &Register) -> bool {
    register.restore.as_ref().is_some_and(|entry| find_open_restore(register, entry).is_some())
}

/// The checked restore, as long as the restored data is not there: the holder's member is written down once it serves.
fn find_open_restore<'a>(register: &Register, entry: &'a RestoreEntry) -> Option<&'a CheckedRestore> {
    let unseen = register.holder.as_ref().is_none_or(|holder| holder.member.is_none());
    entry.checked.as_ref().filter(|checked| checked.term.is_none_or(|term| term == register.term && unseen))
}

/// A request that the register does not know yet.
fn take_up(input: &RestoreInput<'_>, request: &RestoreRequest, restoring: bool) -> InPlaceStep {
    let register = input.view.register;
    // An election about old data may stay blocked, and a restore is one way out of that.
    let moving = !register.is_doubted && (register.is_sealing() || register.handover.is_some());
    let (true, Some(holder)) = (register.system_id.is_some(), &register.holder) else {
        return InPlaceStep::Wait { why: "the cluster has no data yet".to_owned() };
    };
    if moving && !restoring {
        return InPlaceStep::Wait { why: format!("the primary role is moving away from {}", holder.pod) };
    }
    let checked = match input.answer {
        Some(RestoreAnswer::Possible { backup_id, timeline, stop }) => CheckedRestore {
            backup_id: backup_id.clone(),
            target: stop.as_ref().unwrap_or(&request.question.target).clone(),
            timeline: *timeline,
            term: None,
        },
        Some(RestoreAnswer::Refused(why)) => return InPlaceStep::Refused { why: why.clone() },
        Some(RestoreAnswer::LacksRoom { .. }) => {
            return InPlaceStep::Wait {
                why: "the volumes grow, to hold both the present and the restored data".to_owned(),
            };
        }
        Some(RestoreAnswer::Checking | RestoreAnswer::Searching { .. }) | None => {
            return match choose_pod(input) {
                Some((pod, _)) => InPlaceStep::Check { pod },
                None => InPlaceStep::Wait { why: "no instance answers".to_owned() },
            };
        }
    };
    if restoring || nobody_serves(input) {
        let rollback = Former::observe(input.view).map(|former| (former, FailedAttempts::default()));
        return begin(input, &request.id, &checked, rollback);
    }
    match register_restore_requested(register, &request.id, &checked) {
        Some(register) => InPlaceStep::write(register, InPlacePhase::Stopping),
        None => InPlaceStep::Wait { why: format!("the primary role is moving away from {}", holder.pod) },
    }
}

fn carry_out(input: &RestoreInput<'_>, id: &str, checked: &CheckedRestore) -> InPlaceStep {
    let is_free = nobody_serves(input) && !(checked.term.is_some() && restores_without_lease(input));
    let rollback = match input.view.register.rollback() {
        _ if checked.term.is_none() && !is_free => return InPlaceStep::STOPPING,
        _ if checked.term.is_none() => Former::observe(input.view).map(|former| (former, FailedAttempts::default())),
        Some(Rollback::Possible { former, failed_attempts }) => {
            let mut failed_attempts = failed_attempts.clone();
            if is_free {
                failed_attempts.note_interruption();
            }
            Some((former.clone(), failed_attempts))
        }
        _ => None,
    };
    if let Some((former, failed_attempts)) = &rollback
        && let Some(why) = find_withdrawal(input, id).or_else(|| failed_attempts.find_reason_to_give_up())
    {
        return InPlaceStep::write(register_rolled_back(input.view, id, former, &why), InPlacePhase::GivenUp(why));
    }
    let awaits_holder = rollback.as_ref().is_some_and(|(_, failed_attempts)| is_worth_waiting(input, failed_attempts));
    if is_free && !awaits_holder { begin(input, id, checked, rollback) } else { InPlaceStep::RUNNING }
}

/// The holder has come further than any other pod, and has been away only for a short while.
fn is_worth_waiting(input: &RestoreInput<'_>, failed_attempts: &FailedAttempts) -> bool {
    let Some((holder, advance)) = input.view.register.holder.as_ref().zip(failed_attempts.advance.as_ref()) else {
        return false;
    };
    let answers = input.view.pods.get(holder.pod.as_str()).is_some_and(|pod| pod.status.is_some());
    advance.pod == holder.pod && !answers && input.observation.lease_unchanged_ms() < RETURN_MS
}

/// The holder can't renew its Lease, but says that it is still restoring. It admits no client, so hours of work need not begin again
/// because it has lost the API server for some minutes.
fn restores_without_lease(input: &RestoreInput<'_>) -> bool {
    let is_restoring =
        input.view.holder_pod().and_then(|pod| pod.status).is_some_and(|it| it.phase == Phase::Restoring);
    is_restoring && !input.view.register.released && input.observation.lease_unchanged_ms() < LASTING_MS
}

/// Says so if the spec no longer asks for the restore `id`.
fn find_withdrawal(input: &RestoreInput<'_>, id: &str) -> Option<String> {
    match input.request {
        None => Some("it was removed from the spec".to_owned()),
        Some(request) => (request.id != id).then(|| format!("the spec asks for the restore {} instead", request.id)),
    }
}

fn begin(
    input: &RestoreInput<'_>,
    id: &str,
    checked: &CheckedRestore,
    rollback: Option<(Former, FailedAttempts)>,
) -> InPlaceStep {
    let Some((pod, uid)) = choose_pod(input) else { return InPlaceStep::RUNNING };
    let mut next = register_restoring(input.view.register, id, checked, &pod, &uid);
    if let Some(entry) = &mut next.restore {
        entry.rollback =
            rollback.map(|(former, failed_attempts)| Box::new(Rollback::Possible { former, failed_attempts }));
    }
    InPlaceStep::write(next, InPlacePhase::Running)
}

/// The holder where it answers, else the first that does: name and UID.
fn choose_pod(input: &RestoreInput<'_>) -> Option<(String, String)> {
    let holder = input.view.register.holder.as_ref().map(|holder| holder.pod.as_str());
    let answering = input.view.pods.iter().filter(|(_, view)| view.status.is_some());
    let chosen = answering.min_by_key(|(pod, _)| (Some(**pod) != holder, pod.len(), **pod));
    chosen.map(|(pod, view)| ((*pod).to_owned(), view.uid.to_owned()))
}
