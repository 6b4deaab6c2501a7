//! `make demo`: the main job on a real Kubernetes, step by step, with its times.
//!
//! It exits non-zero if an acknowledged row is missing or any step fell short, and writes `target/demo.json`.
#![forbid(unsafe_code)]

mod failover;
mod look;
mod report;
mod steps;

use pgherd_e2e::Result;
use report::Report;

#[tokio::main]
async fn main() -> Result<()> {
    let client = pgherd_e2e::cluster::connect().await?;
    let mut report = Report::default();
    let outcome = steps::run(&client, &mut report).await;
    if let Err(error) = &outcome {
        let folder = pgherd_e2e::namespace::keep_evidence(steps::NAMESPACE).await;
        println!("\nThe demo fell short: {error}\nObjects, events and logs are in {}", folder.display());
    }
    report.finish()?;
    if outcome.is_ok() {
        let namespace = steps::NAMESPACE;
        println!("\nLook around, in a shell with KUBECONFIG, kubectl, helm and mc:");
        println!("  e2e/with/cluster.sh bash");
        for verb in ["status", "psql", "move", "backup"] {
            println!("  kubectl pgherd {verb} shop -n {namespace}");
        }
        println!("A database of your own, with backups in this MinIO: e2e/cluster/README.md");
        println!("To end: make cluster-down");
    }
    outcome?;
    report.verdict()
}
