//! A switchover with a logical consumer that confirms late, beside one without it on the same cluster.

use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT},
    kubectl::{apply, kubectl},
    namespace,
    wait::{Polled, until},
    writer::{
        WriterPod,
        feed::{Feed, FeedEnd},
    },
};

use crate::{CLUSTER, figures::percentile};

pub(crate) const NAME: &str = "consumer-switchover";
const NAMESPACE: &str = "bench-consumer";
/// By so many milliseconds the median may be longer with the consumer.
const GOAL_MS: u64 = 1_000;

pub(crate) async fn measure(client: &kube::Client, runs: u32) -> Result<()> {
    namespace::recreate(NAMESPACE).await?;
    let compared = compare(client, runs).await;
    namespace::remove(NAMESPACE).await?;
    compared
}

async fn compare(client: &kube::Client, runs: u32) -> Result<()> {
    apply(NAMESPACE, &format!("{CLUSTER}  postgresql: {{parameters: {{wal_level: logical}}}}\n")).await?;
    let cluster = Cluster::new(client, NAMESPACE, "b");
    cluster.wait_ready(3).await?;
    let writer = WriterPod::start(client, NAMESPACE, &cluster.name, "none").await?;
    let without = switch_over(&cluster, &writer, runs).await?;
    let feed = Feed::start(&cluster, &writer).await?;
    let with = switch_over(&cluster, &writer, runs).await?;
    writer.set_paused(true).await?;
    let end = feed.finish(&cluster, &writer).await?;
    println!("{NAME}: {with:?} ms without a write, and {without:?} ms without the consumer; {end:?}");
    let median = |gaps: &[u64]| percentile(gaps, 50).unwrap_or_default();
    let longer = median(&with).saturating_sub(median(&without));
    match end {
        FeedEnd::SawAll(_) if longer <= GOAL_MS => Ok(()),
        FeedEnd::SawAll(_) => Err(format!("{NAME}: {longer} ms longer with the consumer (goal {GOAL_MS})").into()),
        FeedEnd::SlotLost | FeedEnd::ClusterReplaced => Err(format!("{NAME}: the consumer's slot is lost").into()),
    }
}

/// Returns the longest time without a write of each run, in milliseconds.
async fn switch_over(cluster: &Cluster, writer: &WriterPod, runs: u32) -> Result<Vec<u64>> {
    let mut gaps = Vec::new();
    for _ in 0..runs {
        let before = cluster.wait_ready(3).await?;
        until("usable copies of the slots", TIMEOUT, async || {
            let slots = cluster.status().await?.logical_slots;
            let are_usable = slots.iter().all(|slot| slot.lost || !slot.copied_to.is_empty());
            Ok(if are_usable { Polled::Done(()) } else { Polled::NotYet(format!("{slots:?}")) })
        })
        .await?;
        writer.wait_progress(200).await?;
        writer.reset_gap().await?;
        kubectl(NAMESPACE, &["annotate", "postgrescluster", &cluster.name, "pgherd.dev/switchover=any"]).await?;
        cluster.wait_term_after(before.term, TIMEOUT).await?;
        gaps.push(writer.wait_progress(100).await?.longest_gap_ms);
    }
    Ok(gaps)
}
