//! A machine with far more to run than it can: no primary may be given up, though the API server hardly answers.

use std::time::Duration;

use futures::future::try_join_all;
use pgherd_e2e::{
    Result,
    cluster::Cluster,
    kubectl::{apply, run},
    namespace::with_namespace,
    writer::WriterPod,
};
use serde_json::json;

pub(crate) const NAME: &str = "busy";
const NAMESPACE: &str = "bench-busy";
const FOR_EACH_PROCESSOR: usize = 30;
const LASTS: Duration = Duration::from_secs(600);

/// One cluster in mode `Required` under a writer, and one in `Off`.
pub(crate) async fn measure(client: &kube::Client) -> Result<()> {
    with_namespace(NAMESPACE, async |_| measure_in_namespace(client).await).await
}

async fn measure_in_namespace(client: &kube::Client) -> Result<()> {
    let mut clusters = Vec::new();
    for (name, mode) in [("required", "Required"), ("async", "Off")] {
        let spec = json!({"version": 17, "instances": 3, "storage": {"size": "1Gi"}, "synchronous": {"mode": mode}});
        let object = json!({"apiVersion": "pgherd.dev/v1alpha1", "kind": "PostgresCluster", "metadata": {"name": name}, "spec": spec});
        apply(NAMESPACE, &object.to_string()).await?;
        clusters.push(Cluster::new(client, NAMESPACE, name));
    }
    let terms = async || -> Result<u64> {
        let statuses = try_join_all(clusters.iter().map(|cluster| cluster.wait_ready(3))).await?;
        Ok(statuses.iter().filter_map(|status| status.term).sum())
    };
    let before = terms().await?;
    let writer = WriterPod::start_slow(client, NAMESPACE, "required").await?;
    writer.reset_gap().await?;
    // Each in a session of its own: Linux may share the processors out by sessions.
    let spin = format!("while ((SECONDS < {})); do :; done", LASTS.as_secs());
    let (spin, count) =
        (["--wait", "bash", "-c", &spin], FOR_EACH_PROCESSOR * std::thread::available_parallelism()?.get());
    try_join_all((0..count).map(|_| run("setsid", &spin, None))).await?;
    let ledger = writer.wait_progress(100).await?;
    let given_up = terms().await? - before;
    writer.set_paused(true).await?;
    let lost = writer.verify().await?.lost;
    let result = format!(
        "{NAME}: {given_up} primaries given up, {} ms without a write, {lost} rows lost",
        ledger.longest_gap_ms
    );
    println!("{result}");
    if (given_up, lost) == (0, 0) { Ok(()) } else { Err(result.into()) }
}
