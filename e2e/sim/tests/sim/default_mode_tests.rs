//! Scripted cases of the default mode `Preferred`. A failover loses no commit, no single loss blocks it, and no planned change makes
//! commits wait.

use std::time::Duration;

use crate::{
    ISOLATED, assert_none,
    changes::Change,
    changes_tests::find_line,
    faults::{Fault, Planned, Whom},
    incidents::plan,
    mutants::Mutant,
    run::{Mode, Report, Scenario, run},
};

/// The primary reaches everybody but its replicas.
const WITHOUT_REPLICAS: Fault =
    Fault::Cut { whom: Whom::Primary, api: false, peers: true, operators: false, clients: false, from: true, to: true };
/// A lost replica is noticed within this time, and commits go on without it.
const WRITES_ALONE_WITHIN: Duration = Duration::from_secs(6);
/// The fence of a lost primary takes nine seconds. A simulated replica then needs up to eight more to leave it and to
/// follow the successor.
const FAILS_OVER_WITHIN: Duration = Duration::from_secs(18);

/// A cluster whose manifest does not mention `synchronous`.
pub(crate) fn cluster(instances: u32, faults: Vec<Planned>) -> Scenario {
    Scenario { mode: Mode::Preferred, instances, ..Scenario::new(1, Mutant::None, faults) }
}

/// Nothing may be violated.
pub(crate) fn play(scenario: Scenario) -> Report {
    let report = run(scenario);
    report.print();
    if !report.violations.is_empty() {
        assert_none(std::slice::from_ref(&report));
    }
    report
}

#[test]
fn no_commit_is_lost_when_the_replicas_are_cut_off_some_seconds_before_the_primary() {
    // The second seed names the mode, and the first one leaves it out.
    for (seed, instances, seconds) in [(2, 2, 6), (1, 3, 1), (1, 2, 3), (2, 3, 4), (1, 3, 5), (1, 2, 20)] {
        let faults =
            vec![plan(WITHOUT_REPLICAS, 10, seconds + 1), plan(Fault::Freeze(Whom::Primary), 10 + seconds, 40)];
        let report = play(Scenario { seed, ..cluster(instances, faults) });
        assert_eq!(report.lost_until, None, "{report}");
    }
}

#[test]
fn a_primary_that_has_written_alone_is_awaited_without_a_deadline_unless_a_user_forces_the_failover() {
    let faults = vec![plan(Fault::Away(Whom::Replica), 0, 20), plan(Fault::Freeze(Whom::Primary), 15, 400)];
    let awaited = play(cluster(2, faults.clone()));
    assert!(awaited.longest_gap > Duration::from_secs(399) && awaited.lost_until.is_none(), "{awaited}");
    let forced = run(cluster(2, [faults, vec![plan(Fault::ForceBlocked, 60, 1)]].concat()));
    assert!(forced.longest_gap < Duration::from_secs(55) && forced.lost_until.is_some(), "{forced}");
}

#[test]
fn a_primary_that_is_cut_off_answers_no_read_after_its_successor_has_begun_to_commit() {
    let is_renewing = Fault::Cut {
        whom: Whom::Primary,
        api: false,
        peers: true,
        operators: true,
        clients: false,
        from: true,
        to: true,
    };
    for (seed, instances, fault) in [(2, 3, ISOLATED), (1, 2, ISOLATED), (3, 3, ISOLATED), (1, 3, is_renewing)] {
        // The fence of a primary that still renews counts from the seal.
        let limit = if fault == ISOLATED { FAILS_OVER_WITHIN } else { Duration::from_secs(24) };
        let report = play(Scenario { seed, ..cluster(instances, vec![plan(fault, 10 + seed, 40)]) });
        assert!(report.terms == 2 && report.longest_gap < limit, "{report}");
    }
}

#[test]
fn a_primary_that_returns_before_its_fence_keeps_its_role() {
    let report = play(cluster(3, vec![plan(ISOLATED, 10, 5)]));
    assert_eq!(report.terms, 1, "{report}");
}

#[test]
fn the_loss_of_either_zone_stops_writes_only_for_seconds() {
    // Whichever instance is the primary, it shares its zone in two of the layouts with three instances.
    let layouts: [&[&str]; 4] = [&["a", "a", "b"], &["a", "b", "a"], &["b", "a", "a"], &["a", "b"]];
    for (zones, lost) in layouts.into_iter().flat_map(|zones| [(zones, "a"), (zones, "b")]) {
        let faults = vec![plan(Fault::FreezeZone(lost), 10, 30)];
        let report = play(Scenario { zones, ..cluster(u32::try_from(zones.len()).unwrap(), faults) });
        let limit = if report.terms > 1 { FAILS_OVER_WITHIN } else { WRITES_ALONE_WITHIN };
        assert!(report.longest_gap < limit, "{report}");
    }
}

#[test]
fn a_replica_that_stays_away_does_not_block_the_failover() {
    for fault in [Fault::Away(Whom::Replica), Fault::Freeze(Whom::Replica)] {
        let report = play(cluster(3, vec![plan(fault, 0, 90), plan(Fault::Freeze(Whom::Primary), 20, 60)]));
        assert!(report.longest_gap < FAILS_OVER_WITHIN, "{report}");
    }
}

#[test]
fn a_replica_whose_replay_is_frozen_loses_its_vote_and_does_not_block_the_failover() {
    for seed in 1..=3 {
        let faults = vec![plan(Fault::ReplayFrozen, 0, 90), plan(Fault::Freeze(Whom::Primary), 20, 60)];
        let report = play(Scenario { seed, ..cluster(3, faults) });
        assert!(report.terms == 2 && report.longest_gap < FAILS_OVER_WITHIN, "{report}");
    }
}

#[test]
fn no_commit_is_lost_when_the_primary_fails_while_a_frozen_replica_loses_its_vote() {
    for seconds in 8..=14 {
        let faults = vec![plan(Fault::ReplayFrozen, 0, 60), plan(Fault::Freeze(Whom::Primary), seconds, 70)];
        let report = play(cluster(3, faults));
        assert_eq!(report.lost_until, None, "{report}");
        if report.longest_gap >= FAILS_OVER_WITHIN {
            assert!(find_line(&report, "the failover waits for the replay of").is_some(), "{report}");
        }
    }
}

#[test]
fn commits_go_on_without_a_replica_that_is_lost_or_too_slow() {
    let slow = [Fault::StalledDisk(Whom::Replica), Fault::SlowDisk(Whom::Replica, 5_000), Fault::Halt(Whom::Replica)];
    for fault in slow.into_iter().chain([Fault::Freeze(Whom::Replica), Fault::KillContainer(Whom::Replica)]) {
        for instances in [2, 3] {
            let report = play(cluster(instances, vec![plan(fault.clone(), 10, 40)]));
            let limit = if instances == 2 { WRITES_ALONE_WITHIN } else { Duration::from_secs(1) };
            assert!(report.terms == 1 && report.longest_gap < limit, "{report}");
        }
    }
}

#[test]
fn commits_go_on_without_the_last_replica_of_a_suspended_cluster() {
    let faults = vec![plan(Fault::ChangeAndUndo(Change::Suspend), 0, 80), plan(Fault::Freeze(Whom::Replica), 10, 40)];
    let report = play(cluster(2, faults));
    assert!(report.longest_gap < WRITES_ALONE_WITHIN, "{report}");
}

#[test]
fn a_switchover_reaches_a_replica_that_does_not_vote() {
    // The first switchover makes shop-0 the primary, unless it is that already.
    let faults = vec![plan(Fault::Switchover(Some(0)), 0, 1), plan(Fault::Switchover(Some(1)), 30, 1)];
    let report = play(Scenario { zones: &["a", "a", "b"], ..cluster(3, faults) });
    assert!(find_line(&report, "shop-1 took over from shop-0").is_some(), "{report}");
}

/// The pause of a hibernation is not compared between the modes, because the random start of the containers decides it.
#[test]
fn in_a_hibernation_the_voters_stop_after_their_primary() {
    for instances in [2, 3] {
        let report = play(cluster(instances, vec![plan(Fault::ChangeAndUndo(Change::Hibernate), 10, 15)]));
        assert_eq!((report.unknown, find_line(&report, "pg_rewind from")), (0, None), "{report}");
    }
}

#[test]
fn no_planned_change_pauses_writes_for_longer_than_in_the_other_modes() {
    let changes = [
        Fault::Drain(Whom::Replica),
        Fault::Drain(Whom::Primary),
        Fault::DeletePod(Whom::Replica),
        Fault::DeletePod(Whom::Primary),
        Fault::Switchover(None),
        Fault::Rebuild,
        Fault::Scale(1),
        Fault::Scale(4),
        Fault::Restore,
        Fault::Change(Change::Parameter),
        Fault::Change(Change::StorageClass("fast")),
    ];
    let mut longer = Vec::new();
    for (change, instances) in changes.iter().flat_map(|change| [(change, 2), (change, 3)]) {
        let scenario = cluster(instances, vec![plan(change.clone(), 10, 15)]);
        // A successor that has a voter waits until that one follows, as in mode `Required`, which can't be scaled to one instance.
        let has_voter = instances == 3 && *change != Fault::Restore;
        if has_voter && *change == Fault::Scale(1) {
            continue;
        }
        let mode = if has_voter { Mode::Required } else { Mode::Off };
        let [control, report] = [Scenario { mode, ..scenario.clone() }, scenario].map(play);
        // The clients of the simulation take up to 600 ms to connect again.
        if report.longest_gap > control.longest_gap + Duration::from_millis(700) {
            longer.push(format!("{report}, against {:?}", control.longest_gap));
        }
    }
    assert_eq!(longer, Vec::<String>::new());
}
