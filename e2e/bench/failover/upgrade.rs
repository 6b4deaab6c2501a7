//! A major upgrade in place: how long nobody can write, with data that is worth the name.

use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT, describe},
    kubectl::apply,
    namespace::with_namespace,
    postgres::psql,
    wait::{Polled, until},
    writer::WriterPod,
};
use serde_json::json;

pub(crate) const NAME: &str = "upgrade";
const NAMESPACE: &str = "bench-upgrade";
/// What somebody who upgrades at night can wait for.
const GOAL_MS: u64 = 30_000;
const CLUSTER: &str = "apiVersion: pgherd.dev/v1alpha1\nkind: PostgresCluster\nmetadata: {name: u}\nspec:\n  version: 15\n  \
                       instances: 3\n  storage: {size: 16Gi}\n  synchronous: {mode: Required, replicas: 1}\n";
/// Some 3 GB with its index.
pub(crate) const FILL: &str = "CREATE TABLE filler AS SELECT n, repeat(md5(n::text), 30) AS text FROM generate_series(1, 2800000) n; \
                    ALTER TABLE filler ADD PRIMARY KEY (n); CHECKPOINT";

/// Measures one upgrade from 15 to 17.
pub(crate) async fn measure(client: &kube::Client) -> Result<()> {
    with_namespace(NAMESPACE, async |_| measure_in_namespace(client).await).await
}

async fn measure_in_namespace(client: &kube::Client) -> Result<()> {
    apply(NAMESPACE, CLUSTER).await?;
    let cluster = Cluster::new(client, NAMESPACE, "u");
    cluster.wait_ready(3).await?;
    psql(NAMESPACE, &cluster.primary().await?, "app", FILL).await?;
    let writer = WriterPod::start(client, NAMESPACE, "u", "none").await?;
    writer.wait_progress(200).await?;
    writer.reset_gap().await?;
    cluster.patch(json!({"spec": {"version": 17, "updates": {"majorVersion": "InPlace"}}})).await?;
    until("the upgrade to be complete", TIMEOUT, async || {
        let status = cluster.status().await?;
        let is_complete = status.upgrade.as_ref().is_some_and(|upgrade| upgrade.phase.as_str() == "Completed");
        Ok(if is_complete { Polled::Done(()) } else { Polled::NotYet(describe(&status)) })
    })
    .await?;
    let ledger = writer.wait_progress(100).await?;
    writer.set_paused(true).await?;
    let verified = writer.verify().await?;
    println!("{NAME}: {} ms without a write, {} rows lost", ledger.longest_gap_ms, verified.lost);
    match (verified.lost, ledger.longest_gap_ms) {
        (0, ..=GOAL_MS) => Ok(()),
        (lost, gap) => Err(format!("{NAME}: {gap} ms without a write (goal {GOAL_MS}), {lost} rows lost").into()),
    }
}
