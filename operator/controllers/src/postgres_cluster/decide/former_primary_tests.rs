//! The clock of the wait for a former primary, over many reconciles.

use pgherd_core::cluster::{
    election::ElectionBlocker,
    failover::Step,
    former_primary::CERTAIN_LOSS_WAIT_MS,
    register::{FailoverNote, Register},
    transitions::register_sealed,
};

use super::{Memory, decide, decide_failover_step};
use crate::{
    clock::Now,
    postgres_cluster::{
        observe::testing::{at, held_by_0, observed, pod, replica, sealed, voters},
        test_support::validated,
    },
};

const SPEC: &str = "{instances: 2, storage: {size: 10Gi}, synchronous: {mode: 'Off'}}";
/// When the primary is suspected, in milliseconds.
const BEGIN: u64 = 400_000;
const DEADLINE: u64 = BEGIN + CERTAIN_LOSS_WAIT_MS;

/// Runs a reconcile in which the primary's pod is gone and the replica is behind. Returns whether the election still waits.
fn waits(memory: &mut Memory, now: Now, replica_answers: bool) -> bool {
    let note = FailoverNote { began_at_ms: at(BEGIN).wall.as_millisecond(), ..FailoverNote::default() };
    let register = Register { failover: Some(note), ..register_sealed(&held_by_0(voters(&[1], 0))) };
    let seen = observed(now, &register, "sealed", vec![pod(1, None, replica_answers.then(|| replica(1)))]);
    let cluster = validated(SPEC);
    let _plan = decide(&cluster, &seen, memory, now);
    let lease = &seen.register.as_ref().unwrap().view;
    match decide_failover_step(&cluster, lease, &seen, memory, Some(&[sealed(1, 0x200_0000)])) {
        Step::Blocked { blocker: ElectionBlocker::FormerPrimaryAwaited, .. } => true,
        Step::Claim { .. } => false,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_missed_answer_does_not_restart_the_wait() {
    let mut memory = Memory::default();
    assert!(waits(&mut memory, at(BEGIN), true));
    assert!(waits(&mut memory, at(DEADLINE - 1), false));
    assert!(!waits(&mut memory, at(DEADLINE), true));
}

#[test]
fn another_leading_operator_keeps_the_deadline() {
    let mut memory = Memory::default();
    assert!(waits(&mut memory, Now { monotonic_ms: 5_000, ..at(DEADLINE - 1_000) }, true));
    assert!(!waits(&mut memory, Now { monotonic_ms: 6_000, ..at(DEADLINE) }, true));
}

#[test]
fn the_time_in_which_a_healthy_primary_was_cut_off_from_the_operator_does_not_count() {
    let mut memory = Memory::default();
    let pods = vec![pod(0, Some("primary"), None), pod(1, Some("replica"), Some(replica(1)))];
    let cut_off = observed(at(1), &held_by_0(voters(&[1], 0)), "renewed", pods);
    let _plan = decide(&validated(SPEC), &cut_off, &mut memory, at(1));
    assert!(waits(&mut memory, at(BEGIN), true));
}

#[test]
fn a_step_of_the_wall_clock_does_not_end_the_wait() {
    let mut memory = Memory::default();
    assert!(waits(&mut memory, at(BEGIN), true));
    assert!(waits(&mut memory, Now { monotonic_ms: BEGIN + 1_000, ..at(DEADLINE) }, true));
}
