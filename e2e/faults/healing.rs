//! Puts right what faults leave behind.

use pgherd_e2e::{Result, cluster::Cluster, containers, control_plane, kubectl::kubectl, nodes, operators, partition};

use crate::{disk, mode::NAMESPACE, shortages};

/// Puts right what a fault, or an interrupted run, may have left behind.
pub(crate) async fn heal_everything() {
    nodes::heal_all().await;
    control_plane::heal().await;
    for container in containers::observe(NAMESPACE).unwrap_or_default() {
        drop(container.set_frozen(false));
        drop(container.limit_cpu(None));
        let all: Vec<u32> = container.processes.iter().map(|process| process.pid).collect();
        drop(containers::send("CONT", &all).await);
        partition::heal(&container).await;
    }
    let untaint = ["taint", "nodes", "--all", &format!("{}-", nodes::OUT_OF_SERVICE)];
    drop(tokio::join!(kubectl(NAMESPACE, &untaint), operators::heal(), shortages::heal(NAMESPACE)));
    disk::heal().await;
}

pub(crate) async fn remove_cluster(cluster: &Cluster) -> Result<()> {
    heal_everything().await;
    kubectl(NAMESPACE, &["delete", "postgrescluster", &cluster.name, "--ignore-not-found", "--timeout=120s"]).await?;
    let selector = format!("pgherd.dev/cluster={}", cluster.name);
    kubectl(NAMESPACE, &["delete", "pods", "-l", &selector, "--force", "--grace-period=0", "--ignore-not-found"])
        .await?;
    kubectl(NAMESPACE, &["delete", "pvc", "-l", &selector, "--ignore-not-found", "--timeout=60s"]).await?;
    Ok(())
}
