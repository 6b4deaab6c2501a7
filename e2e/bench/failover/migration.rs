//! Databases that move to another major version and back by `spec.migration`: how long nobody can write each time, under load.
//! Each move to the new cluster first compares all rows again, so `PGHERD_BENCH_SMALL=1` saves minutes with a hundredth of them.

use std::time::Instant;

use pgherd_e2e::{
    Result, cluster::Cluster, kubectl::apply, migration::WritesGo, namespace::with_namespace, postgres::psql,
    writer::WriterPod,
};

use crate::{LOAD, upgrade::FILL};

pub(crate) const NAME: &str = "migration";
const NAMESPACE: &str = "bench-migration";
const GOAL_MS: u64 = 1_000;
/// There and back, so many times each.
const ROUNDS: usize = 5;

fn manifest(name: &str, version: u32, more: &str) -> String {
    format!(
        "apiVersion: pgherd.dev/v1alpha1\nkind: PostgresCluster\nmetadata: {{name: {name}}}\nspec:\n  version: {version}\n  \
         instances: 2\n  storage: {{size: 16Gi}}\n  synchronous: {{mode: Required, replicas: 1}}\n  \
         postgresql: {{parameters: {{wal_level: logical}}}}\n{more}"
    )
}

/// From 15 to 17 and back, over and over.
pub(crate) async fn measure(client: &kube::Client) -> Result<()> {
    with_namespace(NAMESPACE, async |_| measure_in_namespace(client).await).await
}

async fn measure_in_namespace(client: &kube::Client) -> Result<()> {
    apply(NAMESPACE, &manifest("old", 15, "")).await?;
    let old = Cluster::new(client, NAMESPACE, "old");
    old.wait_ready(2).await?;
    let is_small = std::env::var_os("PGHERD_BENCH_SMALL").is_some();
    let fill = if is_small { FILL.replace("2800000", "28000") } else { FILL.to_owned() };
    psql(NAMESPACE, &old.primary().await?, "app", &fill).await?;
    let writer = WriterPod::start_with(client, NAMESPACE, "old", "none", LOAD).await?;
    apply(NAMESPACE, &manifest("new", 17, "  migration: {from: {clusterRef: {name: old}}}\n")).await?;
    let (new, begun) = (Cluster::new(client, NAMESPACE, "new"), Instant::now());
    new.wait_large_copy().await?;
    new.wait_migration("Following").await?;
    println!("{NAME}: all was copied after {} s", begun.elapsed().as_secs());
    let mut gaps = Vec::new();
    for writes in [WritesGo::Here, WritesGo::Source].repeat(ROUNDS) {
        writer.reset_gap().await?;
        new.cut_over(writes).await?;
        gaps.push(writer.wait_progress(100).await?.longest_gap_ms);
    }
    writer.set_paused(true).await?;
    let verified = writer.verify().await?;
    let lost = verified.lost + verified.lists.lost + verified.phantom;
    println!("{NAME}: {gaps:?} ms without a write, {lost} rows lost or doubled");
    match gaps.iter().max() {
        Some(longest) if *longest <= GOAL_MS && lost == 0 => Ok(()),
        longest => {
            Err(format!("{NAME}: up to {longest:?} ms without a write (goal {GOAL_MS}), {lost} rows lost").into())
        }
    }
}
