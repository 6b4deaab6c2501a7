//! A restore in place that replays 5 GB of WAL from a store that answers late: how long nobody can write, compared with the time in which
//! PostgreSQL fetches and replays that WAL.

use std::{
    cell::RefCell,
    time::{Duration, Instant},
};

use jiff::Timestamp;
use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT, describe, wait_backup},
    kubectl::{apply, kubectl},
    namespace::with_namespace,
    postgres::{position, psql},
    store,
    store_faults::{Rule, StoreFault, StoreProxy},
    wait::{Polled, until},
    writer::WriterPod,
};
use serde_json::json;

pub(crate) const NAME: &str = "restore";
const NAMESPACE: &str = "bench-restore";
const POD: &str = "r-0";
const WAL_BYTES: u64 = 5_000_000_000;
const STORE_DELAY_MS: u64 = 50;
/// The outage may be this many times as long as the replay.
const GOAL: f64 = 1.2;
const RESTORE_TIMEOUT: Duration = Duration::from_secs(1_800);
const BACKUP: &str =
    "apiVersion: pgherd.dev/v1alpha1\nkind: Backup\nmetadata: {name: base}\nspec: {clusterRef: {name: r}}\n";
/// Writes about 250 MB of WAL, and leaves the database small.
const BATCH: &str =
    "INSERT INTO filler SELECT n, repeat(md5(n::text), 10) FROM generate_series(1, 650000) n; TRUNCATE filler";

/// Measures one restore of a single instance.
pub(crate) async fn measure(client: &kube::Client) -> Result<()> {
    let outcome = with_namespace(NAMESPACE, async |_| measure_in_namespace(client).await).await;
    outcome.and(store::forget(NAMESPACE).await)
}

async fn measure_in_namespace(client: &kube::Client) -> Result<()> {
    store::forget(NAMESPACE).await?;
    store::provide_credentials(client, NAMESPACE).await?;
    let proxy = StoreProxy::start(client, NAMESPACE).await?;
    let cluster = create_cluster(client).await?;
    write_wal().await?;
    let writer = WriterPod::start(client, NAMESPACE, "r", "none").await?;
    writer.wait_progress(200).await?;
    let target = psql(NAMESPACE, POD, "app", "SELECT now()").await?;
    writer.wait_progress(20).await?;
    proxy.inject(&[Rule::always(StoreFault::Late(STORE_DELAY_MS))]).await?;
    writer.reset_gap().await?;

    let asked = Instant::now();
    cluster.patch(json!({"spec": {"restore": {"id": "bench", "target": {"time": target}}}})).await?;
    await_restore(&cluster).await?;
    let total = asked.elapsed().as_secs_f64();
    let outage = Duration::from_millis(writer.wait_progress(20).await?.longest_gap_ms).as_secs_f64();
    let replay = observe_replay(NAMESPACE, POD).await?.as_secs_f64();
    let ratio = outage / replay;
    println!("{NAME}: {total:.1} s in all, {outage:.1} s without a write, {replay:.1} s of replay, ratio {ratio:.2}");
    if ratio <= GOAL { Ok(()) } else { Err(format!("{NAME}: the ratio is {ratio:.2} (goal {GOAL})").into()) }
}

async fn create_cluster(client: &kube::Client) -> Result<Cluster> {
    let manifest = format!(
        "apiVersion: pgherd.dev/v1alpha1\nkind: PostgresCluster\nmetadata: {{name: r}}\nspec:\n  version: 17\n  instances: 1\n  \
         storage: {{size: 16Gi}}\n  backup:\n{}",
        StoreProxy::object_store_yaml(NAMESPACE, 4)
    );
    apply(NAMESPACE, &manifest).await?;
    let cluster = Cluster::new(client, NAMESPACE, "r");
    cluster.wait_ready(1).await?;
    psql(NAMESPACE, POD, "app", "CREATE TABLE filler (n integer, text text)").await?;
    apply(NAMESPACE, BACKUP).await?;
    wait_backup(client, NAMESPACE, "base", |_| ()).await?;
    Ok(cluster)
}

/// Returns when the WAL is archived.
async fn write_wal() -> Result<()> {
    let start = position(NAMESPACE, POD).await?;
    while position(NAMESPACE, POD).await?.bytes_since(start) < WAL_BYTES {
        psql(NAMESPACE, POD, "app", BATCH).await?;
    }
    await_archive(NAMESPACE, POD).await
}

pub(crate) async fn await_archive(namespace: &str, pod: &str) -> Result<()> {
    until("the WAL to be archived", TIMEOUT, async || {
        let count = "SELECT count(*) FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready'";
        let waiting = psql(namespace, pod, "postgres", count).await?;
        Ok(if waiting == "0" { Polled::Done(()) } else { Polled::NotYet(format!("{waiting} segments wait")) })
    })
    .await
}

/// Prints each new message of the status, which shows the progress.
async fn await_restore(cluster: &Cluster) -> Result<()> {
    let last = RefCell::new(String::new());
    until("the restore to be complete", RESTORE_TIMEOUT, async || {
        let status = cluster.status().await?;
        let restore = status.restore.clone().unwrap_or_default();
        let line = format!("{}: {}", restore.phase, restore.message.unwrap_or_default());
        if last.replace(line.clone()) != line {
            println!("{NAME}: {line}");
        }
        Ok(if restore.completed_at.is_some() { Polled::Done(()) } else { Polled::NotYet(describe(&status)) })
    })
    .await
}

/// The time between two lines of PostgreSQL's log. The download of the small backup is not part of it.
pub(crate) async fn observe_replay(namespace: &str, pod: &str) -> Result<Duration> {
    let log = kubectl(namespace, &["logs", pod, "-c", "postgres", "--timestamps"]).await?;
    let find = |words: &str| -> Result<Timestamp> {
        let line = log.lines().find(|line| line.contains(words)).ok_or_else(|| format!("the log lacks {words:?}"))?;
        Ok(line.split(' ').next().unwrap_or_default().parse()?)
    };
    Ok(find("redo done at")?.duration_since(find("redo starts at")?).try_into()?)
}
