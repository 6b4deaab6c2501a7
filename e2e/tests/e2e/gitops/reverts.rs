//! Git can ask for each state of a cluster, and can take it back. No row is lost, and no sync hangs.

use pgherd_e2e::{Result, kubectl::kubectl};
use serde_json::{Value, json};

use super::shop::{Manifests, Shop, with_shop};
use crate::{
    checks::{NOW, claim, take_backup},
    manifests,
};

#[tokio::test]
#[ignore = "needs Argo CD: make e2e-gitops"]
async fn each_change_can_be_committed_and_reverted() -> Result<()> {
    with_shop("e2e-gitops-reverts", Manifests::read()?, async |shop| {
        suspend(shop).await?;
        hibernate(shop).await?;
        back_up_in_a_hook(shop).await?;
        restore(shop).await?;
        commit_refused_changes(shop).await?;
        delete_the_application(shop).await
    })
    .await
}

async fn suspend(shop: &Shop) -> Result<()> {
    shop.commit("a suspension", |git| {
        git.cluster["spec"]["suspend"] = json!(true);
        git.schedule["spec"]["suspend"] = json!(true);
    })
    .await?;
    shop.wait_synced().await?;
    shop.cluster.wait_condition("Suspended", "True").await?;
    shop.revert().await?;
    shop.cluster.wait_condition("Suspended", "False").await.map(drop)
}

async fn hibernate(shop: &Shop) -> Result<()> {
    let orders = shop.add_orders().await?;
    shop.commit("a hibernation", |git| git.cluster["spec"]["instances"] = json!(0)).await?;
    shop.wait_synced().await?;
    claim(shop.cluster.pods().await?.is_empty(), || "the hibernated cluster has a pod".to_owned())?;
    shop.commit("a new role during the hibernation", |git| {
        git.cluster["spec"]["instances"] = json!(0);
        let mut role = git.role.clone();
        role["metadata"]["name"] = json!("wiki");
        role["spec"]["databases"] = json!([{"name": "wiki"}]);
        git.others.push(role);
    })
    .await?;
    shop.wait_synced().await?;
    shop.commit("the revert of both", |_| ()).await?;
    shop.wait_synced().await?;
    let roles = kubectl(&shop.cluster.namespace, &["get", "pgr", "-o=jsonpath={.items[*].metadata.name}"]).await?;
    claim(roles == "web", || format!("the prune has left the roles {roles}"))?;
    shop.check_orders(&orders).await
}

async fn back_up_in_a_hook(shop: &Shop) -> Result<()> {
    let mut hook: Value = yaml_serde::from_str(&manifests::backup("before-sync", "shop"))?;
    hook["metadata"]["annotations"] = json!({"argocd.argoproj.io/hook": "PreSync"});
    shop.commit("a Backup as a hook", |git| git.others.push(hook)).await?;
    shop.wait_synced().await?;
    let phase = kubectl(&shop.cluster.namespace, &["get", "pgb/before-sync", "-o=jsonpath={.status.phase}"]).await?;
    claim(phase == "Completed", || format!("the sync has ended while its Backup is {phase}"))
}

/// The revert of the second restore puts the first one back into the spec, which must not run again.
async fn restore(shop: &Shop) -> Result<()> {
    take_backup(&shop.cluster.client, &shop.cluster.namespace, "before-restores", "shop").await?;
    for id in ["restore-1", "restore-2"] {
        let (orders, time) = (shop.add_orders().await?, shop.sql(NOW).await?);
        shop.sql("DELETE FROM orders").await?;
        shop.commit(id, |git| git.cluster["spec"]["restore"] = json!({"id": id, "target": {"time": time}})).await?;
        shop.wait_synced().await?;
        shop.check_orders(&orders).await?;
    }
    let orders = shop.add_orders().await?;
    shop.revert().await?;
    shop.check_orders(&orders).await?;
    shop.commit("the removal of the restore", |_| ()).await?;
    shop.wait_synced().await?;
    shop.check_orders(&orders).await
}

async fn commit_refused_changes(shop: &Shop) -> Result<()> {
    let orders = shop.add_orders().await?;
    for (field, value, reason) in [
        ("restore", json!({"id": "too-early", "target": {"time": "2020-01-01T00:00:00Z"}}), "RestoreRefused"),
        // The local storage class can't expand volumes.
        ("storage", json!({"size": "20Gi"}), "VolumeExpansionRefused"),
    ] {
        shop.commit(&format!("a refused spec.{field}"), |git| git.cluster["spec"][field] = value).await?;
        shop.application.wait_degraded(reason).await?;
        shop.revert().await?;
    }
    shop.check_orders(&orders).await
}

async fn delete_the_application(shop: &Shop) -> Result<()> {
    let namespace = &shop.cluster.namespace;
    let read_password = async || kubectl(namespace, &["get", "secret/shop-app", "-o=jsonpath={.data.password}"]).await;
    let (orders, password) = (shop.add_orders().await?, read_password().await?);
    shop.application.delete_with_objects().await?;
    let left = kubectl(namespace, &["get", "pgc,pgbs,pgr", "-o=name"]).await?;
    claim(left.is_empty(), || format!("the deletion has left {left}"))?;
    shop.create_application().await?;
    shop.wait_synced().await?;
    claim(read_password().await? == password, || "the application's password has changed".to_owned())?;
    shop.check_orders(&orders).await
}
