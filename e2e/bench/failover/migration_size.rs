//! A migration of many tables and sequences: its first copy beside plain logical replication, its proof, and its pause.
//!
//! `PGHERD_TABLES` sets the number of tables. The pause is measured with ten times as many sequences.

use std::time::{Duration, Instant};

use pgherd_e2e::{
    Result,
    cluster::Cluster,
    kubectl::apply,
    migration::WritesGo,
    namespace::with_namespace,
    postgres::psql,
    wait::{Polled, until},
    writer::WriterPod,
};
use serde_json::json;

pub(crate) const TABLES: &str = "many-tables";
pub(crate) const SEQUENCES: &str = "many-sequences";
const NAMESPACE: &str = "bench-many-tables";
const TIMEOUT: Duration = Duration::from_secs(3600);
const PAUSE_GOAL_MS: u64 = 3_000;
const TABLE: &str = "CREATE TABLE t%s (id serial PRIMARY KEY, note text)";
const ROWS: &str = "INSERT INTO t%s (note) SELECT md5(n::text) FROM generate_series(1, 1000) n";

fn count_tables() -> Result<u32> {
    Ok(std::env::var("PGHERD_TABLES").map_or(Ok(1_500), |text| text.parse())?)
}

pub(crate) async fn measure_tables(client: &kube::Client) -> Result<()> {
    with_namespace(NAMESPACE, async |_| measure_copy(client, count_tables()?).await).await
}

pub(crate) async fn measure_sequences(client: &kube::Client) -> Result<()> {
    with_namespace(NAMESPACE, async |_| measure_pause(client, 10 * count_tables()?).await).await
}

async fn start(client: &kube::Client, name: &str) -> Result<Cluster> {
    start_with(client, name, "").await
}

async fn start_with(client: &kube::Client, name: &str, more: &str) -> Result<Cluster> {
    let manifest = format!(
        "apiVersion: pgherd.dev/v1alpha1\nkind: PostgresCluster\nmetadata: {{name: {name}}}\nspec:\n  version: 17\n  instances: 1\n  \
         storage: {{size: 4Gi}}\n  postgresql: {{parameters: {{wal_level: logical, max_locks_per_transaction: '400'}}}}\n{more}"
    );
    apply(NAMESPACE, &manifest).await?;
    let cluster = Cluster::new(client, NAMESPACE, name);
    cluster.wait_ready(1).await?;
    Ok(cluster)
}

async fn run(cluster: &Cluster, sql: &str) -> Result<String> {
    psql(NAMESPACE, &cluster.primary().await?, "app", sql).await
}

/// Runs the statement for each number up to `count`, which takes the place of `%s`.
async fn repeat(cluster: &Cluster, statement: &str, count: u32) -> Result<()> {
    for first in (1..=count).step_by(500) {
        let last = count.min(first + 499);
        run(
            cluster,
            &format!("DO $$ BEGIN FOR n IN {first}..{last} LOOP EXECUTE format('{statement}', n); END LOOP; END $$"),
        )
        .await?;
    }
    Ok(())
}

/// The control. Its time includes the schema, as that of the migration does.
async fn copy_plainly(old: &Cluster, plain: &Cluster, tables: u32) -> Result<Duration> {
    run(old, "CREATE ROLE plain SUPERUSER LOGIN PASSWORD 'plain'; CREATE PUBLICATION plain FOR ALL TABLES").await?;
    let begun = Instant::now();
    repeat(plain, TABLE, tables).await?;
    run(
        plain,
        "CREATE SUBSCRIPTION plain CONNECTION 'host=old-rw dbname=app user=plain password=plain' PUBLICATION plain",
    )
    .await?;
    until("the plain copy", TIMEOUT, async || {
        let left = run(plain, "SELECT count(*) FROM pg_subscription_rel WHERE srsubstate <> 'r'").await?;
        Ok(Polled::done_if(left == "0", || format!("{left} tables are left")))
    })
    .await?;
    let taken = begun.elapsed();
    run(plain, "DROP SUBSCRIPTION plain").await?;
    run(old, "DROP PUBLICATION plain").await?;
    Ok(taken)
}

async fn measure_copy(client: &kube::Client, tables: u32) -> Result<()> {
    let (old, plain, new) = (start(client, "old").await?, start(client, "plain").await?, start(client, "new").await?);
    repeat(&old, TABLE, tables).await?;
    repeat(&old, ROWS, tables).await?;
    let control = copy_plainly(&old, &plain, tables).await?;
    let begun = Instant::now();
    new.patch(json!({"spec": {"migration": {"from": {"clusterRef": {"name": "old"}}}}})).await?;
    // A database gets this table when it has its rows and its statistics, and the proof begins.
    until("the first copy", TIMEOUT, async || {
        let copied = run(&new, "SELECT to_regclass('pgherd_migration.unfilled') IS NOT NULL").await?;
        Ok(Polled::done_if(copied == "t", String::new))
    })
    .await?;
    let copy = begun.elapsed();
    until("the proof", TIMEOUT, async || {
        let progress = new.status().await?.migration.and_then(|migration| migration.tables);
        Ok(Polled::done_if(progress.is_some_and(|it| it.compared == tables), || format!("{progress:?}")))
    })
    .await?;
    let proof = begun.elapsed().saturating_sub(copy);
    let figures = format!("{tables} tables: plain replication {control:.1?}, first copy {copy:.1?}, proof {proof:.1?}");
    println!("{TABLES}: {figures}");
    if copy <= 2 * control && proof <= copy / 2 {
        Ok(())
    } else {
        Err(format!("{TABLES}: {figures} (goals: at most twice the plain time, and half of the first copy)").into())
    }
}

async fn measure_pause(client: &kube::Client, sequences: u32) -> Result<()> {
    let old = start(client, "old").await?;
    repeat(&old, "CREATE SEQUENCE s%s", sequences).await?;
    let writer = WriterPod::start_slow(client, NAMESPACE, "old").await?;
    // Only a cluster that is created with its migration gets the source's password for the writer.
    let new = start_with(client, "new", "  migration: {from: {clusterRef: {name: old}}}\n").await?;
    new.wait_large_copy().await?;
    new.wait_migration("Following").await?;
    let mut gaps = Vec::new();
    for writes in [WritesGo::Here, WritesGo::Source, WritesGo::Here] {
        writer.reset_gap().await?;
        new.cut_over(writes).await?;
        gaps.push(writer.wait_progress(10).await?.longest_gap_ms);
    }
    let figures = format!("{sequences} sequences: {gaps:?} ms without a write");
    println!("{SEQUENCES}: {figures}");
    if gaps.iter().all(|gap| *gap < PAUSE_GOAL_MS) {
        Ok(())
    } else {
        Err(format!("{SEQUENCES}: {figures} (goal {PAUSE_GOAL_MS})").into())
    }
}
