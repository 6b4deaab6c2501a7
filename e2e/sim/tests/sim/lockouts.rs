//! A transaction with many savepoints. A standby that starts during it replays WAL, and admits no session until the transaction has ended.

use std::time::Duration;

use crate::{
    changes::Change,
    changes_tests::{find_line, play},
    data::What,
    faults::{Fault, Planned, Whom},
    mutants::Mutant,
    run::{Scenario, run},
    world::World,
};

/// Every third seed has such a transaction. It is still open when the last of the other faults begins.
pub(crate) fn draw_long_transaction(seed: u64) -> Option<Planned> {
    seed.is_multiple_of(3).then_some(Planned {
        fault: Fault::LongTransaction,
        at: Duration::ZERO,
        lasts: Duration::from_secs(45),
    })
}

pub(crate) fn begin_long_transaction(world: &World) {
    write_on_primary(world, What::Savepoints);
}

/// If no primary runs, the transaction ends with the next start or promotion.
pub(crate) fn end_long_transaction(world: &World) {
    write_on_primary(world, What::Other(world.next_number()));
}

fn write_on_primary(world: &World, what: What) {
    let servers = world.running().into_iter().filter_map(|instance| instance.server());
    for primary in servers.filter(|server| server.is_primary() && !server.is_shutting_down()) {
        primary.with(|data| data.append(what, 120));
    }
}

#[test]
fn a_cluster_comes_back_from_a_power_cut_only_if_its_agents_need_no_session() {
    for victims in [&[Whom::Primary][..], &[Whom::Primary, Whom::Replica]] {
        let mut faults = vec![(Fault::LongTransaction, 0, 10)];
        faults.extend(
            victims.iter().flat_map(|whom| [(Fault::KillContainer(*whom), 5, 1), (Fault::ForceDelete(*whom), 5, 1)]),
        );
        let scenario = play(1, u32::try_from(victims.len()).unwrap(), &faults).scenario;
        let control = run(Scenario { mutant: Mutant::NeedsSession, ..scenario });
        assert!(control.violations.iter().any(|violation| violation.starts_with("I3:")), "{control}");
    }
}

#[test]
fn a_new_replica_that_admits_no_session_becomes_the_voter_that_commits_wait_for() {
    let report = play(1, 2, &[(Fault::LongTransaction, 0, 100), (Fault::Wipe, 5, 1)]);
    assert!(find_line(&report, "64 subtransactions").is_some(), "{report}");
    assert!(report.longest_gap < Duration::from_secs(60), "{report}");
}

#[test]
fn a_rollout_does_not_wait_for_the_end_of_the_transaction() {
    let report = play(1, 3, &[(Fault::LongTransaction, 0, 150), (Fault::Change(Change::Parameter), 5, 1)]);
    let [locked_out, handed_over, ended] =
        ["64 subtransactions", "SwitchoverStarted", "HEAL LongTransaction"].map(|words| find_line(&report, words));
    assert!(locked_out.is_some() && locked_out < handed_over && handed_over < ended, "{report}");
}
