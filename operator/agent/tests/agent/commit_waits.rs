//! What holds commits up when the last voter is lost: the time until it counts as late, and then PostgreSQL's checkpointer.

use std::time::Duration;

use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use pgherd_agent::{lease::store::MemoryRegister, postgres::sql::Session};
use pgherd_core::cluster::register::VoterSet;
use pgherd_test_kit::TIMEOUT;
use tokio::time::Instant;

use crate::support::{
    Cluster, Instance,
    takeover::{bring_up, first_register, wait_for, wait_write, wake},
};

/// A process of PostgreSQL that is stopped until this is dropped.
struct Frozen(Pid);

impl Frozen {
    async fn new(instance: &Instance, backend_type: &str) -> Self {
        let query = format!("SELECT pid FROM pg_stat_activity WHERE backend_type = '{backend_type}'");
        let pid = Pid::from_raw(instance.psql("postgres", &query).await.parse().unwrap());
        kill(pid, Signal::SIGSTOP).unwrap();
        Self(pid)
    }
}

impl Drop for Frozen {
    fn drop(&mut self) {
        kill(self.0, Signal::SIGCONT).unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_frozen_receiver_is_reported_as_late_and_then_the_wait_for_a_busy_checkpointer() {
    let cluster = Cluster::new(MemoryRegister::new(first_register()), 2);
    let [primary, replica]: [Instance; 2] = bring_up(&cluster, 2).await.try_into().ok().unwrap();
    wait_write(&primary, "CREATE TABLE public.t (id int)").await;
    let layout = &primary.agent.layout;
    let writer = Session::connect(&layout.socket_dir, layout.postgres_port, "app", TIMEOUT).await.unwrap();
    let checkpointer = Frozen::new(&primary, "checkpointer").await;
    let receiver = Frozen::new(&replica, "walreceiver").await;

    let began = Instant::now();
    let commit = tokio::spawn(async move { writer.execute("INSERT INTO public.t VALUES (1)").await });
    let status = wait_for(&primary, "late", |status| !status.health.late_replicas.is_empty()).await;
    println!("the replica was late after {:?}", began.elapsed());
    assert!(began.elapsed() > Duration::from_secs(2) && !status.health.commits_await_checkpointer);

    cluster.register.edit(|register| register.pending = Some(VoterSet::default()));
    wake(&[&primary]).await;
    wait_for(&primary, "awaiting the checkpointer", |status| status.health.commits_await_checkpointer).await;
    assert!(!commit.is_finished());
    drop(checkpointer);
    commit.await.unwrap().unwrap();
    wait_for(&primary, "committing", |status| !status.health.commits_await_checkpointer).await;
    drop(receiver);
    primary.terminate().await;
    replica.terminate().await;
}
