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
mod defaults;
mod departures;
mod disk;
mod events;
mod fault;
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
mod upgrades;
mod volumes;

use std::path::PathBuf;

use clap::Parser;
use pgherd_e2e::Result;

use crate::{
    events::Events,
    fault::{Group, Property},
    run::Workload,
};

#[derive(Parser)]
struct Cli {
    /// Only faults of these names or numbers, in this order. Any other word chooses the names that begin with it. `pairs` alone: drawn changes and faults. `cuts` alone: drawn power cuts. `pairs-7` and `cuts-7`: one seed of them.
    only: Vec<String>,
    /// Only the faults of this group.
    #[arg(long)]
    group: Option<Group>,
    /// Only a short selection.
    #[arg(long)]
    short: bool,
    /// What runs beside the ledger during a fault of the list.
    #[arg(long, default_value = "rough")]
    workload: Workload,
    /// List all faults and end.
    #[arg(long)]
    list: bool,
    /// Print only the names of the faults or seeds that would run, and end.
    #[arg(long, conflicts_with = "list")]
    units: bool,
    /// Append a line of JSON to this file when each fault or seed starts and ends.
    #[arg(long)]
    results: Option<PathBuf>,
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

impl Cli {
    /// The seeds that the words choose, if all of them are about `pairs` or about `cuts`.
    fn choose_seeds(&self, kind: &str) -> Option<Vec<u64>> {
        if self.only == [kind] {
            return Some((u64::from(self.first)..).take(self.runs as usize).collect());
        }
        let seeds = self.only.iter().map(|word| word.strip_prefix(kind)?.strip_prefix('-')?.parse().ok());
        seeds.collect::<Option<Vec<_>>>().filter(|seeds| !seeds.is_empty())
    }
}

#[tokio::main]
async fn main() -> Result<()> {
    let cli = Cli::parse();
    let events = Events(cli.results.clone());
    if let Some(earlier) = &cli.upgrade_from {
        return operator_upgrade::run_from(earlier).await;
    }
    if let Some(seeds) = cli.choose_seeds("cuts") {
        match (cli.list, cli.units) {
            (true, _) => cuts::print_draws(&seeds),
            (_, true) => seeds.iter().for_each(|seed| println!("{}", cuts::name_seed(*seed))),
            _ => cuts::run_all(&seeds, &events).await?,
        }
        return Ok(());
    }
    if let Some(seeds) = cli.choose_seeds("pairs") {
        match (cli.list, cli.units) {
            (true, _) => pairs::print_draws(&seeds),
            (_, true) => seeds.iter().for_each(|seed| println!("{}", pairs::name_seed(*seed))),
            _ => pairs::run_all(&seeds, &events).await?,
        }
        return Ok(());
    }
    let mut all = registry::all();
    all.retain(|fault| {
        cli.group.is_none_or(|group| fault.group == group) && (!cli.short || fault.has(Property::Short))
    });
    if cli.list {
        print!("{}", report::render_list(&all));
        return Ok(());
    }
    let chosen = fault::choose(&all, &cli.only)?;
    if cli.units {
        chosen.iter().filter(|fault| fault.mode().is_some()).for_each(|fault| println!("{}", fault.name));
        return Ok(());
    }
    run::run_all(&chosen, cli.runs, cli.workload, &events).await
}
