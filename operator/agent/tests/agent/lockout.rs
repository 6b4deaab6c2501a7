//! A standby that has replayed its WAL and admits no session is sealed, is promoted, and follows like any other.

use pgherd_agent::lease::store::MemoryRegister;
use pgherd_core::{
    agent_api::{InstanceStatus, Phase},
    cluster::register::{Register, VoterSet},
};

use crate::support::{
    Cluster, Instance,
    rough::{SAVEPOINTS, begin_batch},
    takeover::{bring_up, claim, first_register, session, streams, wait_for, wait_seal, wait_write, written},
};

const ROWS: &str = "CREATE TABLE public.rows AS SELECT generate_series(1, 1000) AS id";

fn serves_reads(status: &InstanceStatus) -> bool {
    streams(status) && status.postgres_up && !status.refuses_clients
}

async fn start_again(cluster: &Cluster, pod: &str) -> Instance {
    let instance = cluster.start(pod, &format!("{pod}-again"));
    wait_for(&instance, "a member", |status| status.member.is_some()).await;
    instance
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_comes_back_from_a_power_cut_during_a_transaction_with_many_savepoints() {
    let cluster = Cluster::new(MemoryRegister::new(first_register()), 2);
    let mut all = bring_up(&cluster, 2).await;
    let (replica, primary) = (all.pop().unwrap(), all.pop().unwrap());
    let _batch = begin_batch(&primary, &[&replica], SAVEPOINTS).await;
    wait_write(&primary, "SELECT pg_switch_wal()").await;
    wait_write(&primary, ROWS).await;
    replica.lose_power().await;
    primary.lose_power().await;

    let (former, winner) = (start_again(&cluster, "c-0").await, start_again(&cluster, "c-1").await);
    let (_, report) = tokio::join!(wait_seal(&cluster, &former, 2), wait_seal(&cluster, &winner, 2));
    claim(&cluster, &winner, &[&former], 2, 0).await;
    let status = wait_for(&winner, "primary", |status| status.phase == Phase::Primary && status.is_primary).await;
    let switch = status.history.unwrap().ancestors[0].switch_lsn;
    assert_eq!(report.reach(), switch, "the reported position is the one at which PostgreSQL was promoted");
    assert_eq!(winner.count_rows().await, 1_000);
    let rejoined = wait_for(&former, "following", |status| streams(status) && status.health.lockout.is_none()).await;
    assert_eq!(former.count_rows().await, 1_000);
    assert_eq!(rejoined.source.and_then(|source| source.copy_bytes), None, "it was copied anew");
    former.terminate().await;
    winner.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_single_instance_comes_back_from_a_power_cut_while_a_catalog_is_locked() {
    let cluster = Cluster::new(MemoryRegister::new(Register { quorum: VoterSet::default(), ..first_register() }), 1);
    let primary = bring_up(&cluster, 1).await.pop().unwrap();
    wait_write(&primary, ROWS).await;
    // VACUUM FULL takes this lock. The checkpoint brings it to the disk.
    let vacuum = session(&primary, "app").await;
    vacuum.execute("BEGIN; LOCK pg_catalog.pg_database; CHECKPOINT").await.unwrap();
    primary.lose_power().await;

    let again = start_again(&cluster, "c-0").await;
    claim(&cluster, &again, &[], 2, 0).await;
    wait_for(&again, "primary", |status| status.phase == Phase::Primary).await;
    assert_eq!(again.count_rows().await, 1_000);
    again.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_that_restarts_during_such_a_transaction_streams_and_says_why_it_serves_no_reads() {
    let cluster = Cluster::new(MemoryRegister::new(first_register()), 2);
    let mut all = bring_up(&cluster, 2).await;
    let (replica, primary) = (all.pop().unwrap(), all.pop().unwrap());
    let batch = begin_batch(&primary, &[&replica], SAVEPOINTS).await;
    let member = replica.agent.board.status().member;
    replica.terminate().await;

    let replica = start_again(&cluster, "c-1").await;
    wait_write(&primary, ROWS).await;
    let end = written(&primary).await;
    let is_explained = |status: &InstanceStatus| status.refuses_clients && status.message.contains("subtransactions");
    let status = wait_for(&replica, "explained", |it| streams(it) && is_explained(it) && it.received_lsn >= end).await;
    assert_eq!(status.receiver.unwrap().upstream, "c-0");

    batch.execute("COMMIT; CHECKPOINT").await.unwrap();
    let status = wait_for(&replica, "serving reads", |status| serves_reads(status) && status.message.is_empty()).await;
    assert_eq!((status.member, replica.count_rows().await), (member, 1_000));
    replica.terminate().await;
    primary.terminate().await;
}
