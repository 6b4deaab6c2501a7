//! Verification by restore.

use std::net::TcpListener;

use pgherd::commands::verification::{
    Amcheck, Trial, Verified, VerifyError, failure::describe_failure, job::summarize, verify_by_restore,
};
use pgherd_agent::postgres::binaries::Binaries;
use pgherd_backup::{
    catalog::read_record,
    create::{BackupOptions, BackupProgress, run_backup},
    store::ObjectStore,
    wal::segment_name,
};
use pgherd_core::backup::record::{BackupLocation, ClusterLocation};
use pgherd_test_kit::free_port;
use tempfile::TempDir;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::{
    postgres::{Postgres, run, workspace},
    push_upto,
    server::Server,
    take,
};

pub(crate) async fn try_it(
    store: &ObjectStore,
    location: &BackupLocation,
    statements: &[&str],
) -> Result<Verified, VerifyError> {
    let dir: TempDir = workspace();
    let trial = Trial {
        location: location.clone(),
        data: dir.path().join("data"),
        sockets: dir.path().join("s"),
        binaries: Binaries::observe().unwrap(),
        // It has a background worker, as pg_cron has.
        preload: Some("pg_prewarm".to_owned()),
        database: None,
        statements: statements.iter().map(|statement| (*statement).to_owned()).collect(),
        parallelism: None,
    };
    let verified = verify_by_restore(store, &trial, CancellationToken::new()).await?;
    let log = std::fs::read_to_string(trial.data.join("pgherd-verification.log")).unwrap();
    assert!(log.contains("too many background workers"), "the library's worker was let in: {log}");
    Ok(verified)
}

async fn fails(store: &ObjectStore, location: &BackupLocation, statements: &[&str]) -> (String, String, bool) {
    let error = try_it(store, location, statements).await.unwrap_err();
    let failure = describe_failure(&error);
    assert!(failure.blames_backup, "{failure:?}");
    (failure.reason, failure.error, failure.unusable)
}

fn flip(bytes: &[u8], at: usize) -> bytes::Bytes {
    let mut changed = bytes.to_vec();
    changed[at] ^= 1;
    changed.into()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_good_backup_passes_and_whatever_is_wrong_is_named() {
    let dir = workspace();
    let (server, minio) = (Postgres::create(dir.path(), "primary", 1), Server::start_plain(dir.path()).await);
    server.sql("CREATE DATABASE app");
    server.fill(2);
    // pg_amcheck must still be able to create its extension there.
    server.sql("ALTER DATABASE app SET default_transaction_read_only = on");
    let store = minio.store().await;
    let (location, _) = take(&server, &store, minio.location()).await;
    let record = read_record(&store, &location.cluster, &location.backup_id).await.unwrap().unwrap();
    let good = ["select count(*) = 0 from pg_class where relname = 'x'", "select current_database() = 'app'"];

    let before = store.list("").await.unwrap();
    let verified = try_it(&store, &location, &good).await.unwrap();
    assert_eq!(store.list("").await.unwrap(), before, "it archives nothing and leaves nothing");
    assert_eq!(verified.amcheck, Amcheck::Passed);
    assert!(verified.replayed >= record.stop_lsn && verified.files > 500, "{verified:?}");
    assert_eq!(summarize(&verified, good.len()).statements, 2);

    // The statements.
    for (statement, problem) in [
        ("select 1 = 2", "returned false"),
        ("select null::boolean", "returned NULL"),
        ("select 1", "neither true nor false"),
        ("select true where false", "returned 0 rows"),
        ("select true, true", "returned 2 columns"),
        ("select true; select true", "returned 2 rows"),
        ("select * from nowhere", "does not exist"),
        ("select pg_read_file('/etc/passwd') <> ''", "permission denied"),
        ("create table t (id int)", "read-only"),
    ] {
        let (reason, error, _) = fails(&store, &location, &[good[0], statement]).await;
        assert!(
            reason == "StatementFailed" && error.contains(statement) && error.contains(problem),
            "{reason}: {error}"
        );
    }

    // WAL that is damaged, then missing.
    let segment = segment_name(record.timeline, record.start_lsn, record.wal_segment_bytes);
    let key = location.cluster.wal_key(&segment);
    let whole = store.get(&key).await.unwrap().unwrap();
    store.put(&key, flip(&whole, whole.len() / 2)).await.unwrap();
    let (reason, error, _) = fails(&store, &location, &[]).await;
    assert!(reason == "WalDamaged" && error.contains(&segment), "{reason}: {error}");
    store.delete(&key).await.unwrap();
    let (reason, error, unusable) = fails(&store, &location, &[]).await;
    assert!(reason == "WalMissing" && error.contains(&segment) && !unusable, "{reason}: {error}");
    // A segment that is whole by all that pgherd knows of it, with a record that is not.
    let mut records = zstd::decode_all(&whole[..]).unwrap();
    let middle = record.start_lsn.0.midpoint(record.stop_lsn.0) % record.wal_segment_bytes;
    records[usize::try_from(middle).unwrap()] ^= 1;
    store.put(&key, zstd::bulk::compress(&records, 1).unwrap().into()).await.unwrap();
    let (reason, error, unusable) = fails(&store, &location, &[]).await;
    assert!(reason == "VerifyBackupFailed" && error.contains("WAL parsing failed") && !unusable, "{reason}: {error}");
    store.put(&key, whole).await.unwrap();

    // A flipped bit in the data, then an object that is gone.
    let key = format!("{}base.tar.zst.0000", location.cluster.backup_prefix(&location.backup_id));
    let whole = store.get(&key).await.unwrap().unwrap();
    store.put(&key, flip(&whole, whole.len() / 2)).await.unwrap();
    let (reason, error, unusable) = fails(&store, &location, &[]).await;
    assert!(reason == "Damaged" && error.contains(&key) && unusable, "{reason}: {error}");
    store.delete(&key).await.unwrap();
    let (reason, error, _) = fails(&store, &location, &[]).await;
    assert!(reason == "Damaged" && error.contains(&key), "{reason}: {error}");
    store.put(&key, whole).await.unwrap();
    try_it(&store, &location, &good).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broken_index_is_found_by_pg_amcheck() {
    let dir = workspace();
    let (mut server, minio) = (Postgres::create(dir.path(), "primary", 1), Server::start_plain(dir.path()).await);
    server.sql("CREATE TABLE goods AS SELECT generate_series(1, 1000) AS id; CREATE INDEX broken ON goods (id)");
    let path = server.sql("SELECT pg_relation_filepath('broken')");
    server.stop("fast");
    // As a bug of the server or of its memory would, with a checksum that fits: the first leaf page gets no items.
    let file = server.data.join(path);
    let mut pages = std::fs::read(&file).unwrap();
    let page: &mut [u8] = &mut pages[8192..16384];
    // Two items of the leaf change places: their line pointers are four bytes each from byte 24 on.
    for at in 0..4 {
        page.swap(24 + 4 * 10 + at, 24 + 4 * 20 + at);
    }
    std::fs::write(&file, &pages).unwrap();
    run(crate::postgres::program("pg_checksums").arg("--disable").arg("-D").arg(&server.data));
    server.start("");
    let store = minio.store().await;
    let (location, _) = take(&server, &store, minio.location()).await;
    let (reason, error, _) = fails(&store, &location, &[]).await;
    assert!(reason == "AmcheckFailed" && error.contains("broken"), "{reason}: {error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_index_of_another_sort_order_is_neither_taken_for_damage_nor_used() {
    let dir = workspace();
    let (server, minio) = (Postgres::create(dir.path(), "primary", 1), Server::start_plain(dir.path()).await);
    server.sql("CREATE DATABASE app TEMPLATE template0 ENCODING 'UTF8'");
    // The index is built in byte order, and is then declared to have another one.
    let fill = "CREATE TABLE goods AS SELECT chr(n) COLLATE \"C\" AS name FROM generate_series(65, 122) n; CREATE INDEX by_name ON goods (name); \
        CREATE COLLATION other (provider = icu, locale = 'und', version = '0.1'); \
        UPDATE pg_attribute SET attcollation = 'other'::regcollation WHERE attrelid IN ('goods'::regclass, 'by_name'::regclass) AND attnum = 1; \
        UPDATE pg_index SET indcollation = 'other'::regcollation::oid::text::oidvector WHERE indrelid = 'goods'::regclass; \
        ALTER DATABASE app SET enable_seqscan = off";
    sql_in_app(&server, fill);
    let finds_all =
        "SELECT bool_and((SELECT count(*) FROM public.goods WHERE name = chr(n)) = 1) FROM generate_series(65, 122) n";
    assert_eq!(sql_in_app(&server, finds_all), "f");
    let store = minio.store().await;
    let (location, _) = take(&server, &store, minio.location()).await;
    assert_eq!(try_it(&store, &location, &[finds_all]).await.unwrap().amcheck, Amcheck::Passed);
}

/// A backup of a server that has no database postgres any more, with its WAL.
async fn take_without_postgres(server: &Postgres, store: &ObjectStore, location: ClusterLocation) -> BackupLocation {
    let (sender, _receiver) = watch::channel(BackupProgress::default());
    let options = BackupOptions::new(server.connect(), location);
    let outcome = run_backup(options, sender, CancellationToken::new()).await.unwrap();
    let last = sql_in_app(server, "SELECT pg_walfile_name(pg_switch_wal())");
    push_upto(server, store, &outcome.location, &last).await;
    BackupLocation { cluster: outcome.location, backup_id: outcome.record.id }
}

fn sql_in_app(server: &Postgres, sql: &str) -> String {
    let output = run(server.client("psql").env("PGDATABASE", "app").args(["-XAtc", sql]));
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_verification_takes_nothing_from_a_publisher_and_needs_neither_small_segments_nor_a_database_postgres() {
    let dir = workspace();
    let (mut server, minio) = (Postgres::create(dir.path(), "primary", 64), Server::start_plain(dir.path()).await);
    let (store, port) = (minio.store().await, free_port());
    server.sql("CREATE DATABASE app");
    let subscribe = "CREATE SUBSCRIPTION s CONNECTION 'host=127.0.0.1 port=";
    sql_in_app(&server, &format!("{subscribe}{port}' PUBLICATION p WITH (connect = false)"));
    sql_in_app(&server, "ALTER SUBSCRIPTION s ENABLE");
    sql_in_app(&server, "DROP DATABASE postgres");
    let good = take_without_postgres(&server, &store, minio.location()).await;
    sql_in_app(&server, "ALTER DATABASE template1 ALLOW_CONNECTIONS false");
    let closed = take_without_postgres(&server, &store, minio.location()).await;
    server.stop("fast");

    let publisher = TcpListener::bind(("127.0.0.1", port)).unwrap();
    publisher.set_nonblocking(true).unwrap();
    try_it(&store, &good, &["SELECT count(*) = 1 FROM pg_stat_subscription WHERE pid IS NULL"]).await.unwrap();
    assert!(publisher.accept().is_err(), "a worker of the copy asked the source's publisher");
    let failure = describe_failure(&try_it(&store, &closed, &[]).await.unwrap_err());
    assert!(!failure.blames_backup && failure.error.contains("database \"postgres\" does not exist"), "{failure:?}");
}
