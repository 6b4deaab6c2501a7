//! Without `restoreOnCreate`, a lost database starts empty. Argo CD shows that, and the repair in docs/recover.md brings the rows back.

use pgherd_e2e::{Result, kubectl::kubectl};
use serde_json::json;

use super::shop::{Manifests, with_shop};
use crate::checks::take_backup;

#[tokio::test]
#[ignore = "needs Argo CD: make e2e-gitops"]
async fn an_empty_database_is_degraded_until_its_recovery_is_committed() -> Result<()> {
    with_shop("e2e-gitops-empty", Manifests::read()?, async |shop| {
        let (cluster, namespace) = (&shop.cluster, &shop.cluster.namespace);
        let orders = shop.add_orders().await?;
        take_backup(&cluster.client, namespace, "before-loss", "shop").await?;
        let mut source = shop.manifests.archive();
        source["systemId"] = json!(cluster.status().await?.system_id);

        shop.lose_namespace().await?;
        shop.application.wait_degraded("EarlierDatabase").await?;

        shop.commit("the recovery", |git| {
            git.cluster["spec"]["bootstrap"] = json!({"recovery": {"from": source}});
            git.cluster["spec"]["backup"]["objectStore"]["prefix"] = json!(format!("{namespace}/restored"));
        })
        .await?;
        shop.application.refresh().await?;
        kubectl(namespace, &["delete", "pvc", "-l", "pgherd.dev/cluster=shop", "--wait=false"]).await?;
        kubectl(namespace, &["delete", "pgc", "shop"]).await?;
        shop.wait_synced().await?;
        shop.check_orders(&orders).await
    })
    .await
}
