//! Somebody drops the database `postgres`, in which pgherd does its own work, or the application's database.

use pgherd_agent::postgres::sql::Session;
use pgherd_core::agent_api::Phase;
use pgherd_test_kit::{Polled, wait_found};

use super::build_cluster;
use crate::support::{
    Instance,
    takeover::{TIMEOUT, bring_up, claim, seal_all, session, wait_for},
};

const DROP: &str = "DROP DATABASE postgres WITH (FORCE)";

/// pg_rewind needs a right that each database grants by itself.
async fn can_be_rewound_from(instance: &Instance) -> bool {
    let question = "SELECT has_function_privilege('pgherd_replication', 'pg_read_binary_file(text)', 'EXECUTE')";
    let Ok(session) = Session::connect_own(&instance.agent.layout, "postgres", TIMEOUT).await else { return false };
    session.query(question, &[]).await.unwrap()[0].get(0)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_primary_answers_without_the_database_and_creates_it_again() {
    let cluster = build_cluster(1);
    let primary = bring_up(&cluster, 1).await.remove(0);
    session(&primary, "app").await.execute(DROP).await.unwrap();
    primary.agent.server.sample_now().await.unwrap();
    let status = wait_for(&primary, "repaired", |status| status.health.last_repair.is_some()).await;
    assert!(status.health.last_repair.unwrap().what.contains("the database postgres"));
    assert!(can_be_rewound_from(&primary).await);
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_drop_of_the_applications_database_is_reported_until_it_is_back() {
    let cluster = build_cluster(1);
    let primary = bring_up(&cluster, 1).await.remove(0);
    let admin = session(&primary, "postgres").await;
    admin.execute("DROP DATABASE app WITH (FORCE)").await.unwrap();
    assert!(Session::connect_own(&primary.agent.layout, "app", TIMEOUT).await.is_err());
    wait_for(&primary, "reported", |status| status.health.dropped_database.as_deref() == Some("app")).await;
    admin.execute("CREATE DATABASE app").await.unwrap();
    wait_for(&primary, "no longer reported", |status| status.health.dropped_database.is_none()).await;
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_without_the_database_is_promoted() {
    let cluster = build_cluster(2);
    let [primary, replica]: [Instance; 2] = bring_up(&cluster, 2).await.try_into().ok().unwrap();
    let admin = session(&primary, "app").await;
    // The lock keeps the primary from creating the database again, because CREATE DATABASE needs one on its template.
    let blocker = session(&primary, "app").await;
    blocker.execute("BEGIN; COMMENT ON DATABASE template0 IS 'locked'").await.unwrap();
    admin.execute("SET synchronous_commit = remote_apply").await.unwrap();
    admin.execute(DROP).await.unwrap();
    primary.lose_power().await;
    assert!(!can_be_rewound_from(&replica).await);

    seal_all(&cluster, &[&replica], 2).await;
    claim(&cluster, &replica, &[], 2, 0).await;
    wait_for(&replica, "promoted", |status| status.phase == Phase::Primary).await;
    wait_found("nobody can be rewound from the new primary", async || {
        Polled::done_if(can_be_rewound_from(&replica).await, || format!("{:?}", replica.agent.board.status()))
    })
    .await;
    replica.terminate().await;
}
