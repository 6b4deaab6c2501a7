//! A backup from the time of a migration comes back without that migration.

use std::process::Command;

use pgherd_agent::postgres::binaries::Binaries;
use pgherd_core::agent_api::{MigrationGoal, MigrationPhase};

use super::{Server, ask, reach};
use crate::{
    imports::import_of,
    support::takeover::{bring_up, session},
};

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_follower_lets_clients_in_and_leaves_the_migration_alone() {
    let (source, own) = tokio::join!(Server::start(), Server::start());
    source.app.execute("CREATE TABLE public.things (id serial PRIMARY KEY, name text)").await.unwrap();
    source.insert().await;
    reach(&own, &source, MigrationGoal::Source, MigrationPhase::Following).await;
    let layout = &own.instance.agent.layout;
    let (port, tls) = (layout.postgres_port, layout.tls().display().to_string());
    let server = format!(
        "host=localhost port={port} user=pgherd_replication sslcert={tls}/replication.crt sslkey={tls}/replication.key"
    );
    let mut backup = Command::new(Binaries::observe().unwrap().program("pg_basebackup"));
    let backup = backup
        .args(["--format=tar", "--wal-method=fetch", "--checkpoint=fast", "--pgdata=-", "-d", &server])
        .output()
        .unwrap();
    assert!(backup.status.success(), "{}", String::from_utf8_lossy(&backup.stderr));

    let (cluster, _minio) = import_of(backup.stdout).await;
    let instance = bring_up(&cluster, 1).await.pop().unwrap();
    let restored = Server { app: session(&instance, "app").await, cluster, instance };
    assert_eq!(restored.limit().await, "-1");
    let left = "SELECT concat_ws(' ', (SELECT count(*) FROM public.things), (SELECT count(*) FROM pg_subscription), (SELECT count(*) FROM pg_event_trigger))";
    assert_eq!(ask(&restored.app, left).await, "1 0 0");
    let told = format!("{:?}", restored.instance.agent.board.status().source);
    assert!(told.contains("followed another server") && told.contains("setval"), "{told}");
    reach(&own, &source, MigrationGoal::Here, MigrationPhase::Leading).await;
    for server in [restored, source, own] {
        server.instance.terminate().await;
    }
}
