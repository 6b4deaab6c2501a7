//! A change that needs a restart reaches all instances by itself. One that does not work is taken back.
//! The fault `rollout` checks what clients notice.

use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT, describe},
    kubectl::{apply, kubectl},
    postgres::psql,
    wait::{Polled, until},
};
use serde_json::json;

use crate::{alone_in_namespace, checks::claim, manifests};

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn more_memory_and_connections_reach_all_instances() -> Result<()> {
    alone_in_namespace("e2e-rollout", async |client, namespace| {
        apply(namespace, &manifests::cluster("c", 3, manifests::REQUIRED)).await?;
        let cluster = Cluster::new(client, namespace, "c");
        cluster.wait_ready(3).await?;
        let resources = json!({"requests": {"memory": "300Mi"}});
        let parameters = json!({"max_connections": 130});
        cluster.patch(json!({"spec": {"resources": resources, "postgresql": {"parameters": parameters}}})).await?;
        let (reason, message) = cluster.wait_condition("Ready", "False").await?;
        claim(reason == "Updating", || format!("Ready is False because of {reason}: {message}"))?;
        cluster.wait_ready(3).await?;
        for pod in cluster.pods().await? {
            let name = pod.metadata.name.unwrap_or_default();
            let containers = pod.spec.map(|spec| spec.containers).unwrap_or_default();
            let memory =
                containers.iter().find_map(|container| container.resources.as_ref()?.requests.as_ref()?.get("memory"));
            claim(memory.is_some_and(|memory| memory.0 == "300Mi"), || format!("{name} has {memory:?}"))?;
            let shown = psql(namespace, &name, "postgres", "SHOW max_connections").await?;
            claim(shown == "130", || format!("{name} has {shown} connections"))?;
        }
        more_processor_time_comes_without_a_restart(&cluster).await
    })
    .await
}

async fn more_processor_time_comes_without_a_restart(cluster: &Cluster) -> Result<()> {
    let pods = ["get", "pods", "-l", "pgherd.dev/cluster=c", "-o"];
    let uids =
        async || kubectl(&cluster.namespace, &[&pods[..], &["jsonpath={.items[*].metadata.uid}"]].concat()).await;
    let before = uids().await?;
    cluster.patch(json!({"spec": {"resources": {"requests": {"cpu": "70m"}}}})).await?;
    cluster.wait_ready(3).await?;
    let after = uids().await?;
    claim(before == after, || format!("pods were {before}, and are {after}"))?;
    let has = "jsonpath={.items[*].status.containerStatuses[?(@.name==\"postgres\")].resources.requests.cpu}";
    let has = kubectl(&cluster.namespace, &[&pods[..], &[has]].concat()).await?;
    claim(has == "70m 70m 70m", || format!("instances have {has}"))
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn an_image_that_does_not_exist_is_taken_back() -> Result<()> {
    alone_in_namespace("e2e-bad-image", async |client, namespace| {
        apply(namespace, &manifests::cluster("c", 1, "")).await?;
        let cluster = Cluster::new(client, namespace, "c");
        cluster.wait_ready(1).await?;
        cluster.patch(json!({"spec": {"image": "registry.invalid/postgres:none"}})).await?;
        let stopped = until("the rollout to stop, and the instance to serve", TIMEOUT, async || {
            let status = cluster.status().await?;
            let rollout = status.rollout.clone().filter(|rollout| rollout.phase.as_str() == "Stopped");
            let serves = status.ready_instances.as_deref() == Some("1/1");
            Ok(match rollout.filter(|_| serves) {
                Some(rollout) => Polled::Done(rollout.message.unwrap_or_default()),
                None => Polled::NotYet(describe(&status)),
            })
        })
        .await?;
        println!("{stopped}");
        claim(stopped.contains("registry.invalid/postgres:none"), || stopped.clone())?;
        let (reason, _) = cluster.wait_condition("Stalled", "True").await?;
        claim(reason == "UpdateStopped", || format!("it is stalled because of {reason}"))?;
        cluster.patch(json!({"spec": {"image": null}})).await?;
        cluster.wait_ready(1).await?;
        let uid = async || kubectl(namespace, &["get", "pod", "c-0", "-o", "jsonpath={.metadata.uid}"]).await;
        let before = uid().await?;
        kubectl(namespace, &["annotate", "pgc", "c", "pgherd.dev/restart=now"]).await?;
        until("c-0 to restart", TIMEOUT, async || {
            let now = uid().await.unwrap_or_default();
            Ok(if now.is_empty() || now == before { Polled::NotYet(now) } else { Polled::Done(()) })
        })
        .await?;
        cluster.wait_ready(1).await.map(drop)
    })
    .await
}
