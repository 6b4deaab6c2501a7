//! A migration without a superuser beside its two controls: `pg_dump` piped into `psql` for the first copy, and a migration with a
//! superuser for the pause.

use std::time::Instant;

use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT},
    kubectl::{apply, kubectl},
    migration::WritesGo,
    namespace::with_namespace,
    plain_server,
    postgres::psql,
    wait::{Polled, until},
};
use serde_json::json;

pub(crate) const NAME: &str = "hosted";
const NAMESPACE: &str = "bench-hosted";
const GOAL: f64 = 1.5;
const MOVES: usize = 5;
const ROLES: &str = "CREATE ROLE web LOGIN PASSWORD 'web'; \
    CREATE ROLE mover LOGIN REPLICATION PASSWORD 'mover' IN ROLE web, pg_monitor, pg_signal_backend, pg_create_subscription";
const LEDGER: &str =
    "SET ROLE web; CREATE TABLE ledger (id serial PRIMARY KEY, at timestamptz DEFAULT clock_timestamp())";
const LONGEST_GAP: &str =
    "SELECT extract(epoch FROM max(gap)) * 1000 FROM (SELECT at - lag(at) OVER (ORDER BY at) FROM ledger) it (gap)";
/// The largest memory that the agent has had.
const AGENT_PEAK: &str = "for process in /proc/[0-9]*; do grep -qsa '^pgherd.agent-main' $process/cmdline && grep VmHWM $process/status; done; true";

pub(crate) async fn measure(client: &kube::Client) -> Result<()> {
    with_namespace(NAMESPACE, async |_| {
        plain_server::start(NAMESPACE, 17).await?;
        psql(NAMESPACE, "plain", "postgres", ROLES).await?;
        kubectl(NAMESPACE, &["create", "secret", "generic", "web", "--from-literal=password=web"]).await?;
        let (with_superuser, without) = (measure_pause(client, "plain").await?, measure_pause(client, "plain-mover").await?);
        let (pause, copy) = (without / with_superuser, measure_copy(client).await?);
        println!("{NAME}: the pause takes {pause:.2} times as long, and the first copy {copy:.2} times (goal {GOAL} for each)");
        if pause <= GOAL && copy <= GOAL { Ok(()) } else { Err(format!("{NAME}: a goal is missed").into()) }
    })
    .await
}

/// A cluster of one instance, and an empty database on the source, both with this name.
async fn create(client: &kube::Client, name: &str) -> Result<Cluster> {
    psql(NAMESPACE, "plain", "postgres", &format!("CREATE DATABASE {name} OWNER web")).await?;
    let manifest = json!({"apiVersion": "pgherd.dev/v1alpha1", "kind": "PostgresCluster", "metadata": {"name": name}, "spec": {
        "version": 17, "instances": 1, "storage": {"size": "16Gi"}, "postgresql": {"parameters": {"wal_level": "logical"}},
        "roles": [{"name": "web", "passwordSecretRef": {"name": "web"}}]}});
    apply(NAMESPACE, &manifest.to_string()).await?;
    let cluster = Cluster::new(client, NAMESPACE, name);
    cluster.wait_ready(1).await.map(|_| cluster)
}

async fn migrate(cluster: &Cluster, secret: &str) -> Result<()> {
    let (name, from) = (&cluster.name, json!({"connectionSecretRef": {"name": secret}}));
    let migration = json!({"from": from, "databases": [name], "wayBack": {"host": format!("{name}-rw")}});
    cluster.patch(json!({"spec": {"migration": migration}})).await?;
    cluster.wait_large_copy().await
}

async fn run_in(pod: &str, script: &str) -> Result<String> {
    kubectl(NAMESPACE, &["exec", pod, "-c", "postgres", "--", "bash", "-o", "pipefail", "-c", script]).await
}

/// The median time between the last write on the source and the first one here, for a client that tries both servers in turn.
async fn measure_pause(client: &kube::Client, secret: &str) -> Result<f64> {
    let name = secret.replace('-', "");
    let (cluster, pod) = (create(client, &name).await?, format!("{name}-0"));
    psql(NAMESPACE, "plain", &name, LEDGER).await?;
    migrate(&cluster, secret).await?;
    let insert = |host: &str| format!("psql postgresql://web:web@{host}/{name} -c 'INSERT INTO ledger DEFAULT VALUES'");
    let writer =
        format!("until [ -e /tmp/{name}.end ]; do {} || {}; done", insert("localhost"), insert(&format!("{name}-rw")));
    // The postmaster inherits this process, and would take its failure for a crash.
    run_in("plain", &format!("({writer}; true) >/dev/null 2>&1 &")).await?;
    let wait_rows = async |pod: &str| {
        until("the writer to go on", TIMEOUT, async || {
            let recent =
                psql(NAMESPACE, pod, &name, "SELECT count(*) >= 5 FROM ledger WHERE at > now() - interval '1s'")
                    .await?;
            Ok(Polled::done_if(recent == "t", || recent.clone()))
        })
        .await
    };
    let mut pauses: Vec<f64> = Vec::new();
    for _ in 0..MOVES {
        psql(NAMESPACE, "plain", &name, "TRUNCATE ledger").await?;
        wait_rows("plain").await?;
        cluster.cut_over(WritesGo::Here).await?;
        wait_rows(&pod).await?;
        pauses.push(psql(NAMESPACE, &pod, &name, LONGEST_GAP).await?.parse()?);
        cluster.cut_over(WritesGo::Source).await?;
    }
    run_in("plain", &format!("touch /tmp/{name}.end")).await?;
    cluster.patch(json!({"spec": {"migration": null}})).await?;
    cluster.wait_migration("Cancelled").await?;
    kubectl(NAMESPACE, &["delete", "pgc", &name]).await?;
    pauses.sort_by(f64::total_cmp);
    println!("{NAME}: with the Secret {secret}, writes paused for {pauses:.0?} ms");
    Ok(pauses.get(MOVES / 2).copied().unwrap_or(f64::NAN))
}

/// The time of the first copy of 2 GB, divided by that of the pipe into the same cluster.
async fn measure_copy(client: &kube::Client) -> Result<f64> {
    let cluster = create(client, "large").await?;
    let source = "postgresql://web:web@plain/large";
    run_in("plain", &format!("pgbench -iq -s 137 -I dtGvp {source} && psql {source} -c 'ALTER TABLE pgbench_history REPLICA IDENTITY FULL'")).await?;
    psql(NAMESPACE, "plain", "postgres", "CHECKPOINT").await?;
    psql(NAMESPACE, "large-0", "postgres", "CREATE DATABASE piped").await?;
    let began = Instant::now();
    run_in("large-0", &format!("pg_dump {source} | psql -q -v ON_ERROR_STOP=1 piped")).await?;
    let piped = began.elapsed().as_secs_f64();
    psql(NAMESPACE, "large-0", "postgres", "DROP DATABASE piped").await?;
    let (before, began) = (run_in("large-0", AGENT_PEAK).await?, Instant::now());
    migrate(&cluster, "plain-mover").await?;
    let (copied, after) = (began.elapsed().as_secs_f64(), run_in("large-0", AGENT_PEAK).await?);
    println!(
        "{NAME}: the pipe took {piped:.0} s, and the migration {copied:.0} s. The agent's memory before and after:\n{before}\n{after}"
    );
    Ok(copied / piped)
}
