//! What a running primary does when its own access or its housekeeping fails.

use pgherd_agent::postgres::sql::Session;
use pgherd_core::agent_api::InstanceStatus;
use pgherd_test_kit::wait_until;

use super::{start_cluster, take_all_connections, wait_serving};
use crate::support::{
    Instance,
    takeover::{TIMEOUT, session, streams, wait_for},
};

async fn is(instance: &Instance, condition: &str) -> bool {
    session(instance, "orders").await.query(&format!("SELECT {condition}"), &[]).await.unwrap()[0].get(0)
}

/// A field of the health, as the operator gets it.
fn read_health(status: &InstanceStatus, field: &str) -> Option<String> {
    serde_json::to_value(&status.health).unwrap().get(field).map(ToString::to_string)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_closed_login_and_a_closed_database_are_opened_without_a_restart_and_only_for_pgherd() {
    let (_cluster, mut all) = start_cluster(1).await;
    let primary = all.remove(0);
    let admin = session(&primary, "orders").await;
    admin
        .execute("ALTER ROLE postgres NOLOGIN PASSWORD 'leaked'; ALTER DATABASE postgres ALLOW_CONNECTIONS false")
        .await
        .unwrap();
    let status = wait_for(&primary, "repaired", |status| status.health.last_repair.is_some()).await;
    assert!(status.health.last_repair.unwrap().what.contains("is not permitted to log in"));
    wait_serving(&primary).await;
    admin.execute("SELECT 'this session was not ended'").await.unwrap();
    assert!(is(&primary, "NOT has_database_privilege('app', 'postgres', 'CONNECT')").await);
    assert!(is(&primary, "has_database_privilege('pgherd_pooler', 'postgres', 'CONNECT')").await);
    assert!(is(&primary, "rolvaliduntil < now() FROM pg_roles WHERE rolname = 'postgres'").await);
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_repair_of_a_demoted_superuser_makes_none_of_its_members_a_superuser() {
    let (_cluster, all) = start_cluster(2).await;
    let demote = "GRANT postgres TO app; UPDATE pg_authid SET rolsuper = false WHERE rolname = 'postgres'";
    session(&all[0], "orders").await.execute(demote).await.unwrap();
    wait_for(&all[0], "repaired", |status| status.health.last_repair.is_some()).await;
    wait_serving(&all[0]).await;
    assert!(is(&all[0], "NOT bool_or(rolsuper) FROM pg_roles WHERE pg_has_role('app', oid, 'MEMBER')").await);
    for instance in all.into_iter().rev() {
        wait_for(&instance, "well", |it| it.postgres_up && read_health(it, "refusedSession").is_none()).await;
        instance.terminate().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_server_is_reported_and_loses_a_client_only_if_the_agent_has_no_session() {
    let (_cluster, mut all) = start_cluster(1).await;
    let primary = all.remove(0);
    let mut clients = take_all_connections(&primary).await;
    wait_for(&primary, "full", |status| read_health(status, "areConnectionsTaken").is_some()).await;
    primary.agent.server.sample_now().await.unwrap();
    assert!(clients.iter().all(|client| !client.is_closed()));

    let layout = &primary.agent.layout;
    let server =
        format!("host={} port={} user=postgres dbname=orders", layout.socket_dir.display(), layout.postgres_port);
    clients[0].batch_execute("BEGIN").await.unwrap();
    wait_until("a client has taken the agent's connection, and was ended", async || {
        let end = "SELECT pg_stat_clear_snapshot(); \
            SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_activity WHERE application_name = 'pgherd'";
        clients[0].batch_execute(end).await.unwrap();
        while let Ok((client, connection)) = tokio_postgres::connect(&server, tokio_postgres::NoTls).await {
            drop(tokio::spawn(connection));
            clients.push(client);
        }
        clients.iter().any(tokio_postgres::Client::is_closed)
    })
    .await;
    wait_until("the agent has a session", async || primary.agent.server.sample_now().await.is_ok()).await;
    clients[0].batch_execute("COMMIT").await.unwrap();
    drop(clients);
    wait_for(&primary, "free", |status| read_health(status, "areConnectionsTaken").is_none()).await;
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_housekeeping_is_reported_until_it_succeeds() {
    let (cluster, mut all) = start_cluster(1).await;
    let admin = session(&all[0], "orders").await;
    admin.execute("ALTER DATABASE template1 RENAME TO away").await.unwrap();
    let name_in_secret = all[0].agent.layout.app.join("dbname");
    all.remove(0).lose_power().await;
    std::fs::write(name_in_secret, "new_app").unwrap();
    let primary = cluster.start("c-0", "uid-0");
    let failure = |status: &InstanceStatus| read_health(status, "housekeepingError");
    let said = failure(&wait_for(&primary, "warning", |status| failure(status).is_some()).await).unwrap();
    assert!(said.contains("CREATE DATABASE") && said.contains("template1"), "{said}");
    session(&primary, "orders").await.execute("ALTER DATABASE away RENAME TO template1").await.unwrap();
    wait_for(&primary, "quiet", |status| failure(status).is_none()).await;
    Session::connect_own(&primary.agent.layout, "new_app", TIMEOUT).await.unwrap();
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_primary_that_waits_for_its_voters_repairs_the_role_with_which_they_connect() {
    let (cluster, mut all) = start_cluster(2).await;
    all[0].task.abort();
    session(&all[0], "orders").await.execute("ALTER ROLE pgherd_replication NOLOGIN").await.unwrap();
    all.remove(0).lose_power().await;
    let primary = cluster.start("c-0", "uid-0");
    wait_serving(&primary).await;
    wait_for(&all[0], "streaming", streams).await;
    primary.terminate().await;
    all.remove(0).terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_agents_session_yields_to_a_drop_of_its_database() {
    let (_cluster, mut all) = start_cluster(1).await;
    session(&all[0], "template1").await.execute_within("DROP DATABASE IF EXISTS postgres;", TIMEOUT).await.unwrap();
    wait_serving(&all[0]).await;
    all.remove(0).terminate().await;
}

/// The next sample fails, and later ones fail as long as the sequence `calls` is below 2.
const FAIL_A_SAMPLE: &str = "CREATE SEQUENCE public.calls MINVALUE -1000000 START 1; \
    ALTER FUNCTION pg_catalog.pg_last_xact_replay_timestamp RENAME TO set_aside; \
    CREATE FUNCTION pg_catalog.pg_last_xact_replay_timestamp() RETURNS timestamptz LANGUAGE plpgsql AS \
    $$ BEGIN IF nextval('public.calls') < 2 THEN RAISE 'the query has failed'; END IF; RETURN NULL; END $$";

/// A promotion or a conflict with the recovery can make a single query fail in the same way.
#[tokio::test(flavor = "multi_thread")]
async fn a_failed_query_is_reported_only_if_it_fails_again_and_causes_no_repair() {
    let (_cluster, mut all) = start_cluster(1).await;
    let primary = all.remove(0);
    let admin = session(&primary, "postgres").await;
    let count_calls =
        async || admin.query("SELECT last_value FROM public.calls", &[]).await.unwrap()[0].get::<_, i64>(0);
    admin.execute(FAIL_A_SAMPLE).await.unwrap();
    // The agent's session has prepared its queries with the real function.
    let end = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity \
        WHERE application_name = 'pgherd' AND datname = 'postgres' AND pid <> pg_backend_pid()";
    admin.execute(end).await.unwrap();
    wait_until("the agent has taken two more samples", async || {
        assert_eq!(primary.agent.board.status().health.refused_session, None);
        count_calls().await >= 3
    })
    .await;

    admin.execute("SELECT setval('public.calls', -1000000)").await.unwrap();
    let status = wait_for(&primary, "warning", |status| status.health.refused_session.is_some()).await;
    assert!(status.health.refused_session.unwrap().contains("the query has failed"));
    let reported_at = count_calls().await;
    wait_until("five more samples have failed", async || count_calls().await >= reported_at + 5).await;
    assert_eq!(primary.agent.board.status().health.last_repair, None);
    primary.terminate().await;
}
