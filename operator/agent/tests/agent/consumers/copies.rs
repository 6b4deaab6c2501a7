//! Failover slots over planned changes of the primary. These tests need PostgreSQL 17.

use pgherd_core::{agent_api::SlotState, cluster::register::Term};
use pgherd_test_kit::again;

use super::{PUBLISH, ask_to_stop, build_cluster, count_unconfirmed, insert, wait_clean_stop, wait_true};
use crate::support::{
    Cluster, Instance,
    rough::{SAVEPOINTS, begin_batch},
    takeover::{TIMEOUT, bring_up, claim, seal_all, session, streams, wait_for},
};

const HAS_USABLE_COPY: &str = "SELECT count(*) = 1 FROM pg_replication_slots WHERE synced AND NOT temporary";

/// `e2e/with/postgres-17.sh` names the programs, and the agent finds them by the path.
fn ran_with_postgres_17() -> bool {
    if again::is_second_run() {
        return false;
    }
    let programs = std::env::var("PGHERD_PG_BIN").expect("run this test with e2e/with/postgres-17.sh");
    again::run_with(&[("PATH", format!("{programs}:{}", std::env::var("PATH").unwrap()))]);
    true
}

/// Creates `feed` as a failover slot, and moves it on until the replica has a usable copy.
async fn publish_with_copy(primary: &Instance, replica: &Instance) {
    let (open, on_replica) = (session(primary, "app").await, session(replica, "postgres").await);
    open.execute(PUBLISH).await.unwrap();
    let create = "SELECT pg_create_logical_replication_slot('feed', 'pgoutput', failover => true)";
    open.execute_within(create, TIMEOUT).await.unwrap();
    let copied = async {
        while !on_replica.query(HAS_USABLE_COPY, &[]).await.unwrap()[0].get::<_, bool>(0) {
            open.execute("SELECT pg_log_standby_snapshot(), pg_logical_emit_message(true, 'test', '')").await.unwrap();
            open.execute("SELECT pg_replication_slot_advance('feed', pg_current_wal_lsn())").await.unwrap();
            // A reload wakes the process that copies slots.
            replica.agent.server.postgres.reload().await;
            tokio::time::sleep(std::time::Duration::from_millis(200)).await;
        }
    };
    tokio::time::timeout(TIMEOUT, copied).await.expect("the replica got no usable copy");
}

async fn switch_over(cluster: &Cluster, from: &Instance, to: &Instance, term: u64) {
    ask_to_stop(cluster, from).await;
    wait_clean_stop(cluster).await;
    seal_all(cluster, &[to], term).await;
    claim(cluster, to, &[from], term, 1).await;
    wait_for(to, "the primary", |status| status.admits_clients).await;
    wait_for(from, "following", |status| streams(status) && status.term == Term(term)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failover_slot_survives_two_switchovers_while_its_consumer_is_away() {
    if ran_with_postgres_17() {
        return;
    }
    let cluster = build_cluster(2);
    let all = bring_up(&cluster, 2).await;
    publish_with_copy(&all[0], &all[1]).await;
    insert(&all[0], 10).await;
    switch_over(&cluster, &all[0], &all[1], 2).await;
    insert(&all[1], 10).await;
    wait_true(&all[0], HAS_USABLE_COPY).await;
    switch_over(&cluster, &all[1], &all[0], 3).await;
    assert_eq!(count_unconfirmed(&all[0]).await, 20);
    for instance in all {
        instance.terminate().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_that_admits_no_session_after_a_restart_still_reports_its_copy() {
    if ran_with_postgres_17() {
        return;
    }
    let cluster = build_cluster(2);
    let mut all = bring_up(&cluster, 2).await;
    let (replica, primary) = (all.pop().unwrap(), all.pop().unwrap());
    publish_with_copy(&primary, &replica).await;
    let _batch = begin_batch(&primary, &[&replica], SAVEPOINTS).await;
    replica.terminate().await;
    let replica = cluster.start("c-1", "c-1-again");
    let status =
        wait_for(&replica, "streaming without sessions", |it| streams(it) && it.health.lockout.is_some()).await;
    assert_eq!(status.health.slots, Some([("feed".to_owned(), SlotState::UsableCopy)].into()));
    replica.terminate().await;
    primary.terminate().await;
}
