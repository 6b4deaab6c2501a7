//! A test restore reads the WAL from its backup to the end of the archive.

use pgherd::commands::verification::failure::describe_failure;
use pgherd_test_kit::broken_wal::Damage;

use crate::{
    archive,
    postgres::{Postgres, workspace},
    restore::try_it,
    server::Server,
    take,
};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_gap_after_the_backup_is_named_and_does_not_fail_the_test_restore() {
    let dir = workspace();
    let (server, minio) = (Postgres::create(dir.path(), "primary", 1), Server::start_plain(dir.path()).await);
    let store = minio.store().await;
    let (backup, _) = take(&server, &store, minio.location()).await;
    archive(&server, &store, &backup.cluster).await;
    let lost = archive(&server, &store, &backup.cluster).await.pop().unwrap();
    archive(&server, &store, &backup.cluster).await;
    store.delete(&backup.cluster.wal_key(&lost)).await.unwrap();

    assert_eq!(try_it(&store, &backup, &[]).await.unwrap().later_gap, Some(lost));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_break_after_the_backup_fails_the_test_restore_and_is_noted_until_it_is_repaired() {
    let dir = workspace();
    let (server, minio) = (Postgres::create(dir.path(), "primary", 1), Server::start_plain(dir.path()).await);
    let store = minio.store().await;
    let (backup, _) = take(&server, &store, minio.location()).await;
    let location = &backup.cluster;
    server.sql("CREATE TABLE later AS SELECT generate_series(1, 50000)");
    let begin = server.sql("SELECT pg_current_wal_insert_lsn()");
    let segment = server.sql(&format!("SELECT pg_walfile_name('{begin}')"));
    archive(&server, &store, location).await;
    archive(&server, &store, location).await;
    let (key, notes) = (location.wal_key(&segment), format!("{}/notes/", location.root()));
    let whole = store.get(&key).await.unwrap().unwrap();

    Damage::Record(begin.parse().unwrap()).apply(&store, location, &segment).await;
    let failure = describe_failure(&try_it(&store, &backup, &[]).await.unwrap_err());
    assert!(failure.reason == "WalDamaged" && failure.error.contains(&segment) && !failure.unusable, "{failure:?}");
    assert_eq!(store.list(&notes).await.unwrap().len(), 1);

    store.put(&key, whole).await.unwrap();
    try_it(&store, &backup, &["SELECT to_regclass('later') IS NULL"]).await.unwrap();
    assert_eq!(store.list(&notes).await.unwrap(), []);
}
