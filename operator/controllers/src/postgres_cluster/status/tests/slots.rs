//! Logical slots that a failover would lose, or has lost.

use pgherd_core::{
    agent_api::SlotState::{self, Failover, Invalid, Local, PendingCopy, UsableCopy},
    cluster::register::Term,
};

use super::*;

/// Gives each instance the slot `feed` in this state, or no slot, and publishes the status.
fn show(setup: &mut StatusSetup, states: [Option<SlotState>; 3]) -> PostgresClusterStatus {
    for (pod, state) in setup.observed.pods.iter_mut().zip(states) {
        pod.answer.as_mut().unwrap().health.slots =
            Some(state.map(|state| ("feed".into(), state)).into_iter().collect());
    }
    setup.next()
}

fn count_losses(old: &PostgresClusterStatus, new: &PostgresClusterStatus) -> usize {
    decide_events(old, new)
        .iter()
        .filter(|event| event.reason == "LogicalSlotsLost" && event.note.contains("feed"))
        .count()
}

#[test]
fn a_slot_without_a_usable_copy_is_named_with_what_helps() {
    let mut setup = StatusSetup::new(REQUIRED, settled(at(1), "1", 1));
    let pending = show(&mut setup, [Some(Failover), Some(UsableCopy), Some(PendingCopy)]);
    assert_eq!(pending.logical_slots[0].copied_to, ["shop-1"]);
    assert_eq!(pending.logical_slots[0].missing_on, ["shop-2"]);
    assert!(pending.attention.as_ref().unwrap().contains("SlotsAtRisk"));
    let message = &condition(&pending, "SlotsSurvive").message;
    assert!(message.starts_with("a failover to shop-2 would lose the slot feed") && message.contains("heartbeat"));

    let local = show(&mut setup, [Some(Local), None, None]);
    assert!(condition(&local, "SlotsSurvive").message.contains("slot.failover=true"));
    let safe = show(&mut setup, [Some(Failover), Some(UsableCopy), Some(UsableCopy)]);
    assert!(safe.condition("SlotsSurvive").is_none());
    let dropped = show(&mut setup, [None; 3]);
    assert_eq!((dropped.logical_slots.len(), count_losses(&safe, &dropped)), (0, 0));
}

#[test]
fn a_slot_that_the_primary_of_a_later_term_lacks_is_reported_once_and_shown_for_a_day() {
    let mut setup = StatusSetup::new(REQUIRED, settled(at(1), "1", 1));
    let before = show(&mut setup, [Some(Failover), Some(PendingCopy), Some(PendingCopy)]);
    let term = Term(setup.register().term.0 + 1);
    (setup.register().term, setup.register().seal_term) = (term, term);
    setup.observed.pods[0].answer.as_mut().unwrap().term = term;
    let lost = show(&mut setup, [None; 3]);
    assert_eq!(value(&lost, "SlotsSurvive"), ("False", "LogicalSlotsLost"));
    let later = setup.next();
    assert_eq!((count_losses(&before, &lost), count_losses(&lost, &later)), (1, 0));
    assert_eq!(later.logical_slots, lost.logical_slots);

    let again = show(&mut setup, [Some(Failover), Some(UsableCopy), Some(UsableCopy)]);
    assert!(again.condition("SlotsSurvive").is_none() && again.logical_slots[0].lost_at.is_some());
    let invalid = show(&mut setup, [Some(Invalid), None, None]);
    assert_eq!(count_losses(&again, &invalid), 1);
    setup.observed.read_at_ms += 24 * 3_600_000;
    assert!(show(&mut setup, [None; 3]).logical_slots.is_empty());
}
