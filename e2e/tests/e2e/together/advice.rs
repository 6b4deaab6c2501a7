//! Each test causes an incident, reads the first advice from the output of `explain`, and follows it.

use pgherd_e2e::{
    Result,
    cluster::Cluster,
    kubectl::{apply, kubectl},
    postgres::psql,
};
use serde_json::json;

use super::plugin::call::Plugin;
use crate::{
    checks::{claim, wait_answer},
    in_namespace, manifests,
    together::old_data::{PUT_SNAPSHOT_BACK, TAKE_SNAPSHOT, begin, hibernate_and_run},
};

const COUNT: &str = "SELECT count(*) FROM t";

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn old_data_behind_a_gap_in_the_archive_is_restored_with_every_row() -> Result<()> {
    in_namespace("e2e-advice-gap", async |client, namespace| {
        let (cluster, edit) = (Cluster::new(client, namespace, "c"), Plugin::with_role(namespace, "edit").await?);
        begin(&cluster, 1, "").await?;
        hibernate_and_run(&cluster, 1, TAKE_SNAPSHOT).await?;
        cluster.scale(1).await?;
        cluster.wait_ready(1).await?;
        // The archive begins later than these rows.
        for sql in ["INSERT INTO t SELECT generate_series(2, 100)", "SELECT pg_switch_wal()", "CHECKPOINT"] {
            psql(namespace, "c-0", "app", sql).await?;
        }
        cluster.scale(0).await?;
        cluster.wait_hibernated().await?;
        apply(namespace, &manifests::cluster("c", 1, &manifests::backup_to_store())).await?;
        cluster.wait_ready(1).await?;
        edit.expect("backup c", 0, "is restorable").await?;
        hibernate_and_run(&cluster, 1, PUT_SNAPSHOT_BACK).await?;
        cluster.scale(1).await?;

        let line = edit.read_advice("c", "FailoverBlocked").await?;
        claim(line == "restore c --to latest", || line.clone())?;
        edit.expect(&format!("{line} --into copy --yes"), 0, "copy").await?;
        wait_answer(&Cluster::new(client, namespace, "copy"), COUNT, "100").await
    })
    .await
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn the_applications_dropped_database_comes_back_with_every_row() -> Result<()> {
    in_namespace("e2e-advice-drop", async |client, namespace| {
        let (cluster, edit) = (Cluster::new(client, namespace, "c"), Plugin::with_role(namespace, "edit").await?);
        begin(&cluster, 1, &manifests::backup_to_store()).await?;
        edit.expect("backup c", 0, "is restorable").await?;
        psql(namespace, "c-0", "app", "INSERT INTO t SELECT generate_series(2, 100)").await?;
        psql(namespace, "c-0", "postgres", "DROP DATABASE app WITH (FORCE)").await?;
        claim(psql(namespace, "c-0", "app", COUNT).await.is_err(), || "the database is still there".to_owned())?;

        let line = edit.read_advice("c", "DatabaseDropped").await?;
        edit.expect(&line, 0, "app").await?;
        edit.expect(&format!("{line} --undo last --yes"), 0, "app").await?;
        wait_answer(&cluster, COUNT, "100").await
    })
    .await
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_volume_that_cannot_be_mounted_leads_to_its_cause() -> Result<()> {
    in_namespace("e2e-advice-mount", async |client, namespace| {
        let view = Plugin::with_role(namespace, "view").await?;
        let volume = json!({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": namespace}, "spec": {
            "capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteOnce"], "storageClassName": namespace,
            "hostPath": {"path": "/no-such-folder", "type": "Directory"}}});
        apply(namespace, &volume.to_string()).await?;
        let class = format!("size: 1Gi, storageClassName: {namespace}");
        apply(namespace, &manifests::cluster("c", 1, "").replace("size: 1Gi", &class)).await?;
        let line = view.read_advice("c", "FailedMount").await;
        kubectl(namespace, &["delete", "pv", namespace, "--wait=false"]).await?;

        let described = kubectl(namespace, &line?.split(' ').collect::<Vec<_>>()).await?;
        claim(described.contains("/no-such-folder is not a directory"), || described.clone())?;
        let status = serde_json::to_string(&Cluster::new(client, namespace, "c").status().await?)?;
        claim(status.contains("/no-such-folder") && !status.contains("PersistentVolumeClaim"), || status.clone())
    })
    .await
}
