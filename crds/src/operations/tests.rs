//! Each test leads a cluster through several statuses, and reads the list afterwards.

use serde_json::{Value, from_value, json};

use super::*;

/// A cluster whose status changes once a second.
struct Cluster {
    spec: PostgresClusterSpec,
    status: PostgresClusterStatus,
    seconds: i64,
}

impl Cluster {
    fn new(status: &Value) -> Self {
        let spec = from_value(json!({"instances": 3, "storage": {"size": "1Gi"}})).unwrap();
        Self { spec, status: from_value(status.clone()).unwrap(), seconds: 0 }
    }

    /// Also checks that the same status changes nothing a second time, because an idle cluster must not write.
    fn show(&mut self, status: &Value) -> Vec<String> {
        let mut after: PostgresClusterStatus = from_value(status.clone()).unwrap();
        after.operations = self.record(&after);
        self.status = after.clone();
        assert_eq!(self.record(&after), after.operations);
        after.operations.iter().map(|it| format!("{} {} {}", it.kind, it.target, it.phase)).collect()
    }

    fn record(&mut self, after: &PostgresClusterStatus) -> Vec<Operation> {
        self.seconds += 1;
        let now = Timestamp::from_second(self.seconds).unwrap();
        Transition { name: "shop", spec: &self.spec, before: &self.status, after, now }.record(&self.status.operations)
    }

    fn last(&self) -> &Operation {
        self.status.operations.last().unwrap()
    }
}

fn switchover(phase: &str, at: u32) -> Value {
    let at = Timestamp::from_second(at.into()).unwrap().to_string();
    json!({"primary": "shop-0", "switchover": {"phase": phase, "reason": "", "target": "shop-1", "at": at, "message": "why"}})
}

fn replica(phase: &str, member: Option<&str>) -> Value {
    json!({"systemId": "1", "members": [{"pod": "shop-1", "role": "replica", "phase": phase, "member": member, "voter": false}]})
}

#[test]
fn a_cluster_without_a_change_has_no_operation() {
    let mut cluster = Cluster::new(&json!({}));
    for generation in [1, 2] {
        assert!(cluster.show(&json!({"rollout": {"phase": "Completed", "generation": generation}})).is_empty());
    }
    for (phase, member) in [("Waiting", None), ("Cloning", None), ("Cloning", Some("a")), ("Replica", Some("a"))] {
        assert!(cluster.show(&replica(phase, member)).is_empty(), "the first copy of a replica is no rebuild");
    }
}

#[test]
fn an_operation_keeps_its_id_and_the_next_one_gets_another() {
    let mut cluster = Cluster::new(&json!({"primary": "shop-0"}));
    assert_eq!(cluster.show(&switchover("Waiting", 1)), ["Switchover shop-1 Pending"]);
    let first = cluster.last().clone();
    assert_eq!(first.blockers[0].message, "why");
    cluster.show(&switchover("Running", 2));
    assert_eq!(cluster.show(&switchover("Completed", 3)), ["Switchover shop-1 Completed"]);
    let ended = cluster.last();
    assert_eq!((&ended.id, &ended.started_at, ended.from.as_deref()), (&first.id, &first.started_at, Some("shop-0")));
    assert!(ended.blockers.is_empty() && ended.ended_at.is_some());
    cluster.show(&switchover("Refused", 4));
    assert_eq!(cluster.show(&switchover("Refused", 5)).len(), 3, "each refusal is an operation");
    assert_ne!(cluster.status.operations[1].id, cluster.last().id);
}

#[test]
fn an_operation_that_is_no_longer_requested_is_cancelled() {
    let mut cluster = Cluster::new(&json!({}));
    let command = "kubectl annotate pgc shop pgherd.dev/accept-loss=x";
    let refused = json!({"restore": {"id": "a", "phase": "Refused", "message": format!("no trust\n{command}")}});
    assert_eq!(cluster.show(&refused), ["Restore unknown Pending"]);
    let blocker = &cluster.last().blockers[0];
    assert_eq!((blocker.message.as_str(), blocker.commands[0].as_str()), ("no trust", command));
    assert_eq!(blocker.consent.as_deref(), Some("pgherd.dev/accept-loss=x"));
    assert_eq!(cluster.show(&json!({})), ["Restore unknown Cancelled"]);
    assert_eq!(cluster.show(&refused), ["Restore unknown Pending"]);
}

#[test]
fn the_list_is_bounded_and_frequent_operations_push_out_no_other_kind() {
    let restore = json!({"id": "a", "phase": "Completed", "lsn": "0/1", "completedAt": "2026-01-01T00:00:00Z"});
    let mut cluster = Cluster::new(&json!({"restore": restore}));
    for at in 0..20 {
        let mut status = switchover("Completed", at);
        status["restore"] = restore.clone();
        assert_eq!(cluster.show(&status)[0], "Restore 0/1 Completed");
    }
    assert_eq!(cluster.status.operations.len(), 1 + KEPT_OF_A_KIND);
}

#[test]
fn a_rebuild_is_complete_only_when_another_data_directory_streams() {
    let requested = |mut status: Value| {
        let answer = json!({"annotation": "pgherd.dev/rebuild", "value": "shop-1:delete-volumes", "phase": "Accepted", "message": "", "at": ""});
        status["requests"] = json!([answer]);
        status
    };
    for (member, end) in [("new", "Completed"), ("old", "Failed")] {
        let mut cluster = Cluster::new(&replica("Replica", Some("old")));
        assert_eq!(cluster.show(&requested(replica("Replica", Some("old")))), ["Rebuild shop-1 Pending"]);
        assert_eq!(cluster.show(&requested(json!({"systemId": "1"}))), ["Rebuild shop-1 Pending"]);
        assert_eq!(cluster.show(&requested(replica("Cloning", None))), ["Rebuild shop-1 Running"]);
        assert_eq!(cluster.show(&requested(replica("Replica", Some(member)))), [format!("Rebuild shop-1 {end}")]);
    }
}

#[test]
fn a_rebuild_that_the_agent_begins_is_listed_too() {
    let mut cluster = Cluster::new(&replica("Rewinding", Some("old")));
    assert_eq!(cluster.show(&replica("Restoring", None)), ["Rebuild shop-1 Running"]);
}

#[test]
fn a_cluster_that_restores_itself_has_a_restore() {
    let mut cluster = Cluster::new(&json!({}));
    let mut status = replica("Restoring", None);
    status["systemId"].take();
    assert_eq!(cluster.show(&status), ["Restore the end of the archive Running"]);
    assert_eq!(cluster.show(&replica("Promoting", Some("a"))), ["Restore the end of the archive Running"]);
    assert_eq!(cluster.show(&json!({"recovery": {"from": "b1"}})), ["Restore the end of the archive Completed"]);
}

#[test]
fn an_upgrade_that_is_tried_again_is_a_second_operation() {
    let mut cluster = Cluster::new(&json!({}));
    let mut show = |phase| cluster.show(&json!({"upgrade": {"version": 17, "from": 15, "phase": phase}}));
    for phase in ["Checking", "Failed", "Checking", "Failed"] {
        show(phase);
    }
    assert_eq!(show("Cancelled"), ["Upgrade 17 Failed", "Upgrade 17 Failed"]);
}
