//! Scripts that tidy rights and schemas break pgherd's own roles.

use std::time::Duration;

use pgherd_agent::postgres::sql::{Session, SqlError};
use pgherd_core::agent_api::{InstanceStatus, POOLER_ROLE};
use tokio_postgres::NoTls;

use super::build_cluster;
use crate::support::{
    Instance,
    takeover::{bring_up, session, wait_for},
};

/// What PgBouncer does for a login of `app`; the number of verifiers that it gets.
async fn look_up(instance: &Instance) -> Result<usize, SqlError> {
    let (layout, mut config) = (&instance.agent.layout, tokio_postgres::Config::new());
    config.host_path(&layout.socket_dir).port(layout.postgres_port).user(POOLER_ROLE).dbname("postgres");
    let session = Session::open(&config, NoTls, Duration::from_secs(30)).await?;
    Ok(session.query("SELECT name, verifier FROM pgherd_pooler.find_verifier($1)", &[&"app"]).await?.len())
}

fn is_repaired(status: &InstanceStatus, fault: &str) -> bool {
    status.health.last_repair.as_ref().is_some_and(|repair| repair.what.contains(fault))
}

#[tokio::test(flavor = "multi_thread")]
async fn own_roles_are_restored_after_a_failed_login_and_an_error_that_stays_is_reported() {
    let mut cluster = build_cluster(1);
    cluster.config.has_pooler = true;
    let primary = bring_up(&cluster, 1).await.pop().unwrap();
    let admin = session(&primary, "postgres").await;
    assert_eq!(look_up(&primary).await.unwrap(), 1);
    assert_eq!(primary.agent.board.status().health.last_repair, None);
    for (harm, fault) in [
        ("REVOKE EXECUTE ON FUNCTION pgherd_pooler.find_verifier(name) FROM pgherd_pooler", "denied for function"),
        ("DROP SCHEMA pgherd_pooler CASCADE", "schema \"pgherd_pooler\" does not exist"),
        ("ALTER FUNCTION pgherd_pooler.find_verifier(name) OWNER TO app", "denied for table pg_authid"),
        ("ALTER ROLE pgherd_pooler NOLOGIN", "is not permitted to log in"),
        ("ALTER ROLE pgherd_pooler CONNECTION LIMIT 0", "too many connections"),
        ("DROP OWNED BY pgherd_pooler; DROP ROLE pgherd_pooler", "role \"pgherd_pooler\" does not exist"),
    ] {
        admin.execute(harm).await.unwrap();
        // The client's failure starts the check, unless a check has come first.
        let _failed = look_up(&primary).await;
        wait_for(&primary, &format!("repaired after {harm}"), |status| is_repaired(status, fault)).await;
        assert_eq!(look_up(&primary).await.unwrap(), 1, "{harm}");
    }

    admin.execute("REVOKE EXECUTE ON FUNCTION pg_read_binary_file(text) FROM pgherd_replication").await.unwrap();
    // The database's settings are the user's, so pgherd leaves this limit alone.
    admin.execute("ALTER DATABASE postgres CONNECTION LIMIT 0").await.unwrap();
    look_up(&primary).await.unwrap_err();
    let status = wait_for(&primary, "refusing", |status| status.health.pooler_login_error.is_some()).await;
    assert!(is_repaired(&status, "could not execute pg_read_binary_file(text)"), "{:?}", status.health);
    assert_eq!(status.health.pooler_login_error.unwrap(), "too many connections for database \"postgres\"");
    admin.execute("ALTER DATABASE postgres CONNECTION LIMIT -1").await.unwrap();
    wait_for(&primary, "working", |status| status.health.pooler_login_error.is_none()).await;
    primary.terminate().await;
}
