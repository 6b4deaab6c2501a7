//! Retention where clocks are wrong, objects are missing, or a history was left.

use bytes::Bytes;
use jiff::SignedDuration;
use pgherd_core::backup::{record::BackupLocation, retention::RetentionPolicy};

use super::*;
use crate::{
    catalog::resolve,
    create::{Marker, SILENT_AGE, SweepScope, sweep_abandoned},
    format::names::MARKER_NAME,
    judge::tests::hold_backup,
    store::fake::FakeStore,
};

/// A store with these backups, oldest first.
async fn store_with(ids: &[&str]) -> (FakeStore, ObjectStore) {
    let fake = FakeStore::start();
    let store = fake.connect().await;
    for (number, id) in (1..).zip(ids) {
        hold_backup(&fake, id, 1, number * 256 + 1).await;
    }
    (fake, store)
}

fn keep_one() -> PruneOptions {
    PruneOptions {
        policy: RetentionPolicy { keep_last: Some(1), keep_for: None },
        now: Timestamp::now(),
        ..PruneOptions::default()
    }
}

const FIRST: &str = "20261120T020000Z-00000001-1-1";
const SECOND: &str = "20261121T020000Z-00000001-2-1";
const THIRD: &str = "20261122T020000Z-00000001-3-1";

#[tokio::test]
async fn a_node_whose_clock_is_ahead_of_the_store_s_takes_no_living_reader_for_dead() {
    let (fake, store) = store_with(&[FIRST, SECOND, THIRD]).await;
    let location = fake.location();
    fake.set_clock(SignedDuration::from_hours(-1));
    store.put(&format!("{}/locks/{FIRST}.x.json", location.root()), Bytes::from_static(b"{}")).await.unwrap();
    let plan = plan_prune(&store, &location, &keep_one()).await.unwrap();
    assert_eq!(plan.held, [FIRST]);
    // A reader who comes after the plan is seen too.
    store.put(&format!("{}/locks/{SECOND}.y.json", location.root()), Bytes::from_static(b"{}")).await.unwrap();
    let done = apply_prune(&store, &location, &keep_one(), &plan).await.unwrap();
    assert_eq!((done.backups.len(), done.spared), (0, vec![SECOND.to_owned()]));
    fake.set_clock(SignedDuration::from_mins(-44));
    let plan = plan_prune(&store, &location, &keep_one()).await.unwrap();
    let done = apply_prune(&store, &location, &keep_one(), &plan).await.unwrap();
    assert_eq!(done.backups, [FIRST, SECOND], "a quarter of an hour of the store's has passed");
}

#[tokio::test]
async fn the_lock_of_a_killed_reader_is_deleted_and_nothing_beside_it() {
    let (fake, store) = store_with(&[FIRST]).await;
    let location = fake.location();
    let lock = |nonce: &str| ObjectKind::Lock.key_of(&location, &format!("{FIRST}.{nonce}"));
    let (killed, living, foreign) = (lock("killed"), lock("living"), ObjectKind::Lock.folder(&location) + "notes.txt");
    for (key, minutes) in [(&killed, -16), (&foreign, -16), (&living, -14)] {
        fake.set_clock(SignedDuration::from_mins(minutes));
        store.put(key, Bytes::from_static(b"{}")).await.unwrap();
    }
    fake.set_clock(SignedDuration::ZERO);
    let plan = plan_prune(&store, &location, &keep_one()).await.unwrap();
    assert!(fake.keys().contains(&killed), "a plan deletes nothing");
    apply_prune(&store, &location, &keep_one(), &plan).await.unwrap();
    let left: Vec<String> = fake.keys().into_iter().filter(|key| key.contains("/locks/")).collect();
    assert_eq!(left, [living, foreign]);
}

#[tokio::test]
async fn a_store_that_does_not_say_its_time_loses_nothing() {
    let (fake, store) = store_with(&[FIRST, SECOND]).await;
    fake.hide_time();
    let refused = plan_prune(&store, &fake.location(), &keep_one()).await.unwrap_err();
    assert!(matches!(refused, PruneError::Store(StoreError::Other { code, .. }) if code == "NoDate"));
}

#[tokio::test]
async fn a_node_whose_clock_is_ahead_of_the_store_s_sweeps_no_running_backup() {
    let (fake, store) = store_with(&[]).await;
    let location = fake.location();
    fake.set_clock(SignedDuration::from_hours(-1));
    let marker = Marker {
        id: FIRST.to_owned(),
        started_at: Timestamp::UNIX_EPOCH,
        archives: vec!["base".to_owned()],
        run: "r".to_owned(),
        owner: None,
        deleting: false,
    };
    let key = format!("{}{MARKER_NAME}", location.backup_prefix(FIRST));
    store.put(&key, marker.encode().unwrap()).await.unwrap();
    let scope = SweepScope { own_id: SECOND, owner: None, silent_age: SILENT_AGE };
    assert_eq!(sweep_abandoned(&store, &location, &scope).await.unwrap(), [""; 0]);
    fake.set_clock(SignedDuration::from_mins(-44));
    assert_eq!(sweep_abandoned(&store, &location, &scope).await.unwrap(), [FIRST]);
}

#[tokio::test]
async fn a_backup_dated_a_year_ahead_is_not_the_newest() {
    const AHEAD: &str = "20271121T020000Z-00000001-2-1";
    let (fake, store) = store_with(&[FIRST, AHEAD, THIRD]).await;
    let newest = BackupLocation { cluster: fake.location(), backup_id: String::new() };
    assert_eq!(resolve(&store, &newest).await.unwrap().1.id, THIRD);
    let plan = plan_prune(&store, &fake.location(), &keep_one()).await.unwrap();
    let going: Vec<&str> = plan.backups.delete.iter().map(|verdict| verdict.id.as_str()).collect();
    assert_eq!(going, [FIRST, AHEAD]);
}

#[tokio::test]
async fn a_backup_that_lacks_an_object_or_was_left_by_a_restore_replaces_no_other() {
    let (fake, store) = store_with(&[FIRST, SECOND, THIRD]).await;
    let location = fake.location();
    let doomed = async || {
        let plan = plan_prune(&store, &location, &keep_one()).await.unwrap();
        plan.backups.delete.into_iter().map(|verdict| verdict.id).collect::<Vec<_>>()
    };
    assert_eq!(doomed().await, [FIRST, SECOND]);
    store.delete(&format!("{}base.tar.zst.0000", location.backup_prefix(THIRD))).await.unwrap();
    assert_eq!(doomed().await, [FIRST]);
    store.put(&location.wal_key("00000002.history"), "1\t1/9000000\trestored\n".into()).await.unwrap();
    assert!(doomed().await.is_empty());
}

#[tokio::test]
async fn a_damaged_note_of_the_mirror_keeps_all_wal_until_it_expires() {
    let (fake, store) = store_with(&[FIRST, SECOND]).await;
    let location = fake.location();
    fake.hold([location.wal_key("000000010000000100000005")]);
    store.put(&ObjectKind::Mirrored.key(&location), Bytes::from_static(b"{\"timeline\": 1, \"l")).await.unwrap();
    for (hours, deleted) in [(0, 0), (73, 1)] {
        fake.set_clock(SignedDuration::from_hours(hours));
        let plan = plan_prune(&store, &location, &keep_one()).await.unwrap();
        assert_eq!(
            apply_prune(&store, &location, &keep_one(), &plan).await.unwrap().wal,
            deleted,
            "after {hours} hours"
        );
    }
}
