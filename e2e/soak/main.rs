//! `make soak`: leaves two clusters alone under small everyday events, and then checks that they have come to rest and have left nothing
//! behind. README.md in this folder lists the checks. It needs the embedded Kubernetes, whose containers are processes of this machine.
#![forbid(unsafe_code)]

mod events;
mod history;
mod kept;
mod leftovers;
mod plan;
mod quiet;
mod readers;
mod report;
mod restore;
mod runs;
mod scene;
mod usage;
mod warnings;

use clap::Parser;
use jiff::Timestamp;
use pgherd_e2e::{
    Result,
    cluster::{self, TIMEOUT},
    control_plane, namespace, nodes, operators,
    rest::wait_rest,
    wait::{Polled, until},
};

use crate::{
    plan::Plan,
    report::Report,
    scene::{NAMESPACES, Scene},
};

#[derive(Parser)]
struct Cli {
    /// About how long the run takes. A shorter run than its events need takes longer.
    #[arg(long, default_value_t = 40, value_parser = clap::value_parser!(u64).range(1..=10_080))]
    minutes: u64,
    /// The seed that chooses the events and their order.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Print the events and end.
    #[arg(long)]
    list: bool,
}

#[tokio::main]
async fn main() -> Result<()> {
    let Cli { minutes, seed, list } = Cli::parse();
    let plan = Plan::draw(seed, minutes);
    println!("seed {seed}: {plan}");
    if list {
        return Ok(());
    }
    let client = cluster::connect().await?;
    control_plane::api_server().map_err(|error| format!("the soak needs the embedded Kubernetes: {error}"))?;
    nodes::heal_all().await;
    operators::heal().await;
    cluster::install_operator().await?;

    let mut report = Report::default();
    report.add("if no client writes, pgherd writes nothing", readers::check(&client).await);
    let outcome = async {
        let scene = Scene::begin(&client).await?;
        tokio::select! {
            outcome = run(&scene, &plan, &mut report) => outcome,
            never = scene.keep_history() => match never {},
        }
    };
    let outcome = outcome.await;
    report.add("the run reaches its end", outcome.map(|()| Vec::new()));
    println!("{}", report.render(seed));
    if !report.has_passed() {
        for name in NAMESPACES {
            println!("objects, Events and logs: {}", namespace::keep_evidence(name).await.display());
        }
    }
    scene::remove().await?;
    if report.has_passed() {
        return Ok(());
    }
    Err(format!("the soak failed; to repeat it: make soak MINUTES={minutes} FIRST={seed}").into())
}

/// A check that fails does not keep the later ones from being made.
async fn run(scene: &Scene, plan: &Plan, report: &mut Report) -> Result<()> {
    events::warm_up(scene).await?;
    scene.set_idle(true).await?;
    let first = quiet::measure(scene, plan.quiet).await?;
    scene.set_idle(false).await?;
    report.add("each event takes place", Ok(events::run_all(scene, plan).await));

    scene.set_idle(true).await?;
    scene.note("waiting for the clusters to come to rest");
    for cluster in scene.clusters() {
        let rest = async {
            cluster.wait_ready(scene::INSTANCES).await?;
            wait_rest(&cluster.client, &cluster.namespace).await.map(|()| Vec::new())
        };
        report.add(&format!("the cluster {} comes to rest", cluster.name), rest.await);
    }
    let quiet_since = Timestamp::now();
    let last = quiet::measure(scene, plan.quiet).await?;
    report.tables.push(usage::render(&first, &last));
    report.add("usage has not grown", Ok(usage::judge(&first, &last)));

    scene.note("making the last checks");
    let segment = restore::write_last_rows(scene).await?;
    let (warnings, kept, leftovers) = tokio::join!(
        settle(async || warnings::observe(scene, quiet_since).await),
        settle(async || kept::observe(scene).await),
        settle(async || leftovers::observe(scene).await),
    );
    report.add("no warning is left", warnings);
    report.add("retention has kept what it should", kept);
    report.add("nothing is left over", leftovers);
    report.add("no acknowledged row is lost", restore::check_ledgers(scene).await);
    report.add("a restore has every row", restore::check_restores(scene, &segment).await);

    scene.record().await?;
    let tallies = runs::judge(&scene.history.borrow(), Timestamp::now());
    report.tables.push(runs::render(&tallies));
    report.add("each Job has a cause", Ok(tallies.into_iter().flat_map(|tally| tally.problems).collect()));
    Ok(())
}

/// The schedules go on during the checks, so a Job may be halfway through its work. Only a problem that stays counts.
async fn settle(observe: impl AsyncFn() -> Result<Vec<String>>) -> Result<Vec<String>> {
    let is_clean = async || {
        let problems = observe().await?;
        Ok(if problems.is_empty() { Polled::Done(problems) } else { Polled::NotYet(problems.join("; ")) })
    };
    match until("the check to pass", TIMEOUT / 2, is_clean).await {
        Ok(none) => Ok(none),
        Err(_) => observe().await,
    }
}
