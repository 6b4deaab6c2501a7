//! What a reconcile follows while the spec is invalid, with and without a last valid spec.

use pgherd_core::{agent_api::RestoreAnswer, postgres::timeline::TimelineId};
use serde_json::{from_value, json};

use super::*;
use crate::postgres_cluster::{
    decide::{
        Action, ChangeKind, Memory, Plan,
        changes::{Answered, PlannedAction, PodRestart},
        decide,
    },
    observe::testing::{at, settled},
    test_support::{cluster, images},
};

const RESTORE: &str = "instances: 3, restore: {id: one}";
const UPGRADE: &str = "instances: 3, version: 17, updates: {majorVersion: InPlace}";
const DEMOTE: &str = "instances: 0, retired: true";
const PLAIN: &str = "instances: 3";

/// A cluster that serves with PostgreSQL 16, and has these fields in its spec.
fn object(fields: &str) -> PostgresCluster {
    let store = "backup: {objectStore: {endpoint: 'https://s3', bucket: backups}}";
    let mut object = cluster(&format!("{{storage: {{size: 10Gi}}, {store}, {fields}}}"));
    let status = object.status.insert(Default::default());
    (status.system_id, status.version) = (Some("7".into()), Some("16.4".into()));
    status.effective.get_or_insert_default().image = "registry/pg:16".into();
    object
}

fn problem(field: &str) -> Problem {
    Problem { field: field.into(), message: "is wrong".into(), passing: false }
}

fn find_spec(
    object: &PostgresCluster,
    unread: &[Problem],
    missing: &[Problem],
    last_valid: Option<&ValidatedCluster>,
) -> ValidatedCluster {
    let (references, images) = (&References::default(), &images());
    decide_spec(&SpecFacts { object, unread, missing, references, images, last_valid }).unwrap().cluster
}

fn valid(fields: &str) -> ValidatedCluster {
    let cluster = find_spec(&object(fields), &[], &[], None);
    assert!(!cluster.is_last_valid_spec, "{fields}");
    cluster
}

/// The spec in force once the fields `before` have become `after`, and a Secret is missing. The second one is that of a restarted operator.
fn last_valid_specs(before: &str, after: &str) -> [ValidatedCluster; 2] {
    [Some(&valid(before)), None].map(|last| find_spec(&object(after), &[], &[problem("spec.env[0]")], last))
}

/// The plan for a healthy cluster, in which an instance has just said that the restore is possible.
fn plan(cluster: &ValidatedCluster) -> Plan {
    let (seen, mut memory) = (settled(at(1), "1", 1), Memory::default());
    let answer = RestoreAnswer::Possible { backup_id: "b".into(), timeline: TimelineId(1), stop: None };
    memory.changes.restore = valid(RESTORE).restore.map(|question| Answered { question, answer, at_ms: 0 });
    decide(&fit_to_cluster(cluster, &seen), &seen, &mut memory, at(1))
}

#[test]
fn a_restore_that_is_cancelled_beside_a_mistake_does_not_run() {
    assert!(matches!(plan(&valid(RESTORE)).action, Action::Change { kind: ChangeKind::InPlace, .. }));
    for cluster in last_valid_specs(RESTORE, PLAIN) {
        assert_eq!((plan(&cluster).action, cluster.restore), (Action::Nothing, None));
    }
}

#[test]
fn a_restore_waits_for_a_valid_spec_and_says_so() {
    for cluster in [last_valid_specs(RESTORE, RESTORE), last_valid_specs(PLAIN, RESTORE)].concat() {
        let plan = plan(&cluster);
        assert_eq!(plan.action, Action::Nothing);
        assert!(plan.changes.restore.unwrap().message.unwrap().contains("once the spec is valid"));
    }
}

#[test]
fn a_cluster_is_suspended_and_resumed_while_its_spec_is_invalid() {
    let suspended = "instances: 3, suspend: true";
    assert_eq!(last_valid_specs(PLAIN, suspended).map(|cluster| cluster.suspended), [true; 2]);
    assert_eq!(last_valid_specs(suspended, PLAIN).map(|cluster| cluster.suspended), [false; 2]);
}

#[test]
fn a_cluster_whose_demotion_or_hibernation_is_not_carried_out_keeps_its_instances() {
    let mut seen = settled(at(1), "1", 1);
    seen.template.replicas = 3;
    for (before, after) in [(DEMOTE, PLAIN), ("instances: 0", PLAIN), (PLAIN, "instances: 0")] {
        for cluster in last_valid_specs(before, after) {
            assert_eq!((cluster.demoted, fit_to_cluster(&cluster, &seen).instances), (false, 3), "{before} to {after}");
        }
    }
    assert_eq!(last_valid_specs(DEMOTE, DEMOTE).map(|cluster| cluster.demoted), [true; 2]);
}

#[test]
fn an_upgrade_is_withdrawn_while_the_spec_is_invalid() {
    for cluster in last_valid_specs(UPGRADE, "instances: 3, version: 16") {
        assert_eq!((cluster.upgrade, cluster.image.as_str()), (None, "registry/pg:16"));
    }
    assert_eq!(last_valid_specs(UPGRADE, UPGRADE).map(|cluster| cluster.upgrade.is_some()), [true; 2]);
}

#[test]
fn a_restore_that_cannot_be_read_is_not_withdrawn() {
    let mut object = object(PLAIN);
    object.status.as_mut().unwrap().restore = from_value(json!({"id": "one", "phase": "Restoring"})).unwrap();
    for last_valid in [Some(&valid(RESTORE)), None] {
        let cluster = find_spec(&object, &[problem("spec.restore.timeline")], &[], last_valid);
        assert_eq!(cluster.restore.map(|request| request.id).as_deref(), Some("one"));
    }
}

#[test]
fn an_invalid_spec_begins_no_database_and_a_missing_object_keeps_every_pod() {
    let change = |kind| Action::Change { register: Box::default(), kind };
    let restart = PlannedAction::Restart(PodRestart { pod: "shop-1".into(), uid: "u".into(), claims: Vec::new() });
    let actions = [
        change(ChangeKind::Regrant),
        change(ChangeKind::Bootstrap),
        Action::Planned(PlannedAction::ReplaceStatefulSet { uid: "u".into() }),
        Action::Planned(restart),
    ];
    for (is_valid, can_start_pods, expected) in
        [(true, true, [true; 4]), (false, true, [true, false, false, true]), (true, false, [true, true, true, false])]
    {
        assert_eq!(actions.each_ref().map(|action| Limits { is_valid, can_start_pods }.permit(action)), expected);
    }
}
