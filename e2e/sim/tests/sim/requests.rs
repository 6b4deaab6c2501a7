//! A user suspends the cluster, or makes its spec invalid, beside other changes and faults. The user's requests must count all the same (I13).

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use pgherd_core::cluster::{register::Register, rollback::Rollback};
use serde_json::Value;
use tokio::time::sleep;

use crate::{
    changes::Change,
    changes_tests::play,
    faults::{Fault, Planned, Whom},
    random::Random,
    run::Scenario,
    scope::elapsed,
    world::World,
};

pub(crate) const MISSING_SECRET: &str = "missing";
const INVALID: Fault = Fault::ChangeAndUndo(Change::MissingSecret);
const SUSPEND: Fault = Fault::ChangeAndUndo(Change::Suspend);
/// The operator has this long to notice an edit of the spec. That includes a change of its leader, and the end of a failover under way.
const NOTICES_WITHIN: Duration = Duration::from_secs(40);

/// Three of 16 seeds get a missing Secret, a suspension or both. One of the three has a restore, which may be withdrawn meanwhile.
pub(crate) fn draw_requests(seed: u64, others: &[Planned]) -> Vec<Planned> {
    // A cluster that is created again from such a manifest would never start.
    let goes_back = others.iter().any(|planned| matches!(planned.fault, Fault::GoBack { .. }));
    if !matches!(seed % 16, 12 | 13 | 15) || goes_back {
        return Vec::new();
    }
    let random = Random::new(seed ^ 0x0DE5);
    let plan = |fault: &Fault| Planned {
        fault: fault.clone(),
        at: Duration::from_millis(random.between(0, 30_000)),
        lasts: Duration::from_millis(random.between(10_000, 120_000)),
    };
    let choices: [&[Fault]; 3] = [&[INVALID], &[SUSPEND], &[INVALID, SUSPEND]];
    random.pick(&choices).iter().map(plan).collect()
}

/// The operator applies nothing of this spec.
pub(crate) fn is_not_applied(spec: &Value) -> bool {
    is_suspended(spec) || spec["env"][0]["secretKeyRef"]["name"] == MISSING_SECRET
}

fn is_suspended(spec: &Value) -> bool {
    spec["suspend"] == true
}

/// Holds the register to each spec that has stood long enough to be noticed; never ends.
pub(crate) async fn watch_requests(world: Arc<World>) {
    let (mut spec, mut since, mut before) = (Value::Null, elapsed(), None);
    while !world.is_stopping() {
        sleep(Duration::from_secs(1)).await;
        let (present, register) = (world.cluster().unwrap_or_default()["spec"].take(), world.register());
        if present != spec || world.blinding.load(Ordering::SeqCst) > 0 {
            (spec, since) = (present, elapsed());
        }
        if elapsed() > since + NOTICES_WITHIN
            && let Some((before, after)) = before.as_ref().zip(register.as_ref())
            && let Some(complaint) = find_complaint(&spec, before, after)
        {
            return world.violate(format!("I13: {complaint}"));
        }
        before = register;
    }
}

fn find_complaint(spec: &Value, before: &Register, after: &Register) -> Option<&'static str> {
    if !is_not_applied(spec) {
        None
    } else if is_suspended(spec) {
        (after.seal_term > before.seal_term).then_some("a suspended cluster has begun a new term")
    } else if after.awaits_restore() && !before.awaits_restore() {
        Some("an invalid spec has begun a restore")
    } else {
        let can_go_back = matches!(after.rollback(), Some(Rollback::Possible { .. }));
        (can_go_back && spec["restore"].is_null()).then_some("a restore goes on although it was withdrawn")
    }
}

#[test]
fn the_draws_suspend_clusters_and_withdraw_restores_beside_an_invalid_spec() {
    let draws = |wanted: &[Fault]| {
        let has_all = |drawn: Scenario| wanted.iter().all(|fault| drawn.faults.iter().any(|it| it.fault == *fault));
        (1..=200).map(Scenario::of).any(has_all)
    };
    assert!(draws(&[INVALID, SUSPEND]) && draws(&[INVALID, Fault::FailingRestore { is_withdrawn: true }]));
}

#[test]
fn a_user_withdraws_a_restore_suspends_and_resumes_while_the_spec_is_invalid() {
    let restore = (Fault::FailingRestore { is_withdrawn: true }, 0, 15);
    let report =
        play(1, 3, &[restore, (INVALID, 10, 220), (SUSPEND, 80, 70), (Fault::DeletePod(Whom::Primary), 125, 1)]);
    // The cluster has no primary from second 125 until it is resumed at second 150.
    assert!((20..45).contains(&report.longest_gap.as_secs()), "{report}");
}
