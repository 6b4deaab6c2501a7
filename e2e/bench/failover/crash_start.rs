//! How long a single instance with 100,000 files takes no writes after PostgreSQL was killed. The control is the same instance with
//! PostgreSQL's own `recovery_init_sync_method`, which 0.11.0 has used.

use std::time::{Duration, Instant};

use pgherd_e2e::{
    Result,
    cluster::Cluster,
    containers::{self, Kind},
    kubectl::{apply, run},
    namespace::with_namespace,
    postgres::psql,
    wait::{Polled, until},
};
use serde_json::json;

pub(crate) const NAME: &str = "crash-start";
const NAMESPACE: &str = "bench-crash-start";
const POD: &str = "c-0";
const FILES: u32 = 100_000;
/// A transaction keeps a lock for each new sequence.
const BATCH: u32 = 2_000;
const TIMEOUT: Duration = Duration::from_secs(600);

pub(crate) async fn measure(client: &kube::Client, runs: u32) -> Result<()> {
    with_namespace(NAMESPACE, async |_| {
        let manifest = json!({"apiVersion": "pgherd.dev/v1alpha1", "kind": "PostgresCluster", "metadata": {"name": "c"},
            "spec": {"version": 17, "instances": 1, "storage": {"size": "10Gi"}}});
        apply(NAMESPACE, &manifest.to_string()).await?;
        let cluster = Cluster::new(client, NAMESPACE, "c");
        cluster.wait_ready(1).await?;
        for first in (0..FILES).step_by(BATCH as usize) {
            let last = first + BATCH - 1;
            sql(&format!("DO $$BEGIN FOR n IN {first}..{last} LOOP EXECUTE 'CREATE SEQUENCE s' || n; END LOOP; END$$"))
                .await?;
        }
        let own = measure_method("syncfs", runs).await?;
        cluster.patch(json!({"spec": {"postgresql": {"parameters": {"recovery_init_sync_method": "fsync"}}}})).await?;
        let control = measure_method("fsync", runs).await?;
        let line = format!("{NAME}: {:.2} of the control's time (goal 0.10)", own.div_duration_f64(control));
        println!("{line}");
        if own * 10 <= control { Ok(()) } else { Err(line.into()) }
    })
    .await
}

async fn sql(statement: &str) -> Result<String> {
    psql(NAMESPACE, POD, "app", statement).await
}

/// Returns the sum of all runs.
async fn measure_method(method: &str, runs: u32) -> Result<Duration> {
    until("the setting", TIMEOUT, async || {
        let found = sql("SHOW recovery_init_sync_method").await?;
        Ok(Polled::done_if(found == method, || found.clone()))
    })
    .await?;
    let mut times = Vec::new();
    for _ in 0..runs {
        sql("CHECKPOINT").await?;
        let container = containers::observe(NAMESPACE)?.pop().ok_or("the pod is gone")?;
        let postmaster = container.pids(&[Kind::Postmaster]).into_iter().next().ok_or("PostgreSQL is down")?;
        run("kill", &["-KILL", &postmaster.to_string()], None).await?;
        let killed = Instant::now();
        until("a write", TIMEOUT, async || sql("SELECT nextval('s0')").await.map(Polled::Done)).await?;
        times.push(killed.elapsed());
    }
    println!("{NAME}, {method}: {times:.1?} without a write");
    Ok(times.iter().sum())
}
