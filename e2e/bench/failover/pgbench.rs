//! A cluster with pgbench's tables, and a pod that runs pgbench as its client.

use pgherd_e2e::{Result, cluster::Cluster, kubectl::apply, postgres::major, toolbox::Toolbox};
use serde_json::{Value, json};

const LOGIN: &str =
    "export PGPASSWORD=$(cat /etc/app/password) PGUSER=app PGDATABASE=app PGHOST=b-rw PGCONNECT_TIMEOUT=2";

pub(crate) struct Pgbench {
    pub(crate) cluster: Cluster,
    toolbox: Toolbox,
}

impl Pgbench {
    /// Each step of the `scale` adds 15 MB.
    pub(crate) async fn start(client: &kube::Client, namespace: &str, mut spec: Value, scale: u32) -> Result<Self> {
        (spec["version"], spec["storage"]) = (json!(major().parse::<u32>()?), json!({"size": "10Gi"}));
        let metadata = json!({"name": "b", "annotations": {"pgherd.dev/accept-pooler-flaw": "CVE-2026-145683"}});
        let object =
            json!({"apiVersion": "pgherd.dev/v1alpha1", "kind": "PostgresCluster", "metadata": metadata, "spec": spec});
        apply(namespace, &object.to_string()).await?;
        Cluster::new(client, namespace, "b").wait_ready(serde_json::from_value(spec["instances"].clone())?).await?;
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

/// The transactions a second in the report of a run.
pub(crate) fn parse_rate(report: &str) -> Result<f64> {
    let rate = report.lines().find_map(|line| line.strip_prefix("tps = ")?.split(' ').next()?.parse().ok());
    rate.ok_or_else(|| format!("pgbench gave no rate: {report}").into())
}
