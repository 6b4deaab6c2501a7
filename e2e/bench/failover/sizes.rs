//! Times the plugin's verbs, the scrapes of the metrics and the operator's reconciles at a usual size and at ten times that. Nothing may
//! grow faster than its job.

use std::time::{Duration, Instant};

use pgherd_e2e::{
    Result,
    cluster::{Cluster, OPERATOR_NAMESPACE},
    kubectl::{apply, kubectl, root, run},
    namespace::with_namespace,
    operators,
    postgres::psql,
    store,
};
use serde_json::{Value, json};

use crate::manifest::render_cluster;

pub(crate) const NAME: &str = "sizes";
const NAMESPACE: &str = "bench-sizes";
const FACTOR: u32 = 10;
// The usual size.
const TABLES: u32 = 500;
const DATABASES: u32 = 5;
const ROLES: u32 = 20;
const BACKUPS: u32 = 2;
const CLUSTERS: u32 = 10;
/// Shorter times are mostly noise, so their growth is not judged.
const NOTICEABLE: Duration = Duration::from_secs(1);

/// They run in this order. `FORMER` is the primary from before the switchover.
const VERBS: [&str; 18] = [
    "",
    "status s",
    "explain s",
    "top s",
    "history s",
    "check s",
    "report s --file target/bench/report.tar.gz",
    "psql s -- -c SELECT",
    "backup s",
    "backups s",
    "dumps s",
    "look s",
    "undo s",
    "replace-ca s --dry-run",
    "switchover s --yes",
    "rebuild s FORMER --confirm s",
    "restart s --yes",
    "restore s --to latest --into copy --yes",
];

type Times = Vec<(String, Duration)>;

pub(crate) async fn measure(client: &kube::Client) -> Result<()> {
    let mut times = [Times::new(), Times::new()];
    for (times, factor) in times.iter_mut().zip([1, FACTOR]) {
        let outcome = with_namespace(NAMESPACE, async |_| {
            let primary = fill(client, factor, times).await?;
            time_all(&primary, times).await
        })
        .await;
        outcome.and(store::forget(NAMESPACE).await)?;
    }
    let mut missed = Vec::new();
    for ((work, usual), (_, large)) in times[0].iter().zip(&times[1]) {
        println!("{NAME}, {work}: {usual:.2?}, and {large:.2?} at {FACTOR} times the size");
        missed.extend((*large > NOTICEABLE.max(*usual * FACTOR)).then_some(work));
    }
    if missed.is_empty() { Ok(()) } else { Err(format!("{NAME}: these grow faster than their job: {missed:?}").into()) }
}

/// Returns the primary.
async fn fill(client: &kube::Client, factor: u32, times: &mut Times) -> Result<String> {
    store::provide_credentials(client, NAMESPACE).await?;
    let backup: Value = yaml_serde::from_str(&store::object_store_yaml(0))?;
    apply(NAMESPACE, &render_cluster("s", json!({"instances": 2, "backup": backup, "monitoring": {}}))?).await?;
    let cluster = Cluster::new(client, NAMESPACE, "s");
    cluster.wait_ready(2).await?;
    // They come first, because a backup of an empty database is quick.
    for _ in 0..BACKUPS * factor {
        call_plugin("backup s").await?;
    }
    // These clusters hibernate, so they need no processors.
    let others = (1..CLUSTERS * factor).map(|number| render_cluster(&format!("c{number}"), json!({"instances": 0})));
    apply(NAMESPACE, &others.collect::<Result<Vec<_>>>()?.join("\n")).await?;

    let declare = |number: u32| {
        let name = if number == 0 { "app".to_owned() } else { format!("r{number}") };
        let databases = Vec::from_iter((number < DATABASES * factor).then(|| json!({"name": name})));
        json!({"name": name, "databases": databases})
    };
    let began = Instant::now();
    cluster.patch(json!({"spec": {"roles": Vec::from_iter((0..ROLES * factor).map(declare))}})).await?;
    let last = format!("secret/s-r{}-app", ROLES * factor - 1);
    kubectl(NAMESPACE, &["wait", "--for=create", &last, "--timeout=10m"]).await?;
    kubectl(NAMESPACE, &["wait", "--for=condition=RolesCurrent", "pgc/s", "--timeout=10m"]).await?;
    times.push(("new roles and databases".to_owned(), began.elapsed()));

    let primary = cluster.primary().await?;
    // One transaction for all tables would need too many locks.
    for first in (0..TABLES * factor).step_by(TABLES as usize) {
        let create = format!(
            "DO $$ BEGIN FOR n IN {first} + 1..{first} + {TABLES} LOOP \
             EXECUTE format('CREATE TABLE t%s (id serial PRIMARY KEY, note text)', n); END LOOP; END $$"
        );
        psql(NAMESPACE, &primary, "app", &create).await?;
    }
    cluster.wait_ready(2).await.map(|_| primary)
}

async fn time_all(primary: &str, times: &mut Times) -> Result<()> {
    let operator = format!("{OPERATOR_NAMESPACE}/pods/{}:8080", operators::leader().await?);
    for (owner, pod) in [("an instance", &format!("{NAMESPACE}/pods/{primary}:9187")), ("the operator", &operator)] {
        let began = Instant::now();
        scrape(pod).await?;
        times.push((format!("a scrape of {owner}"), began.elapsed()));
    }
    let before = observe_reconciles(&operator).await?;
    for verb in VERBS {
        let began = Instant::now();
        call_plugin(&verb.replace("FORMER", primary)).await?;
        times.push((format!("kubectl pgherd {verb}"), began.elapsed()));
    }
    std::fs::remove_file(root().join("target/bench/report.tar.gz"))?;
    let after = observe_reconciles(&operator).await?;
    let mean = Duration::try_from_secs_f64((after[0] - before[0]) / (after[1] - before[1]))?;
    times.push(("the operator's mean reconcile meanwhile".to_owned(), mean));
    Ok(())
}

async fn call_plugin(line: &str) -> Result<()> {
    let arguments = ["-n", NAMESPACE].into_iter().chain(line.split_whitespace());
    run("kubectl-pgherd", &Vec::from_iter(arguments), None).await.map(drop)
}

async fn scrape(pod: &str) -> Result<String> {
    kubectl(NAMESPACE, &["get", "--raw", &format!("/api/v1/namespaces/{pod}/proxy/metrics")]).await
}

/// The seconds that the reconciles of all clusters have taken so far, and their number.
async fn observe_reconciles(operator: &str) -> Result<[f64; 2]> {
    let metrics = scrape(operator).await?;
    let read = |part: &str| -> Result<f64> {
        let name = format!("pgherd_reconcile_duration_seconds_{part}{{controller=\"postgres-cluster\"}} ");
        let value = metrics.lines().find_map(|line| line.strip_prefix(&name));
        Ok(value.ok_or_else(|| format!("the operator has no metric {name}"))?.parse()?)
    };
    Ok([read("sum")?, read("count")?])
}
