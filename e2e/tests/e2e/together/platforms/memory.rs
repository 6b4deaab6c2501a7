//! An autoscaler lowers a pod's memory limit below that of the spec.

use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT},
    kubectl::{apply, kubectl},
    wait::{Polled, until},
};

use crate::{
    checks::{wait_answer, wait_complaint},
    failover::kill_postmaster_of,
    in_namespace, manifests,
};

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn the_buffers_follow_a_lowered_limit_from_the_next_start_on() -> Result<()> {
    in_namespace("e2e-lowered-limit", async |client, namespace| {
        let resources = "  resources: {requests: {memory: 256Mi}, limits: {memory: 2Gi}}\n";
        apply(namespace, &manifests::cluster("c", 1, resources)).await?;
        let cluster = Cluster::new(client, namespace, "c");
        cluster.wait_ready(1).await?;
        wait_answer(&cluster, "SHOW shared_buffers", "512MB").await?;
        let lower = r#"{"spec":{"containers":[{"name":"postgres","resources":{"limits":{"memory":"768Mi"}}}]}}"#;
        kubectl(namespace, &["patch", "pod", "c-0", "--subresource=resize", "-p", lower]).await?;
        until("the kubelet to lower the limit", TIMEOUT, async || {
            let path = "-o=jsonpath={.status.containerStatuses[0].resources.limits.memory}";
            let limit = kubectl(namespace, &["get", "pod", "c-0", path]).await?;
            Ok(if limit == "768Mi" { Polled::Done(()) } else { Polled::NotYet(limit) })
        })
        .await?;
        kill_postmaster_of(&cluster, "c-0").await?;
        wait_answer(&cluster, "SHOW shared_buffers", "192MB").await?;
        wait_complaint(&cluster, "SpecFollowed", "c-0 has a memory limit of 768Mi").await.map(drop)
    })
    .await
}
