//! What the status says about the place of the primary.

use super::*;
use crate::postgres_cluster::{decide::decide, idle::Idle, observe::places::NodePlacement};

const PREFERRING: &str = "{instances: 3, storage: {size: 1Gi}, primary: {preferredNodeSelector: {zone: a}}}";

/// A settled cluster whose instances are in these zones. The zone `a` is preferred.
fn in_zones(spec: &str, zones: [&str; 3]) -> StatusSetup {
    let mut setup = StatusSetup::new(spec, settled(at(1), "1", validated(spec).acks));
    let place = |zone: &str| NodePlacement { zone: Some(zone.to_owned()), is_preferred: zone == "a" };
    setup.observed.places.nodes = (0..).zip(zones).map(|(node, zone)| (format!("node-{node}"), place(zone))).collect();
    setup.plan = decide(&setup.cluster, &setup.observed, &mut setup.memory, at(1));
    setup
}

#[test]
fn the_status_says_why_the_primary_is_elsewhere_and_asks_for_no_attention() {
    for (zones, reason, ending) in [
        (["a", "b", "c"], "OnPreferredNode", "the primary is on node node-0, which has zone=a"),
        (["b", "b", "c"], "NoPreferredInstance", "no instance runs on a node with zone=a"),
        (["b", "c", "a"], "ReturnPending", "it returns when pgherd has seen shop-2 stream for 5m without a break"),
    ] {
        let (status, usual) = (in_zones(PREFERRING, zones).status(), in_zones(MINIMAL, zones).status());
        let placed = condition(&status, "PrimaryPlaced");
        assert!(placed.reason == reason && placed.message.ends_with(ending), "{placed:?}");
        assert_eq!((&status.attention, value(&status, "Ready")), (&usual.attention, value(&usual, "Ready")));
        assert_eq!((usual.condition("PrimaryPlaced"), &usual.preference), (None, &None));
    }
}

#[test]
fn a_cluster_is_not_idle_if_its_return_is_due_before_the_next_idle_reconcile() {
    for (after, expected) in [("10s", false), ("5m", true)] {
        let spec = PREFERRING.replace("{zone: a}", &format!("{{zone: a}}, returnAfter: {after}"));
        let mut setup = in_zones(&spec, ["b", "c", "a"]);
        for pod in &mut setup.observed.pods {
            pod.answer.as_mut().unwrap().digest = Some(1);
        }
        assert_eq!(Idle::of(&setup.input(&setup.observed), &setup.status()).is_some(), expected, "{after}");
    }
}

#[test]
fn the_record_outlasts_a_reconcile_without_a_decision_but_not_the_field() {
    let mut setup = in_zones(PREFERRING, ["b", "c", "a"]);
    let record = setup.next().preference;
    assert!(record.is_some());
    setup.plan = Plan::default();
    assert_eq!(setup.next().preference, record);
    (setup.cluster.preference, setup.cluster.is_last_valid_spec) = (None, true);
    assert_eq!(setup.next().preference, record);
    setup.cluster.is_last_valid_spec = false;
    assert_eq!(setup.next().preference, None);
}

#[test]
fn a_synchronous_cluster_gets_a_hint_if_the_zone_of_its_primary_can_confirm_commits_alone() {
    for (spec, zones, expected) in [
        (REQUIRED, ["a", "a", "b"], true),
        (REQUIRED, ["b", "a", "a"], false),
        (REQUIRED, ["a", "a", "a"], false),
        (MINIMAL, ["a", "a", "b"], false),
    ] {
        let mut setup = in_zones(spec, zones);
        let status = setup.next();
        assert_eq!(status.condition("CommitsReplicated").is_some(), expected, "{spec} {zones:?}");
        assert!(!status.calls_attention_to("OneZoneConfirms"), "it is only a hint");
        setup.observed.pods.remove(1);
        assert_eq!(setup.next().condition("CommitsReplicated").is_some(), expected, "while a pod is replaced");
    }
}
