//! The processor time of idle instances. With `FROM=commit`, the instances of that commit run beside them at the same time.

use std::{
    collections::BTreeMap,
    path::Path,
    time::{Duration, Instant},
};

use pgherd_e2e::{
    Result,
    cluster::{Cluster, install_operator, install_operator_of},
    kubectl::apply,
    namespace::with_namespace,
};
use serde_json::json;
use tokio::time::sleep;

use crate::processor::ProcessorTime;

pub(crate) const NAME: &str = "idle";
const NAMESPACE: &str = "bench-idle";
/// A new instance does some work only once, and hurries for its first seconds.
pub(crate) const SETTLE: Duration = Duration::from_secs(40);
pub(crate) const RUN: Duration = Duration::from_secs(30);

pub(crate) async fn measure(client: &kube::Client, runs: u32) -> Result<()> {
    let earlier = std::env::var_os("PGHERD_E2E_EARLIER");
    let measured = with_namespace(NAMESPACE, async |_| {
        if let Some(folder) = &earlier {
            install_operator_of(Some(Path::new(folder))).await?;
            create(client, "earlier").await?;
            install_operator_of(None).await?;
        }
        create(client, "current").await?;
        sleep(SETTLE).await;
        for _ in 0..runs {
            measure_once().await?;
        }
        Ok(())
    })
    .await;
    measured.and(install_operator().await)
}

/// With `OnDelete`, the pods keep their agent under another operator.
async fn create(client: &kube::Client, name: &str) -> Result<()> {
    let manifest = json!({"apiVersion": "pgherd.dev/v1alpha1", "kind": "PostgresCluster", "metadata": {"name": name}, "spec": {
        "version": 17, "instances": 2, "storage": {"size": "10Gi"}, "resources": {"limits": {"memory": "1Gi"}},
        "updates": {"strategy": "OnDelete"}}});
    apply(NAMESPACE, &manifest.to_string()).await?;
    Cluster::new(client, NAMESPACE, name).wait_ready(2).await.map(drop)
}

async fn measure_once() -> Result<()> {
    let (before, began) = (ProcessorTime::observe(NAMESPACE)?, Instant::now());
    sleep(RUN).await;
    let mut clusters: BTreeMap<String, f64> = BTreeMap::new();
    for (pod, used) in ProcessorTime::observe_since(NAMESPACE, &before, began.elapsed())? {
        println!("{NAME}, {pod}: {used}");
        *clusters.entry(pod.split('-').next().unwrap_or_default().to_owned()).or_default() += used.whole;
    }
    if let Some((current, earlier)) = clusters.get("current").zip(clusters.get("earlier")) {
        println!("{NAME}: this build takes {:.2} of the earlier one's processor time", current / earlier);
    }
    Ok(())
}
