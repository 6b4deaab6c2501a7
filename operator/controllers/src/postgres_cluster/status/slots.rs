//! The logical replication slots, and the condition `SlotsSurvive`. A slot that the published status has and a later primary lacks is
//! lost, so a loss is also found after a restart of the operator.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use pgherd_core::{
    agent_api::SlotState,
    message::join_findings,
    postgres::logical_slots::copies::{list_slots, survives_on},
};
use pgherd_crds::{
    Reason,
    v1alpha1::{conditions::SLOTS_SURVIVE, postgres_cluster::LogicalSlotStatus},
};

use super::input::StatusInput;
use crate::{
    clock::render_seconds,
    condition::{Draft, Status},
};

/// A loss is shown for this long.
const SHOWN_FOR: SignedDuration = SignedDuration::from_hours(24);

const LEFT_BEHIND: &str =
    "The new primary does not have it. Create it again, and let its consumer copy the tables again";
const INVALID: &str = "PostgreSQL has removed WAL or rows that it needs, usually because of max_slot_wal_keep_size. \
    Drop it, create it again, and let its consumer copy the tables again";
const LOCAL: &str = "Only a slot that is created with failover = true is copied (in Debezium: slot.failover=true), \
    and only from PostgreSQL 17.10 and 18.4 on";
const NOT_COPIED: &str = "Replicas copy slots only from PostgreSQL 17.10 and 18.4 on, and not if hot_standby_feedback or sync_replication_slots is off";
const PENDING: &str = "A copy of a failover slot becomes usable once the consumer has confirmed newer changes. \
    If its tables are quiet, let it write a heartbeat (in Debezium: heartbeat.interval.ms and heartbeat.action.query)";

/// The entries by name. They stay as they were published while no primary serves.
pub(super) fn build_slots(input: &StatusInput<'_>) -> Vec<LogicalSlotStatus> {
    let published = &input.cluster.status.logical_slots;
    let Some(primary) = input.observed.admitting_primary() else { return published.clone() };
    let (present, term) = (list_slots(primary), primary.term.0);
    let mut slots = BTreeMap::new();
    for before in published.iter().filter(|before| !present.contains_key(before.name.as_str())) {
        // Within one term, only somebody who drops a slot makes it disappear.
        if !before.lost && before.term != term {
            slots.insert(before.name.as_str(), build_lost(input, before, LEFT_BEHIND));
        } else if before.lost && is_recent(input, before.lost_at.as_deref()) {
            slots.insert(before.name.as_str(), before.clone());
        }
    }
    for (name, state) in present {
        let before = published.iter().find(|before| before.name == name).cloned().unwrap_or_default();
        let before = LogicalSlotStatus { name: name.to_owned(), term, ..before };
        let slot = match state {
            Some(SlotState::Invalid) if before.lost => before,
            Some(SlotState::Invalid) => build_lost(input, &before, INVALID),
            _ => build_present(input, before, state),
        };
        slots.insert(name, slot);
    }
    slots.into_values().collect()
}

fn build_lost(input: &StatusInput<'_>, before: &LogicalSlotStatus, why: &str) -> LogicalSlotStatus {
    LogicalSlotStatus {
        name: before.name.clone(),
        term: before.term,
        lost: true,
        lost_at: Some(render_seconds(input.now.wall)),
        message: Some(why.to_owned()),
        ..LogicalSlotStatus::default()
    }
}

fn build_present(input: &StatusInput<'_>, before: LogicalSlotStatus, state: Option<SlotState>) -> LogicalSlotStatus {
    let (mut copied_to, mut missing_on) = (Vec::new(), Vec::new());
    for pod in input.replicas() {
        match pod.status().and_then(|replica| survives_on(replica, &before.name, state)) {
            Some(true) => copied_to.push(pod.name.clone()),
            Some(false) => missing_on.push(pod.name.clone()),
            // A replica that restarts gets no copy by that.
            None if before.missing_on.contains(&pod.name) => missing_on.push(pod.name.clone()),
            None => {}
        }
    }
    let advice = match state {
        Some(SlotState::Local) => LOCAL,
        Some(SlotState::NotCopied) => NOT_COPIED,
        _ => PENDING,
    };
    let message = (!missing_on.is_empty()).then(|| advice.to_owned());
    let lost_at = before.lost_at.filter(|at| is_recent(input, Some(at.as_str())));
    LogicalSlotStatus { name: before.name, term: before.term, copied_to, missing_on, lost: false, lost_at, message }
}

fn is_recent(input: &StatusInput<'_>, lost_at: Option<&str>) -> bool {
    let lost_at = lost_at.and_then(|at| at.parse::<Timestamp>().ok());
    lost_at.is_some_and(|at| input.now.wall.duration_since(at) < SHOWN_FOR)
}

/// Only there while it is False.
pub(super) fn slots_survive(input: &StatusInput<'_>) -> Option<Draft> {
    let mut slots = build_slots(input);
    slots.retain(|slot| slot.message.is_some() && input.cluster.instances > 0);
    slots.sort_by_key(|slot| !slot.lost);
    let reason = if slots.first()?.lost { Reason::LogicalSlotsLost } else { Reason::SlotsAtRisk };
    let describe = |slot: &LogicalSlotStatus| {
        let (name, advice) = (&slot.name, slot.message.as_deref().unwrap_or_default());
        match slot.lost {
            true => format!("the slot {name} is lost. {advice}"),
            false => format!("a failover to {} would lose the slot {name}. {advice}", slot.missing_on.join(" or ")),
        }
    };
    Some(Draft::new(SLOTS_SURVIVE, Status::False, reason, join_findings(slots.iter().map(describe))))
}
