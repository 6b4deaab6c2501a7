//! What pgherd costs pgbench's writes. The controls are plain servers with one replica each, in pods with the same image and memory.
//! The first control has pgherd's settings, which shows the agent's cost. Each other one changes one setting, which shows its price.

use std::time::Instant;

use pgherd_e2e::{
    Result,
    kubectl::{apply, kubectl},
    namespace::with_namespace,
    postgres::{major, psql},
};
use serde_json::json;

use crate::{
    figures::percentile,
    pgbench::{Pgbench, parse_rate},
    processor::ProcessorTime,
};

pub(crate) const NAME: &str = "writes";
const NAMESPACE: &str = "bench-writes";
const SCALE: u32 = 15;
const PGBENCH: &str = "pgbench -n -M prepared -c 8 -T 8";
const PGHERD: &str = "b";
/// The name of each control, its flag for initdb, and its own settings. A volume of 1 GiB gets the last `max_wal_size`.
const CONTROLS: [(&str, &str, &str); 3] = [
    ("plain", "--data-checksums", ""),
    ("without-checksums", "", "wal_log_hints = off"),
    ("small-volume", "--data-checksums", "max_wal_size = 102MB\nmin_wal_size = 80MB"),
];
/// The settings of pgherd's primary, except those that name its own files or its store.
const SETTINGS: &str = "SELECT string_agg(format('%s = %L', name, setting), E'\\n') FROM pg_file_settings \
    WHERE applied AND name !~ '_file$|_directories$'";

pub(crate) async fn measure(client: &kube::Client, runs: u32) -> Result<()> {
    with_namespace(NAMESPACE, async |_| {
        // The local nodes share the processors evenly, so a pod's share would depend on its neighbours.
        let node = kubectl(NAMESPACE, &["get", "nodes", "-o=jsonpath={.items[0].metadata.name}"]).await?;
        let place = json!({"kubernetes.io/hostname": node});
        // The controls replicate asynchronously too.
        let spec = json!({"instances": 2, "synchronous": {"mode": "Off"}, "resources": {"limits": {"memory": "1Gi"}}, "nodeSelector": place});
        let bench = Pgbench::start(client, NAMESPACE, spec, SCALE).await?;
        let primary = bench.cluster.primary().await?;
        let settings = psql(NAMESPACE, &primary, "postgres", SETTINGS).await?;
        let mut servers = vec![(PGHERD, primary)];
        for (name, flag, own) in CONTROLS {
            start_control(name, flag, &node, &format!("{settings}\n{own}\n")).await?;
            bench.bash(&format!("pgbench -h {name}-rw -i -q -s {SCALE}")).await?;
            servers.push((name, format!("{name}-0")));
        }
        let mut rates = vec![Vec::new(); servers.len()];
        for run in 0..runs as usize {
            // Each server is the first in turn, because a run inherits the unwritten pages of the one before.
            for at in (0..servers.len()).map(|step| (run + step) % servers.len()) {
                rates[at].push(measure_rate(&bench, &servers[at]).await?);
            }
        }
        let median = |rates: &[u64]| percentile(rates, 50).unwrap_or_default() as f64;
        for ((name, _), own) in servers.iter().zip(&rates) {
            let (name, ratio) = (if *name == PGHERD { "pgherd" } else { name }, median(own) / median(&rates[1]));
            println!("{NAME}, {name}: {ratio:.2} of the plain server's rate; transactions a second: {own:?}");
        }
        Ok(())
    })
    .await
}

async fn measure_rate(bench: &Pgbench, (name, pod): &(&str, String)) -> Result<u64> {
    psql(NAMESPACE, pod, "postgres", "CHECKPOINT").await?;
    let (before, began) = (ProcessorTime::observe(NAMESPACE)?, Instant::now());
    let rate = parse_rate(&bench.bash(&format!("{PGBENCH} -h {name}-rw")).await?)?;
    if *name == PGHERD {
        let used = ProcessorTime::observe_since(NAMESPACE, &before, began.elapsed())?;
        let sum = |part: fn(&ProcessorTime) -> f64| used.values().map(part).sum::<f64>();
        println!(
            "{NAME}: pgherd has used {:.1} of the instances' {:.0} millicores",
            sum(ProcessorTime::of_pgherd),
            sum(|it| it.whole)
        );
    }
    Ok(rate.round() as u64)
}

async fn start_control(name: &str, flag: &str, node: &str, settings: &str) -> Result<()> {
    let conf = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": {"postgresql.conf": settings}});
    apply(NAMESPACE, &conf.to_string()).await?;
    let manifest = include_str!("writes.yaml")
        .replace("CONTROL", name)
        .replace("FLAG", flag)
        .replace("NODE", node)
        .replace("MAJOR", &major());
    apply(NAMESPACE, &manifest).await?;
    kubectl(NAMESPACE, &["rollout", "status", &format!("statefulset/{name}"), "--timeout=180s"]).await.map(drop)
}
