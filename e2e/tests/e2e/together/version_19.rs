//! Both ways from PostgreSQL 18 to 19. `make e2e-versions` runs them, because they need the images of both.

use pgherd_e2e::{Result, cluster::Cluster, kubectl::apply, migration::WritesGo, postgres::psql};
use serde_json::json;

use super::upgrade::{check, wait_phase};
use crate::{
    checks::{claim, fail_over, take_backup, wait_answer},
    in_namespace, manifests,
};

const TABLE: &str = "CREATE TABLE t (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, name text); \
    INSERT INTO t (name) SELECT md5(n::text) FROM generate_series(1, 10000) n";

fn manifest(name: &str, version: u32, instances: u32, more: &str) -> String {
    manifests::cluster(name, instances, more).replace(&manifests::version(), &format!("version: {version}"))
}

#[tokio::test]
#[ignore = "needs a Kubernetes and more images: make e2e-versions"]
async fn a_cluster_of_18_is_upgraded_in_place() -> Result<()> {
    in_namespace("e2e-19-in-place", async |client, namespace| {
        apply(namespace, &manifest("c", 18, 3, &(manifests::backup_to_store() + manifests::REQUIRED))).await?;
        let cluster = Cluster::new(client, namespace, "c");
        cluster.wait_ready(3).await?;
        psql(namespace, &cluster.primary().await?, "app", TABLE).await?;
        cluster.patch(json!({"spec": {"version": 19, "updates": {"majorVersion": "InPlace"}}})).await?;
        wait_phase(&cluster, 19, "Completed").await?;
        cluster.wait_ready(2).await?;
        cluster.patch(json!({"metadata": {"annotations": {"pgherd.dev/upgrade": "accept"}}})).await?;
        cluster.wait_ready(3).await?;
        fail_over(&cluster, 3).await?;
        check(&cluster, "19", 3, 10_000).await?;
        take_backup(client, namespace, "b", "c").await.map(drop)
    })
    .await
}

#[tokio::test]
#[ignore = "needs a Kubernetes and more images: make e2e-versions"]
async fn the_databases_of_18_move_to_a_cluster_of_19() -> Result<()> {
    in_namespace("e2e-19-migration", async |client, namespace| {
        apply(namespace, &manifest("old", 18, 1, "  postgresql: {parameters: {wal_level: logical}}\n")).await?;
        Cluster::new(client, namespace, "old").wait_ready(1).await?;
        psql(namespace, "old-0", "app", TABLE).await?;
        // PostgreSQL 19 needs no wal_level for the failback.
        apply(namespace, &manifest("new", 19, 1, "  migration: {from: {clusterRef: {name: old}}}\n")).await?;
        let new = Cluster::new(client, namespace, "new");
        new.wait_migration("Following").await?;
        new.cut_over(WritesGo::Here).await?;
        let id = psql(namespace, "new-0", "app", "INSERT INTO t (name) VALUES ('last') RETURNING id").await?;
        claim(id == "10001", || format!("the next number is {id}"))?;
        wait_answer(&Cluster::new(client, namespace, "old"), "SELECT count(*) FROM t", "10001").await?;
        new.patch(json!({"spec": {"migration": null}})).await?;
        new.wait_migration("Completed").await?;
        check(&new, "19", 1, 10_001).await
    })
    .await
}
