//! The tests on a real Kubernetes: one file per behaviour, each in a namespace of its own. They print what they measured.
//!
//! `make e2e` runs them: those in `alone` one at a time, since some of them cut nodes off; those in `together` a few at once. They
//! look at the cluster from outside only, as a user does: objects, Services, psql, the store.
#![forbid(unsafe_code)]

mod alone;
mod checks;
mod failover;
mod gitops;
mod manifests;
mod secrecy;
mod together;

use std::{
    env,
    fs::{self, File},
    path::Path,
};

use kube::Client;
use pgherd_e2e::{
    Result, cluster, control_plane, namespace, nodes,
    regions::{Regions, Way, with_regions},
    store,
};
use tokio::sync::{OnceCell, RwLock};

static OPERATOR: OnceCell<()> = OnceCell::const_new();
/// Shared by the tests that run together. It serves `cargo test`. nextest gives each test a process, and goes by the module `alone`.
static CLUSTER: RwLock<()> = RwLock::const_new(());

/// Runs a test in a namespace of its own, with the store's credentials in it, the operator installed, all nodes plugged
/// in, and nothing of an earlier run in the store. Others of its kind run at the same time.
async fn in_namespace(name: &str, test: impl AsyncFnOnce(&Client, &str) -> Result<()>) -> Result<()> {
    let _shared = CLUSTER.read().await;
    prepare(name, test).await
}

/// As [`in_namespace`], while no other test runs.
async fn alone_in_namespace(name: &str, test: impl AsyncFnOnce(&Client, &str) -> Result<()>) -> Result<()> {
    let _exclusive = CLUSTER.write().await;
    nodes::heal_all().await;
    prepare(name, test).await
}

/// As [`alone_in_namespace`], with a source and its standby in two namespaces.
async fn in_regions(name: &str, way: Way, test: impl AsyncFnOnce(Regions) -> Result<()>) -> Result<()> {
    let _exclusive = CLUSTER.write().await;
    nodes::heal_all().await;
    let client = cluster::connect().await?;
    OPERATOR.get_or_try_init(install_operator).await?;
    let begun = std::time::Instant::now();
    let outcome = with_regions(&client, name, way, test).await;
    println!("{name} took {} s", begun.elapsed().as_secs());
    outcome
}

async fn prepare(name: &str, test: impl AsyncFnOnce(&Client, &str) -> Result<()>) -> Result<()> {
    let client = cluster::connect().await?;
    OPERATOR.get_or_try_init(install_operator).await?;
    let begun = std::time::Instant::now();
    let outcome = namespace::with_namespace(name, async |namespace| {
        store::await_answer().await?;
        store::forget(&format!("{namespace}/")).await?;
        store::provide_credentials(&client, namespace).await?;
        test(&client, namespace).await
    })
    .await;
    println!("{name} took {} s", begun.elapsed().as_secs());
    outcome
}

/// Installs the operator once in a run of nextest. `PGHERD_E2E_INSTALLED=1` says that it is there already, as this checkout builds it.
async fn install_operator() -> Result<()> {
    // Two runs can use two clusters at the same time, so each cluster has a file of its own.
    let state = control_plane::state_folder();
    let name = format!("operator-installed-{}", state.file_name().unwrap_or_default().display());
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    let turn = File::options().create(true).append(true).open(&path)?;
    turn.lock()?;
    let run = env::var("NEXTEST_RUN_ID").ok();
    if run == Some(fs::read_to_string(&path)?) {
        return Ok(());
    }
    nodes::heal_all().await;
    if !env::var("PGHERD_E2E_INSTALLED").is_ok_and(|value| value == "1") {
        cluster::install_operator().await?;
    }
    Ok(fs::write(path, run.unwrap_or_default())?)
}
