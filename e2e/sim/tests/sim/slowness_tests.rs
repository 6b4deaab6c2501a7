//! Scripted cases of slowness: a primary is given up only for a healthy successor.

use std::time::Duration;

use crate::{
    faults::{Fault, Planned, Whom},
    mutants::Mutant,
    run::{Mode, Report, Scenario, run},
};

fn planned(fault: Fault, at: u64, lasts: u64) -> Planned {
    Planned { fault, at: Duration::from_secs(at), lasts: Duration::from_secs(lasts) }
}

/// A cluster of this size under these faults; nothing may be violated.
fn play(instances: u32, mode: Mode, faults: Vec<Planned>) -> Report {
    let report = run(Scenario { instances, mode, ..Scenario::new(1, Mutant::None, faults) });
    println!("{report}");
    assert_eq!(report.violations, Vec::<String>::new());
    report
}

fn was_stopped(report: &Report) -> bool {
    let signs = ["stops PostgreSQL", "kills PostgreSQL", "fences itself"];
    let during_faults = report.trace.iter().skip_while(|line| !line.contains("FAULT"));
    report.terms > 1 || during_faults.into_iter().any(|line| signs.iter().any(|sign| line.contains(sign)))
}

#[test]
fn a_slow_primary_is_kept_where_no_healthy_replica_could_do_better() {
    for (instances, mode, fault) in [
        (1, Mode::Off, Fault::StalledDisk(Whom::Primary)),
        (2, Mode::Off, Fault::AllDisksStall),
        (3, Mode::Required, Fault::AllDisksStall),
        // The successor's commits would wait for the disk that stands still.
        (2, Mode::Required, Fault::StalledDisk(Whom::Primary)),
        (3, Mode::Required, Fault::BusyPrimary),
    ] {
        let report = play(instances, mode, vec![planned(fault, 2, 40)]);
        assert!(!was_stopped(&report), "{report}");
    }
}

#[test]
fn a_dead_disk_or_a_hung_server_is_given_up_for_a_healthy_replica() {
    for (instances, mode, fault) in [
        (3, Mode::Required, Fault::StalledDisk(Whom::Primary)),
        (2, Mode::Off, Fault::StalledDisk(Whom::Primary)),
        (2, Mode::Required, Fault::Halt(Whom::Primary)),
    ] {
        let report = play(instances, mode, vec![planned(fault, 2, 40)]);
        assert!(report.terms == 2 && report.longest_gap < Duration::from_secs(17), "{report}");
    }
}

#[test]
fn a_stalled_primary_that_cannot_reach_the_api_server_is_replaced_as_well() {
    let unleased = Fault::Cut {
        whom: Whom::Primary,
        api: true,
        peers: false,
        operators: false,
        clients: false,
        from: true,
        to: true,
    };
    let report =
        play(3, Mode::Required, vec![planned(unleased, 1, 70), planned(Fault::StalledDisk(Whom::Primary), 5, 66)]);
    assert!(report.terms == 2 && report.longest_gap < Duration::from_secs(40), "{report}");
}

#[test]
fn a_slow_api_server_alone_stops_neither_the_primary_nor_the_operator() {
    for (instances, mode) in [(1, Mode::Off), (3, Mode::Required)] {
        let report = play(instances, mode, vec![planned(Fault::ApiLate, 2, 60)]);
        assert!(!was_stopped(&report) && !has_lost_the_lead(&report), "{report}");
    }
}

#[test]
fn a_crashed_cluster_gets_a_primary_while_the_api_server_is_slow() {
    for (instances, mode, fault) in [
        (1, Mode::Off, Fault::DeletePod(Whom::Primary)),
        (2, Mode::Off, Fault::KillAllContainers),
        (2, Mode::Off, Fault::Away(Whom::Primary)),
        (2, Mode::Required, Fault::ForceDelete(Whom::Primary)),
        (3, Mode::Required, Fault::KillAllContainers),
        (3, Mode::Required, Fault::Freeze(Whom::Primary)),
    ] {
        let report = play(instances, mode, vec![planned(Fault::ApiLate, 2, 200), planned(fault, 20, 180)]);
        let is_steady = report.terms <= 2 && !has_lost_the_lead(&report);
        assert!(is_steady && report.longest_gap < Duration::from_secs(120), "{report}\n{}", report.trace.join("\n"));
    }
}

fn has_lost_the_lead(report: &Report) -> bool {
    report.trace.iter().any(|line| line.contains("leads no more"))
}

#[test]
fn a_single_server_that_hangs_is_restarted_after_five_minutes() {
    let report = play(1, Mode::Off, vec![planned(Fault::Halt(Whom::Primary), 2, 320)]);
    assert!((300..310).contains(&report.longest_gap.as_secs()), "{report}");
}

#[test]
fn fencing_every_slow_primary_is_found_by_drawn_seeds() {
    let is_slow = |scenario: &Scenario| {
        let makes_slow = |planned: &Planned| matches!(planned.fault, Fault::AllDisksStall | Fault::BusyPrimary);
        scenario.faults.iter().all(makes_slow)
    };
    let mut scenarios = (1..=300).map(Scenario::of).filter(is_slow);
    assert!(scenarios.any(|scenario| {
        let report = run(Scenario { mutant: Mutant::FencesWhenSlow, ..scenario });
        println!("{report}");
        report.violations.iter().any(|violation| violation.starts_with("I14"))
    }));
}
