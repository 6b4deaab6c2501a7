//! Verification by restore and the Job of retention, against a real PostgreSQL and a real MinIO: a good backup passes, and
//! whatever is wrong with one is found and named.
//!
//! The programs are found as for the tests in `streams`. For root, `e2e/kit/runner.sh` runs these tests as the user `postgres`.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, reason = "tests")]

mod dumped_databases;
mod dumps;
mod later_wal;
mod list;
mod prepared;
mod prune;
mod replica;
mod restore;
mod store;

use std::fs;

use pgherd_backup::{
    create::{BackupOptions, BackupProgress, run_backup},
    store::ObjectStore,
    wal::push,
};
use pgherd_core::backup::record::{BackupLocation, ClusterLocation};
use pgherd_test_kit::{postgres, server, wait_until};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use self::postgres::Postgres;

/// Takes a backup, and archives the WAL up to its end and a little more, as the agent does. Returns the backup and the
/// names of the archived segments.
async fn take(server: &Postgres, store: &ObjectStore, location: ClusterLocation) -> (BackupLocation, Vec<String>) {
    let (sender, _receiver) = watch::channel(BackupProgress::default());
    let options = BackupOptions::new(server.connect(), location);
    let outcome = run_backup(options, sender, CancellationToken::new()).await.unwrap();
    let archived = archive(server, store, &outcome.location).await;
    (BackupLocation { cluster: outcome.location, backup_id: outcome.record.id }, archived)
}

/// Ends the present segment and archives what there is.
async fn archive(server: &Postgres, store: &ObjectStore, location: &ClusterLocation) -> Vec<String> {
    server.sql("SELECT pg_logical_emit_message(false, 'x', 'y')");
    let last = server.sql("SELECT pg_walfile_name(pg_switch_wal())");
    push_upto(server, store, location, &last).await
}

async fn push_upto(server: &Postgres, store: &ObjectStore, location: &ClusterLocation, last: &str) -> Vec<String> {
    let mut names: Vec<String> = fs::read_dir(server.data.join("pg_wal"))
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .filter(|name| name.len() == 24 && **name <= *last)
        .collect();
    names.sort();
    for name in &names {
        push(store, location, &server.data.join("pg_wal").join(name), name).await.unwrap();
    }
    names
}
