//! Which logical slots of the primary a replica would keep if it took over. Pure. A status may lack the slots' states, so each answer
//! may be unknown.

use std::collections::BTreeMap;

use crate::agent_api::{InstanceStatus, SlotState};

/// The slots of the primary's consumers, each with its state if that is known. A subscription makes those that begin with `pg_` anew by
/// itself, and a migration reports on its own ones.
#[must_use]
pub fn list_slots(primary: &InstanceStatus) -> BTreeMap<&str, Option<SlotState>> {
    let mut slots: BTreeMap<&str, Option<SlotState>> = match &primary.health.slots {
        Some(slots) => slots.iter().map(|(name, state)| (name.as_str(), Some(*state))).collect(),
        None => primary.logical_slots.iter().map(|name| (name.as_str(), None)).collect(),
    };
    slots.retain(|name, _| !name.starts_with("pg_") && !name.starts_with("pgherd_migration_"));
    slots
}

/// Whether the slot would survive on this replica; none if that is not known. `state` is the slot's state on the primary.
#[must_use]
pub fn survives_on(replica: &InstanceStatus, slot: &str, state: Option<SlotState>) -> Option<bool> {
    if state.is_some_and(|state| state != SlotState::Failover) {
        return Some(false);
    }
    Some(replica.health.slots.as_ref()?.get(slot) == Some(&SlotState::UsableCopy))
}

/// The slots that are known to be lost if this replica takes over now.
#[must_use]
pub fn list_lost<'a>(primary: &'a InstanceStatus, replica: &InstanceStatus) -> Vec<&'a str> {
    let valid = list_slots(primary).into_iter().filter(|(_, state)| *state != Some(SlotState::Invalid));
    valid.filter(|(name, state)| survives_on(replica, name, *state) == Some(false)).map(|(name, _)| name).collect()
}

/// All valid slots that are not known to survive on this replica, including those of migrations and table copies. Without a replica,
/// those are all valid slots.
#[must_use]
pub fn list_unproven<'a>(primary: &'a InstanceStatus, replica: Option<&InstanceStatus>) -> Vec<&'a str> {
    let slots: Vec<(&str, Option<SlotState>)> = match &primary.health.slots {
        Some(slots) => slots.iter().map(|(name, state)| (name.as_str(), Some(*state))).collect(),
        None => primary.logical_slots.iter().map(|name| (name.as_str(), None)).collect(),
    };
    let valid = slots.into_iter().filter(|(_, state)| *state != Some(SlotState::Invalid));
    let survives = |name, state| replica.and_then(|replica| survives_on(replica, name, state)) == Some(true);
    valid.filter(|(name, state)| !survives(name, *state)).map(|(name, _)| name).collect()
}

/// Those of [`list_lost`] that a wait can save.
#[must_use]
pub fn list_awaited<'a>(primary: &'a InstanceStatus, replica: &InstanceStatus) -> Vec<&'a str> {
    let is_in = |status: &InstanceStatus, name: &str, state| {
        status.health.slots.as_ref().is_some_and(|slots| slots.get(name) == Some(&state))
    };
    let mut lost = list_lost(primary, replica);
    lost.retain(|name| is_in(primary, name, SlotState::Failover) || is_in(replica, name, SlotState::PendingCopy));
    lost
}

/// Orders replicas: the lowest rank loses the fewest slots. A copy that is not known counts as half a loss.
#[must_use]
pub fn rank_by_copies(primary: &InstanceStatus, replica: &InstanceStatus) -> u32 {
    let cost = |(name, state): (&str, Option<SlotState>)| match survives_on(replica, name, state) {
        Some(true) => 0,
        None => 1,
        Some(false) => 2,
    };
    list_slots(primary).into_iter().map(cost).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_slots_of_a_migration_and_of_a_table_copy_are_no_consumers() {
        let status = serde_json::json!({"pod": "a", "podUid": "u", "bootNonce": "n", "phase": "Primary", "postgresUp": true,
            "isPrimary": true, "term": 1, "sealedTerm": 1, "receivedLsn": "0/1",
            "logicalSlots": ["debezium", "pg_16399_sync_16394_7", "pgherd_migration_16384"]});
        assert_eq!(Vec::from_iter(list_slots(&serde_json::from_value(status).unwrap()).into_keys()), ["debezium"]);
    }
}
