//! The primary returns to its preferred node after a failover, but not after a user's switchover.

use std::time::Duration;

use pgherd_e2e::{
    Result,
    cluster::{Cluster, OPERATOR_NAMESPACE, TIMEOUT},
    election::check_record,
    kubectl::{apply, kubectl},
    nodes,
    wait::{Polled, until},
    writer::WriterPod,
};
use serde_json::json;
use tokio::time::Instant;

use crate::{
    alone_in_namespace,
    checks::claim,
    failover::{check_nothing_lost, report_gap},
    manifests,
};

const PLACED: &str = "PrimaryPlaced";
/// Longer than the wait after one failure, and the pause between two reconciles of an idle cluster.
const WATCHED_FOR: Duration = Duration::from_secs(60);

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn the_primary_returns_once_after_its_node_was_cut_off_and_stays_where_a_user_puts_it() -> Result<()> {
    alone_in_namespace("e2e-preferred-place", async |client, namespace| {
        apply(namespace, &manifests::cluster("shop", 3, manifests::REQUIRED)).await?;
        let cluster = Cluster::new(client, namespace, "shop");
        let home = cluster.wait_ready(3).await?.primary.ok_or("no primary")?;
        let node = cluster.node_of(&home).await?;
        prefer(&cluster, "no-such-node").await?;
        wait_placed(&cluster, "NoPreferredInstance").await?;
        prefer(&cluster, &node).await?;
        wait_placed(&cluster, "OnPreferredNode").await?;
        let writer = WriterPod::start(client, namespace, "shop", &node).await?;
        cut_off(&cluster, &writer, &node).await?;
        move_away(&cluster, &home).await?;
        writer.wait_progress(50).await?;
        check_nothing_lost(&writer).await
    })
    .await
}

async fn prefer(cluster: &Cluster, node: &str) -> Result<()> {
    let primary = json!({"preferredNodeSelector": {"kubernetes.io/hostname": node}, "returnAfter": "10s"});
    cluster.patch(json!({"spec": {"primary": primary}})).await
}

async fn wait_placed(cluster: &Cluster, reason: &str) -> Result<String> {
    cluster.wait_reason(PLACED, reason).await?;
    let message = cluster.status().await?.condition(PLACED).ok_or("the condition is gone")?.message.clone();
    println!("{reason}: {message}");
    Ok(message)
}

async fn cut_off(cluster: &Cluster, writer: &WriterPod, node: &str) -> Result<()> {
    writer.wait_progress(50).await?;
    writer.reset_gap().await?;
    let before = cluster.status().await?;
    let failover = nodes::while_cut(node, async || {
        let failover = cluster.wait_successor(&before).await?;
        report_gap("preferred node cut off", &writer.wait_progress(100).await?, Some(&failover));
        check_record(&failover)?;
        let message = wait_placed(cluster, "ReturnPending").await?;
        claim(message.contains("for 20s without a break, after a failure"), || message.clone())?;
        writer.reset_gap().await?;
        Ok(failover)
    })
    .await?;
    let back = cluster.wait_term_after(Some(failover.term), TIMEOUT).await?;
    report_gap("return", &writer.wait_progress(50).await?, Some(&back));
    let is_return = back.planned == Some(true) && back.to == failover.from && back.term == failover.term + 1;
    claim(is_return, || format!("the change after the failover is {back:?}"))?;
    wait_placed(cluster, "OnPreferredNode").await?;
    let term = cluster.wait_ready(3).await?.term;
    claim(term == Some(back.term), || format!("the term is {term:?} after the return in term {}", back.term))?;
    check_nothing_lost(writer).await
}

async fn move_away(cluster: &Cluster, home: &str) -> Result<()> {
    let before = cluster.status().await?;
    let request = format!("pgherd.dev/switchover={}", if home == "shop-1" { "shop-2" } else { "shop-1" });
    kubectl(&cluster.namespace, &["annotate", "pgc", "shop", &request]).await?;
    let term = cluster.wait_successor(&before).await?.term;
    kubectl(OPERATOR_NAMESPACE, &["rollout", "restart", "deployment/pgherd"]).await?;
    kubectl(OPERATOR_NAMESPACE, &["rollout", "status", "deployment/pgherd", "--timeout=120s"]).await?;
    cluster.wait_ready(3).await?;
    let began = Instant::now();
    let status = until("the time in which a return would have begun", TIMEOUT, async || {
        let status = cluster.status().await?;
        let is_over = status.term != Some(term) || began.elapsed() > WATCHED_FOR;
        Ok(if is_over { Polled::Done(status) } else { Polled::NotYet("the primary stays".to_owned()) })
    })
    .await?;
    claim(status.term == Some(term), || format!("the switchover was undone: {:?}", status.last_failover))?;
    wait_placed(cluster, "PrimaryLeftElsewhere").await.map(drop)
}
