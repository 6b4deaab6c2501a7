//! `make bench-scale`: what many clusters cost the operator, and how fast it still reacts. It measures and does not judge.
//!
//! `run.sh` starts it beside a control plane of its own. It must never be given another one.

mod clusters;
mod error;
mod fake_nodes;
mod fleet;
mod losses;
mod meter;
mod operator;
mod parts;
mod relay;
mod report;

use std::{path::PathBuf, process::ExitCode, sync::Arc};

use clap::Parser;
use kube::{
    Client, Config,
    config::{KubeConfigOptions, Kubeconfig},
};
use pgherd_agent::base::causes::describe_chain;

use crate::{
    error::{Doing, Result},
    fleet::Fleet,
    parts::Part,
    report::Report,
};

/// Measures the operator with many clusters of three. Start it by e2e/bench/scale/run.sh.
#[derive(Parser)]
struct Args {
    /// The folder that run.sh made.
    #[arg(long)]
    state: PathBuf,
    /// Where the figures go.
    #[arg(long)]
    json: PathBuf,
    /// The program that is measured.
    #[arg(long)]
    pgherd: PathBuf,
    /// How many clusters there are.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u16).range(1..=10_000))]
    clusters: u16,
    /// Agents give no digest and read their Lease every two seconds, like those of released versions.
    #[arg(long)]
    released_agents: bool,
    /// For how long the rest is measured. The API server is slow for at least half of that.
    #[arg(long, default_value_t = 60, value_parser = clap::value_parser!(u64).range(1..))]
    rest_seconds: u64,
    /// A cluster is at rest once it was left alone for this long.
    #[arg(long, default_value_t = 15)]
    quiet_seconds: u64,
    /// Primaries that are lost in each way. Without it: one for each cluster, from 3 to 100.
    #[arg(long)]
    losses: Option<usize>,
    /// The operator's reconciles in each lane. With an eighth of them, an eighth of the clusters fill the lanes as a whole fleet does.
    #[arg(long)]
    rounds_at_once: Option<u16>,
    /// What a slow API server adds to each answer.
    #[arg(long, default_value_t = 500)]
    slow_ms: u64,
    /// Without any: all.
    parts: Vec<Part>,
}

#[tokio::main]
async fn main() -> ExitCode {
    match run(Args::parse()).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {}", describe_chain(&error));
            ExitCode::FAILURE
        }
    }
}

async fn run(args: Args) -> Result<()> {
    let file = Kubeconfig::read_from(args.state.join("admin.kubeconfig")).doing("read the kubeconfig")?;
    let config = Config::from_custom_kubeconfig(file, &KubeConfigOptions::default()).await;
    let client = Client::try_from(config.doing("use the kubeconfig")?).doing("make a client")?;
    let fleet = Arc::new(Fleet::new(args, client));
    fake_nodes::start(&fleet);
    relay::start(&fleet).await?;
    tokio::spawn(clusters::observe(Arc::clone(&fleet)));
    let mut report = Report::default();
    let outcome = parts::measure(&fleet, &mut report).await;
    // Also after a failure: the figures until then say what ended the scale.
    report.write(&fleet.args, outcome.as_ref().err())?;
    outcome
}
