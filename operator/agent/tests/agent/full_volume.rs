//! A failing archive or a slot fills a real, small volume with WAL.

use std::path::Path;

use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use pgherd_agent::{archive::store_access::own_location, lease::store::MemoryRegister};
use pgherd_backup::wal::missing_segments;
use pgherd_core::{
    agent_api::{InstanceStatus, VolumeFault},
    postgres::{
        lsn::Lsn,
        timeline::{TimelineHistory, TimelineId},
    },
};
use pgherd_test_kit::{again, server::Server};

use crate::support::{
    Cluster, Instance,
    archive::CLIENT,
    takeover::{bring_up, first_register, session, wait_for, wait_write, written},
};

const VOLUME: &str = "PGHERD_TEST_SMALL_VOLUME";
const SEGMENT: u64 = 16 << 20;

/// Runs the test again with a file system of 200 MiB at [`VOLUME`]. True when that was done.
fn ran_on_small_volume() -> bool {
    if again::is_second_run() {
        return false;
    }
    let folder = tempfile::tempdir_in("/tmp").unwrap();
    let path = folder.path().to_str().unwrap();
    again::run_with_mount(&["-t", "tmpfs", "-o", "size=200m", "tmpfs", path], &[(VOLUME, path.to_owned())]);
    true
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_full_instance_archives_its_wal_and_starts_once_the_store_works_again() {
    if ran_on_small_volume() {
        return;
    }
    let register = MemoryRegister::new(first_register());
    register.edit(|register| register.quorum.acks = 0);
    let mut cluster = Cluster::within(Path::new(&std::env::var(VOLUME).unwrap()), register, 1);
    let elsewhere = tempfile::tempdir_in("/tmp").unwrap();
    let mut minio = Server::start_minio(elsewhere.path()).await;
    cluster.fake_program(CLIENT);
    cluster.config.store = Some(minio.config.clone());
    let only = bring_up(&cluster, 1).await.remove(0);
    wait_write(&only, "CREATE TABLE public.t (id int)").await;
    minio.stop();
    let (writer, mut rows) = (session(&only, "app").await, 0);
    while writer.execute("INSERT INTO public.t VALUES (1)").await.is_ok() {
        rows += 1;
        assert!(rows < 30, "the volume does not fill");
        if writer.execute("CHECKPOINT; SELECT pg_switch_wal()").await.is_err() {
            break;
        }
    }
    let is_full = |status: &InstanceStatus| !status.postgres_up && status.message.starts_with("the volume is full");
    wait_for(&only, "full", is_full).await;

    // The next agent knows nothing of the server that has filled the volume.
    only.terminate().await;
    cluster.register.edit(|register| register.released = false);
    let only = cluster.start("c-0", "uid-0");
    wait_for(&only, "still full", is_full).await;
    let is_named = |it: &InstanceStatus| it.volume_nearly_full && it.health.volume_fault == Some(VolumeFault::Full);
    wait_for(&only, "named as full without a server", is_named).await;
    minio.start_again().await;
    wait_for(&only, "primary again", |status| status.is_primary && status.admits_clients).await;
    let found: i64 = session(&only, "app").await.query("SELECT count(*) FROM public.t", &[]).await.unwrap()[0].get(0);
    assert!(found >= rows, "{found} of {rows} rows");
    let (store, location) = (minio.store().await, own_location(&only.agent).unwrap());
    let (history, upto) = (TimelineHistory::root(TimelineId(1)), Lsn(written(&only).await.0 - 2 * SEGMENT));
    let missing = missing_segments(&store, &location, &history, Lsn(SEGMENT), upto, SEGMENT).await;
    assert_eq!(missing.unwrap(), Vec::<String>::new());
    only.terminate().await;
}

/// A primary without an object store, whose slot of this name may hold any amount of WAL.
async fn start_with_slot(slot: &str) -> (Cluster, Instance) {
    let register = MemoryRegister::new(first_register());
    register.edit(|register| register.quorum.acks = 0);
    let instances = if slot == "pgherd_c_1" { 2 } else { 1 };
    let mut cluster = Cluster::within(Path::new(&std::env::var(VOLUME).unwrap()), register, instances);
    let sizes =
        [("min_wal_size", "32MB"), ("max_wal_size", "32MB"), ("wal_keep_size", "0"), ("max_slot_wal_keep_size", "-1")];
    cluster.config.parameters.extend(sizes.map(|(name, value)| (name.to_owned(), value.to_owned())));
    let primary = bring_up(&cluster, 1).await.remove(0);
    wait_write(&primary, "CREATE TABLE public.rows (id int)").await;
    wait_write(&primary, &format!("SELECT pg_create_physical_replication_slot('{slot}', true)")).await;
    (cluster, primary)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_primary_gives_up_the_slot_of_an_absent_replica_only_when_its_volume_is_nearly_full() {
    if ran_on_small_volume() {
        return;
    }
    let (_cluster, primary) = start_with_slot("pgherd_c_1").await;
    let (writer, slot) = (session(&primary, "app").await, primary.agent.layout.pgdata.join("pg_replslot/pgherd_c_1"));
    for round in 0..15 {
        for statement in ["SELECT pg_switch_wal()", "INSERT INTO public.rows VALUES (1)", "CHECKPOINT"] {
            writer.execute(statement).await.unwrap();
        }
        let end = written(&primary).await;
        wait_for(&primary, "up to date", |status| status.received_lsn >= end).await;
        assert!(slot.exists() || round > 3, "the volume still had room");
        wait_for(&primary, "rid of the slot", |status| !status.volume_nearly_full || !slot.exists()).await;
    }
    assert_eq!((slot.exists(), primary.count_rows().await), (false, 15));
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_full_instance_without_a_store_frees_its_wal_and_starts() {
    if ran_on_small_volume() {
        return;
    }
    let (_cluster, only) = start_with_slot("forgotten").await;
    let (writer, mut rows) = (session(&only, "app").await, 0);
    while writer.execute("INSERT INTO public.rows VALUES (1)").await.is_ok() {
        rows += 1;
        assert!(rows < 30, "the volume does not fill");
        if writer.execute("CHECKPOINT; SELECT pg_switch_wal()").await.is_err() {
            break;
        }
    }
    wait_write(&only, "INSERT INTO public.rows VALUES (1)").await;
    assert!(only.count_rows().await > rows);
    only.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn what_a_start_would_delete_does_not_keep_a_crashed_instance_down() {
    if ran_on_small_volume() {
        return;
    }
    let (cluster, mut only) = start_with_slot("unused").await;
    wait_write(&only, "INSERT INTO public.rows VALUES (1)").await;
    let rows = "SELECT repeat('x', 1000) FROM generate_series(1, 50000)";
    for garbage in
        ["DECLARE big CURSOR WITH HOLD FOR", "CREATE TEMP TABLE big AS", "CREATE UNLOGGED TABLE public.big AS"]
    {
        let client = session(&only, "app").await;
        client.execute(&format!("{garbage} {rows}; CHECKPOINT")).await.unwrap();
        // A session that sees the postmaster die would still delete its files.
        let pid = client.query("SELECT pg_backend_pid()", &[]).await.unwrap()[0].get(0);
        kill(Pid::from_raw(pid), Signal::SIGSTOP).unwrap();
        only.lose_power().await;
        let ballast = fill_volume(&cluster);
        only = cluster.start("c-0", "uid-0");
        wait_for(&only, "primary again", |status| status.is_primary && status.admits_clients).await;
        assert_eq!(only.count_rows().await, 1, "{garbage}");
        std::fs::remove_file(ballast).unwrap();
    }

    // After a clean stop, an unlogged table is data.
    wait_write(&only, "INSERT INTO public.big VALUES ('kept')").await;
    only.terminate().await;
    let ballast = fill_volume(&cluster);
    cluster.register.edit(|register| register.released = false);
    let only = cluster.start("c-0", "uid-0");
    wait_for(&only, "naming the largest file", |status| format!("{:?}", status.health).contains("ballast")).await;
    std::fs::remove_file(ballast).unwrap();
    wait_for(&only, "primary again", |status| status.is_primary && status.admits_clients).await;
    assert_eq!(session(&only, "app").await.query("TABLE public.big", &[]).await.unwrap().len(), 1);
    only.terminate().await;
}

/// Takes the last free byte with a file, and returns that file.
fn fill_volume(cluster: &Cluster) -> std::path::PathBuf {
    let path = cluster.layout("c-0").volume.join("ballast");
    let full = std::io::copy(&mut std::io::repeat(1), &mut std::fs::File::create(&path).unwrap()).unwrap_err();
    assert_eq!(full.kind(), std::io::ErrorKind::StorageFull);
    path
}
