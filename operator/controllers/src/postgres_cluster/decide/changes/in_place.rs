//! One procedure for a restore in place and a major upgrade: from a step to the plan, and to the phase in the status. Pure.

use pgherd_core::{
    agent_api::UpgradeQuestion,
    cluster::{
        in_place::{InPlacePhase, InPlaceStep},
        restore::RestoreRequest,
    },
};

use super::{Action, ChangeKind, Plan, PlanInput};
use crate::postgres_cluster::decide::routing::decide_roles;
use crate::postgres_cluster::decide::voters::fit_to_followers;

/// While the primary stops, the register is looked at this often, in milliseconds.
pub(super) const STOPPING_MS: u64 = 200;

/// Why neither of the two begins while the user's spec is invalid.
pub(super) const AWAITS_VALID_SPEC: &str = "it begins once the spec is valid: see the condition Stalled";

/// How far a restore in place or a major upgrade is. Each of the two statuses has its own words for this.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StepPhase {
    Waiting,
    Checking,
    Refused,
    Stopping,
    Running,
    Starting,
    Failed,
}

/// An instance is asked whether its data can be replaced.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Check {
    pub pod: String,
    pub question: Question,
}

/// The change that an instance is asked about.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Question {
    /// A restore from a backup.
    Restore(RestoreRequest),
    /// By the same data in another major version, whose programs are in the image.
    Upgrade { question: UpgradeQuestion, image: String },
}

/// Adds the step to the plan; true if nothing else is to be decided in this reconcile. `note` then says why there is no primary.
pub(super) fn plan_step(
    input: &PlanInput<'_>,
    step: InPlaceStep,
    question: Option<Question>,
    note: Option<String>,
    plan: &mut Plan,
) -> bool {
    if let (InPlaceStep::Check { pod } | InPlaceStep::Await { ask: Some(pod), .. }, Some(question)) = (&step, question)
    {
        plan.changes.check.get_or_insert(Check { pod: pod.clone(), question });
    }
    match step {
        InPlaceStep::Write { mut register, .. } => {
            // New data has no replica yet.
            if register.quorum.voters.is_empty() {
                *register = fit_to_followers(input.cluster, input.observed, *register);
            }
            plan.action = Action::Change { register, kind: ChangeKind::InPlace };
        }
        InPlaceStep::Await { phase: InPlacePhase::Stopping, .. } => plan.requeue_after_ms = STOPPING_MS,
        InPlaceStep::Await { .. } => {}
        _ => return false,
    }
    (plan.roles, plan.note) = (decide_roles(input.observed), note);
    true
}

/// Phase and message for the status; None without a step. A published `refusal` stays while the instance is asked again.
pub(super) fn describe_step(
    input: &PlanInput<'_>,
    step: &InPlaceStep,
    refusal: Option<&String>,
) -> Option<(StepPhase, Option<String>)> {
    let holder = input.observed.holder_pod().and_then(|pod| pod.status());
    Some(match step {
        InPlaceStep::Nothing => return None,
        InPlaceStep::Check { .. } => {
            refusal.map_or((StepPhase::Checking, None), |why| (StepPhase::Refused, Some(why.clone())))
        }
        InPlaceStep::Refused { why } => (StepPhase::Refused, Some(why.clone())),
        InPlaceStep::Wait { why } => (StepPhase::Waiting, Some(why.clone())),
        InPlaceStep::Write { phase, .. } | InPlaceStep::Await { phase, .. } => match phase {
            InPlacePhase::Stopping => (StepPhase::Stopping, None),
            InPlacePhase::Running => {
                (StepPhase::Running, holder.map(|holder| holder.message.clone()).filter(|said| !said.is_empty()))
            }
            InPlacePhase::Starting => (StepPhase::Starting, None),
            InPlacePhase::GivenUp(why) => (StepPhase::Failed, Some(why.clone())),
        },
    })
}
