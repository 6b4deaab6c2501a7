//! Restores in place that pass their check and then fail. The check's answer is made up here. Everything after it is the operator's and
//! the agent's own code, which fails when it opens the store. The data from before must serve again, whatever else breaks at any step.

use pgherd_core::cluster::{register::REGISTER_ANNOTATION, rollback::FAILING_MS};
use serde_json::{Value, json};

use crate::{
    changes_tests::{assert_found, find_line, has, play},
    faults::{Fault, Whom},
    mutants::Mutant,
    run::Report,
};

const BACKUP: &str = "20260523T020304Z-00000001-0-3000028";
const FAILS: Fault = Fault::FailingRestore { is_withdrawn: false };

/// `spec.restore`.
pub(crate) fn restore_spec() -> Value {
    json!({"id": "first", "backupId": BACKUP})
}

/// What every agent answers when it is asked whether a restore can be done.
pub(crate) fn possible() -> Value {
    json!({"possible": {"backup_id": BACKUP, "timeline": 1}})
}

/// Takes the way back out of a Lease that is being written.
pub(crate) fn drop_rollback(sent: &mut Value) {
    let Some(text) = sent.pointer_mut("/metadata/annotations").and_then(|all| all.get_mut(REGISTER_ANNOTATION)) else {
        return;
    };
    let mut register: Value = serde_json::from_str(text.as_str().unwrap()).unwrap();
    if let Some(mark) = register.get_mut("restore").and_then(Value::as_object_mut) {
        mark.remove("rollback");
    }
    *text = json!(register.to_string());
}

/// Runs the restore with one more fault, and fails unless the restore had set the data aside.
fn play_with(instances: u32, restore: (Fault, u64, u64), fault: Option<(Fault, u64, u64)>) -> Report {
    let report = play(1, instances, &[restore].into_iter().chain(fault).collect::<Vec<_>>());
    assert!(find_line(&report, "renaming a data directory").is_some(), "the restore did not begin: {report}");
    report
}

#[test]
fn the_draws_find_a_restore_without_a_way_back() {
    assert_found(Mutant::NoRollback, "I3:", |drawn| has(drawn, &FAILS));
}

#[test]
fn the_former_data_serves_again_when_a_restore_fails_or_is_withdrawn() {
    let report = play_with(1, (FAILS, 0, 1), None);
    assert!(report.longest_gap.as_millis() >= FAILING_MS.into(), "a short outage of the store would end it: {report}");
    play_with(2, (Fault::FailingRestore { is_withdrawn: true }, 0, 15), None);
}

#[test]
fn the_former_data_serves_again_when_the_pod_ends_at_any_step_of_a_failing_restore() {
    // While the primary stops, between two attempts, and when the restore is withdrawn.
    for (fault, at) in [
        (Fault::KillContainer(Whom::Primary), 2),
        (Fault::DeletePod(Whom::Primary), 10),
        (Fault::KillContainer(Whom::Primary), 21),
    ] {
        play_with(2, (Fault::FailingRestore { is_withdrawn: true }, 0, 20), Some((fault, at, 1)));
    }
}
