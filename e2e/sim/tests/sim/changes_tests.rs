//! Changes on top of faults: the mutants that the draws must find, and single cases whose outcome is known.

use std::time::Duration;

use crate::{
    assert_none,
    changes::Change,
    control::CRASHING_IMAGE,
    faults::{Fault, Planned, Whom},
    mutants::Mutant,
    run::{Mode, Report, Scenario, run},
    stateful_set::{DEFAULT_CLASS, MISSING_CLASS},
};

/// Runs the seeds in their order until one violates the invariant. To save time, only draws that can meet the mutant are run.
pub(crate) fn assert_found(mutant: Mutant, invariant: &str, can_meet: impl Fn(&Scenario) -> bool) {
    let violates = |scenario: Scenario| {
        let report = run(Scenario { mutant, ..scenario });
        println!("{mutant:?}: {report}");
        report.violations.iter().any(|violation| violation.starts_with(invariant))
    };
    assert!((1..=500).map(Scenario::of).filter(can_meet).any(violates), "no draw finds {mutant:?}");
}

pub(crate) fn has(scenario: &Scenario, fault: &Fault) -> bool {
    scenario.faults.iter().any(|planned| planned.fault == *fault)
}

/// Few draws leave all pods without a node during a change of the class, so this case is spelled out.
#[test]
fn volumes_that_go_without_proof_of_another_copy_are_noticed() {
    let planned = |fault, at, lasts| Planned { fault, at: Duration::from_secs(at), lasts: Duration::from_secs(lasts) };
    let faults = vec![
        planned(Fault::ChangeAndUndo(Change::Hibernate), 0, 20),
        planned(Fault::Change(Change::StorageClass("fast")), 10, 1),
        planned(Fault::NoNode, 15, 90),
    ];
    let report = run(Scenario { instances: 2, ..Scenario::new(1, Mutant::UnguardedVolumes, faults) });
    assert!(report.violations.iter().any(|violation| violation.starts_with("I7:")), "{report}");
}

#[test]
fn the_draws_find_a_change_that_silently_does_not_happen() {
    assert_found(Mutant::HidesRestart, "I13:", |drawn| has(drawn, &Fault::Change(Change::Parameter)));
}

#[test]
fn the_draws_find_a_condition_that_stays_wrong() {
    assert_found(Mutant::HidesWaitingCommits, "I12:", |drawn| {
        drawn.mode == Mode::Required && drawn.acks + 1 == drawn.instances
    });
}

/// Runs faults, each from a second on and for so many seconds; none may violate anything.
pub(crate) fn play(seed: u64, instances: u32, faults: &[(Fault, u64, u64)]) -> Report {
    let planned = |(fault, at, lasts): &(Fault, u64, u64)| Planned {
        fault: fault.clone(),
        at: Duration::from_secs(*at),
        lasts: Duration::from_secs(*lasts),
    };
    let mode = if instances == 1 { Mode::Off } else { Mode::Required };
    let report =
        run(Scenario { mode, instances, ..Scenario::new(seed, Mutant::None, faults.iter().map(planned).collect()) });
    report.print();
    if !report.violations.is_empty() {
        assert_none(std::slice::from_ref(&report));
    }
    report
}

pub(crate) fn find_line(report: &Report, words: &str) -> Option<usize> {
    report.trace.iter().position(|line| line.contains(words))
}

#[test]
fn a_cluster_that_wakes_with_another_class_keeps_its_volumes_until_it_has_nodes() {
    let class = Fault::Change(Change::StorageClass("fast"));
    let report =
        play(1, 2, &[(Fault::ChangeAndUndo(Change::Hibernate), 0, 20), (class, 10, 1), (Fault::NoNode, 15, 90)]);
    assert!(find_line(&report, "DELETE persistentvolumeclaims") > find_line(&report, "HEAL NoNode"));
    assert_eq!(report.remarks, Vec::<String>::new(), "then it gets the new ones");
}

#[test]
fn a_replica_is_rebuilt_on_a_volume_without_room_for_two_copies() {
    for seed in 1..=4 {
        let report = play(seed, 3, &[(Fault::Rebuild, 0, 10)]);
        assert!(find_line(&report, "a rebuild was requested").is_some());
    }
}

#[test]
fn after_a_clean_stop_writes_go_on_although_a_voter_is_gone_too() {
    let deleted = |whom| (Fault::DeletePod(whom), 1, 1);
    let report = play(1, 4, &[(Fault::Quota, 0, 60), deleted(Whom::Primary), deleted(Whom::Replica)]);
    assert!(report.longest_gap < Duration::from_secs(20), "{report}");
}

#[test]
fn a_primary_that_is_slow_to_answer_after_its_promotion_is_not_stopped() {
    let report = play(1, 3, &[(Fault::Overload, 0, 20), (Fault::Switchover(None), 1, 1)]);
    assert!(find_line(&report, "the new primary gives no sample").is_some());
    assert_eq!((report.terms, find_line(&report, "stopping PostgreSQL at once")), (2, None));
}

#[test]
fn a_wal_volume_whose_class_is_corrected_costs_no_data_volume() {
    // Before the change is given up, and after.
    for (instances, corrected_after) in [(1, 30), (1, 120), (2, 30)] {
        let report =
            play(1, instances, &[(Fault::ChangeAndUndo(Change::WalVolume(MISSING_CLASS)), 0, corrected_after)]);
        assert_eq!((find_line(&report, "DELETE persistentvolumeclaims/data"), report.remarks), (None, vec![]));
    }
}

#[test]
fn a_volume_change_does_not_wait_for_ever_for_a_replica_that_an_earlier_image_broke() {
    let (image, volume) = (Change::Image(CRASHING_IMAGE), Change::WalVolume(DEFAULT_CLASS));
    let report = play(1, 2, &[(Fault::ChangeAndUndo(image), 0, 25), (Fault::Change(volume), 15, 1)]);
    assert_eq!(report.remarks, Vec::<String>::new());
}

#[test]
fn a_replica_that_needs_wal_to_answer_follows_a_primary_that_comes_after_it() {
    let report = play(1, 2, &[(Fault::NeedsWal, 0, 1), (Fault::ChangeAndUndo(Change::Hibernate), 1, 10)]);
    assert_eq!(report.terms, 2);
}
