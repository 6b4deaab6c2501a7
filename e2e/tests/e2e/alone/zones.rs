//! The instances of a cluster spread over zones. This test labels the nodes, so it runs alone.

use std::collections::BTreeSet;

use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT},
    kubectl::{apply, kubectl},
    wait::{Polled, until},
};

use crate::{alone_in_namespace, checks::claim, manifests};

const ZONE: &str = "topology.kubernetes.io/zone";

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn two_instances_take_one_zone_each_and_three_take_one_node_each() -> Result<()> {
    alone_in_namespace("e2e-zones", async |client, namespace| {
        let outcome = check_spread(client, namespace).await;
        kubectl(namespace, &["label", "nodes", "--all", &format!("{ZONE}-")]).await?;
        outcome
    })
    .await
}

/// Each node is alone in its zone once, so no choice of nodes passes by luck.
async fn check_spread(client: &kube::Client, namespace: &str) -> Result<()> {
    let nodes = kubectl(namespace, &["get", "nodes", "-ojsonpath={.items[*].metadata.name}"]).await?;
    for (number, single) in nodes.split_whitespace().enumerate() {
        kubectl(namespace, &["label", "nodes", "--all", "--overwrite", &format!("{ZONE}=large")]).await?;
        kubectl(namespace, &["label", "node", single, "--overwrite", &format!("{ZONE}=small")]).await?;
        let used = place(&Cluster::new(client, namespace, &format!("two-{number}")), 2).await?;
        claim(used.len() == 2 && used.contains(single), || {
            format!("{single} is alone in its zone, and {used:?} are used")
        })?;
    }
    let used = place(&Cluster::new(client, namespace, "three"), 3).await?;
    claim(used.len() == 3, || format!("three instances share {used:?}"))
}

/// The nodes that a new cluster gets. It is deleted afterwards.
async fn place(cluster: &Cluster, instances: u32) -> Result<BTreeSet<String>> {
    apply(&cluster.namespace, &manifests::cluster(&cluster.name, instances, "")).await?;
    let nodes = until(&format!("the pods of {} to have nodes", cluster.name), TIMEOUT, async || {
        let nodes: Vec<String> = cluster.pods().await?.into_iter().filter_map(|pod| pod.spec?.node_name).collect();
        Ok(if nodes.len() == instances as usize { Polled::Done(nodes) } else { Polled::NotYet(format!("{nodes:?}")) })
    })
    .await?;
    kubectl(&cluster.namespace, &["delete", "pgc", &cluster.name, "--cascade=foreground"]).await?;
    Ok(nodes.into_iter().collect())
}
