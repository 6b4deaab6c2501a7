//! Pods that leave and come back while commits wait for no replica. No node and no volume is lost, so no commit may be lost (I15), and data
//! that a restore in place has discarded must stay away (I16).

use std::time::Duration;

use crate::{
    assert_none,
    changes_tests::{assert_found, find_line, has},
    faults::{Fault, Planned, Whom},
    mutants::Mutant,
    random::Random,
    run::{Mode, Report, Scenario, run},
    world::World,
};

/// No drawn pod stays away for longer, in milliseconds. That is less than any time for which an election waits.
const AWAY_MS: u64 = 40_000;

/// Draws pods that are deleted, drained, restarted or kept from starting, shortly after each other.
pub(crate) fn draw_departures(random: &Random) -> Vec<Planned> {
    let draw = |_| {
        let whom = *random.pick(&[Whom::Primary, Whom::Replica]);
        let fault = match random.between(0, 8) {
            0..3 => Fault::DeletePod(whom),
            3..6 => Fault::Away(whom),
            6 => Fault::Drain(whom),
            _ => Fault::KillPostmaster(whom),
        };
        plan(fault, random.between(0, 8_000), random.between(1_000, AWAY_MS))
    };
    (0..random.between(3, 6)).map(draw).collect()
}

/// Draws a restore in place that a replica misses. The restored primary's pod is deleted around the time at which that replica returns.
pub(crate) fn draw_missed_restore(random: &Random) -> Vec<Planned> {
    let leaves = random.pick(&[Fault::Away(Whom::Primary), Fault::Freeze(Whom::Primary)]).clone();
    vec![
        plan(Fault::Away(Whom::Replica), random.between(1_000, 3_000), random.between(25_000, AWAY_MS)),
        plan(Fault::Restore, random.between(4_000, 6_000), 1_000),
        plan(leaves, random.between(22_000, 28_000), random.between(20_000, AWAY_MS)),
    ]
}

fn plan(fault: Fault, at_ms: u64, lasts_ms: u64) -> Planned {
    Planned { fault, at: Duration::from_millis(at_ms), lasts: Duration::from_millis(lasts_ms) }
}

/// Every instance ends in an orderly way and returns in time.
fn all_return(faults: &[Planned]) -> bool {
    faults.iter().all(|planned| match planned.fault {
        Fault::Away(_) => planned.lasts <= Duration::from_millis(AWAY_MS),
        Fault::DeletePod(_)
        | Fault::Drain(_)
        | Fault::KillPostmaster(_)
        | Fault::Switchover(_)
        | Fault::Restore
        | Fault::LongTransaction => true,
        _ => false,
    })
}

/// Checks I15 and I16 on the data of the primary at the end.
pub(crate) fn check_promise(world: &World, faults: &[Planned]) {
    let Some(primary) = world.routed().first().and_then(|pod| world.server_of(pod)) else { return };
    let kept = primary.with(|data| data.ids());
    let ledger = world.ledger.lock().unwrap();
    let lost = ledger.acknowledged.keys().filter(|id| !kept.contains(id)).count();
    let returned = ledger.discarded.intersection(&kept).count();
    if lost > 0 && all_return(faults) && !world.past.has_replaced() {
        world.violate(format!("I15: {lost} acknowledged transactions are lost, although every instance came back"));
    }
    if returned > 0 {
        world.violate(format!("I16: {returned} transactions that a restore had discarded are back"));
    }
}

/// Runs two instances under faults, each from a second on and for so many seconds. None may violate anything.
fn play(mode: Mode, faults: &[(Fault, u64, u64)]) -> Report {
    let faults = faults.iter().map(|(fault, at, lasts)| plan(fault.clone(), at * 1_000, lasts * 1_000)).collect();
    let report = run(Scenario { mode, instances: 2, ..Scenario::new(1, Mutant::None, faults) });
    println!("{report}");
    if !report.violations.is_empty() {
        assert_none(std::slice::from_ref(&report));
    }
    report
}

#[test]
fn the_draws_find_an_election_that_does_not_wait_for_the_former_primary() {
    assert_found(Mutant::HidesOrderlyEnd, "I15:", |drawn| drawn.mode != Mode::Required && all_return(&drawn.faults));
}

#[test]
fn the_draws_find_a_failover_that_undoes_a_restore() {
    assert_found(Mutant::ForgetsRestore, "I16:", |drawn| has(drawn, &Fault::Restore));
}

#[test]
fn a_replica_that_lacks_commits_waits_for_the_former_primary() {
    for mode in [Mode::Off, Mode::Preferred] {
        let report = play(mode, &[(Fault::Away(Whom::Replica), 0, 20), (Fault::Away(Whom::Primary), 15, 200)]);
        assert_eq!(report.remarks, Vec::<String>::new(), "nothing is lost");
        assert!(report.longest_gap > Duration::from_secs(190), "{report}");
    }
}

#[test]
fn the_wait_for_a_former_primary_that_stays_away_ends() {
    let report = play(Mode::Off, &[(Fault::Away(Whom::Replica), 0, 20), (Fault::Away(Whom::Primary), 15, 360)]);
    assert!((300..330).contains(&report.longest_gap.as_secs()), "{report}");
}

#[test]
fn a_primary_whose_node_is_lost_is_not_waited_for() {
    let report = play(Mode::Off, &[(Fault::Away(Whom::Replica), 0, 20), (Fault::Freeze(Whom::Primary), 15, 60)]);
    assert!(report.longest_gap < Duration::from_secs(20), "{report}");
}

#[test]
fn a_replica_that_missed_a_restore_is_not_promoted_however_long_the_primary_is_away() {
    for mode in [Mode::Off, Mode::Preferred] {
        let faults =
            [(Fault::Away(Whom::Replica), 1, 40), (Fault::Restore, 5, 1), (Fault::Away(Whom::Primary), 35, 360)];
        let report = play(mode, &faults);
        assert!(find_line(&report, "the restore is complete").is_some(), "{report}");
        assert_eq!(report.remarks, Vec::<String>::new(), "nothing is lost");
    }
}

#[test]
fn a_stale_replica_is_not_promoted_although_every_flush_ends_on_a_page() {
    let faults =
        vec![plan(Fault::Away(Whom::Replica), 0, 105_000), plan(Fault::Freeze(Whom::Primary), 100_000, 60_000)];
    let scenario =
        Scenario { mode: Mode::Off, instances: 2, flushes_pages: true, ..Scenario::new(1, Mutant::None, faults) };
    let report = run(scenario.clone());
    assert!(report.violations.is_empty() && report.remarks.is_empty(), "{report}");
    let control = run(Scenario { mutant: Mutant::DiscardsPageEnds, ..scenario });
    assert!(control.violations.iter().any(|violation| violation.starts_with("I15: the stale")), "{control}");
}
