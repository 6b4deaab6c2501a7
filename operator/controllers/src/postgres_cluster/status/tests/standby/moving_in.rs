//! The status before and after a move by streaming.

use pgherd_core::agent_api::{FailbackNeeds, OutsideReplicaReport};
use pgherd_crds::v1alpha1::{
    conditions::{CLIENTS_ADMITTED, OUTSIDE_REPLICA_CURRENT, SOLE_WRITER},
    postgres_cluster::{
        ClientLockout, FormerServerState, FormerServerStatus, LockoutCause, OutsideReplicaState, StandbyStatus,
    },
};

use super::*;

const OF_SERVER: &str = "bootstrap: {recovery: {from: {connectionSecretRef: {name: old}}, target: {standby: {}}}}";
const OUTSIDE: &str = "outsideReplica: {role: mover}";

fn checked(fields: &str, failback: FailbackNeeds) -> StatusSetup {
    let mut instance = follower(0, 5);
    let own = instance.follower.as_mut().unwrap();
    own.readiness = Some(Readiness { failback: Some(failback), ..Readiness::default() });
    own.source_lsn = Some(Lsn(5));
    let spec = format!("{{instances: 1, storage: {{size: 1Gi}}, {OF_SERVER}, {fields}}}");
    StatusSetup::new(&spec, observed(at(1), &Register::default(), "v", vec![pod(0, Some("replica"), Some(instance))]))
}

fn promoted(fields: &str) -> StatusSetup {
    let mut setup =
        StatusSetup::new(&format!("{{instances: 3, storage: {{size: 1Gi}}, {fields}}}"), settled(at(1), "1", 1));
    let reached_time = Some("2026-12-26T14:00:00Z".to_owned());
    setup.cluster.status.standby = Some(StandbyStatus { reached_time, ..StandbyStatus::default() });
    setup.cluster.source_server_secret = Some("old".to_owned());
    setup
}

fn find_word(status: &PostgresClusterStatus, type_: &str) -> Option<String> {
    status.condition(type_).map(|condition| condition.reason.clone())
}

#[test]
fn the_readiness_waits_for_the_check_of_the_clients_and_names_them_without_blocking() {
    let mut setup = checked("", FailbackNeeds::default());
    assert_eq!(value(&setup.next(), READY_TO_TAKE_OVER), ("Unknown", "Waiting"));
    let lockout = |cause, role: &str| ClientLockout { cause, role: Some(role.into()), message: format!("of {role}") };
    setup.source.lockouts = Some(vec![lockout(LockoutCause::MaybeTls, "report")]);
    let status = setup.next();
    assert_eq!((value(&status, READY_TO_TAKE_OVER).0, find_word(&status, CLIENTS_ADMITTED)), ("True", None));

    setup.source.lockouts.as_mut().unwrap().push(lockout(LockoutCause::Password, "app"));
    let status = setup.next();
    let ready = condition(&status, READY_TO_TAKE_OVER);
    assert!(ready.status == "True" && ready.message.starts_with("it would lock out app, so"), "{ready:?}");
    assert!(status.attention.as_ref().unwrap().contains("ClientsLockedOut"));
    assert_eq!(status.standby.as_ref().unwrap().differences, ["of report", "of app"]);
    setup.source.lockouts = None;
    assert_eq!(setup.next(), status, "another operator pod has not asked yet");
}

#[test]
fn the_failback_names_what_is_missing_and_is_a_difference_only_if_it_is_wanted() {
    let low = FailbackNeeds { low_settings: [("max_wal_senders".into(), (10, 20))].into(), unfit_role: None };
    let unfit = FailbackNeeds { unfit_role: Some("mover".into()), ..FailbackNeeds::default() };
    let declared = format!("{OUTSIDE}, roles: [{{name: mover, replication: true}}]");
    for (fields, found, blockers, differences) in [
        (OUTSIDE, FailbackNeeds::default(), &[][..], 0),
        (OUTSIDE, low.clone(), &["max_wal_senders from 10 to 20"], 1),
        ("", low, &["no outsideReplica", "max_wal_senders"], 0),
        (OUTSIDE, unfit.clone(), &["the role mover"], 1),
        (&declared, unfit, &[], 0),
    ] {
        let standby = checked(fields, found).status().standby.unwrap();
        let way = standby.way_back.unwrap();
        assert_eq!((way.ready, way.obstacles.len()), (blockers.is_empty(), blockers.len()), "{way:?}");
        assert!(way.obstacles.iter().zip(blockers).all(|(it, words)| it.contains(words)), "{way:?}");
        assert_eq!(standby.differences.len(), differences);
    }
}

#[test]
fn only_a_former_server_that_takes_writes_beside_running_instances_raises_the_alarm() {
    use FormerServerState::{Gone, Replaced, Replica, TakesWrites, Unknown};
    let alarm = Some("FormerServerWrites".to_owned());
    let with = |state| {
        let mut setup = promoted("");
        setup.source.former_server = Some(FormerServerStatus { state, message: None });
        setup
    };
    for state in [Gone, Replaced, Replica, Unknown] {
        assert_eq!(find_word(&with(state).next(), SOLE_WRITER), None, "{state:?}");
    }
    let mut setup = with(TakesWrites);
    let status = setup.next();
    assert_eq!((find_word(&status, SOLE_WRITER), value(&status, READY).0), (alarm.clone(), "True"));
    setup.source.former_server = None;
    assert_eq!(setup.next(), status, "another operator pod has not asked yet");
    setup.observed.pods[0] = pod(0, Some("primary"), None);
    assert_eq!(find_word(&setup.next(), SOLE_WRITER), alarm, "a failover does not end it");

    let (mut stopped, mut unnamed) = (with(TakesWrites), with(TakesWrites));
    stopped.cluster.instances = 0;
    unnamed.cluster.source_server_secret = None;
    for mut setup in [stopped, unnamed] {
        let status = setup.next();
        assert_eq!((find_word(&status, SOLE_WRITER), status.standby.unwrap().former_server), (None, None));
    }
}

#[test]
fn an_outside_replica_is_missed_only_after_it_was_there_and_changes_the_status_seldom() {
    use OutsideReplicaState::{Disconnected, NeverConnected, Stalled, Streaming};
    let at = |replayed, wal_end, is_stalled| {
        Some(OutsideReplicaReport::Connected { replayed: Some(Lsn(replayed)), wal_end: Lsn(wal_end), is_stalled })
    };
    let (mut setup, absent) = (promoted(OUTSIDE), Some(OutsideReplicaReport::Absent));
    assert_eq!(setup.next().outside_replica, None, "an agent of 0.10.0 does not say");
    for (seconds, report, state, lag, word, is_written) in [
        (1, absent, NeverConnected, None, None, true),
        (600, absent, NeverConnected, None, None, false),
        (1, at(5, 9, false), Streaming, Some(4), None, true),
        (1, at(9, 9, false), Streaming, Some(4), None, false),
        (10, at(9, 9, false), Streaming, Some(0), None, true),
        (600, at(9, 9, false), Streaming, Some(0), None, false),
        (1, None, Streaming, Some(0), None, false),
        (1, at(9, 20, true), Stalled, Some(11), Some("OutsideReplicaStalled"), true),
        (1, absent, Disconnected, None, None, true),
        (118, absent, Disconnected, None, None, false),
        (2, absent, Disconnected, None, Some("OutsideReplicaGone"), false),
    ] {
        let before = setup.cluster.status.outside_replica.clone();
        setup.observed.read_at_ms += (seconds - 1) * 1_000;
        setup.observed.pods[0].answer.as_mut().unwrap().health.outside_replica = report;
        let status = setup.next();
        assert_eq!(find_word(&status, OUTSIDE_REPLICA_CURRENT).as_deref(), word, "{report:?}");
        assert_eq!(status.outside_replica != before, is_written, "{report:?}");
        assert_eq!(status.outside_replica.map(|it| (it.state, it.lag_bytes)), Some((state, lag)));
    }
    for instances in [0, 3] {
        setup.cluster.instances = instances;
        setup.observed.read_at_ms += 600_000;
        assert_eq!(find_word(&setup.next(), OUTSIDE_REPLICA_CURRENT), None, "hibernated time does not count");
    }
}
