//! `spec.backup.restoreOnCreate` in the status, and the wait before a hibernation.

use kube::ResourceExt;
use pgherd_core::{
    agent_api::{InstanceStatus, Presence, RestorableWindow, Standing},
    backup::resume::{Doubt, ResumeBlocker},
};
use pgherd_crds::{PostgresCluster, names::keys};

use super::*;
use crate::postgres_cluster::{
    effective::keep_instances,
    test_support::{images, restoring_itself},
    validate::{References, validate_cluster},
};

fn serving() -> StatusSetup {
    let mut setup = StatusSetup::new(&restoring_itself(3, ""), settled(at(1), "1", 1));
    setup.observed.template.replicas = 3;
    agent(&mut setup, 0).archive.window = Some(RestorableWindow::default());
    report(&mut setup, Standing::Serving);
    setup.next();
    setup
}

fn agent(setup: &mut StatusSetup, ordinal: usize) -> &mut InstanceStatus {
    setup.observed.pods[ordinal].answer.as_mut().unwrap()
}

fn report(setup: &mut StatusSetup, standing: Standing) {
    agent(setup, 0).resume.as_mut().unwrap().standing = Some(standing);
}

fn validate(object: &PostgresCluster) -> ValidatedCluster {
    validate_cluster(object, &References::default(), &images()).unwrap()
}

/// A reconcile with so many instances in the spec. Returns how many keep running, and the reason of the condition.
fn ask_for(setup: &mut StatusSetup, instances: u32) -> (u32, &'static str) {
    let object =
        PostgresCluster { status: Some(setup.cluster.status.clone()), ..cluster(&restoring_itself(instances, "")) };
    setup.cluster = keep_instances(&validate(&object), &setup.observed).into_owned();
    let reason = setup.next().condition("RestoredOnCreate").map(|known| Reason::parse(&known.reason).unwrap());
    (setup.cluster.instances, reason.map_or("", Reason::as_str))
}

#[test]
fn the_condition_is_true_only_with_the_record_and_a_backup() {
    let mut setup = serving();
    for (standing, expected) in [
        (Standing::OtherDatabase("5".into()), ("False", "NotRestoredOnCreate")),
        (Standing::Displaced, ("False", "ArchiveRefused")),
        (Standing::Unknown("denied".into()), ("False", "RecordNotWritten")),
        (Standing::Serving, ("True", "RestoredOnCreate")),
    ] {
        report(&mut setup, standing);
        let status = setup.next();
        assert_eq!(value(&status, "RestoredOnCreate"), expected);
        assert_eq!(status.attention.unwrap_or_default().contains(expected.1), expected.0 == "False");
    }
    (agent(&mut setup, 0).archive.window, setup.cluster.status.backup) = (None, None);
    assert_eq!(value(&setup.next(), "RestoredOnCreate"), ("False", "NoBackup"));
}

#[test]
fn the_record_is_withheld_until_every_agent_can_answer_a_liveness_probe() {
    let mut setup = serving();
    let current = setup.observed.pods[2].clone();
    agent(&mut setup, 2).agent_version = None;
    setup.cluster.status.conditions.retain(|it| it.type_ != "RestoredOnCreate");
    assert_eq!(ask_for(&mut setup, 3), (3, "AgentsOutdated"));
    setup.observed.pods[2].answer = None;
    assert_eq!(ask_for(&mut setup, 3), (3, "AgentsOutdated"));
    assert_eq!(setup.cluster.resume.as_ref().unwrap().presence, Presence::Withheld);
    setup.observed.pods[2] = current;
    assert_eq!(ask_for(&mut setup, 3), (3, "RestoredOnCreate"));
}

#[test]
fn an_outdated_agent_takes_away_no_record_that_exists() {
    let mut setup = serving();
    assert_eq!(ask_for(&mut setup, 3), (3, "RestoredOnCreate"));
    agent(&mut setup, 2).agent_version = Some("0.10.0".to_owned());
    assert_eq!([ask_for(&mut setup, 3), ask_for(&mut setup, 3)], [(3, "RestoredOnCreate"); 2]);
    assert_eq!(setup.cluster.resume.as_ref().unwrap().presence, Presence::Serving);
}

#[test]
fn each_hibernation_waits_for_its_note_but_no_longer_than_a_minute() {
    let mut setup = serving();
    assert_eq!(ask_for(&mut setup, 0), (3, "NotingRest"));
    assert_eq!(value(&setup.cluster.status, "Ready"), ("False", "Hibernating"));
    report(&mut setup, Standing::CleanShutdown);
    assert_eq!(ask_for(&mut setup, 0), (3, "RestNoted"));
    assert_eq!(ask_for(&mut setup, 0), (0, "RestNoted"));

    assert_eq!(ask_for(&mut setup, 3), (3, ""));
    report(&mut setup, Standing::Unknown("unreachable".into()));
    let waited = (0..100).take_while(|_| ask_for(&mut setup, 0) == (3, "NotingRest")).count();
    assert_eq!((waited, ask_for(&mut setup, 0)), (60, (0, "RestNotNoted")));
}

#[test]
fn a_doubt_names_the_annotation_that_answers_it_for_this_object_only() {
    let mut setup = serving();
    agent(&mut setup, 0).member = None;
    agent(&mut setup, 0).resume.as_mut().unwrap().blocker = Some(ResumeBlocker::Doubt(Doubt::CleanShutdown));
    let status = setup.next();
    assert_eq!(value(&status, "Stalled"), ("True", "RestoreInDoubt"));
    let (_, advised) = condition(&status, "Stalled").message.rsplit_once('=').unwrap();
    for (answer, expected) in [(advised, true), ("true", false), ("", false)] {
        let mut object = cluster(&restoring_itself(3, ""));
        object.annotations_mut().insert(keys::RESTORE_ANYWAY.to_owned(), answer.to_owned());
        assert_eq!(validate(&object).resume.unwrap().restores_anyway, expected);
    }
}

#[test]
fn a_cluster_that_restores_itself_explains_its_wait_and_does_not_deny_its_backups() {
    let mut setup = StatusSetup::new(&restoring_itself(3, ""), settled(at(1), "1", 1));
    setup.register().system_id = None;
    let message = "the backup b1 is restored; waiting 90 more seconds".to_owned();
    *agent(&mut setup, 0) = InstanceStatus { phase: Phase::Restoring, message, ..empty_agent(0) };
    let status = setup.next();
    assert_eq!(value(&status, "BackupHealthy"), ("Unknown", "Bootstrapping"));
    let ready = &condition(&status, "Ready").message;
    assert!(ready.contains("the backup b1 is restored; waiting 90 more seconds"), "{ready}");

    // The new primary has not looked at the object store yet.
    setup.observed = settled(at(setup.observed.read_at_ms), "1", 1);
    assert_eq!(value(&setup.next(), "BackupHealthy"), ("Unknown", "Bootstrapping"));
}
