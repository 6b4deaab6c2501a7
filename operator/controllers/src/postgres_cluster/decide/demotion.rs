//! A cluster with `spec.retired` keeps its instances until the register has the token and the replicas have replayed the last WAL.
//! The steps are decided in `pgherd_core`.

use pgherd_core::{
    cluster::{
        changes::Change,
        demotion::{DemotionStep, decide_demotion},
        register::{Register, Term},
        state::RoleState,
        transitions::register_handover_withdrawn,
        view::receives,
    },
    postgres::lsn::Lsn,
};
use pgherd_crds::Reason;

use super::{
    Action, ChangeKind, Memory, Plan, PlanInput, StalledCondition, changes::PlannedAction, routing::decide_roles,
};
use crate::postgres_cluster::{observe::Observed, validate::ValidatedCluster};

/// Clients wait for the token, so it is looked for this often, in milliseconds.
const POLL_MS: u64 = 200;

/// A proof that the archive has caught up counts for so many milliseconds.
const PROOF_MS: u64 = 60_000;

/// How to cancel the demotion, for as long as there is no token.
const HOW_TO_CANCEL: &str = "To stay in service, remove spec.retired and set spec.instances back";

/// The position that the archive must pass before the primary is stopped.
#[derive(Clone, Copy, Debug)]
pub struct ArchiveGoal {
    term: Term,
    lsn: Lsn,
    set_at_ms: u64,
}

/// How many instances a cluster with `spec.retired` has to run. One that hibernates is woken, because only a primary can give a token.
/// A cluster that has never served in this life stays down: its manifest may have been applied again after the move.
#[must_use]
pub fn count_demoting(cluster: &ValidatedCluster, observed: &Observed) -> u32 {
    let (status, register) = (&cluster.status, observed.register());
    if register.and_then(Register::demotion_token).is_some_and(|token| is_replayed_soon(observed, token.end())) {
        return observed.template.replicas;
    }
    let is_open = |register: &Register| register.holder.is_some() && register.demotion_token().is_none();
    if status.handover.is_some() || status.system_id.is_none() || !register.is_some_and(is_open) {
        return 0;
    }
    let counts = [Some(observed.template.replicas), status.hibernated_instances, status.wanted_instances];
    counts.into_iter().flatten().find(|count| *count > 0).unwrap_or(0)
}

/// A replica has received the WAL up to `end`, and still replays it. If it were stopped now, it would need a new copy when the cluster returns
/// as a standby. The token is shown meanwhile, so no client waits for this.
fn is_replayed_soon(observed: &Observed, end: Lsn) -> bool {
    observed.pods.iter().filter(|pod| !pod.terminating).filter_map(|pod| pod.status()).any(|status| {
        let can_replay = status.postgres_up && status.health.replay_blocker.is_none();
        // A status that still shows streaming is older than the primary's stop, which sends all WAL to the connected replicas.
        let has_last_wal = end <= status.received_lsn || receives(status);
        can_replay && has_last_wal && status.replayed_lsn < end
    })
}

/// The token that the status shows, or is about to show. Once shown, it never changes and never goes.
#[must_use]
pub fn find_token(cluster: &ValidatedCluster, observed: &Observed) -> Option<String> {
    let of_register = || Some(observed.register()?.demotion_token()?.to_string());
    cluster.status.handover.clone().or_else(|| of_register().filter(|_| cluster.demoted))
}

/// Says why a demoted cluster that runs no instance has no token.
pub(super) fn explain_missing_token(cluster: &ValidatedCluster, observed: &Observed) -> Option<StalledCondition> {
    let has_token = find_token(cluster, observed).is_some();
    let message = "this cluster has no primary that could give a token. If its standby was promoted, delete it and apply it as a standby. \
        Otherwise remove spec.retired, set spec.instances, and demote it once it is Ready";
    (cluster.demoted && !has_token).then(|| StalledCondition::new(Reason::RetirementBlocked, message))
}

/// True if the primary stops for the demotion, or has stopped: nothing else is decided then.
pub(super) fn plan_stopping(input: &PlanInput<'_>, memory: &Memory, plan: &mut Plan) -> bool {
    let register = input.view.register;
    if !input.cluster.demoted {
        let withdrawn = register.demotion().and_then(|_| register_handover_withdrawn(register));
        let Some(register) = withdrawn.map(Box::new) else { return false };
        plan.action = Action::Change { register, kind: ChangeKind::InPlace };
        return true;
    }
    match decide(input, memory) {
        Some(DemotionStep::Stopping) => plan.note = Some("the primary stops, and archives its last WAL".to_owned()),
        Some(DemotionStep::Done) => plan.note = Some("the replicas replay the last WAL".to_owned()),
        Some(DemotionStep::Unfinished(why)) => {
            let message =
                format!("the primary has stopped, but gives no token yet: {why}. It keeps trying. {HOW_TO_CANCEL}");
            plan.stalled = Some(StalledCondition::new(Reason::RetirementBlocked, message));
        }
        _ => return false,
    }
    plan.roles = decide_roles(input.observed);
    plan.requeue_after_ms = if plan.stalled.is_some() { plan.requeue_after_ms } else { POLL_MS };
    true
}

/// Begins the demotion, once the spec is valid, the reconcile has nothing else to do and no other change runs.
pub(super) fn plan_beginning(input: &PlanInput<'_>, memory: &mut Memory, plan: &mut Plan) {
    let is_asked = input.cluster.demoted && !input.cluster.is_last_valid_spec;
    if !is_asked || plan.action != Action::Nothing || input.view.register.state() != RoleState::Held {
        return;
    }
    if let Some(why) = plan.changes.turn.why_waiting(Change::Retirement) {
        // Only the user ends a migration.
        if plan.changes.turn.running == Some(Change::Migration) && input.cluster.migration.is_some() {
            let message = format!("the demotion has not begun, because {why}. {HOW_TO_CANCEL}");
            plan.stalled = Some(StalledCondition::new(Reason::RetirementBlocked, message));
        }
        plan.note = Some(why);
        return;
    }
    match decide(input, memory) {
        Some(DemotionStep::Blocked(why)) => {
            memory.archive_goal = None;
            let message = format!("the primary keeps serving, because it could give no token: {why}. {HOW_TO_CANCEL}");
            plan.stalled = Some(StalledCondition::new(Reason::RetirementBlocked, message));
        }
        Some(DemotionStep::Prove(lsn)) => {
            if find_goal(input, memory).is_none() {
                memory.archive_goal =
                    Some(ArchiveGoal { term: input.view.register.term, lsn, set_at_ms: input.now.monotonic_ms });
                plan.action = Action::Planned(PlannedAction::ArchiveNow);
            }
            plan.note = Some("the primary serves until its archive has caught up".to_owned());
            plan.requeue_after_ms = POLL_MS;
        }
        Some(DemotionStep::RequestStop(register)) => {
            memory.archive_goal = None;
            plan.action = Action::Change { register, kind: ChangeKind::InPlace };
        }
        _ => {}
    }
}

fn decide(input: &PlanInput<'_>, memory: &Memory) -> Option<DemotionStep> {
    let observation = memory.observation.as_ref()?;
    Some(decide_demotion(input.view, observation, input.cluster.timings.take_over_ms, find_goal(input, memory)))
}

fn find_goal(input: &PlanInput<'_>, memory: &Memory) -> Option<Lsn> {
    let goal = memory.archive_goal.filter(|goal| goal.term == input.view.register.term)?;
    (input.now.monotonic_ms.saturating_sub(goal.set_at_ms) < PROOF_MS).then_some(goal.lsn)
}
