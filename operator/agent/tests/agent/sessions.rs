//! What pgherd's own sessions rest on: nothing that users set, revoke or use up keeps it from asking its servers.

use std::fs;

use pgherd_agent::{
    lease::store::MemoryRegister, postgres::sql::Session, process::run::wait_for_phase, state::agent::Agent,
};
use pgherd_core::agent_api::Phase;
use pgherd_test_kit::{Polled, wait_found};

use crate::support::{
    Cluster, Instance,
    takeover::{TIMEOUT, bring_up, first_register, session, streams, wait_for},
    watched::connect_as_app,
};

/// Defaults that a session has unless it asks for others, and rights that are often revoked.
const HARDENED: &str = "REVOKE CONNECT ON DATABASE postgres, template1 FROM PUBLIC; \
    ALTER ROLE postgres SET role = 'app'; ALTER ROLE postgres SET statement_timeout = 1; \
    ALTER ROLE postgres SET session_preload_libraries = 'is_not_there'; \
    ALTER ROLE pgherd_replication SET statement_timeout = 1; ALTER ROLE pgherd_replication SET bytea_output = 'escape'; \
    ALTER DATABASE postgres SET search_path = 'nowhere'; ALTER DATABASE postgres SET idle_session_timeout = 1; \
    ALTER DATABASE postgres SET default_transaction_isolation = 'serializable'";

#[tokio::test(flavor = "multi_thread")]
async fn no_default_of_users_stands_in_the_way() {
    let mut cluster = Cluster::new(MemoryRegister::new(first_register()), 2);
    for (name, value) in [("default_transaction_isolation", "serializable"), ("default_transaction_read_only", "on")] {
        cluster.config.parameters.insert(name.to_owned(), value.to_owned());
    }
    let mut all = bring_up(&cluster, 2).await;
    let (second, first) = (all.pop().unwrap(), all.pop().unwrap());
    session(&first, "postgres").await.execute(HARDENED).await.unwrap();
    let hardened = first.agent.server.sample_now().await.unwrap().received;

    second.terminate().await;
    let second = cluster.start("c-1", "uid-1");
    wait_for(&second, "following", |status| streams(status) && status.replayed_lsn >= hardened).await;
    assert!(second.agent.server.sample_now().await.unwrap().in_recovery);
    // Its data is gone: a copy needs more of the primary than a stream.
    second.terminate().await;
    fs::remove_dir_all(cluster.layout("c-1").pgdata).unwrap();
    let second = cluster.start("c-1", "uid-1");
    wait_for(&second, "following as a new copy", streams).await;
    second.terminate().await;

    let verifier = read_verifier(&first.agent).await;
    first.terminate().await;
    cluster.register.edit(|register| (register.released, register.quorum.acks) = (false, 0));
    let first = cluster.start("c-0", "uid-0");
    wait_for_phase(&first.agent, Phase::Primary, TIMEOUT).await.unwrap();
    assert_eq!(read_verifier(&first.agent).await, verifier, "the password is the same, its verifier is not");
    assert!(connect_as_app(&first).await.is_ok());
    first.terminate().await;
}

async fn read_verifier(agent: &Agent) -> String {
    let open = Session::connect_own(&agent.layout, "postgres", TIMEOUT).await.unwrap();
    open.query("SELECT rolpassword FROM pg_authid WHERE rolname = 'app'", &[]).await.unwrap()[0].get(0)
}

/// Takes every connection that clients can have.
async fn fill(instance: &Instance) -> Vec<tokio_postgres::Client> {
    let mut clients = Vec::new();
    loop {
        match connect_as_app(instance).await {
            Ok(client) => clients.push(client),
            Err(why) => {
                assert!(why.contains("remaining connection slots are reserved"), "{why}");
                return clients;
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_comes_back_to_a_primary_that_is_full_of_clients() {
    let mut cluster = Cluster::new(MemoryRegister::new(first_register()), 2);
    cluster.config.parameters.insert("max_connections".to_owned(), "10".to_owned());
    let mut all = bring_up(&cluster, 2).await;
    let (second, first) = (all.pop().unwrap(), all.pop().unwrap());
    second.terminate().await;
    let clients = fill(&first).await;
    assert!(clients.len() > 1, "{}", clients.len());
    let second = cluster.start("c-1", "uid-1");
    wait_for(&second, "following", streams).await;
    assert!(clients.iter().all(|client| !client.is_closed()));
    second.terminate().await;
    first.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn long_statements_of_idle_sessions_cause_no_temporary_files() {
    let mut cluster = Cluster::alone();
    cluster.config.parameters.insert("track_activity_query_size".to_owned(), "256kB".to_owned());
    let primary = bring_up(&cluster, 1).await.remove(0);
    let (mut idle, statement) = (Vec::new(), format!("SELECT '{}'", "x".repeat(250_000)));
    for _ in 0..20 {
        let client = session(&primary, "app").await;
        client.execute(&statement).await.unwrap();
        idle.push(client);
    }
    wait_found("no sample", async || {
        let sample = primary.agent.server.sample_now().await;
        Polled::done_if(sample.is_ok(), || format!("{:?}", sample.as_ref().err()))
    })
    .await;
    // A session reports its figures at the latest when it ends.
    let end = "SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_get_backend_idset() id, pg_stat_get_backend_pid(id) pid \
        WHERE pid <> pg_backend_pid() AND pg_stat_get_backend_dbid(id) > 0";
    primary.psql("app", end).await;
    assert_eq!(primary.psql("app", "SELECT sum(temp_files) FROM pg_stat_database").await, "0");
    primary.terminate().await;
}
