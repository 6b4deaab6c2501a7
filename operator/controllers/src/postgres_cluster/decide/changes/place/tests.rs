//! The preference over reconciles made by hand. shop-0 is the primary, and the node of shop-2 is preferred.

use pgherd_core::cluster::{
    place::ReturnBlocker,
    register::{FailoverKind, FailoverNote},
    transitions::register_handed_over,
};

use super::*;
use crate::postgres_cluster::{
    decide::{Memory, decide},
    observe::{
        Observed,
        places::NodePlacement,
        testing::{at, settled},
    },
    test_support::{MINIMAL, validated},
    validate::ValidatedCluster,
};

struct Scene {
    cluster: ValidatedCluster,
    memory: Memory,
    second: u64,
}

impl Scene {
    fn new(more: &str) -> Self {
        let spec = format!(
            "{{instances: 3, storage: {{size: 1Gi}}, primary: {{preferredNodeSelector: {{zone: a}}}}, {more}}}"
        );
        Self { cluster: validated(&spec), memory: Memory::default(), second: 0 }
    }

    /// A reconcile whose record is not published.
    fn decide(&mut self, change: impl FnOnce(&mut Observed)) -> Plan {
        self.second += 1;
        let now = at(self.second * 1_000);
        let mut seen = Observed { draining: Some([].into()), ..settled(now, &self.second.to_string(), 1) };
        let place = |ordinal| (format!("node-{ordinal}"), NodePlacement { zone: None, is_preferred: ordinal == 2 });
        seen.places.nodes = (0..3).map(place).collect();
        change(&mut seen);
        decide(&self.cluster, &seen, &mut self.memory, now)
    }

    fn reconcile(&mut self, change: impl FnOnce(&mut Observed)) -> Plan {
        let plan = self.decide(change);
        self.cluster.status.preference = plan.changes.place.as_ref().map(|place| place.record.clone());
        plan
    }

    /// After how many seconds of healthy reconciles a switchover to shop-2 begins, if it does within half an hour.
    fn await_return(&mut self) -> Option<u64> {
        (0..1_800).find(|_| find_begun(&self.reconcile(|_| ())) == Some("shop-2"))
    }

    fn placement(&mut self, change: impl FnOnce(&mut Observed)) -> Option<Placement> {
        self.reconcile(change).changes.place?.placement
    }

    /// A new operator finds that the role has come from shop-2 in this way.
    fn restart_after(&mut self, kind: FailoverKind, switchover_requested: bool) {
        let node_selector = self.cluster.preference.clone().unwrap().labels;
        let (pod, node) = ("shop-2".to_owned(), Some("node-2".to_owned()));
        self.cluster.status.preference =
            Some(PreferenceStatus { node_selector, pod, node, switchover_requested, ..PreferenceStatus::default() });
        let note = FailoverNote { from: "shop-2".into(), kind, ..FailoverNote::default() };
        self.reconcile(|seen| seen.register.as_mut().unwrap().view.register.failover = Some(note));
        self.memory = Memory::default();
    }
}

fn find_begun(plan: &Plan) -> Option<&str> {
    match &plan.action {
        Action::Planned(PlannedAction::HandOver(SwitchoverStep::Begin { status, .. })) => status.target.as_deref(),
        _ => None,
    }
}

#[test]
fn the_primary_returns_after_five_minutes_and_the_cluster_rests_until_then() {
    let mut scene = Scene::new("");
    let plan = scene.decide(|_| ());
    assert!(plan.is_idle() && plan.changes.switchover.is_none() && scene.memory.changes.waiting.is_none());
    assert_eq!(Scene::new("").await_return(), Some(300));
    assert_eq!(Scene { cluster: validated(MINIMAL), ..Scene::new("") }.await_return(), None);
}

#[test]
fn a_failure_doubles_the_wait_also_for_the_next_operator() {
    for (kind, expected) in [(FailoverKind::Silent, 600), (FailoverKind::Switchover, 300)] {
        let mut scene = Scene::new("");
        scene.restart_after(kind, false);
        assert_eq!(scene.await_return(), Some(expected), "{kind:?}");
    }
}

#[test]
fn a_node_that_fails_every_two_minutes_never_gets_the_primary() {
    let mut scene = Scene::new("");
    for second in 0..1_200 {
        let plan = scene.reconcile(|seen| _ = seen.pods[2].answer.take_if(|_| second % 120 >= 110));
        assert_eq!(find_begun(&plan), None, "{second}");
    }
    assert_eq!(scene.cluster.status.preference.as_ref().unwrap().failures[0].count, 10);
    scene.memory = Memory::default();
    let drained = scene.reconcile(|seen| seen.draining = Some(["node-0".to_owned()].into()));
    assert_eq!(find_begun(&drained), Some("shop-1"));
}

#[test]
fn a_drain_begins_at_once_and_goes_to_the_preferred_node() {
    let drained = Scene::new("").reconcile(|seen| seen.draining = Some(["node-0".to_owned()].into()));
    assert_eq!(find_begun(&drained), Some("shop-2"));
}

#[test]
fn a_users_switchover_holds_for_the_next_operator_until_the_selector_changes() {
    let mut scene = Scene::new("");
    scene.restart_after(FailoverKind::Switchover, true);
    assert_eq!(scene.await_return(), None);
    assert!(matches!(scene.placement(|_| ()), Some(Placement::Elsewhere(ReturnVerdict::Chosen(_)))));
    scene.cluster.preference.as_mut().unwrap().labels.insert("disk".into(), "fast".into());
    assert_eq!(scene.await_return(), Some(0));
}

#[test]
fn a_users_switchover_begins_once_it_is_on_record_or_that_has_failed_for_five_seconds() {
    let asked = || {
        let mut scene = Scene::new("");
        scene.cluster.requests.switchover = Some("shop-1".into());
        scene
    };
    let (mut written, mut unwritten) = (asked(), asked());
    assert_eq!((0..60).find(|_| find_begun(&written.reconcile(|_| ())).is_some()), Some(1));
    assert_eq!((0..60).find(|_| find_begun(&unwritten.decide(|_| ())).is_some()), Some(5));
}

#[test]
fn a_return_that_is_withdrawn_is_tried_again_after_twice_the_time() {
    let mut scene = Scene::new("");
    assert_eq!(scene.await_return(), Some(300));
    for _ in 0..33 {
        scene.reconcile(|seen| {
            let register = &mut seen.register.as_mut().unwrap().view.register;
            *register = register_handed_over(register, Some("shop-2"), "").unwrap();
        });
    }
    // The wait has begun with the last of those reconciles.
    assert_eq!(scene.await_return(), Some(599));
}

#[test]
fn the_updates_of_the_spec_and_an_invalid_spec_hold_the_return_back() {
    for more in ["updates: {strategy: Supervised}", "updates: {strategy: OnDelete}"] {
        assert_eq!(Scene::new(more).await_return(), None, "{more}");
    }
    let mut invalid = Scene::new("");
    invalid.cluster.is_last_valid_spec = true;
    let closed = Scene::new("updates: {windows: [{schedule: 0 2 1 1 *, duration: 1h}]}");
    for (mut scene, expected) in [(invalid, ReturnBlocker::OtherChange), (closed, ReturnBlocker::Window)] {
        assert_eq!(scene.await_return(), None);
        let placement = scene.placement(|_| ());
        assert!(
            matches!(&placement, Some(Placement::Elsewhere(ReturnVerdict::Wait(_, it))) if *it == expected),
            "{placement:?}"
        );
    }
    // The clock of these tests begins at 22:13:20.
    assert_eq!(Scene::new("updates: {windows: [{schedule: 30 22 * * *, duration: 1h}]}").await_return(), Some(999));
}

#[test]
fn a_node_that_is_not_known_is_not_taken_for_the_wrong_place() {
    let mut scene = Scene::new("");
    assert_eq!(scene.placement(|seen| _ = seen.places.nodes.remove("node-0")), None);
    assert_eq!(scene.placement(|seen| seen.places.is_denied = true), Some(Placement::NodesDenied));
    let none_preferred =
        scene.placement(|seen| _ = seen.places.nodes.insert("node-2".into(), NodePlacement::default()));
    assert_eq!(none_preferred, Some(Placement::Elsewhere(ReturnVerdict::NoCandidate)));
}
