//! The former cluster still exists.

use std::time::Duration;

use jiff::Timestamp;
use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use pgherd_agent::archive::store_access::own_location;
use pgherd_backup::{
    create::{BackupError, BackupPhase, BackupProgress, run_backup},
    prune::{PruneError, PruneOptions, apply_prune, plan_prune},
    wal::{Actor, OwnerError, read_owner, replace_owner},
};
use pgherd_core::{
    agent_api::{Presence, Standing},
    backup::{
        resume::{Doubt, ResumeBlocker},
        retention::RetentionPolicy,
    },
};
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};
use tokio_util::sync::CancellationToken;

use super::site::{Site, archive_row, first_day, reconfigure, serve, wait_blocker, wait_standing};
use crate::{
    restores::{back_up, backup_options},
    support::takeover::{bring_up, claim, seal_all, session, streams, wait_for, wait_write},
};

#[tokio::test(flavor = "multi_thread")]
async fn an_idle_replica_refuses_a_second_cluster_and_the_refusal_is_final() {
    let site = Site::new().await;
    let [first, mut second] = ["first", "second"].map(|uid| site.cluster(uid));
    let primary = first_day(&first).await;
    let replica = first.start("c-1", "uid-1");
    wait_for(&replica, "streaming", streams).await;
    primary.lose_power().await;

    second.config.resume.as_mut().unwrap().interval_ms = 9_000;
    let rival = second.start("c-0", "uid-0");
    wait_blocker(&rival, |blocker| *blocker == ResumeBlocker::InUse).await;
    rival.terminate().await;
    replica.lose_power().await;

    let mut second = site.cluster("second");
    second.config.resume.as_mut().unwrap().restores_anyway = true;
    let rival = second.start("c-0", "uid-0");
    wait_blocker(&rival, |blocker| *blocker == ResumeBlocker::InUse).await;
    rival.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_displaced_cluster_says_so_and_changes_no_wal_and_no_backup() {
    let site = Site::new().await;
    let cluster = site.cluster("first");
    let (primary, replica) = (first_day(&cluster).await, cluster.start("c-1", "uid-1"));
    wait_for(&replica, "streaming", streams).await;
    back_up(&primary).await;
    let (store, location) = (&site.folder.store, own_location(&primary.agent).unwrap());
    let policy = RetentionPolicy { keep_last: Some(1), keep_for: None };
    let retention =
        PruneOptions { actor: Actor::Cluster(None), policy, now: Timestamp::now(), ..PruneOptions::default() };
    // The replica was built from the first backup, and keeps it locked until its agent has seen it catch up.
    let unlocked = async {
        loop {
            let plan = plan_prune(store, &location, &retention).await.unwrap();
            if plan.backups.delete.len() == 1 {
                return plan;
            }
            sleep(Duration::from_millis(100)).await;
        }
    };
    let plan = timeout(Duration::from_secs(60), unlocked).await.expect("retention would delete the first backup");

    // A backup and the retention are under way when the archive is taken over.
    let (progress, mut seen) = watch::channel(BackupProgress::default());
    let query = "SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'";
    let checkpointer = Pid::from_raw(session(&primary, "app").await.query(query, &[]).await.unwrap()[0].get(0));
    kill(checkpointer, Signal::SIGSTOP).unwrap();
    let backup = tokio::spawn(run_backup(backup_options(&primary), progress, CancellationToken::new()));
    let owner = read_owner(store, &location).await.unwrap().unwrap();
    seen.wait_for(|progress| progress.phase == BackupPhase::Checkpoint).await.unwrap();
    replace_owner(store, &location, &owner, &owner.succeeded_by("new", "dr/c".to_owned(), "second")).await.unwrap();
    kill(checkpointer, Signal::SIGCONT).unwrap();
    assert!(matches!(backup.await.unwrap(), Err(BackupError::Owner(OwnerError::Displaced { .. }))));
    wait_standing(&primary, Standing::Displaced).await;
    let status = wait_for(&primary, "refused", |status| status.archive.refused).await;
    assert!(status.archive.last_error.unwrap().contains("has taken over its archive"));
    let before = store.list(&location.root()).await.unwrap();
    assert!(matches!(apply_prune(store, &location, &retention, &plan).await, Err(PruneError::Owner(_))));

    wait_write(&primary, "INSERT INTO public.rows VALUES (1)").await;
    primary.terminate().await;
    seal_all(&cluster, &[&replica], 2).await;
    claim(&cluster, &replica, &[], 2, 0).await;
    wait_for(&replica, "refused", |status| status.archive.refused && status.archive.last_failed_at_ms.is_some()).await;
    assert_eq!(store.list(&location.root()).await.unwrap(), before);

    reconfigure(&replica, |config| config.store.as_mut().unwrap().prefix = "elsewhere".to_owned());
    wait_standing(&replica, Standing::Serving).await;
    archive_row(&replica).await;
    replica.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_record_follows_its_cluster_and_no_other_one() {
    let site = Site::new().await;
    let first = site.cluster("first");
    let primary = serve(&first).await;
    let system_id = primary.agent.board.status().system_id.unwrap();
    primary.terminate().await;

    // To the store, a major upgrade is another database of the same PostgresCluster. An empty start has another UID too.
    for (uid, expected) in [("by-accident", Standing::OtherDatabase(system_id.clone())), ("first", Standing::Serving)] {
        let mut other = site.cluster(uid);
        let (resume, uid) = (other.config.resume.take(), std::mem::take(&mut other.config.uid));
        let primary = bring_up(&other, 1).await.remove(0);
        reconfigure(&primary, |config| (config.resume, config.uid) = (resume, uid));
        wait_standing(&primary, expected).await;
        primary.terminate().await;
    }
    site.wait_record(|record| record.unwrap().other_systems.contains(&system_id)).await;
    let second = site.cluster("second");
    let newcomer = second.start("c-0", "uid-0");
    wait_blocker(&newcomer, |it| matches!(it, ResumeBlocker::Unrestorable(why) if why.contains("completed a backup")))
        .await;
    newcomer.terminate().await;

    // The upgrade is rolled back, and the cluster hibernates.
    first.register.edit(|register| register.released = false);
    let primary = first.start("c-0", "uid-0");
    reconfigure(&primary, |config| config.resume.as_mut().unwrap().presence = Presence::CleanShutdown);
    wait_standing(&primary, Standing::CleanShutdown).await;
    assert_eq!(site.folder.read_current().await.unwrap().unwrap().system_id, system_id);
    primary.terminate().await;
    let third = site.cluster("third");
    let newcomer = third.start("c-0", "uid-0");
    wait_blocker(&newcomer, |blocker| *blocker == ResumeBlocker::Doubt(Doubt::CleanShutdown)).await;
    newcomer.terminate().await;

    // It wakes with an earlier manifest, which lacks the field.
    first.register.edit(|register| register.released = false);
    let primary = first.start("c-0", "uid-0");
    reconfigure(&primary, |config| (config.resume, config.uid) = (None, String::new()));
    site.wait_record(|record| record.is_none()).await;
    primary.terminate().await;
}
