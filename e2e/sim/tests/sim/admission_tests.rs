//! Clients follow each change of the primary while a policy or a webhook keeps the role labels as they are (I10).

use std::time::Duration;

use crate::{
    api::Admission,
    assert_none,
    changes::Change,
    faults::{Fault, Planned, Whom},
    mutants::Mutant,
    run::{Mode, Scenario, run},
};

/// Two changes of the primary, both long before the pods can be patched again.
fn play(why: Admission, mode: Mode, change: &Fault) {
    let plan = |fault, at, lasts| Planned { fault, at: Duration::from_secs(at), lasts: Duration::from_secs(lasts) };
    let faults =
        vec![plan(Fault::PodsUnchangeable(why), 0, 160), plan(change.clone(), 2, 25), plan(change.clone(), 70, 25)];
    let report = run(Scenario { mode, ..Scenario::new(1, Mutant::None, faults) });
    println!("{report}");
    if !report.violations.is_empty() {
        assert_none(std::slice::from_ref(&report));
    }
    assert!(report.longest_gap < Duration::from_secs(15), "{report}");
}

#[test]
fn clients_follow_switchovers_while_a_policy_refuses_the_labels() {
    play(Admission::Refuses, Mode::Required, &Fault::Switchover(None));
}

#[test]
fn clients_follow_failovers_while_a_webhook_hangs() {
    play(Admission::Hangs, Mode::Required, &Fault::Freeze(Whom::Primary));
}

#[test]
fn clients_follow_every_kind_of_change_whatever_keeps_the_labels() {
    for why in [Admission::Refuses, Admission::Hangs] {
        for change in [Fault::Switchover(None), Fault::DeletePod(Whom::Primary), Fault::KillContainer(Whom::Primary)] {
            play(why, Mode::Off, &change);
        }
    }
}

/// Every kind that the operator writes for a cluster, except the Lease. Clients need either the pods or the Services to find the new primary.
const KINDS: &[&str] = &[
    "pods",
    "services",
    "postgresclusters",
    "events",
    "configmaps",
    "secrets",
    "statefulsets",
    "persistentvolumeclaims",
    "poddisruptionbudgets",
    "networkpolicies",
    "serviceaccounts",
    "roles",
    "rolebindings",
];

/// The primary freezes while a new spec and a request wait for a webhook.
fn fail_over_while_writes_hang(kinds: &'static [&'static str]) {
    let plan = |fault, at, lasts| Planned { fault, at: Duration::from_secs(at), lasts: Duration::from_secs(lasts) };
    let faults = vec![
        plan(Fault::WritesHang(kinds), 0, 90),
        plan(Fault::Change(Change::Parameter), 1, 1),
        plan(Fault::Freeze(Whom::Primary), 15, 70),
        plan(Fault::Switchover(None), 17, 1),
    ];
    let report = run(Scenario { mode: Mode::Off, ..Scenario::new(1, Mutant::None, faults) });
    println!("{kinds:?}: {report}");
    if !report.violations.is_empty() {
        assert_none(std::slice::from_ref(&report));
    }
    // This is the simulation's clock.
    assert!(report.longest_gap < Duration::from_secs(30), "{kinds:?}: {report}");
}

#[test]
fn no_kind_of_write_that_hangs_holds_up_a_failover() {
    KINDS.chunks(1).for_each(fail_over_while_writes_hang);
}

#[test]
fn a_failover_needs_no_write_but_those_of_the_lease_and_of_the_labels() {
    fail_over_while_writes_hang(&KINDS[1..]);
}
