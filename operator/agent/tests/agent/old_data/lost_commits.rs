//! Commits that only the object store has are reported, stay there, and can be opened in a copy (I11, I21).

use std::{collections::BTreeSet, sync::Arc};

use jiff::Timestamp;
use pgherd_agent::{
    archive::{
        restorability::recovery_window::check_backups,
        store_access::own_location,
        upload::{barrier::pass_archive_barrier, retained_wal::observe_ready},
    },
    lease::store::MemoryRegister,
    steps::seal::seal,
};
use pgherd_backup::{
    lost::note,
    prune::{PruneOptions, apply_prune, plan_prune},
    store::ObjectStore,
};
use pgherd_core::{
    agent_api::{ArchiveStatus, Bootstrap, InstanceConfig, RecoveryTarget, WalJudge},
    backup::{
        record::{BackupLocation, ClusterLocation, StoreConfig},
        retention::RetentionPolicy,
    },
    cluster::register::Term,
    postgres::timeline::TimelineId,
};
use serde_json::json;

use super::{create_again, prepare, prepare_with_store, put_snapshot_back, start_with_snapshot};
use crate::{
    origins::write_and_archive,
    restores::back_up,
    support::{
        Cluster, Instance,
        archive::CLIENT,
        electing::wait_primary,
        takeover::{bring_up, claim, first_register, session, streams, wait_for, wait_write},
    },
};

fn with_prefix(location: &ClusterLocation, prefix: &str) -> Option<StoreConfig> {
    let mut store = location.store.clone();
    store.prefix = prefix.to_owned();
    Some(store)
}

/// Has the primary look at the store. Each look needs another `round`.
async fn look(primary: &Instance, round: &str) -> ArchiveStatus {
    check_backups(&primary.agent, BTreeSet::from([round.to_owned()])).await.unwrap();
    primary.agent.board.status().archive
}

fn list_lost(archive: &ArchiveStatus) -> Vec<u32> {
    archive.look.iter().flat_map(|look| &look.lost).map(|branch| branch.timeline.0).collect()
}

/// Runs retention with `keepLast: 1`, and returns how many backups it has deleted.
async fn prune(store: &ObjectStore, location: &ClusterLocation) -> usize {
    let policy = RetentionPolicy { keep_last: Some(1), keep_for: None };
    let options = PruneOptions { policy, now: Timestamp::now(), ..PruneOptions::default() };
    let plan = plan_prune(store, location, &options).await.unwrap();
    apply_prune(store, location, &options, &plan).await.unwrap().backups.len()
}

/// Makes the copy that `CommitsLost` advises, and counts its rows.
async fn count_lost_rows(location: &ClusterLocation) -> i64 {
    let mut cluster = prepare();
    cluster.fake_program(CLIENT);
    cluster.config.store = with_prefix(location, "copy");
    let from = BackupLocation { cluster: location.clone(), backup_id: String::new() };
    cluster.config.bootstrap = Bootstrap::Recovery {
        from,
        target: RecoveryTarget::Latest,
        timeline: Some(TimelineId(1)),
        judge: WalJudge::default(),
    };
    let copy = bring_up(&cluster, 1).await.pop().unwrap();
    let rows = copy.count_rows().await;
    copy.terminate().await;
    rows
}

#[tokio::test(flavor = "multi_thread")]
async fn commits_that_only_a_backup_has_are_reported_and_kept() {
    let (mut cluster, mut minio) = prepare_with_store().await;
    let primary = start_with_snapshot(&cluster).await;
    write_and_archive(&primary).await;
    back_up(&primary).await;
    assert!(pass_archive_barrier(&primary.agent).await.unwrap().archived);
    let (store, location) = (minio.store().await, own_location(&primary.agent).unwrap());
    prune(&store, &location).await;
    primary.lose_power().await;
    put_snapshot_back(&cluster);
    minio.stop();
    let primary = create_again(&mut cluster);
    wait_primary(&cluster, &[&primary]).await.unwrap();
    assert_eq!(primary.count_rows().await, 1);

    minio.start_again().await;
    back_up(&primary).await;
    write_and_archive(&primary).await;
    assert_eq!(list_lost(&look(&primary, "first").await), [1]);
    assert_eq!(prune(&store, &location).await, 0);
    primary.terminate().await;
    assert_eq!(count_lost_rows(&location).await, 100);
}

#[tokio::test(flavor = "multi_thread")]
async fn old_data_that_goes_on_with_its_timeline_never_reaches_the_archive() {
    let (mut cluster, mut minio) = prepare_with_store().await;
    let mut primary = start_with_snapshot(&cluster).await;
    back_up(&primary).await;
    wait_write(&primary, "INSERT INTO public.rows VALUES (101)").await;
    write_and_archive(&primary).await;
    let (store, location) = (minio.store().await, own_location(&primary.agent).unwrap());
    primary.lose_power().await;
    let list_wal = async || store.list(&format!("{}/wal/", location.root())).await.unwrap();
    let archived = list_wal().await;
    // The Lease goes back with the volume, and so knows nothing of the later WAL.
    put_snapshot_back(&cluster);
    cluster.register = Arc::new(MemoryRegister::new(cluster.register.view().register));
    minio.stop();
    primary = cluster.start("c-0", "uid-0");
    wait_primary(&cluster, &[&primary]).await.unwrap();
    for _ in 0..8 {
        wait_write(&primary, "INSERT INTO public.rows VALUES (0)").await;
        session(&primary, "postgres").await.execute("SELECT pg_switch_wal()").await.unwrap();
    }
    let pg_wal = primary.agent.layout.pgdata.join("pg_wal");
    let waiting = observe_ready(&pg_wal).unwrap().next();
    minio.start_again().await;

    // The second pod goes on with the same timeline. The third one follows a crash, and begins another timeline.
    for uid in ["second", "third", ""] {
        let archive = look(&primary, uid).await;
        assert_eq!(list_wal().await, archived, "before the pod {uid:?}");
        let said = format!("before the pod {uid:?}: {:?}", archive.look);
        assert_eq!((list_lost(&archive), archive.refused, archive.window), (vec![1], true, None), "{said}");
        match uid {
            "second" => {
                back_up(&primary).await;
                primary.terminate().await;
                assert_eq!(observe_ready(&pg_wal).unwrap().next(), waiting);
            }
            "third" => {
                primary.lose_power().await;
                cluster.register.edit(|register| register.released = true);
            }
            _ => break,
        }
        primary = cluster.start("c-0", uid);
        wait_primary(&cluster, &[&primary]).await.unwrap();
    }
    assert_eq!(prune(&store, &location).await, 0);
    assert_eq!(count_lost_rows(&location).await, 101);

    primary
        .config
        .send_replace(Arc::new(InstanceConfig { store: with_prefix(&location, "new"), ..cluster.config.clone() }));
    write_and_archive(&primary).await;
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tail_that_a_restore_has_discarded_is_not_reported_when_only_the_store_remembers_that() {
    let mut cluster = Cluster::new(MemoryRegister::new(first_register()), 2);
    let minio = cluster.archive_to_minio().await;
    let mut all = bring_up(&cluster, 2).await;
    let (second, first) = (all.pop().unwrap(), all.pop().unwrap());
    seal(&second.agent, Term(2)).await.unwrap();
    session(&first, "app")
        .await
        .execute("SET synchronous_commit = local; CREATE TABLE public.t (id int)")
        .await
        .unwrap();
    first.lose_power().await;
    claim(&cluster, &second, &[], 2, 0).await;
    let promoted = wait_for(&second, "on a new timeline", |status| {
        status.is_primary && status.history.as_ref().is_some_and(|history| !history.ancestors.is_empty())
    });
    let fork = promoted.await.history.unwrap().ancestors[0].switch_lsn;
    let requested =
        json!({"timeline": 1, "fromLsn": fork, "toLsn": "1/0", "foundAt": "2026-12-01T10:00:00Z", "fate": "ordered"});
    let location = own_location(&second.agent).unwrap();
    note(&minio.store().await, &location, &serde_json::from_value(requested).unwrap()).await.unwrap();

    let first = cluster.start("c-0", "uid-0");
    let back = wait_for(&first, "a replica", |status| streams(status) && status.divergent.is_some()).await;
    assert_eq!(back.divergent.unwrap().lost, None);
    first.terminate().await;
    second.terminate().await;
}
