//! An instance reads the pages of the primary's buffers into the kernel's cache, and nothing else depends on that.

use std::{fs, path::Path, process::Command, sync::Arc};

use nix::{sys::stat::Mode, unistd::mkfifo};
use pgherd_agent::lease::store::MemoryRegister;
use pgherd_core::{
    agent_api::{InstanceConfig, Warming},
    postgres::buffered_pages::HEADER,
};
use pgherd_test_kit::{Polled, wait_found};

use crate::support::{
    Cluster, Instance,
    electing::wait_primary,
    takeover::{bring_up, claim, first_register, seal_all, session, streams, wait_for, wait_write, written},
};

/// Each table has 24 MB, and the buffers hold only the one that was filled last.
const TABLES: [&str; 2] = ["unused", "used"];

struct Pair {
    cluster: Cluster,
    primary: Instance,
    replica: Instance,
    /// The files of the two tables in a data directory.
    files: Vec<String>,
}

/// The replica has both tables on its disk, and neither of them in its cache.
async fn start_cold_pair() -> Pair {
    // /tmp may be in memory, where nothing leaves the cache.
    let cluster = Cluster::within(Path::new("/var/tmp"), MemoryRegister::new(first_register()), 2);
    let mut all = bring_up(&cluster, 2).await;
    let (replica, primary) = (all.pop().unwrap(), all.pop().unwrap());
    let (app, mut files) = (session(&primary, "app").await, Vec::new());
    for table in TABLES {
        let fill = format!(
            "CREATE TABLE public.{table} (t text) WITH (fillfactor = 10, autovacuum_enabled = off); \
             INSERT INTO public.{table} SELECT repeat('x', 800) FROM generate_series(1, 3000)"
        );
        app.execute(&fill).await.unwrap();
        files.push(app.query(&format!("SELECT pg_relation_filepath('public.{table}')"), &[]).await.unwrap()[0].get(0));
    }
    let end = written(&primary).await;
    let has_list = || replica.agent.layout.buffered_pages().exists();
    wait_for(&replica, "level, and with a list", |status| status.replayed_lsn >= end && has_list()).await;
    files.iter().for_each(|file: &String| evict(&replica.agent.layout.pgdata.join(file)));
    Pair { cluster, primary, replica, files }
}

fn evict(file: &Path) {
    let flags = ["oflag=nocache", "conv=notrunc,fdatasync", "count=0", "status=none"];
    assert!(Command::new("dd").arg(format!("of={}", file.display())).args(flags).status().unwrap().success());
    assert_eq!(count_cached_megabytes(file), 0);
}

fn count_cached_megabytes(file: &Path) -> u64 {
    let output = Command::new("fincore").args(["--bytes", "--noheadings", "--output=RES"]).arg(file).output().unwrap();
    String::from_utf8(output.stdout).unwrap().trim().parse::<u64>().unwrap() >> 20
}

async fn ask_to_warm(cluster: &Cluster, instance: &Instance) {
    wait_for(instance, "idle", |status| status.health.warming == Some(Warming::Idle)).await;
    let (answer, _) = instance.ask(cluster.root.path(), "operator", "POST", "/v1/warm", "").await;
    assert!(answer.contains("204"), "{answer}");
}

async fn wait_until_done(instance: &Instance) {
    wait_for(instance, "done with warming", |status| status.health.warming == Some(Warming::Done)).await;
}

async fn fail_over(cluster: &Cluster, primary: Instance, replica: &Instance) {
    primary.terminate().await;
    seal_all(cluster, &[replica], 2).await;
    claim(cluster, replica, &[], 2, 0).await;
    wait_write(replica, "CREATE TABLE IF NOT EXISTS public.later ()").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_used_pages_are_read_before_a_switchover_after_a_restart_and_after_a_failover() {
    let Pair { cluster, primary, replica, files } = start_cold_pair().await;
    let [unused, used] = [0, 1].map(|table| replica.agent.layout.pgdata.join(&files[table]));
    let is_warm = || count_cached_megabytes(&used) >= 8;
    ask_to_warm(&cluster, &replica).await;
    wait_until_done(&replica).await;
    assert!(is_warm() && count_cached_megabytes(&unused) < 8);
    let open =
        "SELECT FROM pg_proc WHERE probin LIKE '%buffercache%' AND has_function_privilege('app', oid, 'EXECUTE')";
    assert!(session(&primary, "postgres").await.query(open, &[]).await.unwrap().is_empty());

    // Without the checkpoint, the replica would replay the table after its start, which also brings it into the cache.
    session(&primary, "app").await.execute("CHECKPOINT").await.unwrap();
    let end = written(&primary).await;
    wait_for(&replica, "past the checkpoint", |status| status.replayed_lsn >= end).await;
    replica.terminate().await;
    evict(&used);
    let replica = cluster.start("c-1", "uid-1");
    wait_for(&replica, "warm after its start", |status| streams(status) && is_warm()).await;

    primary.terminate().await;
    seal_all(&cluster, &[&replica], 2).await;
    evict(&used);
    claim(&cluster, &replica, &[], 2, 0).await;
    wait_for(&replica, "warm after its promotion", |_| is_warm()).await;
    replica.config.send_replace(Arc::new(InstanceConfig { skips_warming: true, ..cluster.config.clone() }));
    wait_for(&replica, "without warming", |status| status.health.warming.is_none()).await;
    replica.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_read_that_hangs_is_given_up_and_holds_up_neither_replay_nor_a_failover_nor_the_end_of_the_pod() {
    let Pair { mut cluster, primary, replica, .. } = start_cold_pair().await;
    // PostgreSQL does not know this file, and opening it never ends.
    mkfifo(&replica.agent.layout.pgdata.join("global/7"), Mode::S_IRWXU).unwrap();
    let list = [HEADER, [2048, 1664, 0, 7, 0, 0, 0, 1].map(u32::to_be_bytes).as_flattened()].concat();
    let replica = restart_with_list(&mut cluster, replica, &list).await;
    ask_to_warm(&cluster, &replica).await;
    assert_eq!(replica.agent.board.status().health.warming, Some(Warming::Reading { percent: 0 }));
    session(&primary, "app").await.execute("DELETE FROM public.used").await.unwrap();
    let end = written(&primary).await;
    wait_for(&replica, "replaying", |status| status.replayed_lsn >= end).await;
    wait_until_done(&replica).await;
    fail_over(&cluster, primary, &replica).await;
    replica.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_list_and_a_primary_that_gives_none_end_the_warming_without_harm() {
    let Pair { mut cluster, primary, replica, .. } = start_cold_pair().await;
    let replica = restart_with_list(&mut cluster, replica, b"damaged").await;
    ask_to_warm(&cluster, &replica).await;
    wait_until_done(&replica).await;
    assert_eq!(fs::read(replica.agent.layout.buffered_pages()).unwrap(), b"damaged");
    fail_over(&cluster, primary, &replica).await;
    replica.terminate().await;
}

/// The replica can't reach the primary's agent afterwards, so it keeps this list.
async fn restart_with_list(cluster: &mut Cluster, replica: Instance, list: &[u8]) -> Instance {
    replica.terminate().await;
    fs::write(cluster.layout("c-1").buffered_pages(), list).unwrap();
    cluster.hide_agent("c-0");
    let replica = cluster.start("c-1", "uid-1");
    wait_for(&replica, "streaming", streams).await;
    replica
}

#[tokio::test(flavor = "multi_thread")]
async fn warming_leaves_nothing_in_a_dump_and_nothing_at_all_when_it_is_off() {
    let cluster = Cluster::alone();
    let primary = bring_up(&cluster, 1).await.remove(0);
    wait_for_schemas(&primary, "pg_pgherd").await;
    // That is what 0.10.0 has left.
    let former = "CREATE SCHEMA pgherd_warming; CREATE FUNCTION pgherd_warming.list_buffers() RETURNS SETOF record \
        AS '$libdir/pg_buffercache', 'pg_buffercache_pages' LANGUAGE c";
    session(&primary, "postgres").await.execute(former).await.unwrap();
    primary.terminate().await;
    let primary = cluster.start("c-0", "next");
    wait_primary(&cluster, &[&primary]).await.unwrap();
    wait_for_schemas(&primary, "pg_pgherd").await;
    let dump = primary.clients()("pg_dump").arg("postgres").output().unwrap();
    let text = String::from_utf8(dump.stdout).unwrap();
    assert!(dump.status.success() && !text.contains("CREATE "), "{text}");

    primary.config.send_replace(Arc::new(InstanceConfig { skips_warming: true, ..cluster.config.clone() }));
    wait_for_schemas(&primary, "").await;
    primary.terminate().await;
}

async fn wait_for_schemas(primary: &Instance, wanted: &str) {
    let list = "SELECT coalesce(string_agg(nspname, ' '), '') FROM pg_namespace WHERE nspname IN ('pg_pgherd', 'pgherd_warming')";
    wait_found("other schemas", async || {
        let found: String = session(primary, "postgres").await.query(list, &[]).await.unwrap()[0].get(0);
        Polled::done_if(found == wanted, || found.clone())
    })
    .await;
}
