//! The pods of a cluster in mode `Off` are deleted. No node and no volume is lost, so no row may be lost either. Number 64.

use pgherd_e2e::{
    Result,
    cluster::TIMEOUT,
    kubectl::kubectl,
    wait::{Polled, until},
};

use crate::{scene::Scene, shortages};

/// Each order in which the pods can be deleted. The primary is at index 0.
const ORDERS: [[usize; 3]; 6] = [[1, 2, 0], [2, 1, 0], [1, 0, 2], [2, 0, 1], [0, 1, 2], [0, 2, 1]];

/// The primary goes last: once while the replicas are on their way back, and once after they have missed many commits.
pub(crate) async fn primary_last(scene: &Scene) -> Result<()> {
    delete_in_turn(scene, ORDERS[0]).await?;
    delete_after_replicas_fell_behind(scene).await
}

pub(crate) async fn every_order(scene: &Scene) -> Result<()> {
    for order in ORDERS {
        delete_in_turn(scene, order).await?;
    }
    let [primary, one, other] = &list_pods(scene).await?;
    kubectl(scene.namespace(), &["delete", "pod", primary, one, other]).await?;
    await_recovery(scene).await?;
    delete_after_replicas_fell_behind(scene).await
}

async fn delete_in_turn(scene: &Scene, order: [usize; 3]) -> Result<()> {
    let pods = list_pods(scene).await?;
    for index in order {
        kubectl(scene.namespace(), &["delete", "pod", &pods[index]]).await?;
    }
    await_recovery(scene).await
}

async fn delete_after_replicas_fell_behind(scene: &Scene) -> Result<()> {
    let ([primary, one, other], namespace) = (&list_pods(scene).await?, scene.namespace());
    shortages::refuse_pods(namespace).await?;
    kubectl(namespace, &["delete", "pod", one, other]).await?;
    scene.writer.wait_progress(100).await?;
    kubectl(namespace, &["delete", "pod", primary]).await?;
    shortages::heal(namespace).await?;
    await_recovery(scene).await
}

/// The primary first.
async fn list_pods(scene: &Scene) -> Result<[String; 3]> {
    let primary = scene.cluster.primary().await?;
    let mut pods = [0, 1, 2].map(|ordinal| format!("{}-{ordinal}", scene.cluster.name));
    pods.sort_by_key(|pod| *pod != primary);
    Ok(pods)
}

async fn await_recovery(scene: &Scene) -> Result<()> {
    // Right after a deletion the status may still be the old one, but the pods are not.
    until("three pods that are ready", TIMEOUT, async || {
        let selector = format!("pgherd.dev/cluster={}", scene.cluster.name);
        let path = "jsonpath={.items[*].status.conditions[?(@.type==\"Ready\")].status}";
        let ready = kubectl(scene.namespace(), &["get", "pods", "-l", &selector, "-o", path]).await?;
        Ok(if ready.trim() == "True True True" { Polled::Done(()) } else { Polled::NotYet(ready) })
    })
    .await?;
    scene.writer.wait_progress(50).await?;
    scene.cluster.wait_ready(3).await.map(drop)
}
