//! Planned changes: hibernation, restore, upgrade, rollout, switchover and rebuild. [`turn`] says which of them runs now; this file says
//! when each is asked in a reconcile. A reconcile takes one action, so the first change that wants one gets it. Pure.

pub mod claims;
mod data_lost;
mod first_pod;
pub mod hibernation;
mod in_place;
mod memory;
mod place;
mod plan;
mod rebuild;
mod restart;
pub mod restore;
mod restore_room;
pub mod rollout;
mod switchover;
pub mod turn;
pub mod upgrade;

pub use self::{
    in_place::{Check, Question},
    memory::{Answered, ChangesMemory, WarmingWait},
    place::Placement,
    plan::{PlannedAction, PlannedChanges},
    rebuild::find_rebuilt_pod,
    restart::{RestartChange, RestartChangeKind},
    restore_room::{find_restore_size, judge_room},
    rollout::{PodResize, PodRestart},
    switchover::{Answer, Request, SwitchoverStep},
};
use super::{Action, ChangeKind, Memory, Plan, PlanInput, demotion, holder_name, standby};

/// Plans the changes that rule a failover out. True if one of them is under way: nothing else is decided then.
pub(super) fn plan_instead_of_failover(input: &PlanInput<'_>, memory: &mut Memory, plan: &mut Plan) -> bool {
    if demotion::plan_stopping(input, memory, plan)
        || restore::plan_restore(input, memory, plan)
        || upgrade::plan_upgrade(input, memory, plan)
    {
        return true;
    }
    if let Some(lost) = data_lost::find_data_lost(input, plan.replicas) {
        // A cluster that wakes has no data to wait for.
        plan.stalled = Some(lost);
        return false;
    }
    let awaits_primary = hibernation::plan_waking(input, &mut memory.changes.waking_since_ms, plan)
        || restart::plan_restart(input, &mut memory.changes.restart, plan);
    if awaits_primary {
        // It may be the spec that keeps the last primary's pod from coming up.
        rollout::plan_rollout(input, &mut memory.changes.rollout, plan);
    }
    awaits_primary
}

/// Plans the changes that act only where the failover and the register have left the reconcile's action free.
pub(super) fn plan_behind_failover(input: &PlanInput<'_>, memory: &mut ChangesMemory, plan: &mut Plan) {
    rollout::plan_rollout(input, &mut memory.rollout, plan);
    switchover::plan_switchover(input, memory, plan);
    rebuild::plan_rebuild(input, plan);
    first_pod::plan_replacement(input, plan);
    if plan.action != Action::Nothing || upgrade::plan_aftermath(input, plan) {
        return;
    }
    let back_up =
        || restore::name_backup(input).or_else(|| upgrade::name_backup(input)).or_else(|| standby::name_backup(input));
    let check = plan.changes.check.take().map(PlannedAction::Check);
    if let Some(action) = check.or_else(|| Some(PlannedAction::BackUp { name: back_up()? })) {
        plan.action = Action::Planned(action);
    }
}
