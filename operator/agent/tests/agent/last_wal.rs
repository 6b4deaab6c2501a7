//! A primary stops while the object store takes no WAL, and no replica goes on with its history. The archive still gets every commit.

use pgherd_agent::archive::store_access::own_location;
use pgherd_core::{
    agent_api::{Bootstrap, RecoveryTarget, WalJudge},
    backup::record::{BackupLocation, ClusterLocation},
    cluster::register::{Handover, UpgradeEntry},
    postgres::timeline::TimelineId,
};
use pgherd_test_kit::{
    proxy::{Fault, Proxy},
    server::Server,
    wait_until,
};

use crate::{
    in_place::{mark, prepare, read_marks, restore},
    origins::write_and_archive,
    restores::back_up,
    support::{
        Cluster, Instance,
        electing::wait_primary,
        restoring::{operate, request},
        takeover::{bring_up, session, wait_for, wait_released, wait_write, wake},
    },
    upgrades::{perform, prepare_upgrade, serve_again},
};

/// One instance with a backup of the empty table `marks`. It reaches its store through the proxy.
async fn start() -> (Cluster, Server, Proxy, Instance) {
    let mut cluster = prepare(1);
    let minio = Server::start_minio(cluster.root.path()).await;
    let proxy = Proxy::start(&minio.config.endpoint);
    cluster.config.store.insert(minio.config.clone()).endpoint.clone_from(&proxy.endpoint);
    let primary = bring_up(&cluster, 1).await.pop().unwrap();
    operate(&cluster, &[&primary], None, |register| register.timeline.is_some()).await.unwrap();
    wait_write(&primary, "CREATE TABLE public.marks (name text)").await;
    back_up(&primary).await;
    (cluster, minio, proxy, primary)
}

/// The store refuses the segments of the present timeline, except the open segment and the `spared - 1` segments after it.
pub(crate) async fn refuse_later_wal(proxy: &Proxy, primary: &Instance, spared: u64) {
    write_and_archive(primary).await;
    let query = format!("SELECT pg_walfile_name(pg_current_wal_insert_lsn() + {spared} * 1024 * 1024)");
    let first: String = session(primary, "postgres").await.query(&query, &[]).await.unwrap()[0].get(0);
    let folder = format!("{}/wal/", own_location(&primary.agent).unwrap().root());
    proxy.inject(Fault::Refuse, usize::MAX, 1, move |head| {
        let name = head.split_once(&folder).and_then(|(_, rest)| rest.split('/').nth(2)?.get(..first.len()));
        head.starts_with("PUT") && name.is_some_and(|name| name[..8] == first[..8] && *name >= *first)
    });
}

/// Commits rows until the server stops, and returns how many of them were acknowledged.
pub(crate) async fn write_until_stopped(primary: &Instance, statement: &str) -> usize {
    let (client, mut acknowledged) = (session(primary, "app").await, 0);
    while client.execute(&format!("{statement}; SELECT pg_sleep(0.02)")).await.is_ok() {
        acknowledged += 1;
    }
    acknowledged
}

/// The marks in a new cluster that is restored to the end of timeline 1.
async fn read_archived_marks(location: ClusterLocation) -> String {
    let mut copy = prepare(1);
    copy.config.bootstrap = Bootstrap::Recovery {
        from: BackupLocation { cluster: location, backup_id: String::new() },
        target: RecoveryTarget::Latest,
        timeline: Some(TimelineId(1)),
        judge: WalJudge::default(),
    };
    let instance = bring_up(&copy, 1).await.pop().unwrap();
    let marks = read_marks(&instance).await;
    instance.terminate().await;
    marks
}

fn list_kept_wal(instance: &Instance) -> Vec<String> {
    let entries = std::fs::read_dir(&instance.agent.layout.volume).unwrap();
    let names = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap());
    names.filter(|name| name.starts_with("pgherd.last-wal")).collect()
}

async fn wait_uploaded(instance: &Instance) {
    wait_until("the volume keeps no WAL for the archive", async || list_kept_wal(instance).is_empty()).await;
    wait_for(instance, "without WAL that is left over", |status| status.archive.left_over == 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_in_place_does_not_wait_for_the_store_and_the_old_history_keeps_its_last_commit() {
    let (cluster, _minio, proxy, primary) = start().await;
    let undo = request("undo", mark(&primary, "target").await);
    // The check before the restore needs the open segment in the archive.
    refuse_later_wal(&proxy, &primary, 1).await;
    let writer = write_until_stopped(&primary, "INSERT INTO public.marks VALUES ('late')");
    let (acknowledged, ()) = tokio::join!(writer, restore(&cluster, &primary, &undo));
    assert_eq!(read_marks(&primary).await, "target");
    let location = own_location(&primary.agent).unwrap();

    // The WAL outlasts the pod.
    primary.terminate().await;
    assert!(proxy.heal() > 0);
    let primary = cluster.start("c-0", "uid-again");
    wait_primary(&cluster, &[&primary]).await.unwrap();
    wait_uploaded(&primary).await;
    let archived = read_archived_marks(location).await.matches("late").count();
    assert!(archived >= acknowledged, "the archive has {archived} of {acknowledged} commits");
    write_and_archive(&primary).await;
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_in_place_with_a_healthy_store_leaves_no_wal_behind() {
    let (cluster, _minio, _proxy, primary) = start().await;
    let undo = request("undo", mark(&primary, "target").await);
    let writer = write_until_stopped(&primary, "INSERT INTO public.marks VALUES ('late')");
    let (acknowledged, ()) = tokio::join!(writer, restore(&cluster, &primary, &undo));
    wait_uploaded(&primary).await;
    write_and_archive(&primary).await;
    let archived = read_archived_marks(own_location(&primary.agent).unwrap()).await.matches("late").count();
    assert!(archived >= acknowledged, "the archive has {archived} of {acknowledged} commits");
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_major_upgrade_does_not_wait_for_the_store_and_the_old_archive_gets_the_last_commit() {
    let (cluster, _minio, proxy, primary) = start().await;
    let (upgrade, old_location) = (prepare_upgrade(&primary), own_location(&primary.agent).unwrap());
    refuse_later_wal(&proxy, &primary, 0).await;
    mark(&primary, "last").await;
    cluster.register.edit(|register| {
        register.handover = Some(Handover { target: None, reason: "major upgrade".to_owned(), demotion: None });
        register.upgrade =
            Some(UpgradeEntry { version: 99, term: None, former_system_id: None, kept: None, goes_back: false });
    });
    wake(&[&primary]).await;
    wait_released(&cluster).await;
    primary.terminate().await;
    perform(&upgrade).await.unwrap();
    cluster.register.edit(|register| (register.handover, register.upgrade) = (None, None));
    let primary = serve_again(&cluster).await;
    assert_ne!(own_location(&primary.agent).unwrap(), old_location);

    assert!(proxy.heal() > 0);
    wait_uploaded(&primary).await;
    assert_eq!(read_archived_marks(old_location).await, "last");
    write_and_archive(&primary).await;
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_that_wakes_uploads_what_the_store_refused_before_its_hibernation() {
    let (cluster, _minio, proxy, primary) = start().await;
    refuse_later_wal(&proxy, &primary, 0).await;
    mark(&primary, "last").await;
    primary.terminate().await;
    assert!(proxy.heal() > 0);
    let primary = cluster.start("c-0", "uid-again");
    wait_primary(&cluster, &[&primary]).await.unwrap();
    write_and_archive(&primary).await;
    wait_uploaded(&primary).await;
    assert_eq!(read_archived_marks(own_location(&primary.agent).unwrap()).await, "last");
    primary.terminate().await;
}
