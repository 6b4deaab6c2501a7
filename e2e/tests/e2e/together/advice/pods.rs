//! The only instance's pod can't start, for one cause after the other.

use pgherd_e2e::{Result, advice::Advice, cluster::Cluster, kubectl::kubectl};
use serde_json::json;

use super::{begin_with_rows, expect_writes};
use crate::in_namespace;

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_pod_that_is_refused_or_gets_no_node_starts_after_the_advice() -> Result<()> {
    in_namespace("e2e-advice-pod", async |client, namespace| {
        let cluster = Cluster::new(client, namespace, "c");
        begin_with_rows(&cluster, "").await?;

        kubectl(namespace, &["create", "quota", "no-pods", "--hard=pods=0"]).await?;
        kubectl(namespace, &["wait", "quota/no-pods", "--for=jsonpath={.status.hard.pods}=0", "--timeout=2m"]).await?;
        kubectl(namespace, &["delete", "pod", "c-0"]).await?;
        Advice::read(&cluster, "PodRefused", "kubectl pgherd check c").await?.expect_cause("no-pods").await?;
        kubectl(namespace, &["delete", "quota", "no-pods"]).await?;
        expect_writes(&cluster).await?;

        wake_with(&cluster, json!({"nodeSelector": {"no-such": "node"}})).await?;
        let advice = Advice::read(&cluster, "Unschedulable", "kubectl describe pod c-0").await?;
        advice.expect_cause("FailedScheduling").await?;
        cluster.patch(json!({"spec": {"nodeSelector": null}})).await?;
        expect_writes(&cluster).await?;

        cluster.patch(json!({"spec": {"suspend": true}})).await?;
        cluster.wait_condition("Suspended", "True").await?;
        kubectl(namespace, &["delete", "pod", "c-0"]).await?;
        Advice::read(&cluster, "Suspended", "remove spec.suspend").await?;
        cluster.patch(json!({"spec": {"suspend": null}})).await?;
        expect_writes(&cluster).await
    })
    .await
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_container_without_its_image_or_its_secret_starts_after_the_advice() -> Result<()> {
    in_namespace("e2e-advice-container", async |client, namespace| {
        let cluster = Cluster::new(client, namespace, "c");
        let create_secret =
            async || kubectl(namespace, &["create", "secret", "generic", "key", "--from-literal=k=v"]).await;
        create_secret().await?;
        begin_with_rows(&cluster, "  env: [{name: KEY, secretKeyRef: {name: key, key: k}}]\n").await?;

        kubectl(namespace, &["delete", "secret/key", "pod/c-0"]).await?;
        let advice = Advice::read(&cluster, "CreateContainerConfigError", "kubectl describe pod c-0").await?;
        advice.expect_cause("secret \"key\" not found").await?;
        create_secret().await?;
        expect_writes(&cluster).await?;

        wake_with(&cluster, json!({"image": "localhost/no-such-postgres:17"})).await?;
        Advice::read(&cluster, "ImagePullBackOff", "correct the image in the spec").await?;
        cluster.patch(json!({"spec": {"image": null}})).await?;
        expect_writes(&cluster).await
    })
    .await
}

/// A running cluster would keep its pod, so the mistake is made while it is hibernated.
async fn wake_with(cluster: &Cluster, spec: serde_json::Value) -> Result<()> {
    cluster.scale(0).await?;
    cluster.wait_hibernated().await?;
    cluster.patch(json!({"spec": spec})).await?;
    cluster.scale(1).await
}
