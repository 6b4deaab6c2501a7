//! Incidents that last: the mutants that the draws must find, and single cases whose outcome is known.

use std::time::Duration;

use crate::{
    assert_none,
    changes_tests::{assert_found, find_line, has},
    faults::{Fault, Planned, Whom},
    incidents::plan,
    mutants::Mutant,
    run::{Mode, Report, Scenario, run},
};

const PRIMARY_FILLS: Fault = Fault::FullVolume(Whom::Primary);

/// Runs two instances under faults. None may violate anything.
fn play(mode: Mode, faults: Vec<Planned>) -> Report {
    let report = run(Scenario { mode, instances: 2, ..Scenario::new(1, Mutant::None, faults) });
    println!("{report}");
    if !report.violations.is_empty() {
        assert_none(std::slice::from_ref(&report));
    }
    report
}

/// The store is broken. The first primary fills its volume, and so does its successor. They get room at these seconds.
fn fill_in_turn(first_grows_at: u64, second_grows_at: u64) -> Vec<Planned> {
    vec![
        plan(Fault::StoreBreaks, 0, 0),
        plan(PRIMARY_FILLS, 2, first_grows_at - 2),
        plan(PRIMARY_FILLS, 25, second_grows_at - 25),
    ]
}

/// The primary at the end has lacked no commit that was acknowledged after the first failover.
fn assert_second_term_is_kept(report: &Report) {
    assert!(report.lost_until < Some(Duration::from_secs(3)), "{report}");
}

#[test]
fn the_draws_find_an_election_of_a_stale_instance() {
    assert_found(Mutant::PassesOverFullPrimary, "I15: the stale", |drawn| {
        drawn.mode != Mode::Required && has(drawn, &PRIMARY_FILLS)
    });
}

#[test]
fn no_commit_is_lost_when_the_stale_volume_grows_first() {
    for mode in [Mode::Off, Mode::Preferred] {
        let report = play(mode, fill_in_turn(40, 55));
        assert_second_term_is_kept(&report);
    }
}

#[test]
fn no_commit_is_lost_when_the_newer_volume_grows_first() {
    assert_second_term_is_kept(&play(Mode::Off, fill_in_turn(55, 40)));
}

/// A user forces the stale instance while the newer one is still full. The commits of the newer one can then be saved nowhere.
fn force_stale_instance() -> Vec<Planned> {
    [fill_in_turn(40, 90), vec![plan(Fault::ForceBlocked, 65, 1)]].concat()
}

#[test]
fn the_deletion_of_commits_that_were_saved_nowhere_is_noticed() {
    let scenario = Scenario::new(1, Mutant::TakesFailedCopyForSaved, force_stale_instance());
    let report = run(Scenario { mode: Mode::Off, instances: 2, ..scenario });
    assert!(report.violations.iter().any(|violation| violation.starts_with("I7: the last copy")), "{report}");
}

#[test]
fn a_user_can_force_the_stale_instance_and_the_newer_commits_stay() {
    let report = play(Mode::Off, force_stale_instance());
    assert!(find_line(&report, "PromotionForced").is_some() && report.longest_gap.as_secs() < 55, "{report}");
}

#[test]
fn a_replica_that_was_streaming_replaces_a_full_primary_at_once() {
    let report = play(Mode::Off, vec![plan(Fault::StoreBreaks, 0, 0), plan(PRIMARY_FILLS, 70, 30)]);
    assert!(report.longest_gap < Duration::from_secs(5), "{report}");
}

#[test]
fn a_replica_that_was_away_waits_for_a_full_primary() {
    let report = play(Mode::Off, vec![plan(Fault::Away(Whom::Replica), 0, 30), plan(PRIMARY_FILLS, 25, 40)]);
    assert_eq!(report.lost_until, None, "{report}");
}

#[test]
fn a_replica_that_was_away_for_long_waits_for_a_primary_whose_node_is_lost() {
    let report =
        play(Mode::Off, vec![plan(Fault::Away(Whom::Replica), 0, 80), plan(Fault::Freeze(Whom::Primary), 75, 50)]);
    assert_eq!(report.lost_until, None, "{report}");
}

#[test]
fn a_replica_that_was_away_for_long_replaces_a_full_primary_once_the_archive_has_supplied_the_wal() {
    let away = plan(Fault::Away(Whom::Replica), 0, 80);
    let report = play(Mode::Off, vec![away, plan(PRIMARY_FILLS, 75, 90), plan(Fault::StoreRefuses, 76, 30)]);
    assert!((30..50).contains(&report.longest_gap.as_secs()), "{report}");
}
