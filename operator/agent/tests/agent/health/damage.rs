//! Damaged files in a data directory.

use std::{fs, os::unix::fs::FileExt};

use pgherd_agent::steps::{rebuild::rebuild, seal::seal};
use pgherd_core::{agent_api::Phase, cluster::register::Term};

use super::build_cluster;
use crate::support::{
    Instance,
    takeover::{bring_up, claim, has_aside, seal_all, session, streams, wait_for, wait_released, written},
};

const CONTROL: &str = "global/pg_control";
const FILL: &str =
    "SET synchronous_commit = remote_apply; CREATE TABLE public.orders AS SELECT generate_series(1, 5000) id";
const COUNT: &str = "SELECT count(*) FROM public.orders";

async fn count_orders(instance: &Instance) -> i64 {
    session(instance, "app").await.query(COUNT, &[]).await.unwrap()[0].get(0)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_checksum_failure_is_remembered_until_the_instance_is_rebuilt() {
    let cluster = build_cluster(2);
    let [primary, replica]: [Instance; 2] = bring_up(&cluster, 2).await.try_into().ok().unwrap();
    let writer = session(&primary, "app").await;
    // The replica must not replay the table again after its restart.
    for statement in [FILL, "VACUUM FREEZE public.orders", "CHECKPOINT", "CREATE TABLE public.later ()"] {
        writer.execute(statement).await.unwrap();
    }
    let file: String = writer.query("SELECT pg_relation_filepath('public.orders')", &[]).await.unwrap()[0].get(0);
    let path = replica.agent.layout.pgdata.join(file);
    replica.terminate().await;
    fs::File::options().write(true).open(path).unwrap().write_all_at(b"XXXXXXXX", 28_576).unwrap();

    let replica = cluster.start("c-1", "uid-1b");
    assert_eq!(wait_for(&replica, "streaming", streams).await.health.checksum_failures, 0);
    let reader = session(&replica, "app").await;
    assert!(reader.query(COUNT, &[]).await.unwrap_err().to_string().contains("invalid page in block 3"));
    let failures =
        wait_for(&replica, "damaged", |status| status.health.checksum_failures > 0).await.health.checksum_failures;
    let record = replica.agent.layout.volume.join("pgherd.checksums.json");
    wait_for(&replica, "on record", |_| record.exists()).await;

    // As after a crash, PostgreSQL itself has forgotten it.
    reader.execute("SELECT pg_stat_reset()").await.unwrap();
    replica.terminate().await;
    let replica = cluster.start("c-1", "uid-1c");
    let before = wait_for(&replica, "streaming", streams).await;
    assert_eq!(before.health.checksum_failures, failures);
    assert_eq!(primary.agent.board.status().health.checksum_failures, 0);

    rebuild(&replica.agent).await.unwrap();
    let after = wait_for(&replica, "rebuilt", |status| streams(status) && status.member != before.member).await;
    assert_eq!((after.health.checksum_failures, record.exists(), count_orders(&replica).await), (0, false, 5_000));
    replica.terminate().await;
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_without_its_wal_is_rebuilt_and_keeps_the_folder_of_another_database() {
    let cluster = build_cluster(2);
    let [primary, replica]: [Instance; 2] = bring_up(&cluster, 2).await.try_into().ok().unwrap();
    session(&primary, "app").await.execute(FILL).await.unwrap();
    let layout = replica.agent.layout.clone();
    replica.terminate().await;
    fs::remove_dir_all(layout.pgdata.join("pg_wal")).unwrap();
    std::os::unix::fs::symlink(layout.volume.join("lost"), layout.pgdata.join("pg_wal")).unwrap();
    // Up to 0.5.0, the names of such folders did not have the system identifier.
    let (own, other) = (fs::read(layout.pgdata.join(CONTROL)).unwrap(), 7_u64.to_le_bytes().to_vec());
    for (name, control) in [("pgdata.aside-1", &own), ("pgdata.aside-2", &other)] {
        fs::create_dir_all(layout.volume.join(name).join("global")).unwrap();
        fs::write(layout.volume.join(name).join(CONTROL), control).unwrap();
    }

    let replica = cluster.start("c-1", "uid-1b");
    wait_for(&replica, "rebuilt", |status| streams(status) && !has_aside(&replica)).await;
    assert_eq!(count_orders(&replica).await, 5_000);
    let beside =
        fs::read_dir(&layout.volume).unwrap().map(|entry| entry.unwrap().path()).filter(|path| *path != layout.pgdata);
    let kept: Vec<Vec<u8>> = beside.filter_map(|path| fs::read(path.join(CONTROL)).ok()).collect();
    assert_eq!(kept, [other]);
    replica.terminate().await;
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_with_an_empty_local_state_can_be_rebuilt() {
    let cluster = build_cluster(2);
    let [primary, replica]: [Instance; 2] = bring_up(&cluster, 2).await.try_into().ok().unwrap();
    session(&primary, "app").await.execute(FILL).await.unwrap();
    let state = replica.agent.layout.pgdata.join("pgherd.json");
    replica.terminate().await;
    fs::write(state, "").unwrap();
    let replica = cluster.start("c-1", "uid-1b");
    wait_for(&replica, "stuck", |status| status.message.contains("pgherd.json")).await;

    rebuild(&replica.agent).await.unwrap();
    wait_for(&replica, "rebuilt", streams).await;
    assert_eq!(count_orders(&replica).await, 5_000);
    replica.terminate().await;
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_without_pg_control_is_rebuilt_once() {
    let cluster = build_cluster(2);
    let [primary, replica]: [Instance; 2] = bring_up(&cluster, 2).await.try_into().ok().unwrap();
    session(&primary, "app").await.execute(FILL).await.unwrap();
    let control = replica.agent.layout.pgdata.join(CONTROL);
    replica.terminate().await;
    fs::remove_file(&control).unwrap();
    let replica = cluster.start("c-1", "uid-1b");
    let reason = wait_for(&replica, "rebuilt", streams).await.source.unwrap().reason;
    assert!(reason.contains("global/pg_control is missing"), "{reason}");
    assert_eq!(count_orders(&replica).await, 5_000);

    replica.terminate().await;
    fs::write(&control, "").unwrap();
    let replica = cluster.start("c-1", "uid-1c");
    let message = wait_for(&replica, "failed", |status| status.phase == Phase::Failed).await.message;
    assert!(message.contains("truncated") && message.contains("rebuilt less than an hour ago"), "{message}");
    replica.terminate().await;
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_primary_without_pg_control_keeps_its_data_until_another_one_serves() {
    let cluster = build_cluster(2);
    let [primary, replica]: [Instance; 2] = bring_up(&cluster, 2).await.try_into().ok().unwrap();
    session(&primary, "app").await.execute(FILL).await.unwrap();
    // The sealed replica does not get the last commit.
    seal(&replica.agent, Term(2)).await.unwrap();
    let last = "SET synchronous_commit = local; INSERT INTO public.orders VALUES (0)";
    session(&primary, "app").await.execute(last).await.unwrap();
    let end = written(&primary).await;
    fs::remove_file(primary.agent.layout.pgdata.join(CONTROL)).unwrap();
    // PostgreSQL crashes at its next checkpoint.
    session(&primary, "app").await.execute("CHECKPOINT").await.unwrap_err();
    wait_released(&cluster).await;
    let message =
        wait_for(&primary, "failed", |status| status.phase == Phase::Failed && status.message.contains("rebuild"))
            .await
            .message;
    assert!(message.contains("no other instance is the primary") && !has_aside(&primary), "{message}");

    seal_all(&cluster, &[&replica], 2).await;
    claim(&cluster, &replica, &[], 2, 0).await;
    let rebuilt = wait_for(&primary, "rebuilt", streams).await;
    let (reason, tail) = (rebuilt.source.unwrap().reason, rebuilt.divergent.unwrap());
    assert!(tail.from_lsn < end && tail.to_lsn.0.abs_diff(end.0) < 8_192, "{tail:?} and {end}");
    assert!(tail.error.is_some_and(|error| error.contains("a copy is on the instance's volume")));
    assert!(reason.contains("global/pg_control is missing"), "{reason}");
    assert_eq!(count_orders(&primary).await, 5_000);
    primary.terminate().await;
    replica.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_data_of_another_database_stays_although_it_has_no_pg_control() {
    let (cluster, other) = (build_cluster(2), build_cluster(1));
    let (mut ours, mut theirs) = tokio::join!(bring_up(&cluster, 1), bring_up(&other, 1));
    theirs.remove(0).terminate().await;
    let pgdata = cluster.layout("c-1").pgdata;
    fs::rename(other.layout("c-0").pgdata, &pgdata).unwrap();
    fs::remove_file(pgdata.join(CONTROL)).unwrap();
    let stranger = cluster.start("c-1", "uid-1");
    let message = wait_for(&stranger, "failed", |status| status.phase == Phase::Failed).await.message;
    assert!(message.contains("belongs to this database") && !has_aside(&stranger), "{message}");
    stranger.terminate().await;
    ours.remove(0).terminate().await;
}
