//! A cluster with pgbench's tables, and a pod that runs pgbench as its client.

use pgherd_e2e::{Result, cluster::Cluster, kubectl::apply, toolbox::Toolbox};
use serde_json::Value;

use crate::{figures::percentile, manifest::render_cluster};

const LOGIN: &str =
    "export PGPASSWORD=$(cat /etc/app/password) PGUSER=app PGDATABASE=app PGHOST=b-rw PGCONNECT_TIMEOUT=2";

pub(crate) struct Pgbench {
    pub(crate) cluster: Cluster,
    toolbox: Toolbox,
}

impl Pgbench {
    /// Each step of the `scale` adds 15 MB.
    pub(crate) async fn start(client: &kube::Client, namespace: &str, spec: Value, scale: u32) -> Result<Self> {
        let instances = serde_json::from_value(spec["instances"].clone())?;
        apply(namespace, &render_cluster("b", spec)?).await?;
        Cluster::new(client, namespace, "b").wait_ready(instances).await?;
        Self::attach(client, namespace, scale).await
    }

    /// As [`Self::start`], for the cluster that serves at `b-rw` already.
    pub(crate) async fn attach(client: &kube::Client, namespace: &str, scale: u32) -> Result<Self> {
        let bench =
            Self { cluster: Cluster::new(client, namespace, "b"), toolbox: Toolbox::start(namespace, "b").await? };
        bench.bash(&format!("pgbench -i -q -s {scale}")).await?;
        Ok(bench)
    }

    /// Runs a script as the application.
    pub(crate) async fn bash(&self, script: &str) -> Result<String> {
        self.toolbox.bash(&format!("{LOGIN}\ncd /work\n{script}")).await
    }
}

/// Gets `runs` reports of each of two sides from `run`. Returns the ratio of their median rates, and the rates.
pub(crate) async fn compare_in_turns(
    runs: u32,
    run: impl AsyncFn(usize) -> Result<String>,
) -> Result<(f64, [Vec<u64>; 2])> {
    let mut rates = [Vec::new(), Vec::new()];
    // Each side is the first in turn, because a run inherits the unwritten pages of the one before.
    for at in (0..runs as usize).flat_map(|number| [number % 2, (number + 1) % 2]) {
        rates[at].push(parse_rate(&run(at).await?)?.round() as u64);
    }
    let [first, second] = rates.each_ref().map(|rates| percentile(rates, 50).unwrap_or_default() as f64);
    Ok((first / second, rates))
}

/// The transactions a second in the report of a run.
pub(crate) fn parse_rate(report: &str) -> Result<f64> {
    let rate = report.lines().find_map(|line| line.strip_prefix("tps = ")?.split(' ').next()?.parse().ok());
    rate.ok_or_else(|| format!("pgbench gave no rate: {report}").into())
}
