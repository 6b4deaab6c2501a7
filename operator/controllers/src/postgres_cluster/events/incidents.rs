//! Warnings about what happened once on an instance.

use pgherd_core::cluster::unreplicated::render_relations;
use pgherd_crds::{PostgresClusterStatus, Reason};

/// The reason and the note of each incident that is new in this status.
pub(super) fn decide(old: &PostgresClusterStatus, new: &PostgresClusterStatus) -> Vec<(&'static str, String)> {
    let mut events = Vec::new();
    for member in &new.members {
        let (pod, before) = (&member.pod, old.members.iter().find(|before| before.pod == member.pod));
        if let Some(kill) = &member.last_kill
            && before.is_none_or(|before| before.last_kill != member.last_kill)
        {
            let advice = "Raise the memory in spec.resources, or lower work_mem";
            events.push((
                Reason::ProcessKilled.as_str(),
                format!("PostgreSQL on {pod} ended: {}. {advice}", kill.message),
            ));
        }
        if let Some(fence) = &member.last_fence
            && before.is_none_or(|before| before.last_fence != member.last_fence)
        {
            let advice = "Check whether the pod lacked memory or CPU, or could not reach the API server";
            events.push((Reason::LeaseNotRenewed.as_str(), format!("{pod}: {}. {advice}", fence.message)));
        }
        if let Some(repair) = &member.last_repair
            && before.is_none_or(|before| before.last_repair != member.last_repair)
        {
            events.push(("OwnRoleRestored", format!("{pod}: {}", repair.message)));
        }
        if let Some(reset) = &member.last_slow_reset
            && before.is_none_or(|before| before.last_slow_reset != member.last_slow_reset)
        {
            let advice = "Use SET LOCAL or ALTER ROLE ... SET instead, or upgrade to PostgreSQL 18";
            events.push(("PoolerResetSlow", format!("{pod}: {}. {advice}", reset.message)));
        }
    }
    if let Some(failover) = &new.last_failover
        && let Some(emptied @ [_, ..]) = failover.emptied.as_deref()
        && old.last_failover.as_ref().is_none_or(|before| before.term != failover.term || before.emptied.is_none())
    {
        let note = format!(
            "{} has become the primary with empty unlogged tables, because PostgreSQL does not replicate them: {}",
            failover.to,
            render_relations(emptied)
        );
        events.push((Reason::UnloggedTablesEmptied.as_str(), note));
    }
    for slot in new.logical_slots.iter().filter(|slot| slot.lost) {
        if !old.logical_slots.iter().any(|before| before.name == slot.name && before.lost) {
            let why = slot.message.as_deref().unwrap_or_default();
            let note = format!("the logical replication slot {} is lost. {why}", slot.name);
            events.push((Reason::LogicalSlotsLost.as_str(), note));
        }
    }
    events
}
