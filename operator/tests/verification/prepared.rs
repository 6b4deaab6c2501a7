//! A backup can contain a prepared transaction. Nobody ends that one in a test restore, so its locks would block the checks for ever.

use std::time::Duration;

use tokio::time::timeout;

use crate::{
    postgres::{Postgres, workspace},
    restore::try_it,
    server::Server,
    take,
};

/// A deadline that only a hang misses.
const TIMEOUT: Duration = Duration::from_secs(180);

#[tokio::test(flavor = "multi_thread")]
async fn the_lock_of_a_prepared_transaction_does_not_block_a_test_restore() {
    let dir = workspace();
    let (mut server, minio) = (Postgres::create(dir.path(), "primary", 1), Server::start_plain(dir.path()).await);
    server.sql("ALTER SYSTEM SET max_prepared_transactions = 1");
    server.stop("fast");
    server.start("");
    server.sql("CREATE TABLE orders AS SELECT 1 AS id");
    server.sql("BEGIN; TRUNCATE orders; PREPARE TRANSACTION 'it''s open'");
    let store = minio.store().await;
    let (backup, _) = take(&server, &store, minio.location()).await;
    let verified = timeout(TIMEOUT, try_it(&store, &backup, &["SELECT count(*) = 1 FROM public.orders"])).await;
    verified.expect("the checks wait for the lock").unwrap();
}
