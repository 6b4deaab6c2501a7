//! What must not keep a failover from happening: queries on a replica, and a primary that can't start on its volume.

use std::{fs, os::unix::fs::PermissionsExt};

use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use pgherd_agent::{archive::fetch::timeline_numbers::PLACEHOLDER, lease::store::MemoryRegister, postgres::stray};
use pgherd_core::agent_api::Phase;
use tokio::time::Instant;

use crate::support::{
    Cluster,
    takeover::{TIMEOUT, bring_up, first_register, seal_all, session, streams, wait_for, wait_write},
};

#[tokio::test(flavor = "multi_thread")]
async fn a_query_that_holds_the_replay_up_ends_when_a_failover_begins() {
    let mut cluster = Cluster::new(MemoryRegister::new(first_register()), 3);
    cluster.config.parameters.insert("max_standby_streaming_delay".to_owned(), "-1".to_owned());
    let mut all = bring_up(&cluster, 3).await;
    let (third, second, first) = (all.pop().unwrap(), all.pop().unwrap(), all.pop().unwrap());
    wait_write(&first, "CREATE TABLE public.t AS SELECT 1 AS n").await;
    let written = first.agent.server.sample_now().await.unwrap().received;
    wait_for(&second, "following", |status| streams(status) && status.replayed_lsn >= written).await;
    let reader = session(&second, "app").await;
    reader.execute("BEGIN; TABLE public.t").await.unwrap();
    wait_write(&first, "DROP TABLE public.t").await;
    let dropped = first.agent.server.sample_now().await.unwrap().received;
    wait_for(&second, "held up", |status| status.received_lsn >= dropped && status.replayed_lsn < dropped).await;
    first.terminate().await;
    seal_all(&cluster, &[&second, &third], 2).await;
    assert!(second.agent.server.sample_now().await.unwrap().replayed >= dropped);
    assert!(reader.execute("TABLE public.t").await.is_err(), "the reader's session went on");
    third.terminate().await;
    second.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_starts_after_a_promotion_that_broke_off() {
    let cluster = Cluster::new(MemoryRegister::new(first_register()), 2);
    let mut all = bring_up(&cluster, 2).await;
    let (second, first) = (all.pop().unwrap(), all.pop().unwrap());
    second.terminate().await;
    // It has held the next two numbers, and was killed before PostgreSQL took the one after them.
    for name in ["00000002.history", "00000003.history"] {
        fs::write(cluster.layout("c-1").pgdata.join("pg_wal").join(name), PLACEHOLDER).unwrap();
    }
    let second = cluster.start("c-1", "uid-1");
    wait_for(&second, "following", streams).await;
    second.terminate().await;
    first.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_starts_after_the_kubelet_made_its_data_writable_for_the_group() {
    let cluster = Cluster::new(MemoryRegister::new(first_register()), 1);
    bring_up(&cluster, 1).await.pop().unwrap().terminate().await;
    cluster.register.edit(|register| register.released = false);
    fs::set_permissions(cluster.layout("c-0").pgdata, fs::Permissions::from_mode(0o2770)).unwrap();
    let again = cluster.start("c-0", "uid-0");
    wait_for(&again, "primary again", |status| status.phase == Phase::Primary).await;
    again.terminate().await;
}

/// Ends a stopped postmaster's pause, also where the test fails.
struct Stopped(Pid);

impl Drop for Stopped {
    fn drop(&mut self) {
        let _ = kill(self.0, Signal::SIGCONT);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_receiver_that_is_still_connecting_is_not_taken_for_none() {
    let cluster = Cluster::new(MemoryRegister::new(first_register()), 2);
    let mut all = bring_up(&cluster, 2).await;
    let (second, first) = (all.pop().unwrap(), all.pop().unwrap());
    // The kernel accepts connections for the primary, and nobody answers on them.
    let stopped = Stopped(stray::postmaster(&first.agent.layout.pgdata).unwrap());
    kill(stopped.0, Signal::SIGSTOP).unwrap();
    let open = session(&second, "postgres").await;
    let receivers = "SELECT pid FROM pg_stat_activity WHERE backend_type = 'walreceiver'";
    let ended: i32 = open.query(receivers, &[]).await.unwrap()[0].get(0);
    kill(Pid::from_raw(ended), Signal::SIGTERM).unwrap();
    let end = Instant::now() + TIMEOUT;
    while open.query(receivers, &[]).await.unwrap().first().is_none_or(|row| row.get::<_, i32>(0) == ended) {
        assert!(Instant::now() < end, "no other receiver is started");
    }
    let sample = second.agent.server.sample_now().await.unwrap();
    assert!(sample.receiver.is_none() && !sample.between_tries, "{sample:?}");

    // Sealed it follows nobody, and no receiver is left that could still reach the old primary.
    seal_all(&cluster, &[&second], 2).await;
    assert!(open.query(receivers, &[]).await.unwrap().is_empty());
    drop(stopped);
    first.terminate().await;
    second.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_primary_whose_volume_takes_no_writes_lets_its_lease_run_out() {
    let cluster = Cluster::new(MemoryRegister::new(first_register()), 1);
    let first = bring_up(&cluster, 1).await.pop().unwrap();
    let probe = first.agent.layout.volume.join("pgherd.probe");
    first.terminate().await;
    cluster.register.edit(|register| register.released = false);
    fs::remove_file(&probe).unwrap();
    fs::create_dir(&probe).unwrap();
    let renewed = cluster.register.view();

    let again = cluster.start("c-0", "uid-0");
    wait_for(&again, "saying why", |status| status.message.contains("did not take a write")).await;
    assert_eq!(cluster.register.view().register, renewed.register, "the Lease was renewed");
    fs::remove_dir(&probe).unwrap();
    wait_for(&again, "primary again", |status| status.phase == Phase::Primary).await;
    again.terminate().await;
}
