//! A hosted store answers late, so a backlog of WAL moves only if many segments are on their way at the same time.

use std::fs;

use pgherd_agent::{
    archive::store_access::own_location,
    lease::store::MemoryRegister,
    state::archive::{RecoverySource, request::Answer},
};
use pgherd_backup::wal::is_archived;
use pgherd_core::backup::record::StoreConfig;
use pgherd_test_kit::{
    proxy::{Fault, Proxy},
    server::Server,
};

use crate::support::{
    Cluster, Instance,
    archive::{archive, ask, restore},
    takeover::{bring_up, claim, first_register, seal_all, session, wait_for, written},
};

/// More than the widest window.
const SEGMENTS: usize = 40;
const AT_ONCE: usize = 16;

/// A cluster with small segments, whose `archive_command` always fails.
async fn build_cluster(instances: u32) -> (Cluster, Server, Proxy) {
    let mut cluster = Cluster::new(MemoryRegister::new(first_register()), instances);
    let minio = Server::start_minio(cluster.root.path()).await;
    let proxy = Proxy::start(&minio.config.endpoint);
    cluster.fake_program("#!/bin/sh\nexit 1\n");
    cluster.config.store = Some(StoreConfig { endpoint: proxy.endpoint.clone(), ..minio.config.clone() });
    cluster.config.initdb.wal_segment_size = Some(1);
    for (name, value) in [("max_wal_size", "1GB"), ("wal_keep_size", "0")] {
        cluster.config.parameters.insert(name.into(), value.into());
    }
    (cluster, minio, proxy)
}

/// Returns the names of the segments.
async fn write_backlog(primary: &Instance) -> Vec<String> {
    let (open, mut names) = (session(primary, "postgres").await, Vec::new());
    for _ in 0..SEGMENTS {
        open.execute("SELECT pg_logical_emit_message(false, 'test', 'x')").await.unwrap();
        names.push(open.query("SELECT pg_walfile_name(pg_switch_wal())", &[]).await.unwrap()[0].get(0));
    }
    names
}

fn hold(proxy: &Proxy, verb: &'static str, names: &[String]) {
    let names = names.to_vec();
    let applies = move |head: &str| head.starts_with(verb) && names.iter().any(|name| head.contains(name));
    proxy.inject(Fault::Hold, usize::MAX, 1, applies);
}

#[tokio::test(flavor = "multi_thread")]
async fn many_segments_are_archived_and_fetched_at_once_with_few_requests_each() {
    let (cluster, _minio, proxy) = build_cluster(1).await;
    let primary = bring_up(&cluster, 1).await.pop().unwrap();
    let names = write_backlog(&primary).await;
    let count_requests = || names.iter().map(|name| proxy.requests_with(name).len()).collect::<Vec<_>>();

    hold(&proxy, "PUT", &names);
    let first = ask(&primary, &archive(&names[0]));
    wait_for(&primary, "uploading many segments", |_| proxy.hits() >= AT_ONCE).await;
    proxy.heal();
    assert_eq!(first.await.unwrap(), Answer::Done);
    for name in &names[1..] {
        assert_eq!(ask(&primary, &archive(name)).await.unwrap(), Answer::Done, "{name}");
    }
    assert_eq!(count_requests(), [3; SEGMENTS]);

    let source = RecoverySource { location: own_location(&primary.agent).unwrap(), history: None, planned: None };
    primary.agent.archive.set_recovery_source(Some(source));
    hold(&proxy, "GET", &names[10..]);
    let pg_wal = primary.agent.layout.pgdata.join("pg_wal");
    for (number, name) in names.iter().enumerate() {
        if number == 10 {
            wait_for(&primary, "fetching many segments", |_| proxy.hits() >= AT_ONCE).await;
            proxy.heal();
        }
        assert_eq!(ask(&primary, &restore(name)).await.unwrap(), Answer::Done, "{name}");
        let (came, was) = (fs::read(pg_wal.join("RECOVERYXLOG")).unwrap(), fs::read(pg_wal.join(name)).unwrap());
        assert!(came == was, "{name} came back as something else");
    }
    assert_eq!(count_requests(), [4; SEGMENTS]);
    primary.lose_power().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_successor_archives_the_backlog_of_a_lost_primary_although_its_checkpoint_comes_first() {
    let (cluster, minio, proxy) = build_cluster(2).await;
    let mut all = bring_up(&cluster, 2).await;
    let (second, first) = (all.pop().unwrap(), all.pop().unwrap());
    let names = write_backlog(&first).await;
    session(&first, "app").await.execute("CREATE TABLE public.last (id int)").await.unwrap();
    let end = written(&first).await;
    wait_for(&second, "up to date", |status| status.replayed_lsn >= end).await;
    first.lose_power().await;

    hold(&proxy, "PUT", &names);
    seal_all(&cluster, &[&second], 2).await;
    claim(&cluster, &second, &[], 2, 0).await;
    wait_for(&second, "primary", |status| status.is_primary).await;
    session(&second, "postgres").await.execute("CHECKPOINT").await.unwrap();
    let pg_wal = second.agent.layout.pgdata.join("pg_wal");
    assert!(names.iter().all(|name| !pg_wal.join(name).exists()), "the checkpoint has removed the backlog");
    wait_for(&second, "uploading many segments", |_| proxy.hits() >= AT_ONCE).await;
    proxy.heal();

    wait_for(&second, "done", |_| !second.agent.layout.kept_wal().exists()).await;
    let (store, location) = (minio.store().await, own_location(&second.agent).unwrap());
    for name in &names {
        assert!(is_archived(&store, &location, name).await.unwrap(), "the archive lacks {name}");
    }
    second.lose_power().await;
}
