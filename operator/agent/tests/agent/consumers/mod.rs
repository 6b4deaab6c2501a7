//! Logical consumers and backups: they read WAL as replicas do, but no stop and no failover may depend on them.

mod copies;
mod reader;
mod stops;
mod timeouts;

use pgherd_agent::lease::store::MemoryRegister;
use pgherd_core::cluster::register::Handover;
use pgherd_test_kit::wait_until;

use crate::support::{
    Cluster, Instance,
    takeover::{TIMEOUT, first_register, session, wait_released, wake},
};

const PUBLISH: &str = "CREATE TABLE public.t (filler text); CREATE PUBLICATION changes FOR TABLE public.t";
/// A message of pgoutput that begins with `I` is an inserted row.
const UNCONFIRMED_ROWS: &str = "SELECT count(*) FROM pg_logical_slot_peek_binary_changes('feed', NULL, NULL, \
    'proto_version', '1', 'publication_names', 'changes') WHERE get_byte(data, 0) = ascii('I')";

/// A cluster for logical replication. It never cuts a stop short, so a stop that waits for a reader does not end.
fn build_cluster(instances: u32) -> Cluster {
    let mut cluster = Cluster::new(MemoryRegister::new(first_register()), instances);
    cluster.register.edit(|register| register.quorum.acks = instances.min(2) - 1);
    cluster.config.parameters.insert("wal_level".to_owned(), "logical".to_owned());
    (cluster.timeouts.stop, cluster.timeouts.pod_end) = (TIMEOUT * 2, TIMEOUT * 2);
    cluster
}

/// Creates the table `t`, its publication, and the slot `feed`, which is no failover slot.
async fn publish(primary: &Instance) {
    let open = session(primary, "app").await;
    open.execute(PUBLISH).await.unwrap();
    open.execute_within("SELECT pg_create_logical_replication_slot('feed', 'pgoutput')", TIMEOUT).await.unwrap();
}

/// Each row has a kilobyte.
async fn insert(primary: &Instance, rows: i64) {
    let statement = format!("INSERT INTO public.t SELECT repeat('x', 1000) FROM generate_series(1, {rows})");
    session(primary, "app").await.execute_within(&statement, TIMEOUT).await.unwrap();
}

/// How many rows a consumer of `feed` would get if it connected now.
async fn count_unconfirmed(primary: &Instance) -> i64 {
    session(primary, "app").await.query(UNCONFIRMED_ROWS, &[]).await.unwrap()[0].get(0)
}

async fn ask_to_stop(cluster: &Cluster, primary: &Instance) {
    let handover = Handover { target: None, reason: "switchover requested".into(), demotion: None };
    cluster.register.edit(|register| register.handover = Some(handover));
    wake(&[primary]).await;
}

async fn wait_clean_stop(cluster: &Cluster) {
    wait_released(cluster).await;
    assert!(cluster.register.view().register.shutdown_lsn.is_some(), "the stop was not clean");
}

async fn wait_true(instance: &Instance, question: &str) {
    let open = session(instance, "postgres").await;
    wait_until(question, async || open.query(question, &[]).await.unwrap()[0].get(0)).await;
}
