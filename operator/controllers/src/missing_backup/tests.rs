//! Which clusters get a backup that no schedule has due, and how often.

use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;
use pgherd_crds::{Backup, BackupSchedule, PostgresCluster, names::keys};
use serde_json::{Value, from_value, json};

use super::decide::{Tries, decide, is_failed_try};

fn minute(minute: i64) -> Timestamp {
    "2026-11-30T12:00:00Z".parse::<Timestamp>().unwrap() + SignedDuration::from_mins(minute)
}

/// A cluster that serves and has no backup, but for these values.
fn cluster(changes: &[(&str, Value)]) -> PostgresCluster {
    let holds = |type_| json!({"type": type_, "status": "True", "reason": "", "message": "", "lastTransitionTime": ""});
    let mut cluster = json!({
        "apiVersion": "pgherd.dev/v1alpha1", "kind": "PostgresCluster", "metadata": {"name": "shop", "namespace": "prod", "generation": 1},
        "spec": {"instances": 1, "suspend": false, "storage": {"size": "1Gi"}, "backup": {"objectStore": {"endpoint": "https://s3", "bucket": "backups"}}},
        "status": {"observedGeneration": 1, "systemId": "7", "backup": {"backups": 0}, "restore": null,
            "conditions": [holds("PrimaryAvailable"), holds("Archiving")]}
    });
    for (path, value) in changes {
        *cluster.pointer_mut(path).unwrap() = value.clone();
    }
    from_value(cluster).unwrap()
}

fn schedule(name: &str, suspend: bool) -> Arc<BackupSchedule> {
    let spec =
        json!({"clusterRef": {"name": "shop"}, "schedule": format!("@{name}"), "suspend": suspend, "incremental": {}});
    Arc::new(BackupSchedule::new(name, from_value(spec).unwrap()))
}

fn backup(more: &Value) -> Arc<Backup> {
    let mut status = json!({"phase": "Completed", "id": "a", "destination": "s3://backups/prod/shop/7/base/a/", "restorable": true, "pitrReady": true});
    status.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    let backup = Backup::new("b", from_value(json!({"clusterRef": {"name": "shop"}})).unwrap());
    Arc::new(Backup { status: from_value(status).unwrap(), ..backup })
}

fn first(cluster: &PostgresCluster, schedules: &[Arc<BackupSchedule>], backups: &[Arc<Backup>]) -> Option<Backup> {
    decide(cluster, schedules, backups, &mut Tries::default(), minute(0))
}

#[test]
fn the_first_backup_is_full_and_belongs_to_the_most_frequent_schedule() {
    let schedules = [schedule("monthly", false), schedule("weekly", false), schedule("hourly", true)];
    let made = first(&cluster(&[]), &schedules, &[]).unwrap();
    assert_eq!((made.labels()[keys::SCHEDULE].as_str(), &made.spec.incremental), ("weekly", &None));
}

#[test]
fn a_cluster_without_a_schedule_gets_one_too_but_not_one_whose_schedules_are_suspended() {
    let (cluster, lost) = (cluster(&[]), [backup(&json!({"restorable": false}))]);
    assert!(first(&cluster, &[], &[]).is_some());
    assert_eq!(first(&cluster, &[schedule("daily", true)], &lost), None, "backups are suspended");
    let (made, by_hand) = (first(&cluster, &[], &lost).unwrap(), backup(&json!({"phase": "Failed"})));
    assert!(!is_failed_try(&made) && !is_failed_try(&by_hand));
    assert!(is_failed_try(&Backup { status: by_hand.status.clone(), ..made }));
}

#[test]
fn none_is_made_where_it_would_not_help() {
    let daily = [schedule("daily", false)];
    for change in [
        ("/status/backup/backups", json!(1)),
        ("/status/backup/backups", json!(null)),
        ("/status/conditions/0/status", json!("False")),
        ("/status/conditions/1/status", json!("False")),
        ("/status/restore", json!({"id": "a", "phase": "Completed"})),
        ("/metadata/generation", json!(2)),
        ("/spec/instances", json!(0)),
        ("/spec/suspend", json!(true)),
    ] {
        assert_eq!(first(&cluster(std::slice::from_ref(&change)), &daily, &[]), None, "{change:?}");
    }
    for status in [
        json!({"phase": "Running"}),
        json!({"pitrReady": null}),
        json!({"completedAt": minute(-1).to_string()}),
        json!({"byHandReason": "it has tablespaces"}),
    ] {
        assert_eq!(first(&cluster(&[]), &daily, &[backup(&status)]), None, "{status}");
    }
}

#[test]
fn tries_slow_down_to_two_a_day_also_where_their_objects_are_deleted_until_the_place_changes() {
    let (here, daily, mut tries) = (cluster(&[]), [schedule("daily", false)], Tries::default());
    let made: Vec<_> = (0..2880).filter(|at| decide(&here, &daily, &[], &mut tries, minute(*at)).is_some()).collect();
    assert_eq!(made, [0, 2, 12, 72, 312, 1032, 1752, 2472]);
    let moved = cluster(&[("/spec/backup/objectStore/bucket", json!("other"))]);
    assert!(decide(&moved, &daily, &[], &mut tries, minute(2880)).is_some());
}

#[test]
fn a_cluster_that_restores_itself_gets_a_backup_on_its_first_day_and_after_each_return() {
    let settings =
        json!({"objectStore": {"endpoint": "https://s3", "bucket": "backups"}, "restoreOnCreate": "IfFound"});
    assert!(first(&cluster(&[("/spec/backup", settings.clone())]), &[], &[]).is_some());
    let mut cluster = cluster(&[("/spec/backup", settings), ("/status/backup/backups", json!(1))]);
    assert_eq!(first(&cluster, &[], &[]), None);
    cluster.status.as_mut().unwrap().recovery = from_value(json!({"from": "a"})).unwrap();
    assert!(first(&cluster, &[], &[]).is_some());
    cluster.status.as_mut().unwrap().last_backup = from_value(json!({"name": "b", "completedAt": ""})).unwrap();
    assert_eq!(first(&cluster, &[], &[]), None);
}

#[test]
fn a_backup_follows_the_move_of_a_migration_at_once_and_only_once() {
    let after = |to: &str, backed_up: i64| {
        let mut cluster = cluster(&[("/status/backup/backups", json!(1))]);
        let (status, completed_at) = (cluster.status.as_mut().unwrap(), minute(backed_up).to_string());
        let moves = json!([{"at": minute(-1).to_string(), "to": to}]);
        status.migration = from_value(json!({"phase": "Leading", "moves": moves})).unwrap();
        status.last_backup = from_value(json!({"name": "b", "completedAt": completed_at})).unwrap();
        first(&cluster, &[], &[backup(&json!({"completedAt": completed_at}))])
    };
    assert_eq!(after("Here", -1).unwrap().annotations()[keys::MADE_BECAUSE], "a migration had moved the writes here");
    assert_eq!([after("Here", 0), after("Source", -9)], [None, None]);
}
