//! The only instance's volume is gone, is the wrong one, lacks a file, or has lost its WAL.

use pgherd_e2e::{
    Result,
    advice::Advice,
    cluster::Cluster,
    kubectl::{apply, kubectl},
};
use serde_json::json;

use super::{begin_with_rows, expect_writes};
use crate::{in_namespace, manifests, together::old_data::hibernate_and_run};

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_volume_that_was_lost_or_mixed_up_is_put_back_with_every_row() -> Result<()> {
    in_namespace("e2e-advice-volume", async |client, namespace| {
        let (cluster, other) = (Cluster::new(client, namespace, "c"), Cluster::new(client, namespace, "other"));
        apply(namespace, &manifests::cluster("other", 1, "")).await?;
        begin_with_rows(&cluster, "").await?;
        other.wait_ready(1).await?;
        let (own, foreign) = (retain(&cluster).await?, retain(&other).await?);
        kubectl(namespace, &["delete", "pgc/other", "pvc/data-other-0"]).await?;

        replace_volume(&cluster, None).await?;
        Advice::read(&cluster, "DataLost", "put the volumes back").await?.expect_cause(&own).await?;
        replace_volume(&cluster, Some(&own)).await?;
        expect_writes(&cluster).await?;

        replace_volume(&cluster, Some(&foreign)).await?;
        Advice::read(&cluster, "ForeignData", "put the right volume back").await?.expect_cause(&foreign).await?;
        replace_volume(&cluster, Some(&own)).await?;
        expect_writes(&cluster).await?;
        for volume in [own, foreign] {
            patch_volume(&volume, json!({"persistentVolumeReclaimPolicy": "Delete"})).await?;
        }
        Ok(())
    })
    .await
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn an_instance_that_cannot_start_returns_once_the_cause_in_its_log_is_removed() -> Result<()> {
    in_namespace("e2e-advice-failed", async |client, namespace| {
        let (cluster, folder) = (Cluster::new(client, namespace, "c"), "pgdata/pg_notify");
        begin_with_rows(&cluster, "").await?;
        hibernate_and_run(&cluster, 1, &format!("rmdir /volume/{folder}")).await?;
        cluster.scale(1).await?;
        Advice::read(&cluster, "InstanceFailed", "kubectl logs c-0").await?.expect_cause("pg_notify").await?;
        let path = format!("/var/lib/pgherd/data/{folder}");
        kubectl(namespace, &["exec", "c-0", "-c", "postgres", "--", "mkdir", &path]).await?;
        expect_writes(&cluster).await
    })
    .await
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn an_instance_with_destroyed_wal_and_no_backup_returns_by_the_last_resort() -> Result<()> {
    in_namespace("e2e-advice-wal", async |client, namespace| {
        let cluster = Cluster::new(client, namespace, "c");
        begin_with_rows(&cluster, "").await?;
        let destroy = "for file in /volume/pgdata/pg_wal/0*; do truncate -s 0 $file; truncate -s 16M $file; done";
        hibernate_and_run(&cluster, 1, destroy).await?;
        cluster.scale(1).await?;
        let advice = Advice::read(&cluster, "WalDestroyed", "snapshot").await?.last_resort()?;
        // pg_resetwal refuses to run during one of the short attempts to start PostgreSQL.
        advice.expect_cause("Write-ahead log reset").await?;
        expect_writes(&cluster).await
    })
    .await
}

/// Makes the first instance's volume outlive its claim, and returns the volume's name.
async fn retain(cluster: &Cluster) -> Result<String> {
    let claim = format!("pvc/data-{}-0", cluster.name);
    let volume = kubectl(&cluster.namespace, &["get", &claim, "-ojsonpath={.spec.volumeName}"]).await?;
    patch_volume(&volume, json!({"persistentVolumeReclaimPolicy": "Retain"})).await?;
    Ok(volume)
}

async fn patch_volume(volume: &str, spec: serde_json::Value) -> Result<()> {
    let patch = json!({"spec": spec}).to_string();
    kubectl("default", &["patch", "pv", volume, "--type=merge", "-p", &patch]).await.map(drop)
}

/// Gives the instance a new claim, which gets that volume or else an empty one.
async fn replace_volume(cluster: &Cluster, volume: Option<&str>) -> Result<()> {
    cluster.scale(0).await?;
    cluster.wait_hibernated().await?;
    kubectl(&cluster.namespace, &["delete", "pvc/data-c-0"]).await?;
    if let Some(volume) = volume {
        let claim = json!({"name": "data-c-0", "namespace": cluster.namespace, "uid": null, "resourceVersion": null});
        patch_volume(volume, json!({"claimRef": claim})).await?;
    }
    cluster.scale(1).await
}
