//! The slots of a backup and of a new replica keep only the WAL that is still needed.

use pgherd_backup::restore::{RestoreProgress, clone::clone_for_slot};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::{
    commands::Desk,
    postgres::{Postgres, verify, workspace},
};

/// Leaves far more WAL since the last checkpoint than a slot may keep.
fn exceed_slot_limit(server: &Postgres) {
    server.sql("ALTER SYSTEM SET max_slot_wal_keep_size = '8MB'");
    server.sql("ALTER SYSTEM SET max_wal_size = '1GB'");
    server.sql("SELECT pg_reload_conf()");
    server.sql("CHECKPOINT");
    server.sql("SELECT count(pg_logical_emit_message(false, 'x', repeat('x', 1 << 20))) FROM generate_series(1, 24)");
    server.sql("SELECT pg_switch_wal()");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_survives_its_own_checkpoint_under_a_small_limit_for_slots() {
    let mut desk = Desk::new().await;
    desk.back_up().await;
    let (host, port) = (desk.server.sockets.to_str().unwrap(), desk.server.port.to_string());
    exceed_slot_limit(&desk.server);
    let made = desk.run(&["backup", "--host", host, "--port", &port]);
    assert_eq!(desk.run(&["verify"]).result()["id"], made.result()["id"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_slot_of_a_new_replica_moves_to_the_end_of_its_copy_even_if_the_checkpoint_has_invalidated_it() {
    let dir = workspace();
    let (server, target) = (Postgres::create(dir.path(), "primary", 1), dir.path().join("copy"));
    server.sql("SELECT pg_create_physical_replication_slot('replica', true)");
    exceed_slot_limit(&server);
    let progress = watch::Sender::new(RestoreProgress::default());
    let copy = clone_for_slot(server.connect(), Some("replica"), &target, progress, CancellationToken::new());
    let stop = copy.await.unwrap().stop_lsn;
    verify(&target);
    let kept_from = server.sql("SELECT restart_lsn - '0/0' FROM pg_replication_slots WHERE slot_name = 'replica'");
    assert_eq!(kept_from, (stop.0 >> 20 << 20).to_string());
}
