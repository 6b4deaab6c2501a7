//! A backup that can't start and a backup that disappears are both shown on the cluster.

use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT, wait_backup},
    kubectl::{apply, kubectl},
    store,
    wait::{Polled, until},
};
use serde_json::json;

use super::retention::wait_schedule;
use crate::{checks::claim, in_namespace, manifests};

const LIMIT: &str = "apiVersion: v1\nkind: LimitRange\nmetadata: {name: small}\nspec: {limits: [{type: Container, max: {memory: 512Mi}}]}\n";

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_refused_job_is_shown_and_replaced_and_a_lost_backup_is_shown_after_retention_has_run() -> Result<()> {
    in_namespace("e2e-stuck-backups", async |client, namespace| {
        apply(namespace, &manifests::cluster("c", 1, &manifests::backup_to_store())).await?;
        apply(namespace, &manifests::schedule("s", "c", "@yearly")).await?;
        let cluster = Cluster::new(client, namespace, "c");
        cluster.wait_ready(1).await?;
        let status =
            wait_schedule(client, namespace, TIMEOUT, "the first backup", |it| it.last_successful_time.is_some())
                .await?;
        let first = status.last_successful_backup.ok_or("the schedule names no backup")?;
        wait_attention(&cluster, None).await?;

        apply(namespace, LIMIT).await?;
        apply(namespace, &manifests::backup("stuck", "c")).await?;
        wait_attention(&cluster, Some("BackupStalled")).await?;
        let (_, message) = cluster.wait_condition("BackupHealthy", "False").await?;
        claim(message.contains("512Mi"), || message.clone())?;
        let resources = json!({"requests": {"memory": "128Mi"}, "limits": {"memory": "512Mi"}});
        cluster.patch(json!({"spec": {"backup": {"resources": resources}}})).await?;
        wait_backup(client, namespace, "stuck", |_| ()).await?;
        wait_attention(&cluster, None).await?;
        kubectl(namespace, &["delete", "limitrange/small"]).await?;

        let id = kubectl(namespace, &["get", "pgb", &first, "-ojsonpath={.status.id}"]).await?;
        let system = cluster.status().await?.system_id.ok_or("no system identifier")?;
        store::forget(&format!("{namespace}/c/{system}/base/{}/", id.trim())).await?;
        kubectl(namespace, &["label", "pgb/stuck", "pgherd.dev/schedule=s"]).await?;
        kubectl(namespace, &["patch", "pgbs/s", "--type=merge", "-p", r#"{"spec":{"retention":{"keepLast":5}}}"#])
            .await?;
        wait_schedule(client, namespace, TIMEOUT, "retention", |it| {
            it.retention.as_ref().is_some_and(|it| it.kept == Some(1))
        })
        .await?;
        wait_attention(&cluster, Some("BackupGone")).await?;
        kubectl(namespace, &["delete", "pgb", &first]).await?;
        wait_attention(&cluster, None).await
    })
    .await
}

async fn wait_attention(cluster: &Cluster, wanted: Option<&str>) -> Result<()> {
    until(&format!("the attention {wanted:?}"), TIMEOUT, async || {
        let found = cluster.status().await?.attention;
        Ok(if found.as_deref() == wanted { Polled::Done(()) } else { Polled::NotYet(format!("{found:?}")) })
    })
    .await
}
