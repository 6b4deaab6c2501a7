//! Volumes at risk: claims that are being deleted, and WAL that the store refuses.

use std::time::Duration;

use crate::{
    changes::Change,
    changes_tests::{assert_found, find_line, has, play},
    faults::{Fault, Planned, Whom},
    mutants::Mutant,
    run::{Mode, Report, Scenario, run},
};

const HIBERNATE: Fault = Fault::ChangeAndUndo(Change::Hibernate);
const OTHER_CLASS: Fault = Fault::Change(Change::StorageClass("fast"));

/// Fails unless the trace has both lines, in this order.
fn assert_order(report: &Report, first: &str, second: &str) {
    let (one, other) = (find_line(report, first), find_line(report, second));
    assert!(one.is_some() && one < other, "{first} at {one:?}, {second} at {other:?}");
}

#[test]
fn the_draws_find_a_deleted_claim_that_goes_with_its_pod() {
    assert_found(Mutant::IgnoresDeletedClaims, "I7:", |drawn| {
        let deletes_all = has(drawn, &Fault::DeleteAllClaims) || has(drawn, &Fault::DeleteClaim(Whom::Primary));
        drawn.instances == 1 && deletes_all
    });
}

#[test]
fn the_draws_find_unarchived_wal_that_goes_with_its_volume() {
    assert_found(Mutant::IgnoresUnarchivedWal, "I11:", |drawn| {
        drawn.instances > 1 && has(drawn, &Fault::StoreRefuses) && has(drawn, &OTHER_CLASS)
    });
}

#[test]
fn the_only_instance_outlasts_hibernation_a_drain_and_a_rollout_while_its_claim_is_being_deleted() {
    let rollout = (Fault::Change(Change::Parameter), 3, 1);
    let faults = [(Fault::DeleteAllClaims, 0, 1), rollout, (Fault::Drain(Whom::Primary), 5, 20), (HIBERNATE, 15, 20)];
    let report = play(1, 1, &faults);
    assert_order(&report, "pod shop-1 is made", "claim data-shop-0 goes");
    assert_eq!(report.remarks, Vec::<String>::new());
}

#[test]
fn hibernation_waits_for_a_deleted_claim_that_the_watch_has_not_shown_yet() {
    let late_claims = (Fault::LateWatches("persistentvolumeclaims"), 0, 20);
    let report = play(1, 1, &[late_claims, (Fault::DeleteAllClaims, 1, 1), (HIBERNATE, 2, 25)]);
    // The guard has refused before the operator's cache knew of the deletion.
    assert_order(&report, "shop-0 keeps its volume for now", "data-shop-0 is being deleted");
    assert_order(&report, "pod shop-1 is made", "claim data-shop-0 goes");
}

#[test]
fn the_role_moves_to_a_lasting_volume_before_the_cluster_hibernates() {
    let report = play(1, 2, &[(Fault::DeleteClaim(Whom::Primary), 0, 1), (HIBERNATE, 0, 40)]);
    assert_order(&report, "goes, and its volume", "HEAL ChangeAndUndo");
}

#[test]
fn a_third_instance_saves_the_data_when_both_claims_are_being_deleted() {
    let report = play(1, 2, &[(Fault::DeleteAllClaims, 0, 1), (Fault::Change(Change::Parameter), 3, 30)]);
    assert_order(&report, "pod shop-2 is made", "goes, and its volume");
    assert_eq!(report.remarks, Vec::<String>::new());
}

#[test]
fn a_former_primary_keeps_its_volume_until_the_store_has_its_wal() {
    let report = play(1, 2, &[(Fault::StoreRefuses, 0, 100), (OTHER_CLASS, 10, 1)]);
    let healed = find_line(&report, "HEAL StoreRefuses").unwrap();
    let count_gone = |lines: &[String]| lines.iter().filter(|line| line.contains("goes, and its volume")).count();
    // The replica gets its new volume at once, and the former primary only afterwards.
    assert_eq!((count_gone(&report.trace[..healed]), count_gone(&report.trace[healed..])), (1, 1));
    assert_eq!(report.remarks, Vec::<String>::new());
}

#[test]
fn the_status_says_that_the_data_is_lost_once_a_user_has_deleted_the_pod_too() {
    let planned = |fault, at| Planned { fault, at: Duration::from_secs(at), lasts: Duration::from_secs(1) };
    let faults = vec![planned(Fault::DeleteAllClaims, 0), planned(Fault::DeletePod(Whom::Primary), 5)];
    let report = run(Scenario { mode: Mode::Off, instances: 1, ..Scenario::new(1, Mutant::None, faults) });
    let is_told = |violation: &String| violation.starts_with("I3") && violation.contains("\"DataLost\"");
    assert!(report.violations.iter().any(is_told), "{report}");
}
