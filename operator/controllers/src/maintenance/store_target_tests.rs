//! Which of a cluster's backups is the newest, and which are looked at.

use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use pgherd_core::backup::maker::Maker;
use pgherd_crds::{Backup, BackupSchedule, v1alpha1::backup::WalRetention};
use serde_json::{Value, json};

use super::{StoreTarget, retention::RetentionTask, verification::VerificationTask};
use crate::{
    backup::tests::location,
    postgres_cluster::{
        test_support::{MINIMAL, cluster},
        validate::ValidatedStore,
    },
};

/// A completed Backup of the schedule `s`, named after the position of its end.
pub(super) fn backup(number: u32, id: &str, status: Value) -> Backup {
    let mut shown = json!({
        "phase": "Completed", "id": id, "destination": location().destination(id), "timeline": 1, "stopLsn": format!("{number}/1"),
        "restorable": true, "pitrReady": true
    });
    shown.as_object_mut().unwrap().extend(status.as_object().unwrap().clone());
    serde_json::from_value(json!({
        "apiVersion": "pgherd.dev/v1alpha1", "kind": "Backup", "spec": {"clusterRef": {"name": "shop"}}, "status": shown,
        "metadata": {"name": format!("b{number}"), "labels": {"pgherd.dev/schedule": "s"}, "creationTimestamp": "2026-11-22T02:00:00Z"}
    }))
    .unwrap()
}

pub(super) fn schedule(name: &str, retention: &Value) -> Arc<BackupSchedule> {
    let spec = json!({"clusterRef": {"name": "shop"}, "schedule": "@daily", "retention": retention});
    Arc::new(BackupSchedule::new(name, serde_json::from_value(spec).unwrap()))
}

pub(super) fn target(backups: Vec<Backup>) -> StoreTarget {
    let store = ValidatedStore {
        config: location().store,
        credentials_secret: "minio".to_owned(),
        ca_secret: None,
        identity_secret: None,
    };
    StoreTarget {
        cluster: Arc::new(cluster(MINIMAL)),
        store,
        location: location(),
        backups: backups.into_iter().map(Arc::new).collect(),
        schedules: vec![schedule("s", &json!({"keepLast": 2}))],
    }
}

#[test]
fn a_backup_dated_a_year_ahead_is_not_the_newest() {
    let ahead = "20271122T020000Z-00000001-2-1";
    let ids =
        ["20261120T020000Z-00000001-1-1", ahead, "20261122T020000Z-00000001-3-1", "20261121T020000Z-00000002-0-1"];
    let mut last = backup(0, ids[3], json!({"timeline": 2}));
    last.metadata.name = Some("b4".to_owned());
    let target =
        target(vec![last, backup(2, ids[1], json!({})), backup(1, ids[0], json!({})), backup(3, ids[2], json!({}))]);
    assert_eq!(target.list_known(), ids, "a restore in place went back, and on to the next timeline");
    assert_eq!(target.newest_of("s").as_deref(), Some(ids[3]));
    assert_eq!(target.newest_to_verify().unwrap().metadata.name.as_deref(), Some("b4"));
}

#[test]
fn a_new_backup_starts_retention_only_after_the_primary_has_judged_it() {
    let newest =
        |ready| target(vec![backup(1, "a", json!({})), backup(2, "b", json!({"pitrReady": ready}))]).newest_of("s");
    assert_eq!([None, Some(false), Some(true)].map(newest).map(Option::unwrap), ["a", "b", "b"]);
}

#[test]
fn a_condemned_backup_is_not_the_newest_and_not_forgotten() {
    let pruned =
        json!({"type": "Ready", "status": "False", "reason": "Pruned", "message": "", "lastTransitionTime": ""});
    let gone = backup(3, "c", json!({"restorable": false, "conditions": [pruned]}));
    let target = target(vec![backup(1, "a", json!({})), backup(2, "b", json!({"restorable": false})), gone]);
    assert_eq!(target.newest_to_verify().unwrap().metadata.name.as_deref(), Some("b1"));
    assert_eq!(target.newest_condemned().unwrap().metadata.name.as_deref(), Some("b2"));
}

#[test]
fn what_holds_the_changes_since_an_unusable_backup_is_unusable() {
    let child = |number, id, parent: &str| backup(number, id, json!({"parent": parent}));
    let condemned = backup(3, "c", json!({"parent": "b", "restorable": false}));
    let all = [child(5, "e", "other"), child(4, "d", "c"), condemned, child(2, "b", "a"), backup(1, "a", json!({}))];
    let target = target(all.to_vec());
    let after = |ids: &[&str]| -> Vec<String> {
        let ids: Vec<String> = ids.iter().map(|id| (*id).to_owned()).collect();
        target
            .list_descendants(&ids)
            .iter()
            .map(|(backup, parent)| format!("{} of {parent}", target.id_of(backup).unwrap()))
            .collect()
    };
    assert_eq!(after(&["a"]), ["b of a", "d of c"]);
    assert_eq!(after(&["a", "b"]), ["d of c"]);
    assert!(after(&["d"]).is_empty());
}

#[test]
fn a_backup_for_which_an_instance_has_no_place_is_a_good_one() {
    let by_hand = json!({"type": "Ready", "status": "False", "reason": "RestorableByHand", "message": "", "lastTransitionTime": ""});
    let status = json!({"restorable": false, "byHandReason": "it has tablespaces", "conditions": [by_hand]});
    let target = target(vec![backup(1, "a", json!({})), backup(2, "b", status)]);
    assert_eq!((target.newest_of("s").as_deref(), target.list_damaged()), (Some("b"), Vec::new()));
    assert_eq!(target.newest_to_verify().unwrap().metadata.name.as_deref(), Some("b2"));
}

#[test]
fn a_restore_needs_room_for_the_chain_and_for_what_is_combined_of_it() {
    let child = |number, id, parent: &str| backup(number, id, json!({"parent": parent, "bytesDone": 5}));
    let target = target(vec![backup(1, "a", json!({"bytesDone": 30})), child(2, "b", "a"), child(3, "c", "no-object")]);
    assert_eq!(["b1", "b2", "b3"].map(|name| target.estimate_restore(target.find(name).unwrap(), 100)), [30, 70, 210]);
}

#[test]
fn a_backup_that_pgherd_made_is_left_to_one_schedule_and_a_manual_one_to_none() {
    let unscheduled = |number, id, name: &str, manager: &str| {
        let mut backup = backup(number, id, json!({}));
        backup.metadata.name = Some(name.to_owned());
        backup.metadata.labels = Some([("app.kubernetes.io/managed-by".to_owned(), manager.to_owned())].into());
        backup
    };
    let mut manual = unscheduled(1, "a", "audit", "Helm");
    manual.spec.wal_retention = Some(WalRetention::Own);
    let target = target(vec![manual, unscheduled(2, "b", "shop-restored-2", "pgherd"), backup(3, "c", json!({}))]);
    let (none, both) = ([].into(), ["audit".to_owned(), "shop-restored-2".to_owned()].into());
    let evidence = target.describe_schedule("s", &none).build_evidence([].into());
    assert_eq!([&evidence.labelled["a"], &evidence.labelled["b"]], [&Maker::User, &Maker::Operator]);
    assert!(evidence.is_heir && !target.describe_schedule("other", &none).is_heir);
    assert_eq!(target.list_own_wal_only(&none), ["a"]);
    assert_eq!(target.list_named(&both), ["a", "b"], "new clusters are to be restored from them");
    assert_eq!(target.list_own_wal_only(&both), [""; 0]);
}

#[test]
fn a_suspended_cluster_gets_test_restores_but_no_retention() {
    for (fields, expected) in
        [("instances: 1", (true, true)), ("instances: 0", (true, true)), ("instances: 1, suspend: true", (true, false))]
    {
        let cluster = Arc::new(cluster(&format!("{{storage: {{size: 1Gi}}, {fields}}}")));
        let target = StoreTarget { cluster, ..target(Vec::new()) };
        assert_eq!((target.permits::<VerificationTask>(), target.permits::<RetentionTask>()), expected, "{fields}");
    }
}

#[test]
fn the_automatic_schedule_reads_its_own_newest_backup_back_weekly_and_keeps_the_last_one_that_has_passed() {
    let made: Timestamp = "2026-11-22T02:00:00Z".parse().unwrap();
    let of_schedule = |number, id, status| {
        let mut backup = backup(number, id, status);
        backup.metadata.labels = Some([("pgherd.dev/schedule".to_owned(), "shop-automatic".to_owned())].into());
        backup
    };
    let untrusted = json!({"parent": "a", "serverVersion": 170_012});
    let own = [of_schedule(1, "a", json!({"completedAt": made})), of_schedule(2, "b", untrusted)];
    let target = target([&own[..], &[backup(3, "c", json!({}))]].concat());
    let mut automatic = (*schedule("shop-automatic", &json!({"keepFor": "14d"}))).clone();
    let check = |schedule: &BackupSchedule, hours| {
        let task = VerificationTask::of(schedule, Some(&target), made + SignedDuration::from_hours(hours)).unwrap();
        task.map(|task| (task.every.as_hours(), task.newest))
    };
    let find_kept =
        |schedule: &BackupSchedule| RetentionTask::of(schedule, Some(&target)).unwrap().unwrap().last_passed;
    let passed =
        serde_json::from_value(json!({"verification": {"lastRunTime": made, "lastSuccessBackupId": "z"}})).unwrap();
    let of_user = BackupSchedule { status: Clone::clone(&passed), ..automatic.clone() };
    assert_eq!((check(&of_user, 0), find_kept(&of_user)), (None, None));

    automatic.metadata.labels = Some([("pgherd.dev/automatic".to_owned(), "true".to_owned())].into());
    assert_eq!(check(&automatic, 0), Some((168, Some("b1".to_owned()))));
    assert_eq!(check(&automatic, 5), Some((168, None)), "the first check waits for the next backup");
    automatic.status = passed;
    assert_eq!(check(&automatic, 5), Some((168, Some("b1".to_owned()))));
    assert_eq!(find_kept(&automatic).as_deref(), Some("z"));
}
