//! Without `restoreOnCreate`, a lost database stays closed. Argo CD shows that, and one commit either restores it or starts it empty.

use pgherd_e2e::Result;
use serde_json::json;

use super::shop::{Manifests, with_shop};
use crate::checks::take_backup;

#[tokio::test]
#[ignore = "needs Argo CD: make e2e-gitops"]
async fn a_lost_database_is_degraded_until_its_recovery_is_committed() -> Result<()> {
    with_shop("e2e-gitops-empty", Manifests::read()?, async |shop| {
        let (cluster, namespace) = (&shop.cluster, &shop.cluster.namespace);
        let orders = shop.add_orders().await?;
        take_backup(&cluster.client, namespace, "before-loss", "shop").await?;
        let mut source = shop.manifests.archive();
        source["systemId"] = json!(cluster.status().await?.system_id);

        shop.lose_namespace().await?;
        shop.application.wait_degraded("BackupsFound").await?;

        shop.commit("the recovery", |git| {
            git.cluster["spec"]["bootstrap"] = json!({"recovery": {"from": source}});
            git.cluster["spec"]["backup"]["objectStore"]["prefix"] = json!(format!("{namespace}/restored"));
        })
        .await?;
        shop.wait_synced().await?;
        shop.check_orders(&orders).await
    })
    .await
}

#[tokio::test]
#[ignore = "needs Argo CD: make e2e-gitops"]
async fn a_committed_request_starts_the_cluster_empty_once() -> Result<()> {
    with_shop("e2e-gitops-order", Manifests::read()?, async |shop| {
        take_backup(&shop.cluster.client, &shop.cluster.namespace, "before-loss", "shop").await?;
        shop.lose_namespace().await?;
        shop.application.wait_degraded("BackupsFound").await?;
        let uid = shop.cluster.object().await?.metadata.uid;
        shop.commit("the request", |git| {
            git.cluster["metadata"]["annotations"] = json!({"pgherd.dev/start-empty": uid})
        })
        .await?;
        shop.wait_synced().await?;
        // This fails if the table of the lost database is there.
        shop.sql("CREATE TABLE orders (id int PRIMARY KEY)").await?;

        shop.lose_namespace().await?;
        shop.cluster.wait_reason("Stalled", "BackupsFound").await
    })
    .await
}
