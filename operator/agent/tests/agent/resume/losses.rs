//! The former cluster is lost.

use std::fs;

use jiff::Timestamp;
use pgherd_agent::archive::store_access::own_location;
use pgherd_backup::{catalog::list_readable, wal::OWNER_NAME};
use pgherd_core::{
    agent_api::{DataSource, InstanceStatus, Phase, RecoveryTarget, ReplicaSourcePolicy, ScriptPlan, ScriptRepeat},
    backup::{
        record::{EncryptionConfig, StoreConfig},
        resume::{Doubt, ResumeBlocker},
    },
};
use pgherd_test_kit::broken_wal::Damage;

use super::site::{Site, archive_row, first_day, reconfigure, serve, wait_blocker};
use crate::{
    restores::back_up,
    support::{
        Cluster,
        restoring::{has_ended, operate, request},
        rough::{SAVEPOINTS, begin_batch},
        takeover::{streams, wait_for, wait_write},
    },
    wal_breaks::archive_broken_row,
};

/// The test has no identity for it.
const RECIPIENT: &str = "age1zvkyg2lqzraa2lnjvqej32nkuu0ues2s82hzrye869xeexvn73equnujwj";

/// The last write of a takeover before its agent ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LastWrite {
    Successor,
    Record,
    History,
}

/// Lets an agent of this PostgresCluster take over the archive, and leaves the store as it is after `last`.
async fn interrupt(site: &Site, uid: &str, last: LastWrite) {
    let (store, record) = (&site.folder.store, site.folder.read_current().await.unwrap().unwrap());
    let key = format!("{}/{OWNER_NAME}", site.folder.locate(&record.system_id).root());
    let (owner, cluster) = (store.get(&key).await.unwrap().unwrap(), site.cluster(uid));
    let newcomer = cluster.start("c-0", "uid-0");
    site.wait_record(|record| record.unwrap().uid == uid).await;
    if last == LastWrite::History {
        wait_for(&newcomer, "complete", |status| status.member.is_some()).await;
    }
    newcomer.lose_power().await;
    // The first three writes follow each other too closely to end the agent between them.
    if last == LastWrite::Successor {
        store.put(&key, owner).await.unwrap();
        site.folder.replace_current(&record).await.unwrap();
    }
}

/// Adds a script that empties the table in each copy.
fn with_mask(mut cluster: Cluster) -> Cluster {
    let (name, database) = ("mask".to_owned(), "app".to_owned());
    cluster.config.copy_scripts =
        vec![ScriptPlan { name, database, role: None, repeat: ScriptRepeat::InEachCopy, is_secret: false }];
    let folder = cluster.layout("c-0").copy_scripts;
    fs::create_dir_all(&folder).unwrap();
    fs::write(folder.join("mask"), "TRUNCATE public.rows").unwrap();
    cluster
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn every_archived_row_returns_after_three_losses_with_interrupted_takeovers() {
    let site = Site::new().await;
    let mut cluster = site.cluster("first");
    let mut primary = first_day(&cluster).await;
    for (rows, last) in (2..).zip([LastWrite::Successor, LastWrite::Record, LastWrite::History]) {
        let _unfinished = begin_batch(&primary, &[], SAVEPOINTS).await;
        archive_row(&primary).await;
        primary.lose_power().await;
        let uid = format!("{last:?}");
        interrupt(&site, &uid, last).await;
        cluster = with_mask(site.cluster(&uid));
        primary = serve(&cluster).await;
        assert_eq!(primary.count_rows().await, rows, "{last:?}");
    }
    archive_row(&primary).await;

    // The only backup is that of the first day.
    cluster.config.replica_source = ReplicaSourcePolicy::Backup;
    let replica = cluster.start("c-1", "uid-1");
    let timeline = |status: &InstanceStatus| status.history.as_ref().map(|history| history.timeline);
    let status =
        wait_for(&replica, "streaming", |it| streams(it) && timeline(it) == timeline(&primary.agent.board.status()))
            .await;
    assert_eq!(status.source.unwrap().source, DataSource::Backup);
    replica.terminate().await;
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_in_place_to_before_a_takeover_keeps_archiving_and_survives_the_next_loss() {
    let site = Site::new().await;
    let [first, second, third] = ["first", "second", "third"].map(|uid| site.cluster(uid));
    let primary = first_day(&first).await;
    let back = request("back", RecoveryTarget::Time(Timestamp::now().to_string()));
    wait_write(
        &primary,
        "CREATE SUBSCRIPTION feed CONNECTION 'host=/nonexistent' PUBLICATION p WITH (connect = false)",
    )
    .await;
    wait_write(&primary, "ALTER SUBSCRIPTION feed ENABLE; INSERT INTO public.rows VALUES (1)").await;
    archive_row(&primary).await;
    primary.lose_power().await;

    let primary = serve(&second).await;
    assert_eq!(primary.count_rows().await, 3);
    let differences = primary.agent.board.status().source.unwrap().differences.join("; ");
    assert!(differences.contains("the subscription app.feed"), "{differences}");
    operate(&second, &[&primary], None, |register| register.timeline.is_some()).await.unwrap();
    operate(&second, &[&primary], Some(&back), |register| has_ended(register, "back")).await.unwrap();
    archive_row(&primary).await;
    site.wait_record(|record| record.unwrap().used_restores.contains("back")).await;
    primary.lose_power().await;

    let primary = serve(&third).await;
    assert_eq!(primary.count_rows().await, 2);
    assert!(primary.agent.board.status().used_restores.unwrap().contains("back"));
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_store_that_fails_and_a_missing_identity_never_give_an_empty_database() {
    let mut site = Site::new().await;
    let recipients = vec![RECIPIENT.to_owned()];
    site.minio.config.encryption = Some(EncryptionConfig { recipients, identity_file: None });
    first_day(&site.cluster("first")).await.lose_power().await;
    let (good, wrong_keys) = (site.minio.config.clone(), tempfile::tempdir().unwrap());
    for name in ["accessKeyId", "secretAccessKey"] {
        fs::write(wrong_keys.path().join(name), "wrong-key").unwrap();
    }
    let cluster = site.cluster("second");
    let newcomer = cluster.start("c-0", "uid-0");
    let status = wait_for(&newcomer, "failed", |status| status.phase == Phase::Failed).await;
    assert!(status.member.is_none() && status.message.contains("identity"), "{status:?}");
    newcomer.terminate().await;
    assert_eq!(site.folder.read_current().await.unwrap().unwrap().uid, "first", "a failed restore displaces nobody");

    let expect_stall = async |mut cluster: Cluster, store: StoreConfig| {
        cluster.config.store = Some(store);
        let newcomer = cluster.start("c-0", "uid-0");
        wait_blocker(&newcomer, |blocker| matches!(blocker, ResumeBlocker::StoreFails(_))).await;
        newcomer.terminate().await;
    };
    for store in [
        StoreConfig { credentials_dir: wrong_keys.path().display().to_string(), ..good.clone() },
        StoreConfig { credentials_dir: "/nonexistent".to_owned(), ..good.clone() },
        StoreConfig { bucket: "missing".to_owned(), ..good.clone() },
    ] {
        expect_stall(site.cluster("second"), store).await;
    }
    site.minio.stop();
    expect_stall(site.cluster("second"), good).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_gap_in_the_archive_waits_for_the_user_and_then_ends_the_restore() {
    let site = Site::new().await;
    let [first, second] = ["first", "second"].map(|uid| site.cluster(uid));
    let primary = first_day(&first).await;
    archive_row(&primary).await;
    let (lost, location) =
        (primary.agent.board.status().archive.last_archived.unwrap(), own_location(&primary.agent).unwrap());
    archive_row(&primary).await;
    primary.lose_power().await;
    site.folder.store.delete(&location.wal_key(&lost)).await.unwrap();

    let newcomer = second.start("c-0", "uid-0");
    wait_blocker(&newcomer, |blocker| *blocker == ResumeBlocker::Doubt(Doubt::Gap(lost.clone()))).await;
    reconfigure(&newcomer, |config| config.resume.as_mut().unwrap().restores_anyway = true);
    let status = wait_for(&newcomer, "serving", |status| status.phase == Phase::Primary).await;
    assert!(status.source.unwrap().differences.concat().contains(&lost));
    assert_eq!(newcomer.count_rows().await, 1);
    archive_row(&newcomer).await;
    newcomer.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_older_backup_stands_in_for_a_damaged_one() {
    let site = Site::new().await;
    let [first, second] = ["first", "second"].map(|uid| site.cluster(uid));
    let primary = first_day(&first).await;
    back_up(&primary).await;
    archive_row(&primary).await;
    let (store, location) = (&site.folder.store, own_location(&primary.agent).unwrap());
    primary.lose_power().await;
    let backups = list_readable(store, &location).await.unwrap().backups;
    let (older, newer) = (&backups[0].id, &backups[1].id);
    let key = format!("{}base.tar.zst.0000", location.backup_prefix(newer));
    let mut bytes = store.get(&key).await.unwrap().unwrap().to_vec();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    store.put(&key, bytes.into()).await.unwrap();

    let primary = serve(&second).await;
    let source = primary.agent.board.status().source.unwrap();
    assert!(source.from == *older && source.differences.concat().contains(newer), "{source:?}");
    assert_eq!(primary.count_rows().await, 2);
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_wait_for_the_former_cluster_names_the_backup_and_the_time_that_is_left() {
    let site = Site::new().await;
    let [first, mut second] = ["first", "second"].map(|uid| site.cluster(uid));
    let primary = first_day(&first).await;
    let backups = list_readable(&site.folder.store, &own_location(&primary.agent).unwrap()).await.unwrap().backups;
    primary.lose_power().await;

    // The restore ends before the first poll, so all five intervals are left.
    second.config.resume.as_mut().unwrap().interval_ms = 600_000;
    let newcomer = second.start("c-0", "uid-0");
    let wait = wait_for(&newcomer, "waiting", |status| status.message.contains("former cluster")).await.message;
    assert!(wait.contains(&backups[0].id) && wait.contains("3000 more seconds"), "{wait}");
    newcomer.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_break_in_the_wal_waits_for_the_user_and_then_ends_the_restore() {
    let site = Site::new().await;
    let [first, second] = ["first", "second"].map(|uid| site.cluster(uid));
    let primary = first_day(&first).await;
    let broken = archive_broken_row(&primary, Damage::Record).await;
    archive_row(&primary).await;
    primary.lose_power().await;

    let newcomer = second.start("c-0", "uid-0");
    wait_blocker(&newcomer, |it| matches!(it, ResumeBlocker::Doubt(doubt) if doubt.to_string().contains(&broken)))
        .await;
    reconfigure(&newcomer, |config| config.resume.as_mut().unwrap().restores_anyway = true);
    let status = wait_for(&newcomer, "serving", |status| status.phase == Phase::Primary).await;
    assert!(status.source.unwrap().differences.concat().contains(&broken));
    assert_eq!(newcomer.count_rows().await, 1);
    archive_row(&newcomer).await;
    newcomer.terminate().await;
}
