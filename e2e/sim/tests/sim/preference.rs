//! A preferred node for the primary. Whatever happens, the primary ends there or has a lasting reason not to, and the cluster comes to rest.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::sleep;

use crate::{
    assert_none,
    changes_tests::find_line,
    checks::{HEAL_TIMEOUT, await_ready, condition},
    faults::{Fault, Planned, Whom, set_spec},
    incidents::plan,
    mutants::Mutant,
    random::Random,
    run::{Mode, Report, Scenario, run},
    scope::{elapsed, node_name, node_of},
    store::ordinal_of,
    world::World,
};

pub(crate) const HOSTNAME_LABEL: &str = "kubernetes.io/hostname";
/// Enough for the wait after the failures of one run.
const RETURNS_WITHIN: Duration = Duration::from_secs(900);
/// The operator logs this when a return begins.
const RETURN_BEGINS: &str = "the primary returns to the preferred node";

/// `spec.primary`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Preference {
    /// The instance whose node is preferred. It need not exist. None stands for the first primary.
    ordinal: Option<u32>,
    return_after_seconds: u64,
}

impl Preference {
    /// Sets the field in a cluster that is Ready.
    pub(crate) fn apply(self, world: &World) {
        let ordinal = self.ordinal.unwrap_or_else(|| ordinal_of(&world.register().unwrap().holder.unwrap().pod));
        let selector = json!({HOSTNAME_LABEL: node_name(node_of(ordinal))});
        let after = format!("{}s", self.return_after_seconds);
        set_spec(world, json!({"spec": {"primary": {"preferredNodeSelector": selector, "returnAfter": after}}}));
    }
}

/// A third of the seeds have one. The draws that arrange who fails after whom have none, because a return would disturb their order.
pub(crate) fn draw_preference(seed: u64) -> Option<Preference> {
    let is_drawn = matches!(seed % 8, 0 | 1 | 2 | 4) && !seed.is_multiple_of(3);
    let ordinal = *Random::new(seed ^ 0x91ACE).pick(&[None, None, Some(0), Some(1), Some(2)]);
    is_drawn.then_some(Preference { ordinal, return_after_seconds: 10 })
}

/// Waits for the return in a healed cluster, and holds the condition `PrimaryPlaced` to the truth (I13).
pub(crate) async fn await_place(world: &World, faults: &[Planned]) {
    let end = elapsed() + RETURNS_WITHIN;
    loop {
        let cluster = world.cluster().unwrap();
        let Some(wanted) = cluster["spec"]["primary"]["preferredNodeSelector"][HOSTNAME_LABEL].as_str() else { return };
        let on_wanted = |pod: &Value| (pod["spec"]["nodeName"] == wanted).then(|| pod["metadata"]["name"].clone());
        let preferred = world.api.pick("pods", on_wanted).pop();
        let holder = world.register().and_then(|register| register.holder).map(|holder| json!(holder.pod));
        let said = condition(&cluster, "PrimaryPlaced").cloned().unwrap_or_default();
        let is_final = match said["reason"].as_str() {
            Some("OnPreferredNode") => preferred == holder,
            Some("NoPreferredInstance") => preferred.is_none(),
            Some("PrimaryLeftElsewhere") => faults.iter().any(|it| matches!(it.fault, Fault::Switchover(_))),
            _ => ["Stopped", "Pending"].iter().any(|phase| cluster["status"]["rollout"]["phase"] == *phase),
        };
        if is_final {
            break;
        }
        if elapsed() > end {
            return world.violate(format!("I13: the primary is {holder:?}, and {wanted} is preferred: {said}"));
        }
        sleep(Duration::from_secs(1)).await;
    }
    if !await_ready(world, HEAL_TIMEOUT).await {
        world.violate("I3: not Ready after the return of the primary");
    }
}

/// Runs a cluster whose first primary is on the preferred node.
fn play(seed: u64, instances: u32, return_after_seconds: u64, faults: Vec<Planned>) -> Report {
    let preference = Some(Preference { ordinal: None, return_after_seconds });
    let mode = if instances == 2 { Mode::Off } else { Mode::Required };
    let report = run(Scenario { mode, instances, preference, ..Scenario::new(seed, Mutant::None, faults) });
    report.print();
    if !report.violations.is_empty() {
        assert_none(std::slice::from_ref(&report));
    }
    report
}

#[test]
fn after_a_failover_the_primary_returns_once() {
    let report = play(1, 3, 10, vec![plan(Fault::Freeze(Whom::Primary), 2, 30)]);
    assert!(report.terms == 3 && find_line(&report, RETURN_BEGINS).is_some(), "{report}");
}

#[test]
fn the_next_operator_knows_how_often_the_preferred_node_has_failed() {
    // Two failures make the wait 80 seconds, which is more than the next operator sees before the third.
    let faults = vec![
        plan(Fault::Freeze(Whom::Primary), 0, 15),
        plan(Fault::Freeze(Whom::Replica), 50, 15),
        plan(Fault::OperatorKilled, 70, 1),
        plan(Fault::Freeze(Whom::Replica), 140, 15),
    ];
    let report = play(1, 2, 20, faults);
    assert!(
        report.terms == 3 && find_line(&report, RETURN_BEGINS) > find_line(&report, "all faults are healed"),
        "{report}"
    );
}

#[test]
fn a_users_switchover_is_not_undone_at_whichever_write_the_operator_dies() {
    for n in 1..=4 {
        let dies = plan(Fault::OperatorDies { n, before: false }, 1, 60);
        let report = play(n, 3, 10, vec![dies, plan(Fault::Switchover(None), 2, 1)]);
        assert_eq!((report.terms, find_line(&report, RETURN_BEGINS)), (2, None), "{report}");
    }
}
