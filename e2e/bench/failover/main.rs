//! `make bench-failover`: how long nobody can write when the primary goes, under load, many times over, and where the time
//! went. Beside each figure stands its goal. It fails where a goal is missed, a run failed, or a row was lost: it
//! wants a machine with nothing else to do.
#![forbid(unsafe_code)]

mod busy;
mod consumer;
mod crash_start;
mod database_restore;
mod figures;
mod floor;
mod hosted;
mod idle;
mod manifest;
mod migration;
mod migration_size;
mod pgbench;
mod planned_move;
mod pooled_loss;
mod price;
mod processor;
mod psql;
mod readers;
mod replay;
mod reset;
mod restore;
mod sampling;
mod side_by_side;
mod sizes;
mod switchovers;
mod upgrade;
mod ways;
mod writes;

use clap::Parser;
use figures::{Figures, Run};
use futures::FutureExt;
use pgherd_e2e::{
    Result,
    cluster::{self, Cluster},
    control_plane,
    kubectl::{apply, kubectl},
    namespace, nodes, operators,
    postgres::psql,
    toolbox::Toolbox,
    writer::{self, WriterPod},
};
use serde_json::json;
use ways::Way;

const NAMESPACE: &str = "bench";
/// Besides the client that inserts a row each 10 ms: clients that rewrite rows, each some 50 times a second.
const LOAD: u32 = 4;
/// Three instances.
const CLUSTER: &str = "apiVersion: pgherd.dev/v1alpha1\nkind: PostgresCluster\nmetadata: {name: b}\nspec:\n  version: 17\n  \
                       instances: 3\n  storage: {size: 1Gi}\n";

#[derive(Parser)]
struct Cli {
    /// How often each is done.
    #[arg(long, default_value_t = 20)]
    runs: u32,
    /// Values of `synchronous.mode`, separated by commas. Mode Off is only a control: it has no goals, and may lose rows.
    #[arg(long, default_value = "Preferred", value_delimiter = ',')]
    mode: Vec<String>,
    /// Only ways of these names.
    only: Vec<String>,
}

impl Cli {
    fn is_chosen(&self, name: &str) -> bool {
        self.only.is_empty() || self.only.iter().any(|prefix| name.starts_with(prefix))
    }
}

#[tokio::main]
async fn main() -> Result<()> {
    let cli = Cli::parse();
    let client = cluster::connect().await?;
    nodes::heal_all().await;
    operators::heal().await;
    control_plane::wait_api().await?;
    cluster::install_operator().await?;
    let mut wrong = Vec::new();
    for mode in &cli.mode {
        let missed = measure_ways(&client, &cli, mode).await?;
        wrong.extend(missed.into_iter().filter(|_| mode != "Off"));
    }
    let parts = [
        (floor::NAME, floor::measure(cli.runs).boxed_local()),
        (switchovers::LOADED, switchovers::measure_loaded(&client, cli.runs).boxed_local()),
        (switchovers::POOLED, switchovers::measure_pooled(&client, cli.runs).boxed_local()),
        (pooled_loss::NAME, pooled_loss::measure(&client, cli.runs).boxed_local()),
        (switchovers::PAIR, switchovers::measure_pair(&client, cli.runs).boxed_local()),
        (readers::SMALL.0, readers::measure(&client, readers::SMALL).boxed_local()),
        (readers::LARGE.0, readers::measure(&client, readers::LARGE).boxed_local()),
        (consumer::NAME, consumer::measure(&client, cli.runs).boxed_local()),
        (upgrade::NAME, upgrade::measure(&client).boxed_local()),
        (migration::NAME, migration::measure(&client).boxed_local()),
        (migration_size::TABLES, migration_size::measure_tables(&client).boxed_local()),
        (migration_size::SEQUENCES, migration_size::measure_sequences(&client).boxed_local()),
        (hosted::NAME, hosted::measure(&client).boxed_local()),
        (planned_move::NAME, planned_move::measure(&client).boxed_local()),
        (planned_move::STREAMING, planned_move::measure_streaming(&client).boxed_local()),
        (restore::NAME, restore::measure(&client).boxed_local()),
        (database_restore::NAME, database_restore::measure(&client).boxed_local()),
        (replay::NAME, replay::measure(&client, cli.runs).boxed_local()),
        (crash_start::NAME, crash_start::measure(&client, cli.runs).boxed_local()),
        (reset::NAME, reset::measure(&client).boxed_local()),
        (idle::NAME, idle::measure(&client, cli.runs).boxed_local()),
        (sampling::NAME, sampling::measure(&client, cli.runs).boxed_local()),
        (writes::NAME, writes::measure(&client, cli.runs).boxed_local()),
        (price::NAME, price::measure(&client, cli.runs).boxed_local()),
        (busy::NAME, busy::measure(&client).boxed_local()),
        (sizes::NAME, sizes::measure(&client).boxed_local()),
        (side_by_side::day::NAME, side_by_side::day::measure(&client, cli.runs).boxed_local()),
        (side_by_side::failovers::NAME, side_by_side::failovers::measure(&client, cli.runs).boxed_local()),
    ];
    for (name, part) in parts.into_iter().filter(|(name, _)| cli.is_chosen(name)) {
        if let Err(error) = part.await {
            println!("{name} failed: {error}");
            wrong.push(error.to_string());
        }
    }
    if wrong.is_empty() { Ok(()) } else { Err(wrong.join("; ").into()) }
}

/// Measures the chosen ways in one mode, and returns what went wrong.
async fn measure_ways(client: &kube::Client, cli: &Cli, mode: &str) -> Result<Vec<String>> {
    namespace::recreate(NAMESPACE).await?;
    apply(NAMESPACE, &format!("{CLUSTER}  synchronous: {}\n", json!({"mode": mode}))).await?;
    let cluster = Cluster::new(client, NAMESPACE, "b");
    let mut all = Vec::new();
    for way in Way::ALL.iter().filter(|way| cli.is_chosen(way.name())) {
        let mut figures = Figures::new(*way);
        for number in 1..=cli.runs {
            match run_once(&cluster, *way).await {
                Ok(run) => {
                    println!("{} {number}/{}: {run}", way.name(), cli.runs);
                    figures.runs.push(run);
                }
                Err(error) => {
                    println!("{} {number}/{}: {error}", way.name(), cli.runs);
                    figures.note(&error.to_string());
                    if error.to_string().starts_with("skipped") {
                        break;
                    }
                }
            }
            nodes::heal_all().await;
        }
        all.push(figures);
        figures::keep(&all, mode)?;
    }
    println!("mode {mode}:\n{}", figures::render(&all));
    println!("the same figures: target/bench/failover-{mode}.json");
    let lost: u64 = all.iter().flat_map(|figures| &figures.runs).map(|run| run.lost).sum();
    namespace::remove(NAMESPACE).await?;
    let mut wrong = figures::missed(&all);
    wrong.extend((lost > 0).then(|| format!("{lost} acknowledged rows are missing")));
    Ok(wrong)
}

async fn run_once(cluster: &Cluster, way: Way) -> Result<Run> {
    writer::remove(NAMESPACE).await?;
    operators::wait_available().await?;
    let before = cluster.wait_ready(3).await?;
    let primary = cluster.primary().await?;
    let node = cluster.node_of(&primary).await?;
    psql(NAMESPACE, &primary, "app", "DROP TABLE IF EXISTS ledger, lists").await?;
    way.prepare(&node).await?;
    let writer = WriterPod::start_with(&cluster.client, NAMESPACE, &cluster.name, &node, LOAD).await?;
    let toolbox = if way.has_psql() { Some(Toolbox::start(NAMESPACE, &cluster.name).await?) } else { None };
    writer.wait_progress(200).await?;
    writer.reset_gap().await?;
    let happen = way.happen(cluster, &before, &primary, &node, &writer);
    let (failover, psql_gap_ms) = match &toolbox {
        Some(toolbox) => psql::write_beside(toolbox, happen).await.map(|(failover, gap)| (failover, Some(gap)))?,
        None => (happen.await?, None),
    };
    cluster.wait_ready(3).await?;
    let ledger = writer.wait_progress(100).await?;
    // The first record of a failover may lack the time without writes.
    let failover = failover.and(cluster.status().await?.last_failover);
    println!("{} logins were refused", ledger.refused_logins);
    writer.set_paused(true).await?;
    // Longer than a commit may take: what is under way then has ended.
    tokio::time::sleep(std::time::Duration::from_secs(4)).await;
    let verified = writer.verify().await?;
    kubectl(NAMESPACE, &["delete", "pod", "writer", "--force", "--grace-period=0"]).await?;
    let lost = verified.lost + verified.lists.lost;
    let gap_ms = psql_gap_ms.unwrap_or(ledger.longest_gap_ms);
    Ok(Run::new(gap_ms, verified.acknowledged + verified.lists.acknowledged, lost, failover.as_ref()))
}
