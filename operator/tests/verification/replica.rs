//! The backup of a replica: it waits for earlier commits, estimates its size, and passes a test restore.

use std::time::Duration;

use pgherd::commands::backup::catch_up::{CatchUpError, await_replay};
use pgherd_backup::{
    create::{BackupOptions, BackupProgress, run_backup},
    wal::segment_name,
};
use pgherd_core::backup::record::BackupLocation;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::{
    archive,
    postgres::{Postgres, run, workspace},
    restore::try_it,
    server::Server,
};

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_is_read_once_it_has_every_earlier_commit() {
    let dir = workspace();
    let (primary, minio) = (Postgres::create(dir.path(), "primary", 1), Server::start_plain(dir.path()).await);
    let store = minio.store().await;
    run(primary.client("pg_basebackup").args(["-RNC", "-Sreplica", "-cfast", "-D"]).arg(dir.path().join("replica")));
    let replica = Postgres::on(dir.path(), "replica");
    let wait = async |seconds| await_replay(&primary.connect(), &replica.connect(), Duration::from_secs(seconds)).await;

    replica.sql("SELECT pg_wal_replay_pause()");
    primary.sql("CREATE TABLE late WITH (autovacuum_enabled = off) AS SELECT generate_series(1, 200000) AS id");
    let behind = wait(1).await;
    assert!(matches!(behind, Err(CatchUpError::Behind { .. })), "{behind:?}");
    // A quiet database ends with a full segment, as after archive_timeout.
    primary.sql("SELECT pg_switch_wal()");
    replica.sql("SELECT pg_wal_replay_resume()");
    wait(60).await.unwrap();

    let (sender, progress) = watch::channel(BackupProgress::default());
    let options = BackupOptions::new(replica.connect(), minio.location());
    let made = run_backup(options, sender, CancellationToken::new()).await.unwrap();
    let (estimate, read) = (progress.borrow().bytes_total.unwrap(), made.record.tar_bytes);
    assert!(estimate.abs_diff(read) < read / 10, "{estimate} bytes were estimated, {read} read");
    // The archive begins behind the backup's start, as under a new prefix.
    let archived = archive(&primary, &store, &made.location).await;
    let first = segment_name(made.record.timeline, made.record.start_lsn, made.record.wal_segment_bytes);
    assert!(archived.contains(&first));
    store.delete(&made.location.wal_key(&first)).await.unwrap();
    let location = BackupLocation { cluster: made.location, backup_id: made.record.id };
    try_it(&store, &location, &["SELECT count(*) = 200000 FROM late"]).await.unwrap();
}
