//! The bucket stays bounded: retention makes room in a full one, and names what it must keep.

use std::process::Command;

use bytes::Bytes;
use jiff::Timestamp;
use pgherd::commands::prune::prune;
use pgherd_backup::{
    catalog::read_record,
    inventory_cache::{Archiver, InventoryCache},
    wal::segment_name,
};
use pgherd_controllers::job_api::prune::{
    config::{PolicyConfig, PruneJobConfig, ScheduleConfig},
    outcome::PruneSummary,
};
use pgherd_core::{
    backup::maker::Maker,
    postgres::{
        lsn::Lsn,
        timeline::{TimelineHistory, TimelineId},
    },
};

use crate::{
    commands::Desk,
    postgres::{Postgres, hand_over, run},
    retention::{archive, ids},
    server::BUCKET,
    wait_until,
};

const SEGMENT: u64 = 1 << 20;

async fn is_archived(desk: &Desk, name: &str) -> bool {
    desk.store.head(&desk.location.wal_key(name)).await.unwrap().is_some()
}

async fn measure_archive(desk: &Desk) -> u64 {
    desk.store.list(&format!("{}/wal/", desk.location.root())).await.unwrap().iter().map(|(_, size)| size).sum()
}

/// Archives every segment that the server has completed.
async fn archive_all(desk: &Desk) -> Lsn {
    let last = archive(&desk.server, &desk.store, &desk.location).await;
    let pg_wal = desk.server.data.join("pg_wal");
    for name in std::fs::read_dir(&pg_wal).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap()) {
        if name.len() == 24 && name < last {
            pgherd_backup::wal::push(&desk.store, &desk.location, &pg_wal.join(&name), &name).await.unwrap();
        }
    }
    Lsn((u64::from_str_radix(&last[16..], 16).unwrap() + 1) * SEGMENT)
}

/// One run of the Job with `keepLast: 1`.
async fn run_job(desk: &Desk, pinned: &[&String], schedule: ScheduleConfig) -> PruneSummary {
    let config = PruneJobConfig {
        location: desk.location.clone(),
        origin: None,
        policy: Some(PolicyConfig { keep_last: Some(1), keep_for_seconds: None }),
        pinned: pinned.iter().copied().cloned().collect(),
        doomed: vec![],
        damaged: vec![],
        known: vec![],
        schedule: Some(ScheduleConfig { name: "nightly".to_owned(), ..schedule }),
        ran_for: String::new(),
    };
    prune(&config, Timestamp::now()).await.unwrap()
}

fn nightly() -> Maker {
    Maker::Schedule { name: "nightly".to_owned() }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_manual_backup_that_keeps_all_wal_holds_the_archive_until_its_user_releases_it() {
    let mut desk = Desk::new().await;
    desk.server.sql("ALTER SYSTEM SET wal_keep_size = '64MB'");
    desk.server.sql("SELECT pg_reload_conf()");
    desk.server.sql("CREATE TABLE marks AS SELECT 'before' AS name");
    let (manual, _) = desk.back_up().await;
    desk.server.sql("INSERT INTO marks VALUES ('after')");
    let (extra, between) = desk.back_up().await;
    let (newest, _) = desk.back_up().await;
    let archived = archive_all(&desk).await;
    desk.store.put("pre/fix/shop/7441/owner.json", Bytes::from_static(b"{}")).await.unwrap();

    let makers = vec![(Maker::Operator, vec![extra.clone()]), (nightly(), vec![newest.clone()])];
    let keeps_all =
        ScheduleConfig { makers, is_heir: true, all_wal: vec![manual.clone()], ..ScheduleConfig::default() };
    let done = run_job(&desk, &[&manual], keeps_all).await;
    assert_eq!((done.deleted, done.other_systems), (vec![extra], vec!["7441".to_owned()]));
    assert!(is_archived(&desk, &between).await, "the manual backup can still be recovered to any time");
    let (held, before) = (done.held_wal.unwrap(), measure_archive(&desk).await);
    assert_eq!((&held.oldest, held.backups), (&manual, 1));
    let planned = desk.run(&["prune", "--keep-last=1", "--pin", &manual]);
    assert_eq!(
        (&planned.result()["heldWal"]["bytes"], &planned.result()["deleteWal"]),
        (&held.bytes.into(), &0.into())
    );
    let planned = desk.run(&["prune", "--keep-last=1", "--pin-own-wal", &manual]);

    let done =
        run_job(&desk, &[&manual], ScheduleConfig { own_wal_only: vec![manual.clone()], ..ScheduleConfig::default() })
            .await;
    assert_eq!((done.held_wal, ids(&desk.store, &desk.location).await), (None, vec![manual.clone(), newest]));
    assert_eq!(
        (before - measure_archive(&desk).await, &planned.result()["bytes"]),
        (done.bytes_freed, &done.bytes_freed.into())
    );
    assert!(!is_archived(&desk, &between).await && done.bytes_freed <= held.bytes);
    let record = read_record(&desk.store, &desk.location, &manual).await.unwrap().unwrap();
    assert!(is_archived(&desk, &segment_name(TimelineId(1), record.start_lsn, SEGMENT)).await, "its own WAL stays");

    let archiver = Archiver { history: &TimelineHistory::root(TimelineId(1)), archived, segment_bytes: SEGMENT };
    let window = InventoryCache::default().judge(&desk.store, &desk.location, archiver).await.unwrap().window.unwrap();
    assert_eq!((window.backups, window.gap_count), (1, 0), "the status reports no gap");
    // PostgreSQL's user runs the program as restore_command, and may not get to where it was built.
    let program = desk.dir.path().join("pgherd");
    run(Command::new("cp").arg(env!("CARGO_BIN_EXE_pgherd")).arg(&program));
    hand_over(desk.minio.config.credentials_dir.as_ref());
    let arguments =
        ["restore", "--location=location.json", "--target=restored", "--target-immediate", "--backup-id", &manual];
    run(Command::new(program).args(arguments).current_dir(&desk.dir));
    let restored = Postgres::on(desk.dir.path(), "restored");
    wait_until("recovery ends", async || restored.sql("SELECT pg_is_in_recovery()") == "f").await;
    assert_eq!(restored.sql("SELECT name FROM marks"), "before");
}

#[tokio::test(flavor = "multi_thread")]
async fn retention_makes_room_in_a_bucket_that_is_over_its_quota() {
    let mut desk = Desk::new().await;
    let [(old, old_wal), (new, new_wal)] = [desk.back_up().await, desk.back_up().await];
    run(desk.minio.mc().args(["quota", "set", &format!("store/{BUCKET}"), "--size", "1B"]));
    let write = async || desk.store.put("probe", Bytes::from_static(b"{}")).await;
    wait_until("writes are refused", async || write().await.is_err_and(|error| error.is_full())).await;

    assert_eq!(desk.run(&["prune", "--keep-last=1", "--apply"]).result()["deleted"][0], old);
    assert_eq!(ids(&desk.store, &desk.location).await, [new]);
    assert_eq!(desk.store.list(&desk.location.backup_prefix(&old)).await.unwrap(), []);
    assert!(!is_archived(&desk, &old_wal).await && is_archived(&desk, &new_wal).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_next_run_finishes_a_deletion_that_was_interrupted() {
    let mut desk = Desk::new().await;
    let [(old, old_wal), _] = [desk.back_up().await, desk.back_up().await];
    let folder = desk.location.backup_prefix(&old);
    let marker = serde_json::json!({"id": old, "startedAt": Timestamp::now(), "archives": ["base"], "deleting": true});
    desk.store.put(&format!("{folder}inprogress.json"), marker.to_string().into()).await.unwrap();
    desk.store.delete(&format!("{folder}backup.json")).await.unwrap();

    desk.run(&["prune", "--keep-last=1", "--apply"]).result();
    assert_eq!(desk.store.list(&folder).await.unwrap(), []);
    assert!(!is_archived(&desk, &old_wal).await, "its remains hold no WAL");
}
