//! No instance takes writes on old data without saying so (I20), with real agents, PostgreSQL and MinIO.

mod lost_commits;

use std::{collections::BTreeSet, fs, process::Command, sync::Arc};

use bytes::Bytes;
use jiff::Timestamp;
use pgherd_agent::{
    archive::{restorability::recovery_window::check_backups, store_access::own_location},
    lease::store::{MemoryRegister, RegisterStore},
    volume::folders,
};
use pgherd_backup::prune::{PruneOptions, plan_prune};
use pgherd_core::{
    agent_api::{InstanceConfig, InstanceStatus},
    backup::retention::RetentionPolicy,
    cluster::register::{Register, Voter, VoterSet},
    postgres::timeline::TimelineId,
};
use pgherd_test_kit::{server::Server, wait_until};

use crate::{
    origins::write_and_archive,
    restores::back_up,
    support::{
        Cluster, Instance,
        electing::wait_primary,
        takeover::{bring_up, first_register, rebuilt_register, session, wait_for, wait_write, written},
    },
};

const NINETY_NINE_ROWS: &str = "INSERT INTO public.rows SELECT generate_series(2, 100)";

fn prepare() -> Cluster {
    let mut cluster =
        Cluster::new(MemoryRegister::new(Register { quorum: VoterSet::default(), ..first_register() }), 1);
    cluster.config.initdb.wal_segment_size = Some(1);
    cluster
}

async fn prepare_with_store() -> (Cluster, Server) {
    let mut cluster = prepare();
    let minio = cluster.archive_to_minio().await;
    (cluster, minio)
}

/// A single instance with 100 rows, and a snapshot of its volume from when it had one row.
async fn start_with_snapshot(cluster: &Cluster) -> Instance {
    let first = bring_up(cluster, 1).await.pop().unwrap();
    wait_primary(cluster, &[&first]).await.unwrap();
    wait_write(&first, "CREATE TABLE public.rows AS SELECT 1 AS id").await;
    first.lose_power().await;
    let volume = cluster.layout("c-0").volume;
    assert!(
        Command::new("cp").arg("-a").arg(&volume).arg(volume.with_extension("snapshot")).status().unwrap().success()
    );
    let second = cluster.start("c-0", "uid-0");
    wait_primary(cluster, &[&second]).await.unwrap();
    wait_write(&second, NINETY_NINE_ROWS).await;
    second
}

fn put_snapshot_back(cluster: &Cluster) {
    let volume = cluster.layout("c-0").volume;
    fs::remove_dir_all(&volume).unwrap();
    fs::rename(volume.with_extension("snapshot"), volume).unwrap();
}

/// Gives the cluster a new Lease with the register that the operator makes from this volume, and starts the volume's pod.
fn create_again(cluster: &mut Cluster) -> Instance {
    let lost = cluster.register.view().register;
    let voters = vec![Voter { member: lost.holder.unwrap().member.unwrap(), pod: "c-0".to_owned() }];
    cluster.register = Arc::new(MemoryRegister::new(rebuilt_register(lost.system_id, voters)));
    cluster.start("c-0", "created-again")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_volume_that_went_back_gets_its_commits_from_the_archive() {
    let (cluster, _minio) = prepare_with_store().await;
    let primary = start_with_snapshot(&cluster).await;
    write_and_archive(&primary).await;
    primary.terminate().await;
    put_snapshot_back(&cluster);
    let primary = cluster.start("c-0", "next");
    wait_primary(&cluster, &[&primary]).await.unwrap();
    assert_eq!(primary.count_rows().await, 100);
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_data_volume_that_went_back_without_its_wal_volume_replays_the_archive() {
    let (mut cluster, _minio) = prepare_with_store().await;
    cluster.config.parameters.insert("wal_keep_size".into(), "0".into());
    fs::create_dir(cluster.layout("c-0").volume.with_file_name("wal")).unwrap();
    let primary = start_with_snapshot(&cluster).await;
    let layout = cluster.layout("c-0");
    let list_wal = || folders::list_names(&layout.pgdata.join("pg_wal")).unwrap();
    let needed = session(&primary, "postgres").await.query("SELECT pg_walfile_name(pg_current_wal_lsn())", &[]).await;
    let needed: String = needed.unwrap()[0].get(0);
    for round in 0.. {
        assert!(round < 20, "PostgreSQL does not recycle {needed}");
        write_and_archive(&primary).await;
        wait_write(&primary, "CHECKPOINT").await;
        if !list_wal().contains(&needed) {
            break;
        }
    }
    wait_write(&primary, "INSERT INTO public.rows VALUES (101)").await;
    primary.terminate().await;
    put_snapshot_back(&cluster);
    let primary = cluster.start("c-0", "next");
    wait_primary(&cluster, &[&primary]).await.unwrap();
    assert_eq!(primary.count_rows().await, 101);
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_volume_that_is_behind_the_lease_stays_closed_and_both_positions_are_named() {
    let cluster = prepare();
    let primary = start_with_snapshot(&cluster).await;
    let end = written(&primary).await;
    wait_until(&format!("the Lease has the position {end}"), async || cluster.register.view().position.flushed >= end)
        .await;
    primary.lose_power().await;
    put_snapshot_back(&cluster);
    let old = cluster.start("c-0", "uid-0");
    let why = wait_primary(&cluster, &[&old]).await.unwrap_err();
    let own = wait_for(&old, "a standby", |status| status.postgres_up && !status.is_primary).await.replayed_lsn;
    assert!(why.contains(&format!("ends at {own}")) && why.contains("the Lease knows WAL up to 0/"), "{why}");
    assert!(why.ends_with("\nkubectl pgherd switchover c c-0 --force\n"), "{why}");
    old.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_that_is_created_on_an_old_volume_gets_the_commits_of_a_later_timeline() {
    let (mut cluster, _minio) = prepare_with_store().await;
    start_with_snapshot(&cluster).await.lose_power().await;
    cluster.register.edit(|register| register.released = true);
    let primary = cluster.start("c-0", "next");
    wait_primary(&cluster, &[&primary]).await.unwrap();
    wait_write(&primary, "INSERT INTO public.rows VALUES (101)").await;
    write_and_archive(&primary).await;
    primary.lose_power().await;
    put_snapshot_back(&cluster);
    let primary = create_again(&mut cluster);
    wait_primary(&cluster, &[&primary]).await.unwrap();
    assert_eq!(primary.count_rows().await, 101);
    write_and_archive(&primary).await;
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_starting_primary_stays_closed_when_another_cluster_has_taken_over_its_archive() {
    let (cluster, minio) = prepare_with_store().await;
    let primary = start_with_snapshot(&cluster).await;
    write_and_archive(&primary).await;
    let key = format!("{}/owner.json", own_location(&primary.agent).unwrap().root());
    primary.terminate().await;
    let successor = r#"{"origin": "new", "cluster": "other/c", "since": "today", "former": [null]}"#;
    minio.store().await.put(&key, Bytes::from(successor)).await.unwrap();
    let displaced = cluster.start("c-0", "next");
    let why = wait_primary(&cluster, &[&displaced]).await.unwrap_err();
    assert!(why.contains("other/c"), "{why}");
    displaced.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn commits_that_a_silent_store_hid_are_reported_and_kept_until_they_are_dismissed() {
    let (mut cluster, mut minio) = prepare_with_store().await;
    let primary = start_with_snapshot(&cluster).await;
    back_up(&primary).await;
    wait_write(&primary, "INSERT INTO public.rows VALUES (101)").await;
    write_and_archive(&primary).await;
    primary.lose_power().await;
    put_snapshot_back(&cluster);
    minio.stop();
    let primary = create_again(&mut cluster);
    wait_primary(&cluster, &[&primary]).await.unwrap();
    assert_eq!(primary.count_rows().await, 1, "a store that does not answer delays no start for long");

    minio.start_again().await;
    back_up(&primary).await;
    write_and_archive(&primary).await;
    let (store, location) = (minio.store().await, own_location(&primary.agent).unwrap());
    let count_expired = async |round: &str| {
        check_backups(&primary.agent, BTreeSet::from([round.to_owned()])).await.unwrap();
        let policy = RetentionPolicy { keep_last: Some(1), keep_for: None };
        let options = PruneOptions { policy, now: Timestamp::now(), ..PruneOptions::default() };
        plan_prune(&store, &location, &options).await.unwrap().backups.delete.len()
    };
    assert_eq!(count_expired("before").await, 0, "the backup with the lost commits stays");
    let list_lost = || primary.agent.board.status().archive.look.unwrap().lost;
    let [lost] = &list_lost()[..] else { panic!("{:?}", list_lost()) };
    assert!(lost.timeline == TimelineId(1) && lost.last_commit.is_some(), "{lost:?}");

    let dismissal = Some(lost.found_at.to_string());
    primary.config.send_replace(Arc::new(InstanceConfig { dismissal, ..cluster.config.clone() }));
    assert_eq!((count_expired("after").await, list_lost()), (1, Vec::new()));
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_crash_within_a_record_whose_beginning_is_archived_needs_no_election() {
    let (cluster, _minio) = prepare_with_store().await;
    let primary = bring_up(&cluster, 1).await.pop().unwrap();
    wait_primary(&cluster, &[&primary]).await.unwrap();
    wait_write(&primary, "CREATE TABLE public.rows AS SELECT 1 AS id").await;
    write_and_archive(&primary).await;
    let before = cluster.register.view();
    wait_write(&primary, "SELECT pg_logical_emit_message(true, 'test', repeat('x', 2500000))").await;
    let sql = "SELECT pg_walfile_name(lsn - 1048576), pg_walfile_name(lsn) FROM pg_current_wal_flush_lsn() AS lsn";
    let names = session(&primary, "postgres").await.query(sql, &[]).await.unwrap().remove(0);
    let (archived, last): (String, String) = (names.get(0), names.get(1));
    let is_archived = |status: &InstanceStatus| status.archive.last_archived.as_ref() == Some(&archived);
    wait_for(&primary, "archived", is_archived).await;
    primary.lose_power().await;
    // The crash came before the end of the record was written, and so before the Lease could hear of it.
    fs::remove_file(cluster.layout("c-0").pgdata.join("pg_wal").join(last)).unwrap();
    let lease = cluster.register.view();
    cluster.register.replace(lease.version, lease.register, Some(before.position)).await.unwrap();

    let primary = cluster.start("c-0", "uid-0");
    wait_primary(&cluster, &[&primary]).await.unwrap();
    assert_eq!((cluster.register.view().register.term, primary.count_rows().await), (before.register.term, 1));
    write_and_archive(&primary).await;
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_single_instance_keeps_its_unlogged_rows_over_a_clean_restart() {
    let cluster = prepare();
    let mut primary = bring_up(&cluster, 1).await.pop().unwrap();
    wait_primary(&cluster, &[&primary]).await.unwrap();
    wait_write(&primary, "CREATE UNLOGGED TABLE public.rows AS SELECT generate_series(1, 100) AS id").await;
    // A new pod, and then a new container in that pod.
    for uid in ["next", "next"] {
        primary.terminate().await;
        primary = cluster.start("c-0", uid);
        wait_primary(&cluster, &[&primary]).await.unwrap();
        assert_eq!(primary.count_rows().await, 100);
    }
    session(&primary, "app").await.execute("INSERT INTO public.rows VALUES (101)").await.unwrap();
    primary.terminate().await;
}
