//! With `restoreOnCreate`, the database returns after each loss of its namespace, without a commit to Git.

use pgherd_e2e::{Result, cluster::Cluster, kubectl::apply, postgres::psql, rough::RoughWorkload};
use serde_json::json;

use super::shop::{COUNT_ORDERS, Manifests, Shop, with_shop};
use crate::checks::{archive_segment, claim, take_backup};

#[tokio::test]
#[ignore = "needs Argo CD: make e2e-gitops"]
async fn the_database_returns_twice_with_every_archived_row() -> Result<()> {
    let mut manifests = Manifests::read()?;
    manifests.cluster["spec"]["backup"]["restoreOnCreate"] = json!("IfFound");
    manifests.cluster["spec"]["postgresql"] = json!({"parameters": {"max_prepared_transactions": "2"}});
    with_shop("e2e-gitops-lost", manifests, async |shop| {
        let first_backup = wait_protected(&shop.cluster).await?;
        lose_and_return(shop).await?;
        wait_protected(&shop.cluster).await?;
        lose_and_return(shop).await?;
        restore_a_copy(shop, &first_backup).await
    })
    .await
}

/// Waits until a re-created cluster would get this database. Returns the id of a new backup.
async fn wait_protected(cluster: &Cluster) -> Result<String> {
    cluster.wait_condition("RestoredOnCreate", "True").await?;
    let backup = take_backup(&cluster.client, &cluster.namespace, "before-loss", &cluster.name).await?;
    Ok(backup.status.and_then(|status| status.id).ok_or("the backup has no id")?)
}

async fn lose_and_return(shop: &Shop) -> Result<()> {
    let (cluster, primary) = (&shop.cluster, shop.cluster.primary().await?);
    let workload = RoughWorkload::start(&cluster.namespace, &primary, &[], true).await?;
    // These orders are newer than the backup, so only the archive has them.
    let orders = shop.add_orders().await?;
    archive_segment(&cluster.namespace, &primary).await?;

    shop.lose_namespace().await?;
    shop.wait_synced().await?;

    shop.check_orders(&orders).await?;
    claim(cluster.status().await?.recovery.is_some(), || "status.recovery is empty".to_owned())?;
    workload.finish(cluster).await
}

/// The copy begins with this backup, and must replay the archive across both returns.
async fn restore_a_copy(shop: &Shop, backup_id: &str) -> Result<()> {
    let namespace = &shop.cluster.namespace;
    let orders = shop.add_orders().await?;
    archive_segment(namespace, &shop.cluster.primary().await?).await?;

    let (mut manifest, mut source) = (shop.manifests.cluster.clone(), shop.manifests.archive());
    source["backupId"] = json!(backup_id);
    manifest["metadata"]["name"] = json!("copy");
    manifest["spec"]["backup"] = json!(null);
    manifest["spec"]["bootstrap"] = json!({"recovery": {"from": source}});
    apply(namespace, &manifest.to_string()).await?;
    Cluster::new(&shop.cluster.client, namespace, "copy").wait_ready(1).await?;
    let found = psql(namespace, "copy-0", "app", COUNT_ORDERS).await?;
    claim(found == orders, || format!("the copy has {found} orders instead of {orders}"))
}
