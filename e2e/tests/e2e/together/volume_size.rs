//! A volume size or a Service that can't be had is said, disturbs nobody, and can be taken back.

use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT},
    kubectl::{apply, kubectl},
    wait::{Polled, until},
};
use serde_json::json;

use crate::{checks::claim, in_namespace, manifests};

/// The most that a person reads.
const LONGEST: usize = 400;

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_refused_volume_size_is_told_while_the_cluster_is_ready_and_can_be_taken_back() -> Result<()> {
    in_namespace("e2e-volume-size", async |client, namespace| {
        apply(namespace, &manifests::cluster("c", 1, "")).await?;
        let cluster = Cluster::new(client, namespace, "c");
        cluster.wait_ready(1).await?;
        // The tests' storage class lets no volume grow, and no class lets one shrink.
        for (size, expected) in [("2Gi", "VolumeExpansionRefused"), ("500Mi", "VolumesLarger")] {
            cluster.patch(json!({"spec": {"storage": {"size": size}}})).await?;
            let message = wait_reason(&cluster, expected).await?;
            println!("{size}: {} characters: {message}", message.len());
            claim(message.len() < LONGEST, || format!("too long to be read: {message}"))?;
            let status = cluster.wait_ready(1).await?;
            claim(status.attention.as_deref() == Some(expected), || format!("attention is {:?}", status.attention))?;
            let reason = format!("reason={expected}");
            let events = kubectl(namespace, &["get", "events", "--field-selector", &reason, "-o", "name"]).await?;
            claim(!events.trim().is_empty(), || format!("no Event has the reason {expected}"))?;
            cluster.patch(json!({"spec": {"storage": {"size": "1Gi"}}})).await?;
            cluster.wait_condition("InstancesCurrent", "True").await?;
        }
        let status = cluster.wait_ready(1).await?;
        claim(status.attention.is_none(), || format!("attention is {:?}", status.attention))?;
        check_services(&cluster).await
    })
    .await
}

/// A Service that Kubernetes refuses holds up no other change.
async fn check_services(cluster: &Cluster) -> Result<()> {
    let wait = async |object: &str, field: &str| {
        kubectl(&cluster.namespace, &["wait", object, &format!("--for=jsonpath={field}"), "--timeout=5m"]).await
    };
    cluster.patch(json!({"spec": {"services": {"rw": {"type": "LoadBalancer"}}}})).await?;
    wait("service/c-rw", "{.spec.type}=LoadBalancer").await?;
    cluster.patch(json!({"spec": {"services": {"rw": {"loadBalancerClass": "example.com/nlb"}}}})).await?;
    wait("pgc/c", "{.status.attention}=LoadBalancerKept").await?;
    cluster.wait_ready(1).await?;
    let refused = json!({"ro": {"type": "LoadBalancer", "loadBalancerClass": "no such name"}});
    cluster.patch(json!({"spec": {"services": refused, "inheritedMetadata": {"labels": {"team": "shop"}}}})).await?;
    cluster.wait_condition("Stalled", "True").await?;
    wait("statefulset/c", "{.spec.template.metadata.labels.team}=shop").await.map(drop)
}

async fn wait_reason(cluster: &Cluster, expected: &str) -> Result<String> {
    until(&format!("InstancesCurrent=False for {expected}"), TIMEOUT, async || {
        let (reason, message) = cluster.wait_condition("InstancesCurrent", "False").await?;
        Ok(if reason == expected { Polled::Done(message) } else { Polled::NotYet(format!("{reason}: {message}")) })
    })
    .await
}
