//! The status follows a store that is emptied, and tells a cluster that gets its store later of the backups beside it.

use pgherd_e2e::{
    Result,
    cluster::Cluster,
    kubectl::{apply, kubectl},
    store,
};

use crate::{
    checks::{claim, take_backup},
    in_namespace, manifests,
};

async fn wait_status(namespace: &str, object: &str, field: &str, value: &str) -> Result<()> {
    let wanted = format!("--for=jsonpath={{.status.{field}}}={value}");
    kubectl(namespace, &["wait", object, &wanted, "--timeout=240s"]).await.map(drop)
}

async fn wait_attention(namespace: &str, reason: &str) -> Result<()> {
    wait_status(namespace, "pgc/app", "attention", &format!("{reason},ScheduleSuspended")).await
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn backups_that_are_gone_and_those_of_an_earlier_database_are_in_attention() -> Result<()> {
    in_namespace("e2e-changing-store", async |client, namespace| {
        let (app, manifest) =
            (Cluster::new(client, namespace, "app"), manifests::cluster("app", 1, &manifests::backup_to_store()));
        // Otherwise pgherd replaces a missing backup at once, and the test could miss the warning.
        apply(namespace, &format!("{}  suspend: true\n", manifests::schedule("daily", "app", "@daily"))).await?;
        apply(namespace, &manifest).await?;
        app.wait_ready(1).await?;
        wait_attention(namespace, "NoBackup").await?;
        // What stops a Backup stands in its status, and it goes on once that is gone.
        kubectl(namespace, &["create", "serviceaccount", "app-backup"]).await?;
        apply(namespace, &manifests::backup("b1", "app")).await?;
        wait_status(namespace, "backups.pgherd.dev/b1", "conditions[0].reason", "ForeignObject").await?;
        kubectl(namespace, &["delete", "serviceaccount", "app-backup"]).await?;
        take_backup(client, namespace, "b1", "app").await?;
        take_backup(client, namespace, "b2", "app").await?;
        wait_status(namespace, "pgc/app", "backup.backups", "2").await?;

        let place = format!("{namespace}/");
        store::forget(&place).await?;
        // This causes a look, which would otherwise take up to ten minutes.
        kubectl(namespace, &["delete", "backups.pgherd.dev/b2"]).await?;
        wait_status(namespace, "backups.pgherd.dev/b1", "restorable", "false").await?;
        wait_attention(namespace, "BackupGone").await?;
        let window = app.status().await?.backup.unwrap_or_default();
        claim(window.earliest_time.is_none() && window.backups == Some(0), || format!("{window:?}"))?;
        let keys = store::keys(&place).await?;
        claim(keys.iter().any(|key| key.ends_with("/owner.json")), || format!("no owner among {keys:?}"))?;
        take_backup(client, namespace, "b3", "app").await?;
        app.wait_condition("BackupHealthy", "True").await?;

        let earlier = app.status().await?.system_id.ok_or("no system identifier")?;
        kubectl(namespace, &["delete", "pgc/app", "pvc/data-app-0", "--timeout=120s"]).await?;
        // A cluster that has its store from the beginning would not start empty.
        apply(namespace, &manifests::cluster("app", 1, "")).await?;
        app.wait_ready(1).await?;
        apply(namespace, &manifest).await?;
        wait_attention(namespace, "EarlierDatabase").await?;
        let (_, message) = app.wait_condition("BackupHealthy", "False").await?;
        claim(message.contains(&earlier), || message.clone())?;
        kubectl(namespace, &["annotate", "pgc/app", "pgherd.dev/earlier-database=dismiss"]).await?;
        wait_attention(namespace, "NoBackup").await
    })
    .await
}
