//! A cluster without `restoreOnCreate` starts empty only if the store has no backup under its name.

use pgherd_core::agent_api::{EmptyStartRefusal, FoundBackups, InstanceStatus, Phase};

use super::site::{Site, reconfigure};
use crate::{
    origins::write_and_archive,
    restores::back_up,
    support::{
        Cluster, Instance,
        takeover::{bring_up, wait_for, wait_write},
    },
};

fn guarded(site: &Site) -> Cluster {
    let mut cluster = site.cluster("");
    (cluster.config.resume, cluster.config.guards_empty_start) = (None, true);
    cluster
}

fn refusal(status: &InstanceStatus) -> Option<&EmptyStartRefusal> {
    status.resume.as_ref()?.refusal.as_ref()
}

async fn wait_refusal(instance: &Instance) -> InstanceStatus {
    wait_for(instance, "refusing", |status| {
        assert_eq!(status.member, None, "it has started empty");
        refusal(status).is_some_and(|refusal| status.message.contains(&refusal.to_string()))
    })
    .await
}

async fn wait_database(instance: &Instance) {
    assert_eq!(refusal(&wait_for(instance, "initialised", |status| status.member.is_some()).await), None);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_backup_under_its_name_keeps_a_new_cluster_from_starting_empty() {
    let site = Site::new().await;
    let clusters = [(); 4].map(|()| guarded(&site));
    let without_backup = bring_up(&clusters[0], 1).await.remove(0);
    wait_write(&without_backup, "CREATE TABLE public.rows (n int)").await;
    write_and_archive(&without_backup).await;

    // WAL alone restores nothing.
    let with_backup = bring_up(&clusters[1], 1).await.remove(0);
    back_up(&with_backup).await;
    let system_id = wait_for(&with_backup, "known", |status| status.system_id.is_some()).await.system_id.unwrap();
    let newcomer = clusters[2].start("c-0", "uid-0");
    let status = wait_refusal(&newcomer).await;
    let Some(EmptyStartRefusal::BackupsFound(found)) = refusal(&status) else { panic!("{}", status.message) };
    assert_eq!((&found.system_id, found.last_backup.is_some(), found.other_version), (&system_id, true, None));
    reconfigure(&newcomer, |config| config.guards_empty_start = false);
    wait_database(&newcomer).await;

    // Neither a newer database without a backup nor a damaged record hides the backup.
    let (store, location) = (&site.folder.store, site.folder.locate(&system_id));
    let id = site.folder.find_backups().await.unwrap().unwrap().1.backups.remove(0).id;
    store.put(&format!("{}backup.json", location.backup_prefix(&id)), "{".into()).await.unwrap();
    store.put(&format!("{}/owner.json", site.folder.locate(&"9".repeat(19)).root()), "{}".into()).await.unwrap();
    let last = clusters[3].start("c-0", "uid-0");
    let expected = EmptyStartRefusal::BackupsFound(FoundBackups { system_id, last_backup: None, other_version: None });
    assert_eq!(refusal(&wait_refusal(&last).await), Some(&expected));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_store_that_fails_is_named_and_is_not_taken_for_an_empty_one() {
    let site = Site::new().await;
    let mut cluster = guarded(&site);
    cluster.config.store.as_mut().unwrap().bucket = "mistyped".to_owned();
    let newcomer = cluster.start("c-0", "uid-0");
    let status = wait_refusal(&newcomer).await;
    assert!(matches!(refusal(&status), Some(EmptyStartRefusal::StoreFails(_))));
    assert!(status.message.contains(&site.minio.config.endpoint), "{}", status.message);
    assert_eq!(status.phase, Phase::Waiting);
    reconfigure(&newcomer, |config| config.store = Some(site.minio.config.clone()));
    wait_database(&newcomer).await;
}
