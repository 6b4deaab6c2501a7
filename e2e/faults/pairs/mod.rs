//! `make faults T=pairs`: two planned changes and a fault at once, drawn from a seed. One of the changes needs real programs, which
//! the simulation lacks. No acknowledged row may be lost unless a restore was asked to drop it, and once the fault is over the cluster
//! serves and is as its spec says, or its status says why not. Where it has a store, it archives, and the window that it shows restores.
//!
//! A seed fixes the steps and the pauses between them. It does not fix how far the cluster has come at each step.

mod additions;
mod archive;
mod draw;
mod outcome;
mod steps;
mod trial;

use std::time::Instant;

use futures::{StreamExt, stream};
use kube::Client;
use pgherd_e2e::{Result, cluster, kubectl::kubectl, namespace, store};

use self::{draw::Draw, trial::Trial};
use crate::{events::Events, run, scene::claim, shortages};

/// Seeds that run side by side, each in its own namespace. Only a killed operator reaches the others.
const TOGETHER: usize = 3;

pub(crate) fn print_draws(seeds: &[u64]) {
    for &seed in seeds {
        println!("seed {seed}: {}", Draw::new(seed));
    }
}

/// A seed that fails does not keep the others from being tried.
pub(crate) async fn run_all(seeds: &[u64], events: &Events) -> Result<()> {
    let client = cluster::connect().await?;
    run::prepare().await?;
    shortages::provide_class().await?;
    let runs =
        stream::iter(seeds).map(async |&seed| (seed, events.report(&name_seed(seed), run_seed(&client, seed)).await));
    let results: Vec<_> = runs.buffer_unordered(TOGETHER).collect().await;
    let failed: Vec<_> =
        results.into_iter().filter_map(|(seed, result)| Some(format!("seed {seed}: {}", result.err()?))).collect();
    for failure in &failed {
        println!("{failure}");
    }
    for &seed in seeds {
        namespace::remove(&name_seed(seed)).await?;
        store::forget(&format!("{}/", name_seed(seed))).await?;
    }
    shortages::forget_class().await?;
    claim(failed.is_empty(), || format!("{} seeds failed; to repeat one: make faults T=pairs FIRST=seed", failed.len()))
}

/// The name of a seed's namespace, and of its unit in the release check.
pub(crate) fn name_seed(seed: u64) -> String {
    format!("pairs-{seed}")
}

async fn run_seed(client: &Client, seed: u64) -> Result<()> {
    let (draw, name, begun) = (Draw::new(seed), name_seed(seed), Instant::now());
    println!("seed {seed}: {draw}");
    namespace::recreate(&name).await?;
    let (outcome, history) = match Trial::begin(client, &name, draw.clone()).await {
        Ok(trial) => (trial.run().await, trial.history.take()),
        Err(error) => (Err(format!("there was no cluster to begin with: {error}").into()), Vec::new()),
    };
    match &outcome {
        Ok(note) => println!("seed {seed} passed in {} s: {note}", begun.elapsed().as_secs()),
        Err(error) => {
            let evidence = observe_evidence(&name).await;
            println!("seed {seed} FAILED: {error}\ndraw: {draw}\n{}\n{evidence}", history.join("\n"));
        }
    }
    // The next seed need not wait for it.
    let deleted = kubectl(&name, &["delete", "namespace", &name, "--wait=false"]).await;
    outcome.and(deleted).map(drop)
}

async fn observe_evidence(name: &str) -> String {
    let folder = namespace::keep_evidence(name).await;
    let show = async |arguments| kubectl(name, arguments).await.unwrap_or_else(|error| error.to_string());
    let status = show(&["get", "pgc", trial::NAME, "-o", "jsonpath={.status}"][..]).await;
    let logs = show(&["logs", "-l", "app.kubernetes.io/name=postgresql", "--ignore-errors", "--prefix", "--tail=15"]);
    format!("status: {status}\n{}\nobjects, events and logs: {}", logs.await, folder.display())
}
