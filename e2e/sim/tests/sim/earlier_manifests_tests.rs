//! Earlier manifests and re-created clusters: the mutants that the draws must find, and single cases whose outcome is known.

use crate::{
    changes::Change,
    changes_tests::{assert_found, find_line, has, play},
    earlier_manifests::Way,
    faults::{Fault, Whom},
    mutants::Mutant,
    run::Scenario,
    stateful_set::DEFAULT_CLASS,
};

fn back(way: Way, steps: usize) -> (Fault, u64, u64) {
    (Fault::GoBack { way, steps, is_hasty: false }, 0, 20)
}

fn goes_back(scenario: &Scenario, ways: &[Way]) -> bool {
    scenario.faults.iter().any(|it| matches!(it.fault, Fault::GoBack { way, .. } if ways.contains(&way)))
}

#[test]
fn the_first_ten_seeds_go_back_with_and_without_a_deletion() {
    for ways in [&[Way::Apply][..], &[Way::Recreate, Way::Force]] {
        assert!((1..=10).any(|seed| goes_back(&Scenario::of(seed), ways)), "{ways:?}");
    }
}

#[test]
fn the_draws_find_a_restore_that_runs_twice() {
    assert_found(Mutant::ForgetsRestoreIds, "I19:", |drawn| {
        has(drawn, &Fault::Restore) && goes_back(drawn, &[Way::Apply])
    });
}

#[test]
fn the_draws_find_an_unread_volume_that_is_taken_for_empty() {
    assert_found(Mutant::UnknownIsEmpty, "I3:", |drawn| goes_back(drawn, &[Way::Recreate]));
}

#[test]
fn a_cluster_that_is_recreated_without_its_wal_volumes_stalls_until_it_gets_them_back() {
    let report = play(1, 2, &[(Fault::Change(Change::WalVolume(DEFAULT_CLASS)), 0, 30), back(Way::Force, 1)]);
    let names_claims = |said: &String| said.contains("WalVolumeMissing") && said.contains("wal-shop-0, wal-shop-1");
    assert!(report.remarks.iter().any(names_claims), "{report}");
}

#[test]
fn a_recreated_cluster_waits_until_its_agent_has_read_the_volume() {
    let report = play(1, 1, &[(Fault::DeletePod(Whom::Primary), 0, 10), back(Way::Recreate, 0)]);
    assert_eq!(report.remarks, Vec::<String>::new());
}

#[test]
fn no_restore_runs_twice_after_a_revert_or_on_new_volumes_in_a_recreated_cluster() {
    let restores = [0, 25, 50].map(|at| (Fault::Restore, at, 20));
    let new_volumes = (Fault::Change(Change::StorageClass("fast")), 75, 30);
    let later = [new_volumes, back(Way::Apply, 2), back(Way::Recreate, 4), back(Way::Apply, 3)];
    let report = play(1, 2, &[&restores[..], &later].concat());
    assert_eq!(report.trace.iter().filter(|line| line.contains("the restore is complete")).count(), 3);
}

#[test]
fn a_cluster_that_is_recreated_in_the_middle_of_a_restore_has_the_data_from_before() {
    let recreate = Fault::GoBack { way: Way::Recreate, steps: 0, is_hasty: true };
    let report = play(1, 1, &[(Fault::FailingRestore { is_withdrawn: false }, 0, 15), (recreate, 0, 20)]);
    let set_aside = find_line(&report, "renaming a data directory");
    assert!(set_aside.is_some() && set_aside < find_line(&report, "a user goes back"), "{report}");
    assert_eq!(report.remarks, Vec::<String>::new(), "nothing is lost");
}

#[test]
fn a_recreated_cluster_does_not_return_to_a_replica_that_has_missed_a_restore() {
    let recreate = Fault::GoBack { way: Way::Recreate, steps: 1, is_hasty: true };
    let report = play(1, 2, &[(Fault::Away(Whom::Replica), 20, 25), (Fault::Restore, 25, 1), (recreate, 0, 20)]);
    let restored = find_line(&report, "the restore is complete");
    assert!(restored.is_some() && restored < find_line(&report, "HEAL Away"), "{report}");
}
