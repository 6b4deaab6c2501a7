//! Restoring a running cluster in place, because somebody asked for it: what comes next. The cluster serves until an instance
//! has found that the restore can be done; then the holder stops, and the next term begins with the restored data instead of a
//! promotion. Everything follows from the register, so any replica of the operator can go on.
//!
//! Until the restored data is there nobody is promoted: an election would bring the old data back.

use super::{
    in_place::{InPlacePhase, InPlaceStep},
    observation::Observation,
    transitions::{register_restore_ordered, register_restoring},
    view::ClusterView,
};
use crate::{
    agent_api::{RestoreAnswer, RestoreQuestion},
    cluster::register::{Register, RestoreMark, RestoreOrder},
};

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
}

/// Decides.
#[must_use]
pub fn decide_restore(input: &RestoreInput<'_>) -> InPlaceStep {
    let mark = input.view.register.restore.as_ref();
    let wanted = input.request.filter(|request| mark.is_none_or(|mark| mark.id != request.id));
    let open = mark.and_then(|mark| Some((mark, open_order(input.view.register, mark)?)));
    match (open, wanted) {
        (Some((mark, order)), None) => carry_out(input, &mark.id, order),
        // What can't succeed is given up for another try; what was only ordered is carried out first.
        (Some((mark, order)), Some(_)) if order.term.is_none() => carry_out(input, &mark.id, order),
        (Some((mark, order)), Some(request)) => match take_up(input, request, true) {
            begin @ InPlaceStep::Write { .. } => begin,
            step => match (carry_out(input, &mark.id, order), step) {
                (InPlaceStep::Await { phase, .. }, InPlaceStep::Check { pod }) => {
                    InPlaceStep::Await { phase, ask: Some(pod) }
                }
                (carried_out, _) => carried_out,
            },
        },
        (None, Some(request)) => take_up(input, request, false),
        (None, None) => InPlaceStep::Nothing,
    }
}

/// A restore was ordered, and the restored data does not serve yet.
#[must_use]
pub fn is_restoring(register: &Register) -> bool {
    register.restore.as_ref().is_some_and(|mark| open_order(register, mark).is_some())
}

/// The order, as long as the restored data is not there: the holder's member is written down once it serves.
fn open_order<'a>(register: &Register, mark: &'a RestoreMark) -> Option<&'a RestoreOrder> {
    let unseen = register.holder.as_ref().is_none_or(|holder| holder.member.is_none());
    mark.order.as_ref().filter(|order| order.term.is_none_or(|term| term == register.term && unseen))
}

/// A request that the register does not know yet.
fn take_up(input: &RestoreInput<'_>, request: &RestoreRequest, restoring: bool) -> InPlaceStep {
    let register = input.view.register;
    let moving = register.is_sealing() || register.handover.is_some();
    let (true, Some(holder)) = (register.system_id.is_some(), &register.holder) else {
        return InPlaceStep::Wait { why: "the cluster has no data yet".to_owned() };
    };
    if moving && !restoring {
        return InPlaceStep::Wait { why: format!("the primary role is moving away from {}", holder.pod) };
    }
    let order = match input.answer {
        Some(RestoreAnswer::Possible { backup_id, timeline }) => RestoreOrder {
            backup_id: backup_id.clone(),
            target: request.question.target.clone(),
            timeline: *timeline,
            term: None,
        },
        Some(RestoreAnswer::Refused(why)) => return InPlaceStep::Refused { why: why.clone() },
        Some(RestoreAnswer::Checking) | None => {
            return match choose_pod(input) {
                Some((pod, _)) => InPlaceStep::Check { pod },
                None => InPlaceStep::Wait { why: "no instance answers".to_owned() },
            };
        }
    };
    if restoring || input.observation.nobody_serves(register, input.take_over_ms) {
        return begin(input, &request.id, &order);
    }
    match register_restore_ordered(register, &request.id, &order) {
        Some(register) => InPlaceStep::write(register, InPlacePhase::Stopping),
        None => InPlaceStep::Wait { why: format!("the primary role is moving away from {}", holder.pod) },
    }
}

fn carry_out(input: &RestoreInput<'_>, id: &str, order: &RestoreOrder) -> InPlaceStep {
    match order.term {
        _ if input.observation.nobody_serves(input.view.register, input.take_over_ms) => begin(input, id, order),
        None => InPlaceStep::STOPPING,
        Some(_) => InPlaceStep::RUNNING,
    }
}

fn begin(input: &RestoreInput<'_>, id: &str, order: &RestoreOrder) -> InPlaceStep {
    match choose_pod(input) {
        Some((pod, uid)) => {
            InPlaceStep::write(register_restoring(input.view.register, id, order, &pod, &uid), InPlacePhase::Running)
        }
        None => InPlaceStep::RUNNING,
    }
}

/// The holder where it answers, else the first that does: name and UID.
fn choose_pod(input: &RestoreInput<'_>) -> Option<(String, String)> {
    let holder = input.view.register.holder.as_ref().map(|holder| holder.pod.as_str());
    let answering = input.view.pods.iter().filter(|(_, view)| view.status.is_some());
    let chosen = answering.min_by_key(|(pod, _)| (Some(**pod) != holder, pod.len(), **pod));
    chosen.map(|(pod, view)| ((*pod).to_owned(), view.uid.to_owned()))
}
