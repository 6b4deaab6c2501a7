//! What PostgreSQL runs with beside the user's parameters: what its data was made with, what its slots need, and what ALTER SYSTEM says.

use std::{collections::BTreeMap, fs};

use pgherd_agent::{
    lease::store::MemoryRegister,
    postgres::process::{ProcessState, StopMode},
    volume::inherited,
};

use crate::support::{
    Cluster, Instance,
    takeover::{TIMEOUT, bring_up, first_register, session, streams, wait_for},
};

async fn show(instance: &Instance, name: &str) -> String {
    session(instance, "postgres").await.query(&format!("SHOW {name}"), &[]).await.unwrap()[0].get(0)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_cluster_searches_text_as_initdb_chose_and_one_from_before_as_it_did() {
    let search = "default_text_search_config";
    let cluster = Cluster::new(MemoryRegister::new(first_register()), 2);
    let mut all = bring_up(&cluster, 2).await;
    let (second, first) = (all.pop().unwrap(), all.pop().unwrap());
    // The replica is a copy, and so is what it was made with.
    for instance in [&first, &second] {
        assert_eq!(show(instance, search).await, "pg_catalog.english");
    }
    second.terminate().await;
    first.terminate().await;

    // As an earlier version has left it.
    fs::remove_file(cluster.layout("c-0").pgdata.join(inherited::FILE_NAME)).unwrap();
    cluster.register.edit(|register| {
        (register.released, register.quorum.acks) = (false, 0);
        register.quorum.voters.clear();
    });
    let first = cluster.start("c-0", "uid-0");
    wait_for(&first, "primary again", |status| status.is_primary).await;
    assert_eq!(show(&first, search).await, "pg_catalog.simple");
    first.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_logical_slot_keeps_its_wal_level_when_the_parameter_goes() {
    let mut cluster = Cluster::new(MemoryRegister::new(first_register()), 1);
    cluster.register.edit(|register| register.quorum.acks = 0);
    cluster.config.parameters.insert("wal_level".to_owned(), "logical".to_owned());
    let first = bring_up(&cluster, 1).await.pop().unwrap();
    let open = session(&first, "postgres").await;
    open.query("SELECT pg_create_logical_replication_slot('changes', 'pgoutput')", &[]).await.unwrap();
    first.terminate().await;
    cluster.config.parameters.remove("wal_level");
    cluster.register.edit(|register| register.released = false);
    let first = cluster.start("c-0", "uid-0");
    wait_for(&first, "primary again", |status| status.is_primary).await;
    assert_eq!(show(&first, "wal_level").await, "logical");
    let open = session(&first, "postgres").await;
    open.query("SELECT pg_drop_replication_slot('changes')", &[]).await.unwrap();
    wait_for(&first, "waiting for a restart", |status| status.pending_restart == ["wal_level"]).await;
    first.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn what_alter_system_sets_is_shown_while_it_lasts() {
    let cluster = Cluster::new(MemoryRegister::new(first_register()), 1);
    cluster.register.edit(|register| register.quorum.acks = 0);
    let first = bring_up(&cluster, 1).await.pop().unwrap();
    let open = session(&first, "postgres").await;
    open.execute("ALTER SYSTEM SET work_mem = '9MB'").await.unwrap();
    open.execute("ALTER SYSTEM SET log_statement = 'ddl'").await.unwrap();
    wait_for(&first, "shown", |status| status.altered_parameters == ["log_statement", "work_mem"]).await;
    first.terminate().await;
    cluster.register.edit(|register| register.released = false);
    let first = cluster.start("c-0", "uid-0");
    wait_for(&first, "gone", |status| status.is_primary && status.altered_parameters.is_empty()).await;
    assert_eq!(show(&first, "work_mem").await, "4MB");
    first.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_answers_although_transactions_are_serializable_by_default() {
    let mut cluster = Cluster::new(MemoryRegister::new(first_register()), 2);
    cluster.config.parameters =
        BTreeMap::from([("default_transaction_isolation".to_owned(), "serializable".to_owned())]);
    let all = bring_up(&cluster, 2).await;
    wait_for(&all[1], "streaming", streams).await;
    for (instance, level) in all.iter().zip(["serializable", "repeatable read"]) {
        // What a client has, whatever pgherd's own sessions ask for.
        let query = session(instance, "postgres").await;
        query.execute("SET default_transaction_isolation = 'read committed'").await.unwrap();
        let file = "SELECT setting FROM pg_file_settings WHERE name = 'default_transaction_isolation' AND applied";
        let found: String = query.query(file, &[]).await.unwrap()[0].get(0);
        assert_eq!(found, level);
    }
    for instance in all {
        instance.terminate().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reload_right_after_the_start_does_not_end_the_server() {
    let cluster = Cluster::new(MemoryRegister::new(first_register()), 1);
    let only = bring_up(&cluster, 1).await.remove(0);
    let (agent, role) = (only.agent.clone(), only.agent.server.role().unwrap());
    only.terminate().await;
    let postgres = &agent.server.postgres;
    postgres.start(&role).await.unwrap();
    postgres.reload().await;
    let answers = async {
        while postgres.connect(TIMEOUT).await.is_err() {
            assert_eq!(postgres.state().await, ProcessState::Running);
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(TIMEOUT, answers).await.expect("the server does not answer");
    postgres.stop(StopMode::Fast, TIMEOUT).await;
}
