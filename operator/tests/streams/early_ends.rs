//! After `pgherd restore --target-latest`, PostgreSQL opens only if its replay has reached the planned end.

use std::fs;

use pgherd_backup::wal::push;
use pgherd_test_kit::broken_wal::{Damage, find_offered_position};

use crate::{
    postgres::{Postgres, hand_over, program},
    recoveries::{MARKS, Site, mark},
};

const OPEN_SEGMENT: &str = "SELECT pg_walfile_name(pg_current_wal_insert_lsn())";

/// The backup has the row `a`, and the archive has `b`.
async fn create_source() -> (Site, Postgres) {
    let mut site = Site::new().await;
    let source = site.create();
    site.back_up(&source).await;
    mark(&source, "b");
    site.archive(&source).await;
    (site, source)
}

/// Runs the recovery, which must fail. Returns PostgreSQL's log.
pub(crate) fn fail_to_recover(site: &Site, name: &str) -> String {
    let data = site.dir.path().join(name);
    hand_over(&data);
    // PostgreSQL 19 can't be a hot standby in single-user mode.
    let output = program("postgres")
        .args(["--single", "-c", "hot_standby=off", "-D"])
        .arg(&data)
        .arg("postgres")
        .output()
        .unwrap();
    let log = String::from_utf8(output.stderr).unwrap();
    assert!(!output.status.success() && data.join("recovery.signal").exists(), "it has opened: {log}");
    log
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_record_keeps_the_server_closed_until_the_user_accepts_the_loss() {
    let (site, source) = create_source().await;
    mark(&source, "c");
    let (segment, begin) = (source.sql(OPEN_SEGMENT), source.sql("SELECT pg_current_wal_insert_lsn()"));
    mark(&source, "d");
    site.archive(&source).await;
    for row in ["e", "f"] {
        mark(&source, row);
        site.archive(&source).await;
    }
    Damage::Record(begin.parse().unwrap()).apply(&site.store, &site.location, &segment).await;

    let data = site.restore("latest", "", &["--target-latest"]).unwrap();
    fail_to_recover(&site, "latest");
    let log = fail_to_recover(&site, "latest");
    assert!(log.contains(&format!("in the segment {segment}")), "{log}");
    let position = find_offered_position(&log).to_string();
    assert_eq!(site.recover("offered", "", &["--target-lsn", &position]).await.sql(MARKS), "a b c");
    assert!(log.contains("delete pgherd-planned-end.json"), "{log}");
    fs::remove_file(data.join("pgherd-planned-end.json")).unwrap();
    let count_temporary = || fs::read_dir(data.join("base/pgsql_tmp")).unwrap().count();
    assert_eq!(count_temporary(), 1, "the segments behind the damage were fetched ahead");
    assert_eq!(site.start("latest").await.sql(MARKS), "a b c");
    assert_eq!(count_temporary(), 0, "PostgreSQL deletes them at its start");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_segment_that_is_damaged_or_deleted_after_the_plan_keeps_the_server_closed() {
    let (site, source) = create_source().await;
    mark(&source, "c");
    let segment = source.sql(OPEN_SEGMENT);
    site.archive(&source).await;
    site.restore("latest", "", &["--target-latest"]).unwrap();

    Damage::Object.apply(&site.store, &site.location, &segment).await;
    let position = find_offered_position(&fail_to_recover(&site, "latest"));
    assert_eq!(site.recover("offered", "", &["--target-lsn", &position.to_string()]).await.sql(MARKS), "a b");
    site.store.delete(&site.location.wal_key(&segment)).await.unwrap();
    assert_eq!(find_offered_position(&fail_to_recover(&site, "latest")), position);
    site.archive(&source).await;
    assert_eq!(site.start("latest").await.sql(MARKS), "a b c", "the segment is back");
}

#[tokio::test(flavor = "multi_thread")]
async fn ordinary_ends_open_and_wal_that_arrives_after_the_plan_is_replayed() {
    let (site, mut source) = create_source().await;
    let pg_wal = source.data.join("pg_wal");
    let archive = async |name: &str| push(&site.store, &site.location, &pg_wal.join(name), name).await.unwrap();
    site.restore("early", "", &["--target-latest"]).unwrap();
    mark(&source, "c");
    let first = source.sql(OPEN_SEGMENT);
    source.sql("SELECT pg_logical_emit_message(true, 'x', repeat('x', 1200000))");
    archive(&first).await;
    assert_eq!(site.start("early").await.sql(MARKS), "a b c");
    assert_eq!(site.recover("within-a-record", "", &["--target-latest"]).await.sql(MARKS), "a b c");

    mark(&source, "d");
    let unfinished = source.sql(OPEN_SEGMENT);
    source.stop("immediate");
    archive(&unfinished).await;
    assert_eq!(site.recover("crashed", "", &["--target-latest"]).await.sql(MARKS), "a b c d");
}
