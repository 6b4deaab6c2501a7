//! A failover while the replicas' restartpoints can't keep up with heavy writes. Number 62.

use std::time::Duration;

use pgherd_e2e::{
    Result,
    cluster::TIMEOUT,
    containers::send,
    kubectl::kubectl,
    postgres::psql,
    wait::{Polled, until},
};
use tokio::time::sleep;

use crate::scene::{Scene, claim};

/// About 40 MB.
const FILL: &str = "DROP TABLE IF EXISTS heavy; CREATE TABLE heavy AS SELECT n, repeat('x', 300) AS text FROM generate_series(1, 120000) n";
/// Changes each page of that table.
const CHANGE: &str = "UPDATE heavy SET n = n WHERE n % 10 = 0";
const IS_BUSY: &str =
    "SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'checkpointer' AND wait_event_type = 'IO'";
/// A throttled checkpointer runs for a moment, and then stands still for this long.
const PAUSE: Duration = Duration::from_millis(300);

/// The primary's pod is deleted while no replica's checkpointer gets to sleep. The first elected replica must become the primary.
pub(crate) async fn late_in_failover(scene: &Scene) -> Result<()> {
    let (namespace, primary, replicas) = (scene.namespace(), scene.primary()?, scene.replicas());
    let mut checkpointers = Vec::new();
    for replica in &replicas {
        let processes = scene.container(replica)?.processes.into_iter();
        checkpointers
            .extend(processes.filter(|process| process.title.contains(": checkpointer")).map(|process| process.pid));
    }
    claim(checkpointers.len() == replicas.len(), || format!("{replicas:?} have the checkpointers {checkpointers:?}"))?;
    psql(namespace, &primary, "app", FILL).await?;
    let restartpoints = replicas.iter().map(|replica| keep_running(namespace, replica, &["CHECKPOINT"]));
    let load = futures::future::join(
        keep_running(namespace, &primary, &[CHANGE, "CHECKPOINT"]),
        futures::future::join_all(restartpoints),
    );
    let outcome = tokio::select! {
        outcome = fail_over(scene) => outcome,
        Err(error) = throttle(&checkpointers) => Err(error),
        _ = load => Err("the load has ended".into()),
    };
    let resumed = send("CONT", &checkpointers).await;
    let successor = outcome?;
    resumed?;
    psql(namespace, &successor, "app", "DROP TABLE heavy").await.map(drop)
}

/// Returns the new primary once clients write to it.
async fn fail_over(scene: &Scene) -> Result<String> {
    let (namespace, primary) = (scene.namespace(), scene.primary()?);
    until("each replica to be in a restartpoint", TIMEOUT, async || {
        for replica in scene.replicas() {
            if psql(namespace, &replica, "postgres", IS_BUSY).await? != "1" {
                return Ok(Polled::NotYet(format!("the checkpointer of {replica} does not write")));
            }
        }
        Ok(Polled::Done(()))
    })
    .await?;
    kubectl(namespace, &["delete", "pod", &primary, "--wait=false"]).await?;
    let failover = scene.wait_failover().await?;
    let is_first_choice = Some(failover.term) == scene.before.term.map(|term| term + 1) && failover.to != primary;
    claim(is_first_choice, || {
        format!("the elected replica was not promoted: {} leads term {}", failover.to, failover.term)
    })?;
    scene.writer.wait_progress(50).await?;
    Ok(failover.to)
}

/// Runs these statements in turn; never ends. The failover makes some of them fail.
async fn keep_running(namespace: &str, pod: &str, statements: &[&str]) {
    for statement in statements.iter().cycle() {
        if psql(namespace, pod, "app", statement).await.is_err() {
            sleep(PAUSE).await;
        }
    }
}

/// Gives the processes about a hundredth of the time. It only ends if they can't be signalled.
async fn throttle(pids: &[u32]) -> Result<()> {
    loop {
        send("STOP", pids).await?;
        sleep(PAUSE).await;
        send("CONT", pids).await?;
    }
}
