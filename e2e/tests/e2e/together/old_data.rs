//! Volumes with old data: a snapshot that is put back, and a claim that a scale-down has left.

use pgherd_e2e::{
    Result,
    cluster::Cluster,
    kubectl::{apply, kubectl},
    postgres::psql,
};
use serde_json::json;

use crate::{
    checks::{archive_segment, claim, wait_answer},
    in_namespace, manifests,
};

const COUNT: &str = "SELECT count(*) FROM t";
const NINETY_NINE_ROWS: &str = "INSERT INTO t SELECT generate_series(2, 100)";
pub(super) const TAKE_SNAPSHOT: &str = "cp -a /volume/pgdata /volume/snapshot";
pub(super) const PUT_SNAPSHOT_BACK: &str = "rm -r /volume/pgdata && mv /volume/snapshot /volume/pgdata";

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn volumes_that_went_back_to_a_snapshot_get_every_acknowledged_row_from_the_archive() -> Result<()> {
    in_namespace("e2e-snapshots", async |client, namespace| {
        let cluster = Cluster::new(client, namespace, "c");
        begin(&cluster, 2, &format!("{}{}", manifests::REQUIRED, manifests::backup_to_store())).await?;
        go_back_to_one_row(&cluster, 2).await?;
        cluster.scale(2).await?;
        let failover = cluster.wait_ready(2).await?.last_failover.ok_or("status.lastFailover is empty")?;
        claim(failover.possible_loss_bytes == 0, || format!("{failover:?}"))?;
        wait_answer(&cluster, COUNT, "100").await
    })
    .await
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_single_instance_on_a_snapshot_stays_closed_until_a_user_accepts_the_loss() -> Result<()> {
    in_namespace("e2e-closed", async |client, namespace| {
        let cluster = Cluster::new(client, namespace, "c");
        begin(&cluster, 1, "").await?;
        psql(namespace, "c-0", "app", "CREATE UNLOGGED TABLE u AS SELECT 7 AS n").await?;
        hibernate_and_run(&cluster, 1, "true").await?;
        cluster.scale(1).await?;
        cluster.wait_ready(1).await?;
        wait_answer(&cluster, "SELECT n FROM u", "7").await?;
        go_back_to_one_row(&cluster, 1).await?;
        cluster.scale(1).await?;
        let (reason, message) = cluster.wait_condition("FailoverBlocked", "True").await?;
        println!("{reason}: {message}");
        claim(reason == "OldData" && message.contains("the Lease knows"), || message.clone())?;
        let term = cluster.status().await?.term.ok_or("status.term is empty")?;
        kubectl(namespace, &["annotate", "pgc/c", &format!("pgherd.dev/force-promote=c-0@{term}")]).await?;
        cluster.wait_ready(1).await?;
        wait_answer(&cluster, COUNT, "1").await
    })
    .await
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_claim_from_an_old_scale_down_does_not_beat_the_archive() -> Result<()> {
    in_namespace("e2e-left-claim", async |client, namespace| {
        let (cluster, store) = (Cluster::new(client, namespace, "c"), manifests::backup_to_store());
        begin(&cluster, 2, &store).await?;
        cluster.scale(1).await?;
        cluster.wait_ready(1).await?;
        kubectl(namespace, &["wait", "pod/c-1", "--for=delete", "--timeout=2m"]).await?;
        psql(namespace, "c-0", "app", NINETY_NINE_ROWS).await?;
        archive_segment(namespace, "c-0").await?;
        kubectl(namespace, &["delete", "pgc/c", "--cascade=foreground"]).await?;
        kubectl(namespace, &["delete", "pvc/data-c-0"]).await?;
        apply(namespace, &manifests::cluster("c", 2, &store)).await?;
        let failover = cluster.wait_ready(2).await?.last_failover.ok_or("status.lastFailover is empty")?;
        claim(failover.loss_unknown == Some(true), || format!("{failover:?}"))?;
        wait_answer(&cluster, COUNT, "100").await
    })
    .await
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_snapshot_keeps_its_state_in_a_new_cluster_with_a_new_prefix() -> Result<()> {
    in_namespace("e2e-on-purpose", async |client, namespace| {
        let (cluster, store) = (Cluster::new(client, namespace, "c"), manifests::backup_to_store());
        begin(&cluster, 1, &store).await?;
        go_back_to_one_row(&cluster, 1).await?;
        kubectl(namespace, &["delete", "pgc/c", "--cascade=foreground"]).await?;
        let elsewhere = format!("{store}      prefix: {namespace}-again\n");
        apply(namespace, &manifests::cluster("c", 1, &elsewhere)).await?;
        cluster.wait_ready(1).await?;
        wait_answer(&cluster, COUNT, "1").await
    })
    .await
}

/// Starts the cluster, and gives all its instances a table with one row.
pub(super) async fn begin(cluster: &Cluster, instances: u32, more: &str) -> Result<()> {
    apply(&cluster.namespace, &manifests::cluster("c", instances, more)).await?;
    cluster.wait_ready(instances).await?;
    psql(&cluster.namespace, &cluster.primary().await?, "app", "CREATE TABLE t AS SELECT 1 AS n").await.map(drop)
}

/// Takes snapshots of all volumes, commits 99 more rows, and puts the snapshots back. The cluster stays hibernated.
async fn go_back_to_one_row(cluster: &Cluster, instances: u32) -> Result<()> {
    hibernate_and_run(cluster, instances, TAKE_SNAPSHOT).await?;
    cluster.scale(instances).await?;
    cluster.wait_ready(instances).await?;
    psql(&cluster.namespace, &cluster.primary().await?, "app", NINETY_NINE_ROWS).await?;
    hibernate_and_run(cluster, instances, PUT_SNAPSHOT_BACK).await
}

/// Runs a script on each volume while no instance runs.
pub(super) async fn hibernate_and_run(cluster: &Cluster, instances: u32, script: &str) -> Result<()> {
    let pods = cluster.pods().await?;
    let image = pods.first().and_then(|pod| pod.spec.as_ref()?.containers.first()?.image.clone());
    cluster.scale(0).await?;
    cluster.wait_hibernated().await?;
    for ordinal in 0..instances {
        let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "on-volume"}, "spec": {
            "restartPolicy": "Never",
            "securityContext": pods.first().and_then(|pod| pod.spec.as_ref()?.security_context.clone()),
            "containers": [{"name": "script", "image": image, "command": ["bash", "-c", script],
                "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}},
                "volumeMounts": [{"name": "data", "mountPath": "/volume"}]}],
            "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": format!("data-c-{ordinal}")}}]}});
        apply(&cluster.namespace, &pod.to_string()).await?;
        let succeeded = "--for=jsonpath={.status.phase}=Succeeded";
        kubectl(&cluster.namespace, &["wait", "pod/on-volume", succeeded, "--timeout=2m"]).await?;
        kubectl(&cluster.namespace, &["delete", "pod/on-volume"]).await?;
    }
    Ok(())
}
