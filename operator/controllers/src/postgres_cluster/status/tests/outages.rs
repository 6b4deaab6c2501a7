//! That clients can't write, or that a change does not happen, is in the columns of `kubectl get`.

use pgherd_core::cluster::changes::{Change, Turn};
use pgherd_crds::v1alpha1::postgres_cluster::{RestoreStatus, RolloutStatus, UpgradeStatus};

use super::*;
use crate::postgres_cluster::validate::PendingUpgrade;

#[test]
fn commits_that_hang_are_told_before_their_cause() {
    let mut setup = StatusSetup::new(REQUIRED, settled(at(1), "1", 1));
    setup.next();
    setup.observed.pods.truncate(1);
    setup.observed.pods[0].answer.as_mut().unwrap().standbys.clear();
    setup.observed.refusal = Some("exceeded quota".to_owned());
    assert_eq!(value(&setup.next(), "PrimaryAvailable").0, "True", "a replica may connect again");
    let status = (0..3).map(|_| setup.next()).last().unwrap();
    assert_eq!(value(&status, "PrimaryAvailable"), ("False", "CommitsWait"));
    assert_eq!(
        (value(&status, "Ready").1, status.attention.as_deref()),
        ("CommitsWait", Some("PodRefused,CommitsWait"))
    );
    assert!(condition(&status, "Ready").message.ends_with("exceeded quota"));

    setup.observed.pods.clear();
    assert_eq!(value(&setup.next(), "Ready"), ("False", "PrimaryUnavailable"));
}

#[test]
fn a_dead_node_and_destroyed_wal_are_named_only_for_a_single_instance() {
    for instances in [1, 2] {
        let mut setup = StatusSetup::new(MINIMAL, settled(at(1), "1", 1));
        setup.cluster.instances = instances;
        setup.observed.pods.truncate(1);
        let pod = &mut setup.observed.pods[0];
        pod.node = Some("kn1".to_owned());
        let status = pod.answer.as_mut().unwrap();
        (status.is_primary, status.postgres_up, status.health.is_wal_destroyed) = (false, false, true);
        let is_named = |setup: &mut StatusSetup, word| setup.next().attention.is_some_and(|words| words.contains(word));
        assert_eq!(is_named(&mut setup, "WalDestroyed"), instances == 1);
        setup.observed.pods[0].answer = None;
        assert!(!is_named(&mut setup, "NodeDown"), "the node still answers");
        setup.observed.down_nodes.insert("kn1".to_owned());
        assert_eq!(is_named(&mut setup, "NodeDown"), instances == 1);
    }
}

#[test]
fn a_change_that_waits_or_was_refused_is_told() {
    let mut setup = StatusSetup::new(MINIMAL, settled(at(1), "1", 1));
    setup.plan.changes.turn = Turn { running: Some(Change::Migration), waiting: vec![Change::Upgrade] };
    let status = setup.next();
    assert_eq!(status.changes, Some(ChangesStatus { running: "Migration".into(), waiting: vec!["Upgrade".into()] }));
    assert_eq!(status.attention.as_deref(), Some("UpgradeWaiting"));

    setup.plan.changes.turn = Turn::default();
    setup.plan.changes.restore = Some(RestoreStatus { phase: "Refused".into(), ..RestoreStatus::default() });
    let status = setup.next();
    assert_eq!((status.changes, status.attention.as_deref()), (None, Some("RestoreRefused")));
}

#[test]
fn an_upgrade_that_was_refused_or_has_failed_is_told_with_its_cause() {
    let mut setup = StatusSetup::new(MINIMAL, settled(at(1), "1", 1));
    let (image, image_before) = ("next".to_owned(), setup.cluster.image.clone());
    setup.cluster.upgrade =
        Some(PendingUpgrade { version: 18, goes_back: false, image, image_before, rolled_before: Vec::new() });
    for (phase, told) in [("Refused", "UpgradeRefused"), ("Failed", "UpgradeFailed")] {
        let (phase, message) = (phase.into(), Some("an index".to_owned()));
        setup.plan.changes.upgrade = Some(UpgradeStatus { version: 18, phase, message, ..UpgradeStatus::default() });
        let status = setup.next();
        assert_eq!(status.attention.as_deref(), Some(told));
        assert_eq!(condition(&status, "ChangesProceed").message, "an index");
    }
}

#[test]
fn a_suspended_cluster_needs_attention() {
    let mut setup = StatusSetup::new(MINIMAL, settled(at(1), "1", 1));
    setup.cluster.suspended = true;
    assert_eq!(setup.next().attention.as_deref(), Some("Suspended"));
}

#[test]
fn a_hibernation_is_no_outage() {
    for (instances, is_outage) in [(3, true), (0, false)] {
        let mut setup = StatusSetup::new(MINIMAL, settled(at(1), "1", 1));
        let before = setup.next();
        setup.cluster.instances = instances;
        setup.observed.pods.clear();
        assert_eq!(events(&before, &setup.next()).contains(&"PrimaryUnavailable"), is_outage);
    }
}

#[test]
fn a_hibernated_cluster_whose_spec_was_corrected_needs_no_attention() {
    for (is_put_back, attention) in [(true, Some("UpdateStopped")), (false, None)] {
        let mut setup = StatusSetup::new(MINIMAL, settled(at(1), "1", 1));
        setup.plan.changes.rollout = Some(RolloutStatus { phase: "Stopped".into(), ..RolloutStatus::default() });
        (setup.cluster.instances, setup.cluster.is_put_back) = (0, is_put_back);
        setup.observed.pods.clear();
        assert_eq!(setup.next().attention.as_deref(), attention);
    }
}

#[test]
fn a_silent_primary_loses_its_role_in_the_status_as_soon_as_it_has_a_successor() {
    let mut setup = StatusSetup::new(REQUIRED, settled(at(1), "1", 1));
    let roles = |status: PostgresClusterStatus| Vec::from_iter(status.members.into_iter().map(|member| member.role));
    setup.next();
    let mut successor = setup.observed.pods[0].answer.take().unwrap();
    assert_eq!(roles(setup.next()), ["primary", "replica", "replica"], "one missed answer changes nothing");
    (successor.pod, successor.pod_uid) = ("shop-1".into(), "u1".into());
    setup.observed.pods[1].answer = Some(successor);
    let holder = setup.register().holder.as_mut().unwrap();
    (holder.pod, holder.pod_uid) = ("shop-1".into(), "u1".into());
    assert_eq!(roles(setup.next()), ["unknown", "primary", "replica"]);
}

#[test]
fn commits_that_wait_for_the_checkpointer_are_reported_after_some_seconds() {
    let mut setup = StatusSetup::new(MINIMAL, settled(at(1), "1", 0));
    setup.next();
    setup.observed.pods[0].answer.as_mut().unwrap().health.commits_await_checkpointer = true;
    let words = [(); 4].map(|()| value(&setup.next(), "PrimaryAvailable").1.to_owned());
    assert_eq!(words, ["Serving", "Serving", "Serving", "CheckpointerAwaited"]);
    setup.observed.pods[0].answer.as_mut().unwrap().health.commits_await_checkpointer = false;
    assert_eq!(value(&setup.next(), "PrimaryAvailable").1, "Serving");
}
