//! `make faults T=cuts`: a cluster loses its power and the cache of its disks while a data directory is made or replaced. A seed draws the
//! operation and the moment. The cluster must return by itself, with all rows, with sound indexes, and with a working archive.

mod draw;
mod trial;

use std::time::Instant;

use futures::{StreamExt, stream};
use kube::Client;
use pgherd_e2e::{Result, cluster, namespace::with_namespace, store};

use self::{draw::Draw, trial::Trial};
use crate::{disk, events::Events, run, scene::claim};

/// Seeds that run side by side, each in its own namespace.
const TOGETHER: usize = 4;

pub(crate) fn print_draws(seeds: &[u64]) {
    for &seed in seeds {
        println!("seed {seed}: {}", Draw::new(seed));
    }
}

/// A seed that fails does not keep the others from being tried.
pub(crate) async fn run_all(seeds: &[u64], events: &Events) -> Result<()> {
    let client = cluster::connect().await?;
    run::prepare().await?;
    disk::provide_classes().await?;
    let runs = stream::iter(seeds)
        .map(async |&seed| events.report(&name_seed(seed), run_seed(&client, seed)).await.err().map(|_| seed));
    let failed: Vec<u64> = runs.buffer_unordered(TOGETHER).filter_map(std::future::ready).collect().await;
    claim(failed.is_empty(), || format!("the seeds {failed:?} failed; to repeat one: make faults T=cuts FIRST=seed"))
}

/// The name of a seed's namespace, and of its unit in the release check.
pub(crate) fn name_seed(seed: u64) -> String {
    format!("cuts-{seed}")
}

async fn run_seed(client: &Client, seed: u64) -> Result<()> {
    let (draw, begun) = (Draw::new(seed), Instant::now());
    println!("seed {seed}: {draw}");
    let outcome = with_namespace(&name_seed(seed), async |namespace| {
        store::forget(&format!("{namespace}/")).await?;
        store::provide_credentials(client, namespace).await?;
        Trial::new(client, namespace, draw).run().await
    })
    .await;
    match &outcome {
        Ok(()) => println!("seed {seed} passed in {} s", begun.elapsed().as_secs()),
        Err(error) => println!("seed {seed} FAILED: {error}"),
    }
    outcome.and(store::forget(&format!("{}/", name_seed(seed))).await)
}
