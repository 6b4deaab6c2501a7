//! A copy with `keepFor` is deleted with its volumes, and one on old volumes is not. The shortest `keepFor` is ten minutes, so this
//! test mostly waits.

use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT},
    kubectl::{apply, kubectl},
    postgres::psql,
    wait::{Polled, until},
};
use serde_json::json;

use crate::{
    checks::{claim, take_backup, wait_complaint},
    in_namespace, manifests,
};

const MASK: &str = "  scripts: [{name: mask, run: EachCopy, database: app, configMapKeyRef: {name: mask, key: sql}}]\n";

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_copy_is_deleted_after_its_time_and_one_on_old_volumes_says_why_it_stays() -> Result<()> {
    in_namespace("e2e-expiry", async |client, namespace| {
        let [source, copy] = ["c", "copy"].map(|name| Cluster::new(client, namespace, name));
        apply(namespace, &manifests::cluster("c", 1, &manifests::backup_to_store())).await?;
        source.wait_ready(1).await?;
        take_backup(client, namespace, "first", "c").await?;
        let expiring =
            format!("{}      keepFor: 10m\n  deletionPolicy: Delete\n", manifests::recovery_from_bucket("c"));
        apply(namespace, &manifests::cluster("copy", 1, &expiring)).await?;

        // A masked copy with the source's name finds the source's volume.
        kubectl(namespace, &["delete", "pgc/c", "--cascade=foreground", "--timeout=5m"]).await?;
        kubectl(namespace, &["create", "configmap", "mask", "--from-literal=sql=SELECT 1"]).await?;
        apply(namespace, &manifests::cluster("c", 1, &format!("{expiring}{MASK}"))).await?;
        forget_recovery(&copy).await?;
        wait_complaint(&source, "ScriptsCurrent", "Clients are refused").await?;
        wait_login(namespace, "pg_hba.conf rejects").await?;

        kubectl(namespace, &["wait", "--for=delete", "pgc/copy", "pvc/data-copy-0", "--timeout=15m"]).await?;
        let reason = wait_complaint(&source, "SpecFollowed", "its volumes are older").await?;
        claim(reason == "CopyOverdue", || reason.clone())?;
        psql(namespace, "c-0", "app", "SELECT 1").await?;

        // The status advises a user who wants to keep the database to remove `spec.bootstrap`.
        source.patch(json!({"spec": {"bootstrap": null}})).await?;
        wait_login(namespace, "no password supplied").await
    })
    .await
}

/// Leaves what an operator finds that was away during the recovery: a new agent, and a status without `recovery`.
async fn forget_recovery(copy: &Cluster) -> Result<()> {
    let before = copy.wait_ready(1).await?.recovery.ok_or("the status shows no recovery")?;
    kubectl(&copy.namespace, &["delete", "pod/copy-0"]).await?;
    until("the recovery to be reported again", TIMEOUT, async || {
        let Some(found) = copy.status().await?.recovery else { return Ok(Polled::NotYet("no recovery".to_owned())) };
        if found.completed_at != before.completed_at {
            return Ok(Polled::Done(claim(found.lsn == before.lsn, || format!("{before:?} has become {found:?}"))));
        }
        let patch = json!({"status": {"recovery": null}}).to_string();
        kubectl(&copy.namespace, &["patch", "pgc/copy", "--subresource=status", "--type=merge", "-p", &patch]).await?;
        Ok(Polled::NotYet("the first report".to_owned()))
    })
    .await?
}

/// Waits until a client without a password gets this answer over the network.
async fn wait_login(namespace: &str, answer: &str) -> Result<()> {
    until(answer, TIMEOUT, async || {
        let psql = ["exec", "c-0", "-c", "postgres", "--", "psql", "-w", "host=localhost user=app sslmode=require"];
        let said = kubectl(namespace, &psql).await.unwrap_or_else(|error| error.to_string());
        Ok(if said.contains(answer) { Polled::Done(()) } else { Polled::NotYet(said) })
    })
    .await
}
