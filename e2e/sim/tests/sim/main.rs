//! A deterministic simulation of whole clusters: the operator and the agent as they are, over simulated time, network, API server and PostgreSQL. `make sim SEEDS=n` runs n draws of changes and faults, from `FIRST` on; see docs/developers/decisions.md, no. 3.
#![allow(clippy::unwrap_used, clippy::panic, unreachable_pub, reason = "a test of its own")]
// The compiler follows the future of a whole agent to prove that it is `Send`.
#![recursion_limit = "256"]

mod admission_tests;
mod all_is_well;
mod api;
mod archive;
mod archive_reader;
mod changes;
mod changes_tests;
mod checks;
mod claims;
mod commits;
mod control;
mod data;
mod default_mode_tests;
mod departures;
mod earlier_manifests;
mod earlier_manifests_tests;
mod faults;
mod idleness;
mod incidents;
mod incidents_tests;
mod instance;
mod lockouts;
mod mutants;
mod net;
mod old_volumes;
mod old_volumes_tests;
mod operators;
mod peers;
mod postgres;
mod preference;
mod random;
mod requests;
mod restores;
mod run;
mod scope;
mod server;
mod signal;
mod slowness;
mod slowness_tests;
mod standby;
mod stateful_set;
mod store;
mod tails;
mod trace;
mod truth;
mod unlogged;
mod volume;
mod volumes_tests;
mod watchers;
mod workload;
mod world;

use std::{
    sync::{
        Mutex,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use faults::{Fault, Planned, Whom};
use incidents::plan;
use mutants::Mutant;
use run::{Mode, Report, Scenario, run};

fn number(name: &str, otherwise: u64) -> u64 {
    std::env::var(name).ok().and_then(|text| text.parse().ok()).unwrap_or(otherwise)
}

/// Runs scenarios, each on one thread; the failed ones, by seed.
fn run_all(scenarios: Vec<Scenario>) -> Vec<Report> {
    let (next, failed) = (AtomicU64::new(0), Mutex::new(Vec::new()));
    std::thread::scope(|scope| {
        for _ in 0..number("PGHERD_SIM_THREADS", 1) {
            scope.spawn(|| {
                loop {
                    let index = usize::try_from(next.fetch_add(1, Ordering::SeqCst)).unwrap();
                    let Some(scenario) = scenarios.get(index) else { return };
                    let report = run(scenario.clone());
                    report.print();
                    if !report.violations.is_empty() {
                        failed.lock().unwrap().push(report);
                    }
                }
            });
        }
    });
    let mut failed = failed.into_inner().unwrap();
    failed.sort_by_key(|report| report.scenario.seed);
    failed
}

fn assert_none(failed: &[Report]) {
    let Some(first) = failed.first() else { return };
    println!("\ntrace of seed {}:", first.scenario.seed);
    for line in &first.trace {
        println!("{line}");
    }
    println!("\nfailed:");
    for report in failed {
        println!("{report}");
    }
    let seeds: Vec<String> = failed.iter().map(|report| report.scenario.seed.to_string()).collect();
    panic!("{} seeds failed: {}; run one of them by `make sim FIRST=<seed> SEEDS=1`", failed.len(), seeds.join(", "));
}

#[test]
fn a_cluster_heals_from_any_changes_and_faults_and_loses_nothing() {
    let from = number("PGHERD_SIM_FIRST", 1);
    let count = number("PGHERD_SIM_SEEDS", 20);
    assert_none(&run_all((from..from + count).map(Scenario::of).collect()));
}

/// One fault, drawn by hand.
fn scenario(seed: u64, mode: Mode, mutant: Mutant, fault: Fault) -> Scenario {
    let planned = Planned { fault, at: Duration::from_secs(2), lasts: Duration::from_secs(60) };
    Scenario { mode, ..Scenario::new(seed, mutant, vec![planned]) }
}

/// True when one of these seeds ends with a violation of `invariant`.
fn some_seed_violates(invariant: &str, mode: Mode, mutant: Mutant, fault: &Fault) -> bool {
    (1..=8).any(|seed| {
        let report = run(scenario(seed, mode, mutant, fault.clone()));
        println!("{report}");
        report.violations.iter().any(|violation| violation.starts_with(invariant))
    })
}

/// The old primary goes on with its clients while its pod is gone for everybody else.
const FORCED: Fault = Fault::ForceDelete(Whom::Primary);

/// The primary loses all but its clients.
const ISOLATED: Fault =
    Fault::Cut { whom: Whom::Primary, api: true, peers: true, operators: true, clients: false, from: true, to: true };

/// The primary loses the API server and the operators; its replicas and clients stay.
const UNSUPERVISED: Fault =
    Fault::Cut { whom: Whom::Primary, api: true, peers: false, operators: true, clients: false, from: true, to: true };

/// The primary loses only its replicas.
const WITHOUT_REPLICAS: Fault =
    Fault::Cut { whom: Whom::Primary, api: false, peers: true, operators: false, clients: false, from: true, to: true };

/// The primary loses the API server alone.
const UNLEASED: Fault =
    Fault::Cut { whom: Whom::Primary, api: true, peers: false, operators: false, clients: false, from: true, to: true };

#[test]
fn a_primary_with_failsafe_acks_goes_on_without_the_api_server() {
    for (seed, mode) in [(1, Mode::Required), (2, Mode::Preferred), (3, Mode::Off), (4, Mode::Off)] {
        for fault in [UNLEASED, Fault::ApiDown] {
            let report = run(scenario(seed, mode, Mutant::None, fault));
            println!("{report}");
            assert_eq!(report.violations, Vec::<String>::new());
            assert!(report.terms == 1 && report.longest_gap < Duration::from_secs(1), "{report}");
        }
    }
}

#[test]
fn on_a_damaged_register_nobody_acts_until_it_is_repaired() {
    for (seed, mode) in [(1, Mode::Required), (2, Mode::Off)] {
        let report = run(scenario(seed, mode, Mutant::None, Fault::DamagedRegister));
        println!("{report}");
        assert_eq!(report.violations, Vec::<String>::new());
        // It lasts for 60 s, and 8 s after its last renewal the primary is killed.
        assert!((50..75).contains(&report.longest_gap.as_secs()), "{report}");
    }
}

#[test]
fn where_failsafe_acks_do_not_bind_two_primaries_acknowledge_commits() {
    assert!(some_seed_violates("I2", Mode::Off, Mutant::NoFailsafeAck, &UNSUPERVISED));
}

/// Commits wait for nobody any more, the primary starts again with them, and then it is gone.
fn restarted_alone(seed: u64, mutant: Mutant) -> Scenario {
    let planned = |fault, at, lasts| Planned { fault, at: Duration::from_secs(at), lasts: Duration::from_secs(lasts) };
    let faults = vec![
        planned(WITHOUT_REPLICAS, 2, 40),
        // It must be back before the replicas' silence is long enough for a failover.
        planned(Fault::KillContainer(Whom::Primary), 3, 1),
        planned(Fault::Freeze(Whom::Primary), 20, 60),
    ];
    Scenario::new(seed, mutant, faults)
}

#[test]
fn without_admission_a_transaction_is_seen_and_then_gone() {
    let vanishes = |seed| {
        let report = run(restarted_alone(seed, Mutant::NoAdmission));
        println!("{report}");
        report.violations.iter().any(|violation| violation.starts_with("I4"))
    };
    assert!((1..=8).any(vanishes));
    assert_none(&run_all((1..=4).map(|seed| restarted_alone(seed, Mutant::None)).collect()));
}

/// The primary goes on with a replica that is late to hear of anything.
fn goes_on_with_a_slow_replica(seed: u64, mutant: Mutant) -> Scenario {
    let planned = |fault| Planned { fault, at: Duration::from_secs(2), lasts: Duration::from_secs(60) };
    let faults = vec![planned(UNSUPERVISED), planned(Fault::SlowLinks(Whom::Replica))];
    Scenario::new(seed, mutant, faults)
}

#[test]
fn without_seal_and_fencer_an_acknowledged_transaction_is_lost() {
    let loses = |seed| {
        let report = run(goes_on_with_a_slow_replica(seed, Mutant::NoFenceNoSeal));
        println!("{report}");
        report.violations.iter().any(|violation| violation.starts_with("I1"))
    };
    assert!((1..=16).any(loses));
}

#[test]
fn the_seal_alone_keeps_every_acknowledged_transaction_whatever_fencer_and_failsafe_do() {
    assert_none(&run_all(
        (1..=8).map(|seed| goes_on_with_a_slow_replica(seed, Mutant::NoFenceNoFailsafeAck)).collect(),
    ));
}

#[test]
fn a_standby_that_replays_what_no_voter_has_needs_a_copy_after_a_failover() {
    let faults = vec![plan(WITHOUT_REPLICAS, 2, 40), plan(Fault::Freeze(Whom::Primary), 3, 40)];
    let find_violations = |mutant| run(Scenario::new(1, mutant, faults.clone())).violations;
    assert!(
        find_violations(Mutant::ReplaysUnconfirmed).iter().any(|it| it.starts_with("the standby needs a new copy"))
    );
    assert_eq!(find_violations(Mutant::None), Vec::<String>::new());
}

#[test]
fn a_forced_deletion_loses_nothing() {
    assert_none(&run_all((1..=4).map(|seed| scenario(seed, Mode::Required, Mutant::None, FORCED)).collect()));
}

#[test]
fn without_the_fencer_two_primaries_acknowledge() {
    assert!(some_seed_violates("I2", Mode::Off, Mutant::NoFence, &ISOLATED));
}

#[test]
fn with_the_fencer_an_isolated_primary_stops_before_the_next_one_starts() {
    assert_none(&run_all((1..=4).map(|seed| scenario(seed, Mode::Off, Mutant::None, ISOLATED)).collect()));
}

/// What found a bug once, spelled out: another way of drawing faults must not change it.
fn regressions() -> Vec<Scenario> {
    let planned =
        |fault, at, lasts| Planned { fault, at: Duration::from_millis(at), lasts: Duration::from_millis(lasts) };
    let halted = planned(Fault::Halt(Whom::Primary), 6_714, 30_126);
    let slow = planned(Fault::SlowDisk(Whom::Primary, 30_000), 14_723, 5_656);
    let scenario = |seed, mode, faults| Scenario { mode, ..Scenario::new(seed, Mutant::None, faults) };
    vec![
        // PostgreSQL hung within a minute of its start, and the Lease was renewed all the same.
        scenario(17, Mode::Off, vec![halted, planned(Fault::Conflicts, 11_269, 6_096)]),
        // The label that a reconcile had set was not removed by the switchover that the same reconcile began: two primaries by label.
        Scenario {
            acks: 2,
            ..scenario(
                102,
                Mode::Required,
                vec![
                    planned(Fault::Switchover(None), 6_960, 2_782),
                    planned(Fault::DeletePod(Whom::Primary), 4_180, 52_148),
                ],
            )
        },
        // A write that hangs beyond its fault; the status said Ready meanwhile.
        scenario(82, Mode::Required, vec![slow, planned(Fault::OperatorKilled, 8_636, 11_635)]),
    ]
}

/// What seed 17 found, by itself: the first primary of a cluster hangs soon after its start, and is replaced all the same.
#[test]
fn a_server_that_hangs_soon_after_its_start_is_replaced() {
    for seed in 1..=2 {
        let report = run(scenario(seed, Mode::Required, Mutant::None, Fault::Halt(Whom::Primary)));
        println!("{report}");
        assert_eq!(report.violations, Vec::<String>::new());
        assert!(report.longest_gap < Duration::from_secs(25), "{:?}", report.longest_gap);
    }
}

#[test]
fn a_successor_that_dies_during_its_promotion_is_replaced_at_once() {
    for mode in [Mode::Required, Mode::Preferred] {
        let faults = vec![plan(Fault::KillSuccessor, 1, 1), plan(Fault::DeletePod(Whom::Primary), 2, 30)];
        let report = run(Scenario { mode, ..Scenario::new(1, Mutant::None, faults) });
        report.print();
        assert!(report.violations.is_empty() && report.terms == 3, "{report}");
        assert!(report.longest_gap < Duration::from_secs(10), "{report}");
    }
}

#[test]
fn what_found_a_bug_once_passes() {
    assert_none(&run_all(regressions()));
}

/// The systematic mode: the operator dies before and after each of its writes while a primary is replaced.
#[test]
fn an_operator_may_die_at_any_of_its_writes() {
    let faults = |n, before| {
        let dies = Fault::OperatorDies { n, before };
        let died = Planned { fault: dies, at: Duration::from_secs(1), lasts: Duration::from_secs(40) };
        let killed = Fault::KillContainer(Whom::Primary);
        vec![died, Planned { fault: killed, at: Duration::from_secs(2), lasts: Duration::from_secs(1) }]
    };
    let scenarios = (1..=number("PGHERD_SIM_WRITES", 12))
        .flat_map(|n| [true, false].map(|before| Scenario::new(n, Mutant::None, faults(n, before))));
    assert_none(&run_all(scenarios.collect()));
}

#[test]
fn a_seed_repeats_itself() {
    for seed in 1..=8 {
        let [first, second] = [seed, seed].map(|seed| run(Scenario::of(seed)));
        let differs = first.trace.iter().zip(&second.trace).find(|(a, b)| a != b);
        assert_eq!(differs, None);
        assert_eq!(first.trace.len(), second.trace.len());
    }
}
