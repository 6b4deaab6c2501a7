//! The way to another major version, or out: another cluster gets all changes by logical replication, also from the next primary.

use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT},
    kubectl::{apply, kubectl},
    postgres::{major, psql, wait_copied_slots},
    wait::{Polled, until},
};

use crate::{in_namespace, manifests};

/// As in examples/change-capture.yaml.
const PUBLISHER: &str = "  postgresql: {parameters: {wal_level: logical}}\n  roles:\n  - {name: capture, passwordSecretRef: {name: \
                         capture}, replication: true, inRoles: [pg_read_all_data]}\n";
/// The second one is the application's in the new cluster, and there before it: its role and database are called as it says.
const SECRETS: &str = "apiVersion: v1\nkind: Secret\nmetadata: {name: capture}\nstringData: {password: capture}\n---\napiVersion: v1\nkind: \
                       Secret\nmetadata: {name: new-app}\ntype: kubernetes.io/basic-auth\nstringData: {username: vault, password: \
                       \"first=one,two:three%\"}\n";
const CONNECTION: &str = "host=old-rw user=capture password=capture dbname=app sslmode=require";

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_subscriber_in_another_cluster_goes_on_after_a_switchover() -> Result<()> {
    in_namespace("e2e-subscription", async |client, namespace| {
        apply(namespace, SECRETS).await?;
        apply(namespace, &manifests::cluster("old", 2, PUBLISHER)).await?;
        apply(namespace, &manifests::cluster("new", 1, "")).await?;
        let old = Cluster::new(client, namespace, "old");
        old.wait_ready(2).await?;
        Cluster::new(client, namespace, "new").wait_ready(1).await?;
        check_application(namespace).await?;

        let primary = old.primary().await?;
        let table = "CREATE TABLE t (x int PRIMARY KEY)";
        let publish = format!("{table}; INSERT INTO t VALUES (1); CREATE PUBLICATION p FOR ALL TABLES");
        psql(namespace, &primary, "app", &publish).await?;
        psql(namespace, "new-0", "vault", table).await?;
        let survives = major().parse::<u32>()? >= 17;
        let with = if survives { " WITH (failover = true)" } else { "" };
        let subscribe = format!("CREATE SUBSCRIPTION s CONNECTION '{CONNECTION}' PUBLICATION p{with}");
        psql(namespace, "new-0", "vault", &subscribe).await?;
        wait_rows(namespace, "1").await?;
        psql(namespace, &primary, "app", "INSERT INTO t VALUES (2)").await?;
        wait_rows(namespace, "1,2").await?;
        // Earlier versions lose the slot with its primary.
        if !survives {
            return Ok(());
        }

        let replica = if primary == "old-0" { "old-1" } else { "old-0" };
        wait_copied_slots(namespace, &primary, replica).await?;
        kubectl(namespace, &["annotate", "pgc/old", &format!("pgherd.dev/switchover={replica}")]).await?;
        until(&format!("{replica} to be primary"), TIMEOUT, async || {
            let now = old.primary().await?;
            Ok(if now == replica { Polled::Done(()) } else { Polled::NotYet(now) })
        })
        .await?;
        psql(namespace, replica, "app", "INSERT INTO t VALUES (3)").await?;
        wait_rows(namespace, "1,2,3").await
    })
    .await
}

/// Somebody logs in by what the Secret said before the cluster was there.
async fn check_application(namespace: &str) -> Result<()> {
    let environment = ["env", "PGPASSWORD=first=one,two:three%", "PGSSLMODE=require"];
    let psql = ["psql", "-XAtwq", "-h", "new-rw", "-U", "vault", "-c", "SELECT current_database()"];
    let arguments = [&["exec", "new-0", "-c", "postgres", "--"][..], &environment, &psql].concat();
    until("the application to log in", TIMEOUT, async || {
        let database = kubectl(namespace, &arguments).await?;
        Ok(if database.trim() == "vault" { Polled::Done(()) } else { Polled::NotYet(database) })
    })
    .await
}

async fn wait_rows(namespace: &str, expected: &str) -> Result<()> {
    until(&format!("the subscriber to have {expected}"), TIMEOUT, async || {
        let found = psql(namespace, "new-0", "vault", "SELECT string_agg(x::text, ',' ORDER BY x) FROM t").await?;
        Ok(if found == expected { Polled::Done(()) } else { Polled::NotYet(found) })
    })
    .await
}
