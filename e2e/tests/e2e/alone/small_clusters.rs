//! Clusters of one or two instances with the default settings, whose nodes fail.

use pgherd_core::cluster::mark::{MARK_ANNOTATION, WalMark};
use pgherd_e2e::{
    Result,
    advice::Advice,
    cluster::{Cluster, TIMEOUT},
    kubectl::{apply, kubectl},
    nodes, operators,
    postgres::{position, psql},
    wait::{Polled, until},
};

use crate::{
    alone_in_namespace,
    checks::{claim, wait_answer},
    manifests,
};

async fn read_mark(cluster: &Cluster) -> Result<WalMark> {
    let lease = kubectl(&cluster.namespace, &["get", "lease", &cluster.name, "-o", "json"]).await?;
    let lease: serde_json::Value = serde_json::from_str(&lease)?;
    Ok(serde_json::from_str(lease["metadata"]["annotations"][MARK_ANNOTATION].as_str().ok_or("there is no mark")?)?)
}

/// The replica is away for more than a minute in which no client commits. Then the primary's node dies, and the replica returns.
/// Only mode `Off` fails over then, because a commit of the last two seconds can't be ruled out.
async fn lose_both_in_turn(cluster: &Cluster, more: &str) -> Result<()> {
    let namespace = cluster.namespace.as_str();
    apply(namespace, &manifests::cluster("c", 2, &format!("{more}{}", manifests::ASYNCHRONOUS))).await?;
    let before = cluster.wait_ready(2).await?;
    let (primary_node, replica_node) = (cluster.node_of("c-0").await?, cluster.node_of("c-1").await?);
    claim(primary_node != replica_node, || "both instances are on one node".to_owned())?;
    operators::lead_elsewhere(&primary_node).await?;
    psql(namespace, "c-0", "app", "CREATE TABLE t AS SELECT 1 AS n").await?;
    until("the replica to have the row", TIMEOUT, async || {
        let found = psql(namespace, "c-1", "app", "SELECT to_regclass('t') IS NOT NULL").await?;
        Ok(if found == "t" { Polled::Done(()) } else { Polled::NotYet(found) })
    })
    .await?;
    kubectl(namespace, &["cordon", &replica_node]).await?;
    let absent = async {
        kubectl(namespace, &["delete", "pod", "c-1"]).await?;
        for sql in ["SELECT pg_switch_wal()", "CHECKPOINT"] {
            psql(namespace, "c-0", "app", sql).await?;
        }
        let missed = position(namespace, "c-0").await?;
        until("the replica to have been away for a minute", TIMEOUT, async || {
            let mark = read_mark(cluster).await?;
            let is_overdue = mark.overdue.is_some_and(|overdue| overdue.lsn >= missed);
            Ok(if is_overdue { Polled::Done(()) } else { Polled::NotYet(format!("{mark:?}")) })
        })
        .await
    };
    let absent = absent.await;
    let failover = nodes::while_frozen(&primary_node, async || {
        kubectl(namespace, &["uncordon", &replica_node]).await?;
        absent?;
        let failover = cluster.wait_term_after(before.term, TIMEOUT).await?;
        psql(namespace, "c-1", "app", "INSERT INTO t VALUES (2)").await?;
        Ok(failover)
    })
    .await?;
    claim(failover.to == "c-1" && failover.forced.is_none(), || format!("{failover:?}"))?;
    cluster.wait_ready(2).await?;
    wait_answer(cluster, "SELECT count(*) FROM t", "2").await
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_replica_that_has_missed_no_commit_takes_over_without_a_store() -> Result<()> {
    alone_in_namespace("e2e-idle", async |client, namespace| {
        lose_both_in_turn(&Cluster::new(client, namespace, "c"), "").await
    })
    .await
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_replica_that_has_missed_no_commit_takes_over_with_a_store() -> Result<()> {
    alone_in_namespace("e2e-idle-store", async |client, namespace| {
        lose_both_in_turn(&Cluster::new(client, namespace, "c"), &manifests::backup_to_store()).await
    })
    .await
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn the_advice_for_a_single_instance_names_its_dead_node() -> Result<()> {
    alone_in_namespace("e2e-node-down", async |client, namespace| {
        let cluster = Cluster::new(client, namespace, "c");
        apply(namespace, &manifests::cluster("c", 1, "")).await?;
        cluster.wait_ready(1).await?;
        let node = cluster.node_of("c-0").await?;
        operators::lead_elsewhere(&node).await?;
        let taint = format!("kubectl taint node {node} node.kubernetes.io/out-of-service");
        nodes::while_frozen(&node, async || Advice::read(&cluster, "NodeDown", &taint).await.map(drop)).await?;
        cluster.wait_ready(1).await.map(drop)
    })
    .await
}
