//! Pods that can't come: a quota refuses them, or no node takes them. Both stay within a namespace. Number 61.

use std::{collections::BTreeMap, time::Duration};

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::{Api, ResourceExt, api::ListParams};
use pgherd_e2e::{
    Result,
    advice::Advice,
    cluster::{Cluster, TIMEOUT},
    kubectl::{apply, kubectl},
    postgres::psql,
    wait::{Polled, until},
};
use serde_json::json;

use crate::scene::{Scene, claim};

/// A second storage class, which works as the default one does.
pub(crate) const OTHER_CLASS: &str = "faults-other";

pub(crate) async fn provide_class() -> Result<()> {
    let class = json!({"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass",
        "metadata": {"name": OTHER_CLASS},
        "provisioner": "rancher.io/local-path", "volumeBindingMode": "WaitForFirstConsumer"});
    apply("default", &class.to_string()).await.map(drop)
}

pub(crate) async fn forget_class() -> Result<()> {
    kubectl("default", &["delete", "storageclass", OTHER_CLASS, "--ignore-not-found"]).await.map(drop)
}

/// A quota refuses every new pod.
pub(crate) async fn refuse_pods(namespace: &str) -> Result<()> {
    kubectl(namespace, &["create", "quota", "no-pods", "--hard=pods=0"]).await?;
    // It counts only once it has a status.
    kubectl(namespace, &["wait", "quota/no-pods", "--for=jsonpath={.status.hard.pods}=0", "--timeout=120s"]).await?;
    Ok(())
}

/// New pods of instances are `Unschedulable`.
pub(crate) async fn close_nodes(namespace: &str) -> Result<()> {
    apply(namespace, include_str!("no_node.yaml")).await.map(drop)
}

/// Ends both shortages.
pub(crate) async fn heal(namespace: &str) -> Result<()> {
    let deleted = kubectl(namespace, &["delete", "quota/no-pods", "pod/no-node", "--ignore-not-found"]).await?;
    if deleted.contains("no-node") {
        // The scheduler would try these again only after five minutes: it misses that another pod's anti-affinity is gone.
        kubectl(namespace, &["delete", "pods", "--field-selector=spec.nodeName=", "--wait=false"]).await?;
    }
    Ok(())
}

/// The cluster's claims that are not being deleted.
pub(crate) async fn observe_claims(cluster: &Cluster) -> Result<Vec<PersistentVolumeClaim>> {
    let api: Api<PersistentVolumeClaim> = Api::namespaced(cluster.client.clone(), &cluster.namespace);
    let all = api.list(&ListParams::default().labels(&format!("pgherd.dev/cluster={}", cluster.name))).await?;
    Ok(all.into_iter().filter(|claim| claim.metadata.deletion_timestamp.is_none()).collect())
}

pub(crate) fn has_other_class(claim: &PersistentVolumeClaim) -> bool {
    claim.spec.as_ref().is_some_and(|spec| spec.storage_class_name.as_deref() == Some(OTHER_CLASS))
}

/// A hibernated cluster gets another storage class, and wakes while no node takes its pods: no volume goes until it serves.
pub(crate) async fn woken_without_node(scene: &Scene) -> Result<()> {
    let cluster = &scene.cluster;
    let uids = async || -> Result<BTreeMap<_, _>> {
        Ok(observe_claims(cluster).await?.iter().map(|claim| (claim.name_any(), claim.uid())).collect())
    };
    let before = uids().await?;
    // An earlier run leaves the cluster on the other class.
    let to_other = !observe_claims(cluster).await?.iter().any(has_other_class);
    let class = if to_other { OTHER_CLASS } else { "local-path" };
    provide_class().await?;
    cluster.scale(0).await?;
    cluster.wait_hibernated().await?;
    cluster.patch(json!({"spec": {"storage": {"storageClassName": class}}})).await?;
    close_nodes(scene.namespace()).await?;
    cluster.scale(3).await?;
    until("a pod that finds no node", TIMEOUT, async || {
        let said = kubectl(scene.namespace(), &["get", "pods", "-o", "jsonpath={..conditions[*].reason}"]).await?;
        Ok(if said.contains("Unschedulable") { Polled::Done(()) } else { Polled::NotYet(said) })
    })
    .await?;
    // The time that the fault is defined by.
    tokio::time::sleep(Duration::from_secs(20)).await;
    let after = uids().await?;
    claim(after == before, || format!("volumes were deleted while no instance served: {before:?} became {after:?}"))?;
    heal(scene.namespace()).await?;
    until(&format!("three volumes of class {class}"), TIMEOUT, async || {
        let moved = observe_claims(cluster).await?.iter().filter(|claim| has_other_class(claim) == to_other).count();
        Ok(if moved == 3 { Polled::Done(()) } else { Polled::NotYet(moved.to_string()) })
    })
    .await
}

async fn delete_under_quota(scene: &Scene, pods: [&str; 2]) -> Result<()> {
    refuse_pods(scene.namespace()).await?;
    kubectl(scene.namespace(), &["delete", "pod", pods[0], pods[1], "--wait=false"]).await.map(drop)
}

fn two_replicas(scene: &Scene) -> Result<[String; 2]> {
    scene.replicas().try_into().map_err(|found| format!("the replicas are not two: {found:?}").into())
}

/// The replica that is left has all that the primary had when it stopped, so it is promoted without a quorum.
pub(crate) async fn one_replica_left(scene: &Scene) -> Result<()> {
    let [gone, left] = two_replicas(scene)?;
    delete_under_quota(scene, [&gone, &scene.primary()?]).await?;
    until(&format!("{left} to be promoted"), TIMEOUT, async || {
        let recovers = psql(scene.namespace(), &left, "postgres", "SELECT pg_is_in_recovery()").await?;
        Ok(if recovers == "f" { Polled::Done(()) } else { Polled::NotYet("it is in recovery".to_owned()) })
    })
    .await?;
    scene.cluster.wait_condition("FailoverBlocked", "False").await.map(drop)
}

/// Every commit waits, and the status says so.
pub(crate) async fn no_replica_left(scene: &Scene) -> Result<()> {
    let [one, other] = two_replicas(scene)?;
    delete_under_quota(scene, [&one, &other]).await?;
    let (reason, message) = scene.cluster.wait_condition("PrimaryAvailable", "False").await?;
    let silent_ms = scene.writer.ledger().await?.since_last_ack_ms;
    scene.note(format!("{silent_ms} ms after the last commit: {message}"));
    claim(reason == "CommitsWait", || format!("PrimaryAvailable has the reason {reason}"))?;
    let attention = scene.cluster.status().await?.attention.unwrap_or_default();
    claim(attention.contains("CommitsWait"), || format!("ATTENTION is {attention:?}"))?;
    Advice::read(&scene.cluster, "PodRefused", "kubectl pgherd check").await?.expect_cause("no-pods").await
}
