//! The loss of the primary's node, seen through poolers whose connections are all busy, beside direct clients.

use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT},
    kubectl::apply,
    namespace::with_namespace,
    nodes, operators,
    ordinary::{ClientsPod, Load, STEP_MS},
    postgres::{major, psql},
    wait::{Polled, until},
    writer,
};
use serde_json::json;

use crate::figures::percentile;

pub(crate) const NAME: &str = "pooled-node-cut";
const NAMESPACE: &str = "bench-pooled-loss";
/// The full rate has to be back within so many times the pause of the direct clients.
const GOAL: f64 = 1.5;
/// The connections of each of the two pods. There are twice as many clients as connections.
const POOL_SIZE: u32 = 10;
/// The rate is that of so many steps.
const WINDOW: usize = 10;
/// The loads run for so many steps before the cut. The last half of them gives the full rate.
const BEFORE: usize = 60;

pub(crate) async fn measure(client: &kube::Client, runs: u32) -> Result<()> {
    with_namespace(NAMESPACE, async |_| {
        let pooler = json!({"mode": "Transaction", "parameters": {"default_pool_size": POOL_SIZE}});
        let spec = json!({
            "version": major().parse::<u32>()?, "instances": 3, "storage": {"size": "1Gi"}, "synchronous": {"mode": "Required"}, "pooler": pooler,
        });
        let metadata = json!({"name": "b", "annotations": {"pgherd.dev/accept-pooler-flaw": "CVE-2026-145683"}});
        let manifest = json!({"apiVersion": "pgherd.dev/v1alpha1", "kind": "PostgresCluster", "metadata": metadata, "spec": spec});
        apply(NAMESPACE, &manifest.to_string()).await?;
        let (cluster, mut percents) = (Cluster::new(client, NAMESPACE, "b"), Vec::new());
        for _ in 0..runs {
            percents.push(run_once(&cluster).await?);
        }
        let ratio = percentile(&percents, 50).unwrap_or_default() as f64 / 100.0;
        let result = format!("{NAME}: the full rate is back after a median of {ratio:.2} times the direct pause");
        println!("{result}");
        if ratio <= GOAL { Ok(()) } else { Err(result.into()) }
    })
    .await
}

/// Returns the time without the full rate, in percent of the direct pause.
async fn run_once(cluster: &Cluster) -> Result<u64> {
    writer::remove(NAMESPACE).await?;
    operators::wait_available().await?;
    let before = cluster.wait_ready(3).await?;
    until("two poolers", TIMEOUT, async || {
        let serving = cluster.endpoints("pooler").await?;
        Ok(Polled::done_if(serving.len() == 2, || format!("{serving:?}")))
    })
    .await?;
    let primary = cluster.primary().await?;
    let node = cluster.node_of(&primary).await?;
    psql(NAMESPACE, &primary, "app", "SET ROLE app; CREATE TABLE IF NOT EXISTS commits (one int)").await?;
    operators::lead_elsewhere(&node).await?;
    let mut pods_left = 0_u32;
    for pod in cluster.endpoints("pooler").await? {
        pods_left += u32::from(cluster.node_of(&pod).await? != node);
    }
    let pod = ClientsPod::start(&cluster.client, NAMESPACE, "b", &node).await?;
    let load = |service: &str, clients| Load { service: service.to_owned(), clients };
    pod.begin_loads(&[load("b-rw", 4), load("b-pooler", 4 * POOL_SIZE)]).await?;
    let wait_steps = async |what: &str, is_enough: &dyn Fn(&[Vec<u32>]) -> bool| {
        until(what, TIMEOUT, async || {
            let counts = pod.count_commits().await?;
            Ok(if is_enough(&counts) { Polled::Done(counts) } else { Polled::NotYet(format!("{:?}", counts[1])) })
        })
        .await
    };
    let usual = wait_steps("the usual rate", &|counts| counts[1].len() >= BEFORE).await?;
    // A pooler on the lost node takes its share of the connections along.
    let full =
        f64::from(usual[1][BEFORE / 2..BEFORE].iter().sum::<u32>()) / (BEFORE / 2) as f64 * f64::from(pods_left) / 2.0;
    let counts = nodes::while_cut(&node, async || {
        cluster.wait_term_after(before.term, TIMEOUT).await?;
        wait_steps("the full rate", &|counts| {
            find_outage(&counts[0]).is_some() && find_recovery(&counts[1], full).is_some()
        })
        .await
    })
    .await?;
    let (_, direct) = find_outage(&counts[0]).ok_or("the direct clients never paused")?;
    let pooled = find_recovery(&counts[1], full).ok_or("the full rate did not come back")?;
    let [direct, pooled] = [direct, pooled].map(|steps| steps as u64 * STEP_MS);
    println!(
        "{NAME}: direct clients paused for {direct} ms; {pods_left} of 2 poolers had their full rate after {pooled} ms"
    );
    Ok(100 * pooled / direct)
}

/// The first step and the length of the first pause of a whole window that has ended.
fn find_outage(counts: &[u32]) -> Option<(usize, usize)> {
    let first = (BEFORE..counts.len())
        .find(|at| counts.get(*at..at + WINDOW).is_some_and(|it| it.iter().all(|count| *count == 0)))?;
    Some((first, counts[first..].iter().position(|count| *count > 0)?))
}

/// The steps from the beginning of the pause to the middle of the first window that has nine tenths of the `full` rate again.
fn find_recovery(counts: &[u32], full: f64) -> Option<usize> {
    let (first, _) = find_outage(counts)?;
    let is_full = |window: &[u32]| f64::from(window.iter().sum::<u32>()) >= 0.9 * full * WINDOW as f64;
    counts[first..].windows(WINDOW).position(is_full).map(|steps| steps + WINDOW / 2)
}
