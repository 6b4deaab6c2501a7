//! The last planned change of the primary, and what became of it. An operator that was restarted in the middle tells the
//! outcome from the register.

use pgherd_core::cluster::register::FailoverKind;
use pgherd_crds::{
    names::keys,
    v1alpha1::postgres_cluster::{SwitchoverPhase, SwitchoverStatus},
};

use super::input::StatusInput;

/// The newest word on it, with the time at which it reached its phase.
pub(super) fn build_switchover(input: &StatusInput<'_>) -> Option<SwitchoverStatus> {
    let newest = find_newest(input)?;
    // A second request can end as the first did.
    let is_refused_now = input.plan.changes.switchover.is_some()
        && input.answers().iter().any(|answer| answer.annotation == keys::SWITCHOVER);
    let is_new = is_refused_now || input.executed.is_some_and(|executed| executed.switchover.is_some());
    let at = match &input.cluster.status.switchover {
        Some(known) if !is_new && known.phase == newest.phase && known.reason == newest.reason => known.at.clone(),
        _ => Some(input.now.wall.to_string()),
    };
    Some(SwitchoverStatus { at, ..newest })
}

fn find_newest(input: &StatusInput<'_>) -> Option<SwitchoverStatus> {
    let done = input.executed.and_then(|executed| executed.switchover.clone());
    let known =
        done.or_else(|| input.plan.changes.switchover.clone()).or_else(|| input.cluster.status.switchover.clone())?;
    match known.phase {
        SwitchoverPhase::Running => Some(ended(input, known)),
        // Nobody waits for it any more: what called for it has passed.
        SwitchoverPhase::Waiting if input.plan.changes.switchover.is_none() && !is_open(input) => None,
        _ => Some(known),
    }
}

/// The handover is in the register, or the failover that it led to is under way.
fn is_open(input: &StatusInput<'_>) -> bool {
    input.observed.register().is_none_or(|register| register.handover.is_some() || register.is_sealing())
}

/// The outcome, once there is one.
fn ended(input: &StatusInput<'_>, running: SwitchoverStatus) -> SwitchoverStatus {
    if is_open(input) || !input.primary_available() {
        return running;
    }
    let Some(register) = input.observed.register() else { return running };
    let holder = register.holder.as_ref().map(|holder| holder.pod.clone()).unwrap_or_default();
    let note = register.failover.as_ref().filter(|note| note.kind == FailoverKind::Switchover);
    let (phase, message) = match note.filter(|note| note.from != holder) {
        Some(note) => {
            (SwitchoverPhase::Completed, format!("{holder} took over from {} in term {}", note.from, register.term))
        }
        None => (SwitchoverPhase::Withdrawn, format!("{holder} is the primary of term {}", register.term)),
    };
    SwitchoverStatus { phase, message: Some(message), ..running }
}
