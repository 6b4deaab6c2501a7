//! Which clusters have the automatic schedule, and whose backups it may delete.

use std::{collections::BTreeSet, sync::Arc};

use jiff::Timestamp;
use kube::ResourceExt;
use pgherd_core::backup::{maker::Maker, schedule::Schedule};
use pgherd_crds::{BackupSchedule, PostgresCluster, names::keys};
use serde_json::{from_value, json};

use super::decide::{Step, build_schedule, decide};
use crate::{
    backup_schedule::build::build_backup,
    postgres_cluster::test_support::{MINIMAL, cluster, standby},
    retention_rules::{choose_heir, find_maker},
};

fn with_store(backup: &str, more: &str) -> String {
    let store = "objectStore: {endpoint: 'https://s3', bucket: backups}";
    format!("{{storage: {{size: 1Gi}}, backup: {{{store}, {backup}}}, {more}}}")
}

fn serving(spec: &str) -> PostgresCluster {
    let status = json!({"systemId": "7"});
    PostgresCluster { status: from_value(status).unwrap(), ..cluster(spec) }
}

fn automatic() -> Arc<BackupSchedule> {
    Arc::new(build_schedule(&cluster(MINIMAL)))
}

fn of_user(name: &str) -> Arc<BackupSchedule> {
    let spec = json!({"clusterRef": {"name": "shop"}, "schedule": "@daily", "retention": {"keepLast": 2}});
    Arc::new(BackupSchedule::new(name, from_value(spec).unwrap()))
}

#[test]
fn each_cluster_that_serves_and_has_a_store_gets_the_schedule_unasked() {
    for (spec, expected) in [
        (with_store("", "instances: 3"), true),
        (with_store("automatic: true", "instances: 3"), true),
        (with_store("automatic: false", "instances: 3"), false),
        (with_store("", "instances: 0"), false),
        (with_store("", "instances: 3, suspend: true"), false),
        (MINIMAL.to_owned(), false),
    ] {
        assert_eq!(decide(&serving(&spec), &[]), expected.then_some(Step::Create), "{spec}");
    }
    // A standby has no system identifier until its promotion.
    for spec in [with_store("", "instances: 3"), standby("{}")] {
        let mut starting = serving(&spec);
        assert_eq!(decide(&starting, &[]), Some(Step::Create), "{spec}");
        starting.status.as_mut().unwrap().system_id = None;
        assert_eq!(decide(&starting, &[]), None, "{spec}");
    }
}

#[test]
fn it_goes_for_a_schedule_of_the_user_or_when_it_is_turned_off_and_takes_no_other_with_it() {
    let (usual, own) = (with_store("", "instances: 3"), [automatic()]);
    let off = with_store("automatic: false", "instances: 3");
    let both = [automatic(), of_user("nightly")];
    assert_eq!(decide(&serving(&usual), &both), Some(Step::Delete(&both[0])));
    for spec in [&off, MINIMAL] {
        assert_eq!(decide(&serving(spec), &own), Some(Step::Delete(&own[0])), "{spec}");
    }
    for spec in [&usual, &with_store("", "instances: 0")] {
        assert_eq!(decide(&serving(spec), &own), None, "{spec}");
    }
    let mut copied = (*automatic()).clone();
    copied.metadata.name = Some("copied".to_owned());
    for schedule in [of_user("nightly"), of_user("shop-automatic"), Arc::new(copied)] {
        for spec in [&usual, &off] {
            assert_eq!(decide(&serving(spec), std::slice::from_ref(&schedule)), None, "{}", schedule.name_any());
        }
    }
}

#[test]
fn it_runs_daily_and_the_times_of_many_clusters_differ() {
    let mut times = BTreeSet::new();
    for number in 0..100 {
        let mut object = cluster(MINIMAL);
        object.metadata.namespace = Some(format!("team-{number}"));
        let schedule = Schedule::parse(&build_schedule(&object).spec.schedule, None).unwrap();
        let first = schedule.next_after(Timestamp::UNIX_EPOCH).unwrap();
        assert_eq!(schedule.next_after(first).unwrap().duration_since(first).as_hours(), 24);
        times.insert(first);
    }
    assert!(times.len() > 90, "{}", times.len());
}

#[test]
fn it_inherits_no_backups_and_its_own_can_be_handed_to_another_schedule() {
    assert_eq!(choose_heir(&[automatic()]), None);
    assert_eq!(choose_heir(&[automatic(), of_user("nightly")]).as_deref(), Some("nightly"));
    let mut backup = build_backup(&automatic(), "web", Timestamp::UNIX_EPOCH);
    assert_eq!(find_maker(&backup), Maker::Automatic { name: "shop-automatic".to_owned() });
    backup.labels_mut().insert(keys::SCHEDULE.to_owned(), "nightly".to_owned());
    assert_eq!(find_maker(&backup), Maker::Schedule { name: "nightly".to_owned() });
}
