//! An ordinary day of two asynchronous instances: what they use when they are idle, and how many transactions they carry.

use std::{collections::BTreeMap, time::Instant};

use pgherd_e2e::{Result, containers::of_any_pod, kubectl::kubectl, postgres::psql};
use serde_json::json;
use tokio::time::sleep;

use super::{Side, with_sides};
use crate::{
    idle::{RUN, SETTLE},
    pgbench::{Pgbench, compare_in_turns},
    processor::read_group,
};

pub(crate) const NAME: &str = "side-by-side-day";
const SCALE: u32 = 15;
/// The name of each load, its flags for pgbench, and its `log_statement`.
const LOADS: [(&str, &str, &str); 4] = [
    ("writes", "-M prepared", "none"),
    ("reads", "-M prepared -S", "none"),
    ("logged reads", "-M prepared -S", "all"),
    ("new connections", "-S -C", "none"),
];
/// Settings with a path or a name differ anyway.
const SETTINGS: &str =
    "SELECT name || '=' || setting FROM pg_settings WHERE name !~ '_(file|directory|directories|name|command)$'";

pub(crate) async fn measure(client: &kube::Client, runs: u32) -> Result<()> {
    // The local nodes share the processors evenly, so a pod's share would depend on its neighbours.
    let node = kubectl("default", &["get", "nodes", "-o=jsonpath={.items[0].metadata.name}"]).await?;
    let place = json!({"kubernetes.io/hostname": node});
    let specs =
        [json!({"synchronous": {"mode": "Off"}, "nodeSelector": place}), json!({"affinity": {"nodeSelector": place}})];
    with_sides(client, 2, specs, async |sides| {
        compare_settings(sides).await?;
        sleep(SETTLE).await;
        measure_idle(sides).await?;
        let mut clients = Vec::new();
        for side in sides {
            clients.push(Pgbench::attach(client, side.namespace(), SCALE).await?);
        }
        for (load, flags, logged) in LOADS {
            let (ratio, rates) = compare_in_turns(runs, async |at| {
                let prepare = format!("ALTER DATABASE app SET log_statement = '{logged}'; CHECKPOINT");
                psql(sides[at].namespace(), &sides[at].primary().await?, "postgres", &prepare).await?;
                clients[at].bash(&format!("pgbench -n {flags} -c 8 -T 8")).await
            })
            .await?;
            println!("{NAME}, {load}: pgherd has {ratio:.2} of CloudNativePG's rate; transactions a second: {rates:?}");
        }
        Ok(())
    })
    .await
}

async fn compare_settings(sides: &[Side; 2]) -> Result<()> {
    let mut settings: BTreeMap<String, [String; 2]> = BTreeMap::new();
    for (at, side) in sides.iter().enumerate() {
        let lines = psql(side.namespace(), &side.primary().await?, "postgres", SETTINGS).await?;
        for (name, value) in lines.lines().filter_map(|line| line.split_once('=')) {
            value.clone_into(&mut settings.entry(name.to_owned()).or_default()[at]);
        }
    }
    for (name, [ours, theirs]) in settings.iter().filter(|(_, [ours, theirs])| ours != theirs) {
        println!("{NAME}, {name}: {ours:?} with pgherd, and {theirs:?} with CloudNativePG");
    }
    Ok(())
}

async fn measure_idle(sides: &[Side; 2]) -> Result<()> {
    let mut pods = Vec::new();
    for (at, side) in sides.iter().enumerate() {
        let columns = "-o=custom-columns=:.metadata.name,:.metadata.uid";
        let list = ["get", "pods", "--field-selector=status.phase=Running", "--no-headers", columns];
        for (name, uid) in kubectl(side.namespace(), &list).await?.lines().filter_map(|line| line.split_once(' ')) {
            let mut pod = of_any_pod(side.namespace(), name, uid.trim())?;
            // The group of the pod is above those of its containers.
            pod.cgroup.pop();
            pods.push((at, pod));
        }
    }
    let read = || pods.iter().map(|(_, pod)| read_group(pod)).collect::<Result<Vec<f64>>>();
    let (before, began) = (read()?, Instant::now());
    sleep(RUN).await;
    let (after, seconds, mut sums) = (read()?, began.elapsed().as_secs_f64(), [0.0; 2]);
    for ((at, pod), (after, before)) in pods.iter().zip(after.iter().zip(before)) {
        let millicores = (after - before) / seconds / 1e6;
        println!("{NAME}, idle: {} of {} uses {millicores:.1} millicores", pod.pod, sides[*at].name());
        sums[*at] += millicores;
    }
    println!("{NAME}, idle: pgherd uses {:.2} of CloudNativePG's processor time", sums[0] / sums[1]);
    Ok(())
}
