//! Claims and Secrets carry no label by which a GitOps tool would prune them, even if an earlier release has put one there.

use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT},
    kubectl::{apply, kubectl},
    wait::{Polled, until},
};

use crate::{checks::claim, in_namespace, manifests};

const LABEL: &str = "app.kubernetes.io/instance=web";

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn claims_and_secrets_get_no_tracking_label_and_lose_one_that_they_have() -> Result<()> {
    in_namespace("e2e-tracking", async |client, namespace| {
        let manifest = manifests::cluster("c", 1, "  inheritedMetadata: {labels: {app.kubernetes.io/instance: web}}\n");
        let list_tracked = async || kubectl(namespace, &["get", "pvc,secrets", "-l", LABEL, "-oname"]).await;
        apply(namespace, &manifest).await?;
        Cluster::new(client, namespace, "c").wait_ready(1).await?;
        let tracked = list_tracked().await?;
        claim(tracked.trim().is_empty(), || tracked.clone())?;

        kubectl(namespace, &["delete", "pgc/c", "--cascade=foreground"]).await?;
        kubectl(namespace, &["label", "pvc/data-c-0", "secret/c-app", LABEL]).await?;
        apply(namespace, &manifest).await?;
        until("the labels to be removed", TIMEOUT, async || {
            let tracked = list_tracked().await?;
            Ok(if tracked.trim().is_empty() { Polled::Done(()) } else { Polled::NotYet(tracked) })
        })
        .await
    })
    .await
}
