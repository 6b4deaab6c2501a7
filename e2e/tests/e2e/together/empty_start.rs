//! A cluster never starts empty beside the backups of its name, and each way on that its status prints works.

use pgherd_e2e::{
    Result,
    advice::Advice,
    cluster::Cluster,
    kubectl::{apply, kubectl, run},
    postgres::psql,
};
use serde_json::json;

use super::plugin::call::Plugin;
use crate::{
    checks::{archive_segment, claim, wait_answer, wait_first_backup},
    in_namespace, manifests,
};

const HAS_ORDERS: &str = "SELECT to_regclass('orders') IS NOT NULL";

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_lost_cluster_stays_closed_until_it_is_restored_or_asked_to_start_empty() -> Result<()> {
    in_namespace("e2e-empty-start", async |client, namespace| {
        let cluster = Cluster::new(client, namespace, "shop");
        let manifest = manifests::cluster("shop", 1, &manifests::backup_to_store());
        apply(namespace, &manifest).await?;
        wait_first_backup(&cluster).await?;
        psql(namespace, "shop-0", "app", "CREATE TABLE orders AS SELECT 'kept' AS name").await?;
        archive_segment(namespace, "shop-0").await?;

        create_again(namespace, &manifest.replace("instances: 1", "instances: 2")).await?;
        let message = wait_closed(&cluster).await?;
        Advice::read(&cluster, "BackupsFound", "pgherd.dev/start-empty").await?;
        follow(&message, "kubectl patch ").await?;
        cluster.wait_ready(2).await?;
        wait_answer(&cluster, "TABLE orders", "kept").await?;
        cluster.wait_condition("InstancesCurrent", "True").await?;
        wait_first_backup(&cluster).await?;

        create_again(namespace, &manifest).await?;
        follow(&wait_closed(&cluster).await?, "kubectl annotate ").await?;
        cluster.wait_ready(1).await?;
        wait_answer(&cluster, HAS_ORDERS, "f").await?;
        cluster.wait_reason("BackupHealthy", "Restorable").await?;

        create_again(namespace, &manifest).await?;
        wait_closed(&cluster).await?;
        let edit = Plugin::with_role(namespace, "edit").await?;
        edit.expect("accept shop --confirm shop", 2, "Name what you accept").await?;
        edit.expect("accept shop BackupsFound --confirm shop", 0, "has the annotation pgherd.dev/start-empty").await?;
        cluster.wait_ready(1).await?;
        edit.expect("accept shop", 5, "waits for no consent").await?;

        // The request has stayed in Git.
        let uid = cluster.object().await?.metadata.uid.unwrap_or_default();
        let with_request = format!("{{name: shop, annotations: {{pgherd.dev/start-empty: \"{uid}\"}}}}");
        create_again(namespace, &manifest.replace("{name: shop}", &with_request)).await?;
        wait_closed(&cluster).await?;
        cluster.patch(json!({"spec": {"backup": {"restoreOnCreate": "Never"}}})).await?;
        cluster.wait_ready(1).await?;
        wait_answer(&cluster, HAS_ORDERS, "f").await
    })
    .await
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_new_cluster_names_a_store_that_fails_and_starts_once_that_is_corrected() -> Result<()> {
    in_namespace("e2e-empty-start-store", async |client, namespace| {
        let (cluster, store) = (Cluster::new(client, namespace, "shop"), manifests::backup_to_store());
        // The correction of the Secret's name needs a new pod.
        let mistyped = store.replace("{name: minio}", "{name: mino}");
        apply(namespace, &manifests::cluster("shop", 1, &mistyped.replace(":9000", ":9"))).await?;
        cluster.wait_reason("Ready", "WaitingForStore").await?;
        let (_, message) = cluster.wait_condition("Ready", "False").await?;
        claim(message.contains("minio.minio.svc:9:") && message.contains("mino"), || message.clone())?;
        Advice::read(&cluster, "WaitingForStore", "kubectl edit pgc shop").await?;
        apply(namespace, &manifests::cluster("shop", 1, &store)).await?;
        cluster.wait_ready(1).await?;
        wait_first_backup(&cluster).await.map(drop)
    })
    .await
}

/// Only the bucket is left of the earlier cluster.
async fn create_again(namespace: &str, manifest: &str) -> Result<()> {
    kubectl(namespace, &["delete", "pgc,pgb,pvc", "--all", "--cascade=foreground", "--timeout=3m"]).await?;
    apply(namespace, manifest).await.map(drop)
}

/// Returns the message of the stall.
async fn wait_closed(cluster: &Cluster) -> Result<String> {
    cluster.wait_reason("Stalled", "BackupsFound").await?;
    let status = cluster.status().await?;
    claim(status.system_id.is_none(), || "the cluster has made a database".to_owned())?;
    Ok(cluster.wait_condition("Stalled", "True").await?.1)
}

/// Runs the command below the line with these words, as a user's shell does.
async fn follow(message: &str, way: &str) -> Result<()> {
    let command = message.lines().find(|line| line.starts_with(way));
    run("sh", &["-c", command.ok_or_else(|| format!("no command for {way:?}: {message}"))?], None).await.map(drop)
}
