//! Events of statuses made by hand.

use pgherd_crds::v1alpha1::postgres_cluster::MemberSource;

use super::*;

fn with_condition(type_: &str, value: &str) -> PostgresClusterStatus {
    let condition = Condition {
        type_: type_.into(),
        status: value.into(),
        reason: "R".into(),
        message: "why".into(),
        last_transition_time: "2026-01-01T00:00:00Z".into(),
        observed_generation: None,
    };
    PostgresClusterStatus { conditions: vec![condition], ..PostgresClusterStatus::default() }
}

fn reasons(old: &PostgresClusterStatus, new: &PostgresClusterStatus) -> Vec<&'static str> {
    decide_events(old, new).into_iter().map(|event| event.reason).collect()
}

#[test]
fn the_same_status_again_is_no_event() {
    let status = with_condition(FAILOVER_BLOCKED, "True");
    assert!(reasons(&status, &status).is_empty());
}

#[test]
fn a_blocked_failover_is_told_once() {
    assert_eq!(
        reasons(&with_condition(FAILOVER_BLOCKED, "False"), &with_condition(FAILOVER_BLOCKED, "True")),
        ["FailoverBlocked"]
    );
}

#[test]
fn another_reason_for_the_same_condition_is_told_as_well() {
    let stalled = |reason: &str| {
        let mut status = with_condition(STALLED, "True");
        status.conditions[0].reason = reason.into();
        status
    };
    assert_eq!(reasons(&stalled("ImagePullBackOff"), &stalled("InvalidSpec")), ["Stalled"]);
    assert!(reasons(&stalled("InvalidSpec"), &stalled("InvalidSpec")).is_empty());
}

#[test]
fn a_size_that_volumes_cannot_get_is_told_under_its_own_reason_and_a_needed_restart_is_not() {
    let current = |reason: &str| {
        let mut status = with_condition(INSTANCES_CURRENT, "False");
        status.conditions[0].reason = reason.into();
        status
    };
    let (restart, refused) = (current("RestartNeeded"), current("VolumeExpansionRefused"));
    assert_eq!(reasons(&restart, &refused), ["VolumeExpansionRefused"]);
    assert!(reasons(&PostgresClusterStatus::default(), &restart).is_empty());
}

#[test]
fn a_primary_that_is_not_there_yet_has_not_become_unavailable() {
    assert!(reasons(&PostgresClusterStatus::default(), &with_condition(PRIMARY_AVAILABLE, "False")).is_empty());
    assert_eq!(
        reasons(&with_condition(PRIMARY_AVAILABLE, "True"), &with_condition(PRIMARY_AVAILABLE, "False")),
        ["PrimaryUnavailable"]
    );
}

#[test]
fn a_failover_is_told_with_its_numbers() {
    let failover =
        LastFailover { from: "shop-0".into(), to: "shop-1".into(), term: 2, seal_ms: 42, ..LastFailover::default() };
    let new = PostgresClusterStatus { last_failover: Some(failover), ..PostgresClusterStatus::default() };
    let events = decide_events(&PostgresClusterStatus::default(), &new);
    assert!(events[0].note.contains("sealed in 42 ms"), "{}", events[0].note);
}

#[test]
fn who_gets_the_role_again_took_over_from_nobody() {
    let failover = LastFailover { from: "shop-0".into(), to: "shop-0".into(), term: 2, ..LastFailover::default() };
    let new = PostgresClusterStatus { last_failover: Some(failover), ..PostgresClusterStatus::default() };
    let events = decide_events(&PostgresClusterStatus::default(), &new);
    assert_eq!(events[0].reason, "PrimaryAgain");
    assert!(events[0].note.starts_with("shop-0 is primary again in term 2 ("), "{}", events[0].note);
}

#[test]
fn a_replica_built_from_a_backup_is_told_with_the_reason() {
    let source = MemberSource {
        source: "backup".into(),
        from: "b1".into(),
        reason: "4 MiB of WAL".into(),
        ..MemberSource::default()
    };
    let member = MemberStatus { pod: "shop-3".into(), source: Some(source), ..MemberStatus::default() };
    let new = PostgresClusterStatus { members: vec![member], ..PostgresClusterStatus::default() };
    let events = decide_events(&PostgresClusterStatus::default(), &new);
    assert_eq!(
        (events[0].reason, events[0].note.as_str()),
        ("ReplicaBuilt", "shop-3 was built from backup b1: 4 MiB of WAL")
    );
    assert!(reasons(&new, &new).is_empty());
}
