//! Faults of whole nodes: dead, or cut off from everything, with and without the operator that leads. Numbers 7, 8, 41.

use std::time::{Duration, Instant};

use pgherd_core::agent_api::Timings;
use pgherd_e2e::{
    Result,
    advice::Advice,
    cluster::TIMEOUT,
    containers::{self, Kind},
    election::check_record,
    nodes, operators,
    postgres::{psql, stop_receiving},
    wait::{Polled, until},
};

use crate::scene::{Scene, claim, unix_ms};

/// A row of the ledger takes at least this much WAL: its tuple, its index entry and the commit.
const LEAST_WAL_PER_ROW: u64 = 100;
/// To write these rows takes longer than two renewals of the Lease.
const ROWS_AHEAD: u64 = 600;

/// The node hangs, its containers are killed, and nothing of it answers until a failover has happened.
async fn dead(scene: &Scene, node: &str) -> Result<()> {
    nodes::while_frozen(node, async || {
        let victims = containers::observe(scene.namespace())?.into_iter().filter(|container| container.node == node);
        let operators = containers::observe(pgherd_e2e::cluster::OPERATOR_NAMESPACE)?;
        let operators = operators.into_iter().filter(|container| container.node == node);
        for container in victims.chain(operators) {
            let all: Vec<u32> = container.processes.iter().map(|process| process.pid).collect();
            // They die as soon as the node is thawed, before they run again.
            containers::send("KILL", &all).await?;
        }
        scene.wait_failover().await?;
        scene.writer.wait_progress(50).await.map(drop)
    })
    .await
}

async fn primary_node(scene: &Scene) -> Result<String> {
    scene.cluster.node_of(&scene.primary()?).await
}

pub(crate) async fn node_dead(scene: &Scene) -> Result<()> {
    let node = primary_node(scene).await?;
    operators::lead_elsewhere(&node).await?;
    dead(scene, &node).await
}

/// The user follows the advice for the dead node of a single instance, which then returns on another node with its volume.
pub(crate) async fn only_node_dead(scene: &Scene) -> Result<()> {
    let node = primary_node(scene).await?;
    operators::lead_elsewhere(&node).await?;
    nodes::while_frozen(&node, async || {
        // It dies as soon as the node is thawed, before it runs again.
        scene
            .primary_container()?
            .signal("KILL", &[Kind::Supervisor, Kind::Agent, Kind::Postmaster, Kind::Backend])
            .await?;
        Advice::read(&scene.cluster, "NodeDown", nodes::OUT_OF_SERVICE).await?.follow(&[]).await?;
        let tainted = Instant::now();
        scene.writer.wait_progress(50).await?;
        let now = primary_node(scene).await?;
        scene.note(format!("writes went on {} s after the taint, on {now}", tainted.elapsed().as_secs()));
        claim(now != node, || format!("the instance is still on {node}"))
    })
    .await
}

pub(crate) async fn node_dead_with_leader(scene: &Scene) -> Result<()> {
    let node = primary_node(scene).await?;
    operators::lead_on(&node).await?;
    scene.writer.reset_gap().await?;
    dead(scene, &node).await
}

/// Cuts the node off until another instance takes writes. Returns how long it took until that instance was primary.
async fn cut(scene: &Scene, node: &str) -> Result<Duration> {
    let (primary, container) = (scene.primary()?, scene.primary_container()?);
    let (begun, mut since) = (Instant::now(), 0);
    let until_promotion = nodes::while_cut(node, async || {
        since = unix_ms();
        let failover = scene.wait_failover().await?;
        let until_promotion = begun.elapsed();
        claim(failover.from == primary, || format!("the record says that {} was given up", failover.from))?;
        check_record(&failover)?;
        scene.writer.wait_progress(50).await?;
        // The isolated one must be stopped by its own agent while nobody can reach it.
        scene.wait_silent(&container, TIMEOUT).await?;
        Ok(until_promotion)
    })
    .await?;
    scene.note_last_ack_of(&container, since);
    Ok(until_promotion)
}

pub(crate) async fn node_cut(scene: &Scene) -> Result<()> {
    let node = primary_node(scene).await?;
    operators::lead_elsewhere(&node).await?;
    scene.writer.reset_gap().await?;
    cut(scene, &node).await.map(drop)
}

/// In mode `Off`, no replica has the newest rows. They are lost, but no more of them than the status reports.
pub(crate) async fn node_cut_ahead(scene: &Scene) -> Result<()> {
    let node = primary_node(scene).await?;
    operators::lead_elsewhere(&node).await?;
    for replica in scene.replicas() {
        stop_receiving(scene.namespace(), &replica).await?;
    }
    scene.writer.wait_progress(ROWS_AHEAD).await?;
    scene.writer.reset_gap().await?;
    let until_promotion = cut(scene, &node).await?;
    // The last renewal of the Lease was at most one interval before the cut. A slow machine only makes the promotion later.
    let timings = Timings::default();
    claim(until_promotion >= Duration::from_millis(timings.take_over_ms - timings.renew_ms), || {
        format!("a replica was promoted {until_promotion:?} after the cut, before the Lease had expired")
    })?;
    check_reported_loss(scene).await?;
    check_rejoined(scene).await
}

async fn check_reported_loss(scene: &Scene) -> Result<()> {
    let failover = scene.cluster.status().await?.last_failover.ok_or("the status has no failover")?;
    let (lost, reported) = (scene.writer.verify().await?.lost, u64::try_from(failover.possible_loss_bytes)?);
    claim((1..=reported / LEAST_WAL_PER_ROW).contains(&lost), || {
        format!(
            "{lost} rows were lost, and {reported} bytes were reported, although both replicas were cut from the WAL"
        )
    })
}

/// The former primary has dropped the rows that only it had, and the status says how it got its new data.
async fn check_rejoined(scene: &Scene) -> Result<()> {
    let former = scene.primary()?;
    let members = scene.cluster.wait_ready(scene.before.instances).await?.members;
    let source = members.iter().find(|member| member.pod == former).and_then(|member| member.source.as_ref());
    claim(source.is_some_and(|source| ["rewind", "instance", "backup"].contains(&source.source.as_str())), || {
        format!("the status says that {former} got its data from {source:?}")
    })?;
    scene.writer.set_paused(true).await?;
    let compared = until("all instances to have the same rows", TIMEOUT, async || {
        let mut sums = Vec::new();
        for member in &members {
            sums.push(psql(scene.namespace(), &member.pod, "app", "SELECT count(*), sum(id) FROM ledger").await?);
        }
        let are_equal = sums.iter().all(|sum| *sum == sums[0]);
        Ok(if are_equal { Polled::Done(()) } else { Polled::NotYet(format!("{sums:?}")) })
    })
    .await;
    scene.writer.set_paused(false).await?;
    compared
}

pub(crate) async fn node_cut_with_leader(scene: &Scene) -> Result<()> {
    let node = primary_node(scene).await?;
    operators::lead_on(&node).await?;
    scene.writer.reset_gap().await?;
    cut(scene, &node).await.map(drop)
}
