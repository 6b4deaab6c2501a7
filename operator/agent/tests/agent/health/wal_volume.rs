//! An instance loses its data volume, and keeps its volume for WAL.

use std::fs;

use pgherd_agent::volume::folders::list_names;

use super::build_cluster;
use crate::support::{
    Instance,
    takeover::{bring_up, streams, wait_for, wait_write},
};

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_deletes_its_old_wal_only_if_the_primary_has_it() {
    let (cluster, other) = (build_cluster(2), build_cluster(1));
    let wal = cluster.layout("c-1").volume.with_file_name("wal");
    fs::create_dir(&wal).unwrap();
    let (ours, mut theirs) = tokio::join!(bring_up(&cluster, 2), bring_up(&other, 1));
    let [primary, replica]: [Instance; 2] = ours.try_into().ok().unwrap();
    wait_write(&primary, "CREATE TABLE public.rows (n int)").await;
    tokio::join!(replica.terminate(), theirs.remove(0).terminate());
    fs::remove_dir_all(cluster.layout("c-1").volume).unwrap();
    fs::write(wal.join("pg_wal-1/old"), "").unwrap();
    fs::rename(other.layout("c-0").pgdata.join("pg_wal"), wal.join("pg_wal-2")).unwrap();

    let replica = cluster.start("c-1", "uid-1b");
    wait_for(&replica, "rebuilt", |status| streams(status) && status.kept_folder.as_deref() == Some("pg_wal-2")).await;
    assert!(!wal.join("pg_wal-1/old").exists());
    assert_eq!(list_names(&wal).unwrap().iter().filter(|name| name.starts_with("pg_wal-")).count(), 2);
    replica.terminate().await;
    primary.terminate().await;
}
