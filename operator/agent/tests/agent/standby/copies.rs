//! A copy at another site, whose recovery ends by itself.

use std::time::Duration;

use pgherd_agent::postgres::sql::Session;
use pgherd_core::cluster::register::{Register, VoterSet};
use tokio::time::{sleep, timeout};

use super::site::{Site, insert};
use crate::{
    origins::write_and_archive,
    support::{
        Instance,
        takeover::{TIMEOUT, bring_up, first_register, wait_for},
        watched::connect_as_app,
    },
};

async fn recover_copy() -> (Site, Instance) {
    let (_south, mut source) = Site::source(1).await;
    let primary = source.pop().unwrap();
    insert(&primary, 1).await;
    let mut site = Site::standby_of(&primary, 1).await;
    site.cluster.register.edit(|register| *register = Register { quorum: VoterSet::default(), ..first_register() });
    let config = &mut site.cluster.config;
    (config.standby, config.uid) = (None, "first".to_owned());
    let copy = bring_up(&site.cluster, 1).await.pop().unwrap();
    primary.terminate().await;
    (site, copy)
}

#[tokio::test(flavor = "multi_thread")]
async fn the_report_of_a_recovery_outlives_the_agent_but_not_the_cluster() {
    let (mut site, copy) = recover_copy().await;
    let report = copy.agent.board.status().source.unwrap();
    copy.terminate().await;
    for (uid, expected) in [("first", Some(report)), ("second", None)] {
        site.cluster.config.uid = uid.to_owned();
        let again = site.start(0);
        let status = wait_for(&again, "its data", |status| status.member.is_some()).await;
        again.terminate().await;
        assert_eq!(status.source, expected, "{uid}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_admits_no_clients_until_its_masking_is_proven() {
    let (mut site, copy) = recover_copy().await;
    for awaits_masking in [true, false] {
        site.cluster.config.awaits_masking = awaits_masking;
        site.deliver(&[&copy]);
        let is_in_force = async || match connect_as_app(&copy).await {
            Ok(_) => !awaits_masking,
            Err(refusal) => awaits_masking && refusal.contains("pg_hba.conf rejects"),
        };
        let reloaded = async {
            while !is_in_force().await {
                sleep(Duration::from_millis(200)).await;
            }
        };
        timeout(TIMEOUT, reloaded).await.unwrap();
        wait_for(&copy, "its report", |status| status.awaits_masking == awaits_masking).await;
        // The operator needs the records for its proof.
        pgherd_agent::features::scripts::list_records(&copy.agent).await.unwrap();
    }
    copy.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_archives_nothing_until_its_masking_is_proven() {
    let (mut site, copy) = recover_copy().await;
    write_and_archive(&copy).await;
    site.cluster.config.awaits_masking = true;
    site.deliver(&[&copy]);
    let session = Session::connect_own(&copy.agent.layout, "postgres", TIMEOUT).await.unwrap();
    session.query("SELECT pg_create_restore_point('unmasked')::text", &[]).await.unwrap();
    let segment: String = session.query("SELECT pg_walfile_name(pg_switch_wal() - 1)", &[]).await.unwrap()[0].get(0);
    let outcome = "SELECT last_archived_wal IS NOT DISTINCT FROM $1 FROM pg_stat_archiver \
        WHERE $1 IN (last_archived_wal, last_failed_wal)";
    let tried = async {
        loop {
            if let Some(row) = session.query(outcome, &[&segment]).await.unwrap().first() {
                return row.get::<_, bool>(0);
            }
            sleep(Duration::from_millis(200)).await;
        }
    };
    assert!(!timeout(TIMEOUT, tried).await.unwrap(), "{segment} was archived");
    site.cluster.config.awaits_masking = false;
    site.deliver(&[&copy]);
    write_and_archive(&copy).await;
    copy.terminate().await;
}
