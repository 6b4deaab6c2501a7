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

#[test]
fn a_new_spec_that_waits_for_a_webhook_does_not_hold_up_a_failover() {
    let plan = |fault, at, lasts| Planned { fault, at: Duration::from_secs(at), lasts: Duration::from_secs(lasts) };
    let faults = vec![
        plan(Fault::ConfigMapsHang, 0, 90),
        plan(Fault::Change(Change::Parameter), 1, 1),
        plan(Fault::Freeze(Whom::Primary), 15, 70),
    ];
    let report = run(Scenario { mode: Mode::Off, ..Scenario::new(1, Mutant::None, faults) });
    println!("{report}");
    if !report.violations.is_empty() {
        assert_none(std::slice::from_ref(&report));
    }
    // This is the simulation's clock.
    assert!(report.longest_gap < Duration::from_secs(30), "{report}");
}
