//! What is said of backups, of the archive and of a recovery is about this cluster's own place and history.

mod kept_volumes;

use std::sync::Arc;

use pgherd_core::{
    agent_api::{ArchiveScan, BackupVerdict, DataSource, EarlierDatabase, RestorableWindow},
    postgres::lsn::Lsn,
};
use pgherd_crds::{Backup, v1alpha1::backup::BackupPhase};

use super::*;
use crate::postgres_cluster::{events::decide_events, observe::testing::SYSTEM};

fn backup(name: &str, minute: u32, place: &str, timeline: u32) -> Arc<Backup> {
    let json = serde_json::json!({
        "apiVersion": "pgherd.dev/v1alpha1", "kind": "Backup",
        "metadata": {"name": name, "creationTimestamp": format!("2026-11-22T02:{minute:02}:00Z")},
        "spec": {"clusterRef": {"name": "shop"}},
        "status": {
            "id": name, "phase": BackupPhase::Completed, "restorable": true, "completedAt": format!("2026-11-22T02:{minute:02}:30Z"),
            "destination": format!("s3://backups/{place}/shop/{SYSTEM}/base/{name}/"), "timeline": timeline, "stopLsn": Lsn(0x100).to_string(),
        }
    });
    Arc::new(serde_json::from_value(json).unwrap())
}

/// FULL archives to `web` in the bucket `backups`.
fn setup() -> StatusSetup {
    StatusSetup::new(FULL, settled(at(1), "1", 2))
}

fn edit_archive(setup: &mut StatusSetup, edit: impl FnOnce(&mut ArchiveStatus)) {
    let Some(status) = &mut setup.observed.pods[0].answer else { panic!("it answers") };
    edit(&mut status.archive);
}

/// The primary has looked at a place and found this of the backup `own`.
fn look(setup: &mut StatusSetup, place: &str, newest: Option<BackupVerdict>) {
    let window = RestorableWindow { earliest_backup: "own".to_owned(), backups: 1, ..RestorableWindow::default() };
    edit_archive(setup, |archive| {
        archive.window = (newest == Some(BackupVerdict::Recovers)).then_some(window);
        archive.look = Some(ArchiveScan {
            place: format!("s3://backups/{place}/shop/{SYSTEM}/"),
            newest,
            ..ArchiveScan::default()
        });
    });
}

#[test]
fn what_the_store_has_lost_is_in_attention_whatever_the_backup_object_says() {
    let mut setup = setup();
    setup.observed.backups = vec![backup("own", 4, "web", 1)];
    let gap = BackupVerdict::WalMissing { files: vec!["000000010000000000000007".to_owned()], count: 1, broken: None };
    for (place, newest, attention, backups) in [
        ("web", Some(BackupVerdict::WalPending), Some("NoBackup"), None),
        ("web", Some(BackupVerdict::Recovers), None, Some(1)),
        ("web-before", Some(BackupVerdict::Recovers), Some("NoBackup"), None),
        ("web", Some(gap), Some("WalMissing"), Some(0)),
        ("web", Some(BackupVerdict::Recovers), None, Some(1)),
        ("web", None, Some("BackupGone"), Some(0)),
    ] {
        look(&mut setup, place, newest);
        let status = setup.next();
        assert_eq!(
            (status.attention.as_deref(), status.backup.as_ref().and_then(|it| it.backups)),
            (attention, backups)
        );
        assert_eq!(setup.next(), status);
    }
    edit_archive(&mut setup, |archive| archive.look = None);
    assert_eq!(value(&setup.next(), "BackupHealthy"), ("False", "BackupGone"), "the next primary has yet to look");
}

#[test]
fn an_earlier_database_is_named_also_after_the_first_backup_of_the_new_one() {
    let mut setup = setup();
    for (newest, healthy) in [(None, "False"), (Some(BackupVerdict::Recovers), "True")] {
        look(&mut setup, "web", newest);
        let earlier = EarlierDatabase { system_id: "42".to_owned(), last_backup: "2026-11-21T02:00:00Z".to_owned() };
        edit_archive(&mut setup, |archive| archive.look.as_mut().unwrap().earlier = Some(earlier));
        let status = setup.next();
        assert_eq!(
            (value(&status, "BackupHealthy").0, status.attention.as_deref()),
            (healthy, Some("EarlierDatabase"))
        );
        assert!(condition(&status, "BackupHealthy").message.contains("systemId \"42\""));
    }
}

#[test]
fn a_backup_of_another_place_or_history_makes_no_cluster_healthy() {
    let mut setup = setup();
    let healthy = |setup: &StatusSetup| {
        let status = setup.status();
        let (value, reason) = value(&status, "BackupHealthy");
        (value.to_owned(), reason.to_owned(), status.last_backup.map(|last| last.name))
    };
    let said =
        |value: &str, reason: &str, last: Option<&str>| (value.to_owned(), reason.to_owned(), last.map(str::to_owned));
    assert_eq!(healthy(&setup), said("False", "NoBackup", None));
    setup.observed.backups = vec![backup("elsewhere", 5, "web-before", 1), backup("left", 6, "web", 2)];
    assert_eq!(healthy(&setup), said("False", "NoBackup", None));
    assert!(condition(&setup.status(), "BackupHealthy").message.contains("2 Backup(s) are in another store"));
    setup.observed.backups.push(backup("own", 4, "web", 1));
    look(&mut setup, "web", Some(BackupVerdict::Recovers));
    assert_eq!(healthy(&setup), said("True", "Restorable", Some("own")));
    // What is published stays where its Backup is gone, and not where that is of another place.
    setup.next();
    setup.observed.backups.clear();
    assert_eq!(healthy(&setup).2.as_deref(), Some("own"));
    setup.observed.backups = vec![backup("own", 4, "web-before", 1)];
    assert_eq!(healthy(&setup).2, None);
}

#[test]
fn a_backup_that_only_a_person_can_restore_says_why_from_its_end_on() {
    let mut setup = setup();
    let mut tablespaces = (*backup("own", 4, "web", 1)).clone();
    let status = tablespaces.status.as_mut().unwrap();
    (status.restorable, status.by_hand_reason) = (Some(false), Some("tablespaces: 16388 (/space)".to_owned()));
    setup.observed.backups = vec![Arc::new(tablespaces)];
    let message = &condition(&setup.status(), "BackupHealthy").message.clone();
    assert!(message.ends_with("restorable by hand only: tablespaces: 16388 (/space)"), "{message}");
}

#[test]
fn wal_that_is_refused_for_good_shows_everywhere_and_a_hiccup_does_not() {
    let mut setup = setup();
    setup.observed.backups = vec![backup("own", 4, "web", 1)];
    look(&mut setup, "web", Some(BackupVerdict::Recovers));
    edit_archive(&mut setup, |archive| archive.last_error = Some("busy".to_owned()));
    let status = setup.next();
    assert_eq!((value(&status, "Archiving").1, value(&status, "Ready").1), ("ArchiveFailing", "Ready"));
    assert_eq!(value(&status, "BackupHealthy").0, "True");
    setup.observed.read_at_ms += 600_000;
    assert_eq!(value(&setup.status(), "BackupHealthy"), ("False", "NotArchiving"));

    setup.observed.read_at_ms -= 600_000;
    edit_archive(&mut setup, |archive| archive.refused = true);
    let status = setup.next();
    assert_eq!(value(&status, "Archiving"), ("False", "ArchiveRefused"));
    assert_eq!(value(&status, "BackupHealthy"), ("False", "NotArchiving"));
    // The instances serve; `kubectl get` shows the reason.
    assert_eq!(value(&status, "Ready"), ("True", "ArchiveRefused"));
    assert_eq!(setup.next(), status);
}

#[test]
fn a_recovery_over_volumes_that_held_a_database_is_said_not_to_have_been_carried_out() {
    let mut setup = setup();
    assert_eq!(value(&setup.status(), "Ready"), ("True", "Ready"), "its volumes are its own");
    setup.cluster.kept_claims = vec!["data-shop-0".to_owned(), "data-shop-1".to_owned()];
    let before = PostgresClusterStatus::default();
    let status = setup.next();
    assert_eq!(value(&status, "RecoverySkipped"), ("True", "VolumesKept"));
    assert!(condition(&status, "RecoverySkipped").message.contains("data-shop-0, data-shop-1"));
    assert_eq!(value(&status, "Ready"), ("True", "RecoverySkipped"));
    let events: Vec<&str> = decide_events(&before, &status).into_iter().map(|event| event.reason).collect();
    assert!(events.contains(&"RecoverySkipped") && events.contains(&"VolumesKept"), "{events:?}");
    assert!(!events.contains(&"Bootstrapped"), "{events:?}");
    // One claim after the other may be made anew.
    setup.cluster.kept_claims.clear();
    assert_eq!(setup.next(), status);
    // Nothing is asked for any more.
    setup.cluster.bootstrap = pgherd_core::agent_api::Bootstrap::Initdb;
    assert_eq!(value(&setup.next(), "Ready"), ("True", "Ready"));
}

#[test]
fn a_recovery_that_was_carried_out_is_no_reason_to_speak_of_volumes() {
    let mut setup = setup();
    setup.cluster.kept_claims = vec!["data-shop-0".to_owned()];
    if let Some(status) = &mut setup.observed.pods[0].answer {
        let source = SourceReport { source: DataSource::Recovery, from: "b1".into(), ..SourceReport::default() };
        status.source = Some(source);
    }
    let status = setup.next();
    assert_eq!(value(&status, "Ready"), ("True", "Ready"));
    let events = decide_events(&PostgresClusterStatus::default(), &status);
    assert!(events.iter().any(|event| event.reason == "Bootstrapped"));
    if let Some(status) = &mut setup.observed.pods[0].answer {
        status.source = None;
    }
    assert_eq!(value(&setup.next(), "Ready"), ("True", "Ready"), "the agent was restarted");
}

#[test]
fn the_report_of_an_earlier_database_says_when_it_ends_and_can_be_dismissed() {
    let mut setup = setup();
    look(&mut setup, "web", Some(BackupVerdict::Recovers));
    let earlier = EarlierDatabase { system_id: "42".to_owned(), last_backup: "2026-11-21T02:00:00Z".to_owned() };
    edit_archive(&mut setup, |archive| archive.look.as_mut().unwrap().earlier = Some(earlier));
    let annotate = |earlier_database: Option<&str>| {
        let status = build_status(StatusInput { earlier_database, ..setup.input(&setup.observed) });
        (condition(&status, "BackupHealthy").message.clone(), status.attention)
    };
    let (message, _) = annotate(None);
    assert!(message.contains("do nothing: this report ends at about 2023-11-12T00:48:18Z."), "{message}");
    assert!(message.ends_with("\nkubectl annotate pgc shop -n web --overwrite pgherd.dev/earlier-database=dismiss"));
    assert!(annotate(Some("yes")).0.contains("its only value is dismiss."));
    assert_eq!(annotate(Some("dismiss")).1, None);
}
