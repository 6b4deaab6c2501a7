//! Volumes that go back in time: the mutant that the draws must find, and single cases whose outcome is known.

use std::time::Duration;

use crate::{
    assert_none,
    changes_tests::{assert_found, find_line},
    faults::{Fault, Planned, Whom},
    mutants::Mutant,
    old_volumes::{Occasion, Replacement, State},
    run::{Mode, Report, Scenario, run},
};

fn replace(primary: State, replicas: State, occasion: Occasion, has_store: bool) -> Fault {
    Fault::OldVolumes(Replacement { primary, replicas, occasion, has_store })
}

/// Runs faults, each from a second on and for so many seconds. None may violate anything.
fn play(mode: Mode, instances: u32, faults: &[(Fault, u64, u64)]) -> Report {
    let planned = |(fault, at, lasts): &(Fault, u64, u64)| Planned {
        fault: fault.clone(),
        at: Duration::from_secs(*at),
        lasts: Duration::from_secs(*lasts),
    };
    let report =
        run(Scenario { mode, instances, ..Scenario::new(1, Mutant::None, faults.iter().map(planned).collect()) });
    println!("{report}");
    if !report.violations.is_empty() {
        assert_none(std::slice::from_ref(&report));
    }
    report
}

fn is_forced(report: &Report) -> bool {
    find_line(report, "a user forces").is_some()
}

#[test]
fn the_draws_find_a_primary_that_has_not_passed_the_gate() {
    let replaces = |planned: &Planned| matches!(planned.fault, Fault::OldVolumes(_));
    assert_found(Mutant::NoGate, "I20:", |drawn| drawn.faults.iter().any(replaces));
}

#[test]
fn a_primary_whose_volume_went_back_waits_for_its_replica() {
    let back = replace(State::Earlier, State::Kept, Occasion::NewPod, false);
    assert!(!is_forced(&play(Mode::Required, 2, &[(Fault::Away(Whom::Replica), 29, 20), (back, 30, 1)])));
}

#[test]
fn a_single_instance_whose_volume_went_back_stays_closed_until_a_user_accepts_the_loss() {
    assert!(is_forced(&play(Mode::Off, 1, &[(replace(State::Earlier, State::Kept, Occasion::Crash, false), 30, 1)])));
}

#[test]
fn a_new_cluster_on_an_old_volume_gets_the_commits_of_the_archive() {
    let back = replace(State::Empty, State::Earlier, Occasion::NewCluster, true);
    assert!(!is_forced(&play(Mode::Required, 2, &[(back, 30, 1)])));
}

#[test]
fn a_completed_restore_does_not_run_again_when_the_primary_loses_its_data() {
    let emptied = replace(State::Empty, State::Kept, Occasion::Crash, true);
    assert!(!is_forced(&play(Mode::Off, 2, &[(Fault::Restore, 0, 1), (emptied, 40, 1)])));
}
