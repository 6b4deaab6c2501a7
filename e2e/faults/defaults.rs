//! Faults of clusters whose manifest does not mention `synchronous`. No commit may be lost, no single loss may block the failover, and no
//! planned change may make commits wait. Number 70.

use std::collections::BTreeSet;

use pgherd_crds::names::keys;
use pgherd_e2e::{
    Result,
    advice::Advice,
    cluster::TIMEOUT,
    containers::{self, Container},
    kubectl::kubectl,
    partition::Direction,
    postgres::quick_psql,
    wait::{Polled, until},
};
use serde_json::json;

use crate::{
    network::{From, while_cut},
    scene::{Scene, claim},
};

const ZONE: &str = "topology.kubernetes.io/zone";
const FROM_REPLICAS: From = From { api: false, peers: true, operator: false };

/// Waits until exactly these pods vote.
async fn wait_voters(scene: &Scene, pods: &[String]) -> Result<()> {
    let wanted: BTreeSet<&str> = pods.iter().map(String::as_str).collect();
    until(&format!("{pods:?} to be the voters"), TIMEOUT, async || {
        let register = scene.register().await?;
        let voters = register["quorum"]["voters"].as_array().into_iter().flatten();
        let found: BTreeSet<&str> = voters.filter_map(|voter| voter["pod"].as_str()).collect();
        Ok(Polled::done_if(found == wanted && register["pending"].is_null(), || register.to_string()))
    })
    .await
}

/// Does one step, and notes the longest time without a write in it.
async fn step(scene: &Scene, name: &str, work: impl AsyncFnOnce() -> Result<()>) -> Result<()> {
    scene.writer.reset_gap().await?;
    work().await?;
    let gap_ms = scene.writer.wait_progress(50).await?.longest_gap_ms;
    scene.note(format!("{name}: {gap_ms} ms"));
    Ok(())
}

/// These pods hang for the time of the work.
async fn while_lost(scene: &Scene, pods: &[String], work: impl AsyncFnOnce() -> Result<()>) -> Result<()> {
    let lost: Vec<Container> = pods.iter().map(|pod| scene.container(pod)).collect::<Result<_>>()?;
    lost.iter().try_for_each(|container| container.set_frozen(true))?;
    let outcome = work().await;
    lost.iter().try_for_each(|container| container.set_frozen(false))?;
    outcome
}

/// Writes go on while these pods hang, with these voters.
async fn lose(scene: &Scene, pods: &[String], voters: &[String]) -> Result<()> {
    let go_on = async || {
        wait_voters(scene, voters).await?;
        scene.writer.wait_progress(50).await.map(drop)
    };
    step(scene, &format!("{} lost", pods.join(" and ")), async || while_lost(scene, pods, go_on).await).await
}

/// The primary writes alone, and then hangs. No replica may take its place, and every row is there when it returns.
pub(crate) async fn replicas_cut_first(scene: &Scene) -> Result<()> {
    let primary = [scene.primary()?];
    let container = scene.primary_container()?;
    while_cut(scene, FROM_REPLICAS, Direction::Both, async || {
        wait_voters(scene, &[]).await?;
        scene.writer.wait_progress(100).await?;
        container.set_frozen(true)
    })
    .await?;
    let advice = Advice::read(&scene.cluster, "FailoverBlocked", "bring back the missing instances").await?;
    claim(advice.names(&primary[0]), || format!("the advice does not name {}", primary[0]))?;
    let term = scene.cluster.status().await?.term;
    claim(term == scene.before.term, || format!("a replica was promoted in term {term:?}"))?;
    container.set_frozen(false)
}

/// A client in the network of a primary that is cut off reads from it until its fence. That must end before the successor commits.
pub(crate) async fn old_reads(scene: &Scene) -> Result<()> {
    let (former, container) = (scene.primary()?, scene.primary_container()?);
    let now = "extract(epoch FROM clock_timestamp())";
    let read = format!(
        "printf '%s\\n' 'SELECT {now} \\watch 0.02' | psql -qAtX -U postgres app 2>&1 | grep '^[0-9]' | tail -n 1"
    );
    let since = quick_psql(scene.namespace(), &former, "app", &format!("SELECT {now}")).await?;
    let everybody = From { api: true, peers: true, operator: true };
    let cut = while_cut(scene, everybody, Direction::Both, async || {
        scene.wait_failover().await?;
        scene.writer.wait_progress(50).await.map(drop)
    });
    let command = ["sh", "-c", &read];
    let (last_read, ()) = tokio::try_join!(container.run(&command), cut)?;
    let successor = scene.cluster.primary().await?;
    let first_row = format!(
        "SELECT extract(epoch FROM min(at)) FROM probe WHERE pod LIKE '{successor}%' AND at > to_timestamp({})",
        since.trim()
    );
    let first_write = until("a write of the successor", TIMEOUT, async || {
        let found = quick_psql(scene.namespace(), &successor, "app", &first_row).await?.trim().parse::<f64>().ok();
        Ok(found.map_or_else(|| Polled::NotYet("it has none".to_owned()), Polled::Done))
    })
    .await?;
    let margin = first_write - last_read.trim().parse::<f64>()?;
    scene.note(format!("the last read of {former} came {margin:.1} s before the first write of {successor}"));
    claim(margin > 0.0, || format!("{former} answered reads for {:.1} s after its successor's first write", -margin))
}

/// The primary and the replica `near` share a node or a zone. Each side is lost in turn, once with the primary and once without it.
async fn lose_each_side(scene: &Scene, near: String, far: String) -> Result<()> {
    let (both, far) = ([scene.primary()?, near], [far]);
    wait_voters(scene, &far).await?;
    lose(scene, &far, &both[1..]).await?;
    wait_voters(scene, &far).await?;
    lose(scene, &both, &[]).await?;
    scene.wait_failover().await?;
    scene.cluster.wait_ready(3).await?;
    lose(scene, &both, &[]).await
}

fn two_replicas(scene: &Scene) -> Result<[String; 2]> {
    scene.replicas().try_into().map_err(|replicas| format!("the replicas are {replicas:?}").into())
}

pub(crate) async fn two_zones(scene: &Scene) -> Result<()> {
    let [near, far] = two_replicas(scene)?;
    let (node, namespace) = (scene.cluster.node_of(&far).await?, scene.namespace());
    kubectl(namespace, &["label", "nodes", "--all", "--overwrite", &format!("{ZONE}=large")]).await?;
    kubectl(namespace, &["label", "node", &node, "--overwrite", &format!("{ZONE}=small")]).await?;
    let outcome = lose_each_side(scene, near, far).await;
    kubectl(namespace, &["label", "nodes", "--all", &format!("{ZONE}-")]).await?;
    outcome
}

pub(crate) async fn two_nodes(scene: &Scene) -> Result<()> {
    let [near, far] = two_replicas(scene)?;
    let others = [scene.cluster.node_of(&near).await?, scene.cluster.node_of(&far).await?];
    kubectl(scene.namespace(), &["cordon", &others[0], &others[1]]).await?;
    let moved = rebuild(scene, &near, ":delete-volumes").await;
    kubectl(scene.namespace(), &["uncordon", &others[0], &others[1]]).await?;
    moved?;
    lose_each_side(scene, near.clone(), far).await?;
    // The next fault gets one instance on each node again.
    scene.cluster.wait_ready(3).await?;
    rebuild(scene, &near, ":delete-volumes").await
}

/// Returns when the new data directory streams.
async fn rebuild(scene: &Scene, pod: &str, suffix: &str) -> Result<()> {
    let member = async || -> Result<Option<String>> {
        let members = scene.cluster.status().await?.members;
        Ok(members.into_iter().find(|member| member.pod == pod).and_then(|member| member.member))
    };
    let before = member().await?;
    scene.cluster.patch(json!({"metadata": {"annotations": {keys::REBUILD: format!("{pod}{suffix}")}}})).await?;
    until(&format!("{pod} to have a new data directory"), TIMEOUT, async || {
        let now = member().await?;
        Ok(Polled::done_if(now.is_some() && now != before, || format!("it has {now:?}")))
    })
    .await?;
    scene.cluster.wait_ready(scene.before.instances).await.map(drop)
}

/// The only replica hangs, then only its WAL receiver does, and then it hangs in a suspended cluster.
pub(crate) async fn last_replica_lost(scene: &Scene) -> Result<()> {
    let replicas = scene.replicas();
    lose(scene, &replicas, &[]).await?;
    wait_voters(scene, &replicas).await?;
    let container = scene.container(&replicas[0])?;
    let receivers = container.processes.iter().filter(|process| process.title.contains("walreceiver"));
    let receivers: Vec<u32> = receivers.map(|process| process.pid).collect();
    claim(!receivers.is_empty(), || "the replica has no WAL receiver".to_owned())?;
    step(scene, "its WAL receiver stopped", async || {
        containers::send("STOP", &receivers).await?;
        wait_voters(scene, &[]).await
    })
    .await?;
    containers::send("CONT", &receivers).await?;
    wait_voters(scene, &replicas).await?;
    scene.cluster.patch(json!({"spec": {"suspend": true}})).await?;
    scene.cluster.wait_condition("Suspended", "True").await?;
    let outcome = lose(scene, &replicas, &[]).await;
    scene.cluster.patch(json!({"spec": {"suspend": null}})).await?;
    outcome
}

/// One replica is away for long, and then the primary hangs.
pub(crate) async fn replica_away_first(scene: &Scene) -> Result<()> {
    let [away, left] = two_replicas(scene)?;
    while_lost(scene, &[away], async || {
        wait_voters(scene, &[left]).await?;
        lose(scene, &[scene.primary()?], &[]).await
    })
    .await
}

/// The changes that stop a replica, one after the other. The notes have the longest wait of a commit in each.
pub(crate) async fn replica_changes(scene: &Scene) -> Result<()> {
    let (instances, namespace) = (scene.before.instances, scene.namespace());
    let replica = scene.replicas().pop().ok_or("there is no replica")?;
    let settle = async || {
        scene.cluster.wait_ready(instances).await?;
        wait_voters(scene, &scene.replicas()).await
    };
    step(scene, "drain", async || {
        let (node, selector) =
            (scene.cluster.node_of(&replica).await?, format!("{}={}", keys::CLUSTER, scene.cluster.name));
        let drained =
            kubectl(namespace, &["drain", &node, "--pod-selector", &selector, "--delete-emptydir-data"]).await;
        kubectl(namespace, &["uncordon", &node]).await?;
        drained?;
        settle().await
    })
    .await?;
    step(scene, "rebuild", async || rebuild(scene, &replica, "").await).await?;
    step(scene, "scaling", async || {
        for count in [instances + 1, instances] {
            scene.cluster.scale(count).await?;
            scene.cluster.wait_ready(count).await?;
        }
        settle().await
    })
    .await?;
    let term = scene.cluster.status().await?.term;
    claim(term == scene.before.term, || format!("the primary has changed in term {term:?}"))
}

/// The cluster sleeps and wakes, and is then scaled to one instance and back.
pub(crate) async fn hibernated_and_single(scene: &Scene) -> Result<()> {
    let instances = scene.before.instances;
    scene.cluster.scale(0).await?;
    scene.cluster.wait_hibernated().await?;
    scene.cluster.scale(instances).await?;
    scene.cluster.wait_ready(instances).await?;
    scene.writer.wait_progress(50).await?;
    step(scene, "scaling to one instance", async || {
        scene.cluster.scale(1).await?;
        scene.cluster.wait_ready(1).await.map(drop)
    })
    .await?;
    scene.cluster.scale(instances).await
}
