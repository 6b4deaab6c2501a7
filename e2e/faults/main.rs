//! `make faults`: does to a cluster under load what happens to clusters, one fault at a time, and checks afterwards that
//! nothing that was promised is gone and that no two instances took writes at once.
//!
//! The list has the numbers 1 to 53 and 56 to 69. Each is here by name, and what can't be injected is listed with the reason, as is what
//! another test does. Results: `target/faults.json`. It needs the embedded Kubernetes, whose nodes
//! and containers are processes of this machine.
#![forbid(unsafe_code)]

mod archive;
mod backups;
mod clients;
mod control_plane;
mod cuts;
mod departures;
mod disk;
mod former_primary;
mod full_archive;
mod hangs;
mod healing;
mod hibernations;
mod membership;
mod migrations;
mod mode;
mod network;
mod node_faults;
mod object_store;
mod operator;
mod operator_upgrade;
mod pairs;
mod phases;
mod pods;
mod power;
mod processes;
mod recoveries;
mod register;
mod registry;
mod report;
mod restartpoints;
mod rollouts;
mod run;
mod scene;
mod shortages;
mod slow_node;
mod slowness;
mod standbys;
mod succession;
mod suites;
mod upgrades;
mod volumes;

use std::path::PathBuf;

use clap::Parser;
use pgherd_e2e::Result;

use crate::{run::Workload, suites::Suite};

#[derive(Parser)]
struct Cli {
    /// Only faults of these names or numbers, in this order. Any other word chooses the names that begin with it. `pairs` alone: drawn changes and faults. `cuts` alone: drawn power cuts.
    only: Vec<String>,
    /// Only the faults of this suite.
    #[arg(long)]
    suite: Option<Suite>,
    /// Only a short selection.
    #[arg(long)]
    short: bool,
    /// What runs beside the ledger during a fault of the list.
    #[arg(long, default_value = "rough")]
    workload: Workload,
    /// List all faults and end.
    #[arg(long)]
    list: bool,
    /// How often each fault is injected; of `pairs` and `cuts`, how many seeds.
    #[arg(long, default_value_t = 1)]
    runs: u32,
    /// The first seed of `pairs` and `cuts`.
    #[arg(long, default_value_t = 1)]
    first: u32,
    /// Instead of faults: upgrade the operator from the earlier one in this folder.
    #[arg(long)]
    upgrade_from: Option<PathBuf>,
}

#[tokio::main]
async fn main() -> Result<()> {
    let cli = Cli::parse();
    if let Some(earlier) = &cli.upgrade_from {
        return operator_upgrade::run_from(earlier).await;
    }
    let seeds = u64::from(cli.first)..u64::from(cli.first) + u64::from(cli.runs);
    if cli.only == ["cuts"] {
        if cli.list {
            cuts::print_draws(seeds);
            return Ok(());
        }
        return cuts::run_all(seeds).await;
    }
    if cli.only == ["pairs"] {
        if cli.list {
            pairs::print_draws(seeds);
            return Ok(());
        }
        return pairs::run_all(seeds).await;
    }
    let mut all = registry::all();
    all.retain(|fault| cli.suite.is_none_or(|suite| suite.has(fault)));
    if cli.list {
        print!("{}", report::render_list(&all));
        return Ok(());
    }
    all.retain(|fault| !cli.short || fault.is_short());
    let chosen = registry::choose(&all, &cli.only)?;
    run::run_all(&chosen, cli.runs, cli.workload).await
}
