//! An election is blocked only by the commits of clients, and not by the WAL that an idle primary writes (I15).

use pgherd_agent::lease::store::MemoryRegister;
use pgherd_core::{agent_api::Phase, cluster::register::VoterSet};

use crate::support::{
    Cluster, Instance,
    electing::wait_primary,
    takeover::{bring_up, first_register, session, wait_for, wait_write},
};

/// The first primary misses the whole term of its successor, which runs this statement. Then it is the only instance.
async fn elect_former_primary(statement: &str) -> Result<(), String> {
    let mut cluster = Cluster::new(MemoryRegister::new(first_register()), 2);
    cluster.config.has_pooler = true;
    cluster.config.parameters.insert("max_prepared_transactions".into(), "1".into());
    let [first, second]: [Instance; 2] = bring_up(&cluster, 2).await.try_into().ok().unwrap();
    wait_write(&first, "CREATE TABLE public.rows AS SELECT 1 AS id").await;
    cluster.register.edit(|register| register.quorum = VoterSet::default());
    wait_primary(&cluster, &[&first, &second]).await.unwrap();
    first.terminate().await;
    wait_primary(&cluster, &[&second]).await.unwrap();
    wait_for(&second, "done with its roles", |status| status.phase == Phase::Primary).await;
    let client = session(&second, "app").await;
    for sql in ["CHECKPOINT", "ANALYZE", statement, "SELECT pg_switch_wal()", "CHECKPOINT"] {
        client.execute(sql).await.unwrap();
    }
    second.terminate().await;

    let first = cluster.start("c-0", "next");
    let mut elected = wait_primary(&cluster, &[&first]).await;
    if elected.is_ok() {
        assert_eq!(first.count_rows().await, 1);
    } else {
        // The figures of the message come with the first sample after the seal.
        wait_for(&first, "showing its transactions", |status| status.health.replayed.is_some()).await;
        elected = wait_primary(&cluster, &[&first]).await;
    }
    first.terminate().await;
    elected
}

#[tokio::test(flavor = "multi_thread")]
async fn an_instance_that_has_missed_a_term_without_commits_is_elected() {
    elect_former_primary("BEGIN; INSERT INTO public.rows VALUES (2); ROLLBACK").await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn one_commit_or_one_prepared_transaction_blocks_that_election() {
    let insert = "INSERT INTO public.rows VALUES (2)";
    for rest in [
        format!("{insert}; ANALYZE public.rows; COMMIT"),
        format!("SAVEPOINT s; {insert}; RELEASE s; ANALYZE public.rows; COMMIT"),
        format!("{insert}; PREPARE TRANSACTION 'open'"),
    ] {
        let why = elect_former_primary(&format!("BEGIN; {rest}")).await.unwrap_err();
        assert!(why.contains("has missed a whole term") && why.contains("gives up about "), "{why}");
    }
}
