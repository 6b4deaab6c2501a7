//! "All is well" needs results: backups that are made and stay, WAL that is archived, and a primary that can write.

use std::sync::Arc;

use pgherd_core::agent_api::{ArchiveScan, BackupVerdict, Incident, InstanceStatus, RestorableWindow, Wraparound};
use serde_json::{Value, from_value, json};

use super::*;
use crate::postgres_cluster::{observe::testing::SYSTEM, status::sample::build_sample};

/// Minute 0 is at 22:13, so an hourly schedule is due in the minutes 47, 107 and so on.
fn time(minute: u64) -> String {
    at(minute * 60_000).wall.to_string()
}

fn place() -> String {
    format!("s3://backups/web/shop/{SYSTEM}/")
}

fn says(type_: &str, status: &str, reason: &str, minute: u64) -> Value {
    json!([{"type": type_, "status": status, "reason": reason, "message": "the cause", "lastTransitionTime": time(minute)}])
}

fn completed(minute: u64) -> Value {
    let destination = format!("{}base/{minute}/", place());
    json!({"phase": "Completed", "restorable": true, "id": minute.to_string(), "completedAt": time(minute), "destination": destination})
}

fn lost(minute: u64) -> Value {
    let mut status = completed(minute);
    (status["restorable"], status["conditions"]) = (false.into(), says("Ready", "False", "BackupGone", minute));
    status
}

/// A cluster that has served since minute 0, and can be restored.
struct Healthy(StatusSetup);

impl Healthy {
    fn new() -> Self {
        let mut cluster = Self(StatusSetup::new(FULL, settled(at(1), "1", 2)));
        cluster.primary().archive = ArchiveStatus {
            last_archived: Some("000000010000000000000003".into()),
            window: Some(RestorableWindow { earliest_backup: "0".into(), backups: 1, ..RestorableWindow::default() }),
            look: Some(ArchiveScan { place: place(), newest: Some(BackupVerdict::Recovers), ..ArchiveScan::default() }),
            ..ArchiveStatus::default()
        };
        assert_eq!(cluster.attention_at(0), "");
        cluster
    }

    fn primary(&mut self) -> &mut InstanceStatus {
        self.0.observed.pods[0].answer.as_mut().unwrap()
    }

    fn set_schedule(&mut self, retention: &Value, status: &Value) {
        let metadata = json!({"name": "hourly", "creationTimestamp": time(0)});
        let spec = json!({"clusterRef": {"name": "shop"}, "schedule": "0 * * * *", "retention": retention});
        self.0.observed.schedules =
            vec![Arc::new(from_value(json!({"metadata": metadata, "spec": spec, "status": status})).unwrap())];
    }

    /// Creates the Backup of this minute, or changes its status.
    fn set_backup(&mut self, schedule: Option<&str>, minute: u64, status: &Value) {
        let (name, labels) = (format!("backup-{minute}"), schedule.map(|name| json!({"pgherd.dev/schedule": name})));
        let metadata = json!({"name": name, "creationTimestamp": time(minute), "labels": labels});
        let backup = json!({"metadata": metadata, "spec": {"clusterRef": {"name": "shop"}}, "status": status});
        self.0.observed.backups.retain(|other| other.metadata.name.as_ref() != Some(&name));
        self.0.observed.backups.push(Arc::new(from_value(backup).unwrap()));
    }

    /// It also checks that the next reconcile would write nothing.
    fn attention_at(&mut self, minute: u64) -> String {
        self.0.observed.read_at_ms = self.0.observed.read_at_ms.max(minute * 60_000);
        let status = self.0.next();
        assert_eq!(self.0.next(), status);
        status.attention.unwrap_or_default()
    }

    fn message(&self, type_: &str) -> &str {
        &condition(&self.0.cluster.status, type_).message
    }
}

#[test]
fn a_backup_whose_pod_is_refused_is_shown_on_the_cluster_with_its_cause() {
    let mut cluster = Healthy::new();
    cluster.set_backup(
        None,
        10,
        &json!({"phase": "Pending", "conditions": says("Stalled", "True", "JobNotStarting", 10)}),
    );
    assert_eq!([10, 11].map(|minute| cluster.attention_at(minute)), ["", "BackupStalled"]);
    assert_eq!(cluster.message("BackupHealthy"), "the Backup backup-10 can't start: the cause");
}

#[test]
fn a_backup_may_take_hours_and_keep_others_waiting_as_long_as_it_makes_progress() {
    let mut cluster = Healthy::new();
    cluster.set_schedule(&Value::Null, &json!({}));
    cluster.set_backup(None, 10, &json!({"phase": "Running", "lastProgressTime": time(300)}));
    cluster.set_backup(Some("hourly"), 47, &json!({"phase": "Pending"}));
    assert_eq!([310, 330].map(|minute| cluster.attention_at(minute)), ["", "BackupStalled"]);
    cluster.set_backup(None, 10, &completed(340));
    assert_eq!([341, 370].map(|minute| cluster.attention_at(minute)), ["", "BackupStalled"]);
}

#[test]
fn a_due_time_without_a_backup_is_shown_until_the_schedule_or_a_user_makes_one() {
    let mut cluster = Healthy::new();
    cluster.set_schedule(&Value::Null, &json!({}));
    assert_eq!([48, 53].map(|minute| cluster.attention_at(minute)), ["", "BackupOverdue"]);
    cluster.set_backup(Some("hourly"), 47, &json!({"phase": "Failed", "error": "no route"}));
    cluster.set_backup(Some("other"), 54, &completed(54));
    assert_eq!(cluster.attention_at(55), "BackupOverdue");
    assert!(
        cluster.message("SchedulesHealthy").ends_with("2023-11-14T23:00:00Z; the Backup backup-47 failed: no route")
    );
    cluster.set_backup(None, 56, &completed(56));
    assert_eq!([57, 115].map(|minute| cluster.attention_at(minute)), ["", "BackupOverdue"]);
    cluster.set_schedule(&Value::Null, &json!({"lastSuccessfulTime": time(108)}));
    assert_eq!(cluster.attention_at(116), "", "the Backup object of that run was deleted");
    cluster.0.cluster.instances = 0;
    cluster.0.observed.read_at_ms *= 10;
    assert_eq!(cluster.0.next().condition("SchedulesHealthy"), None, "it is hibernated");
}

#[test]
fn a_success_in_the_future_hides_no_missing_backup() {
    let mut cluster = Healthy::new();
    cluster.set_schedule(&Value::Null, &json!({"lastSuccessfulTime": time(900_000)}));
    cluster.set_backup(Some("hourly"), 10, &completed(900_000));
    assert_eq!([48, 53].map(|minute| cluster.attention_at(minute)), ["", "BackupOverdue"]);
    let sample = build_sample(cluster.0.input(&cluster.0.observed), &cluster.0.cluster.status);
    assert_eq!(sample.last_backup_at, Some(at(10 * 60_000).wall.as_second()));

    cluster.set_backup(Some("hourly"), 900_000, &completed(900_000));
    cluster.set_backup(None, 56, &completed(56));
    assert_eq!(cluster.attention_at(57), "");
    assert_eq!(cluster.0.cluster.status.last_backup.unwrap().name, "backup-56");
}

#[test]
fn progress_and_conditions_that_are_dated_in_the_future_hide_no_stalled_backup() {
    let mut cluster = Healthy::new();
    for condition in &mut cluster.0.cluster.status.conditions {
        condition.last_transition_time = time(900_000);
    }
    cluster.set_backup(None, 10, &json!({"phase": "Running", "lastProgressTime": time(900_000)}));
    assert_eq!([11, 32].map(|minute| cluster.attention_at(minute)), ["", "BackupStalled"]);
    assert!(cluster.message("BackupHealthy").ends_with("check the clock of its node"));
}

#[test]
fn an_older_backup_that_disappears_is_a_loss_only_if_retention_would_keep_it() {
    for (schedule, retention, is_loss) in [
        (Some("hourly"), Value::Null, true),
        (Some("hourly"), json!({"keepLast": 2}), true),
        (Some("hourly"), json!({"keepLast": 1}), false),
        (Some("hourly"), json!({"keepFor": "3h"}), true),
        (Some("renamed"), json!({"keepLast": 1}), true),
        (None, json!({"keepLast": 1}), true),
    ] {
        let mut cluster = Healthy::new();
        let well = cluster.0.cluster.status.clone();
        cluster.set_schedule(&retention, &json!({}));
        cluster.set_backup(schedule, 47, &lost(47));
        cluster.set_backup(Some("hourly"), 107, &completed(107));
        assert_eq!(cluster.attention_at(110), if is_loss { "BackupGone" } else { "" }, "{schedule:?} {retention}");
        let (setup, status) = (&cluster.0, &cluster.0.cluster.status);
        assert_eq!(events(&well, status).contains(&"BackupGone"), is_loss);
        assert_eq!(build_sample(setup.input(&setup.observed), status).loss_seen_at.is_some(), is_loss);
    }
}

#[test]
fn wal_that_is_discarded_or_stays_behind_is_not_called_archived() {
    let mut cluster = Healthy::new();
    cluster.primary().altered_parameters = vec!["archive_command".into()];
    assert_eq!(cluster.attention_at(1), "AlterSystem,WalDiscarded");
    assert!(cluster.message("Archiving").contains("ALTER SYSTEM RESET archive_command;"));
    assert!(!cluster.message("InstancesCurrent").contains("spec.postgresql.parameters"), "the spec refuses it");
    cluster.primary().altered_parameters.clear();
    cluster.primary().archive.is_stalled = true;
    assert_eq!(cluster.attention_at(2), "ArchiverStalled");
}

#[test]
fn a_primary_without_transaction_ids_takes_no_writes_and_warns_before() {
    let mut cluster = Healthy::new();
    cluster.primary().health.cleanup_blockers = vec!["the slot feed".into()];
    assert_eq!(cluster.attention_at(1), "CleanupBlocked");
    for (is_reached, word, available) in [(false, "WraparoundNear", "True"), (true, "WraparoundReached", "False")] {
        cluster.primary().health.wraparound = Some(Wraparound { database: "app".into(), is_reached });
        assert_eq!(cluster.attention_at(2), word);
        assert_eq!(value(&cluster.0.cluster.status, "PrimaryAvailable").0, available);
        assert!(cluster.message("CleanupProceeds").contains("the slot feed"));
    }
}

#[test]
fn a_kill_by_the_supervisor_is_recorded_and_told_once() {
    let mut cluster = Healthy::new();
    let well = cluster.0.next();
    cluster.primary().health.last_fence = Some(Incident::default());
    let fenced = cluster.0.next();
    assert_eq!(events(&well, &fenced), ["LeaseNotRenewed"]);
    cluster.primary().health.last_fence = None;
    assert_eq!(cluster.0.next(), fenced);
}

#[test]
fn in_mode_preferred_commits_never_wait_for_no_replica_and_that_mode_is_not_advised() {
    let mut setup = StatusSetup::new(&REQUIRED.replace("Required", "Preferred"), settled(at(1), "1", 1));
    setup.observed.pods[0].answer.as_mut().unwrap().standbys.clear();
    let waiting = (0..5).map(|_| setup.next()).last().unwrap();
    // The reconcile has lowered the number after it observed the wait.
    setup.register().quorum.acks = 0;
    assert_eq!(value(&setup.status(), "PrimaryAvailable").0, "True");
    assert_eq!(value(&waiting, "PrimaryAvailable").1, "CommitsWait");
    assert!(!condition(&waiting, "PrimaryAvailable").message.contains("set spec.synchronous.mode"));
}

#[test]
fn a_refusal_a_full_server_and_failed_housekeeping_are_named_while_the_primary_stays_available() {
    let mut cluster = Healthy::new();
    let healthy = cluster.primary().health.clone();
    cluster.primary().health.housekeeping_error = Some("no template".into());
    assert_eq!(cluster.attention_at(1), "HousekeepingFailed");
    cluster.primary().health.are_connections_taken = true;
    assert_eq!(cluster.attention_at(2), "ConnectionsTaken");
    cluster.primary().health.refused_session = Some("not permitted to log in".into());
    assert_eq!(cluster.attention_at(3), "SessionRefused");
    assert!(cluster.message("Accessible").ends_with("not permitted to log in"));
    assert_eq!(value(&cluster.0.cluster.status, "PrimaryAvailable").0, "True");
    cluster.primary().health = healthy;
    assert_eq!(cluster.attention_at(4), "");
}

#[test]
fn no_restart_is_advised_that_would_discard_a_setting_of_alter_system() {
    let mut cluster = Healthy::new();
    cluster.primary().altered_parameters = vec!["shared_preload_libraries".into()];
    cluster.primary().pending_restart = vec!["shared_preload_libraries".into()];
    assert_eq!(cluster.attention_at(1), "AlterSystem");
    assert!(!cluster.message("InstancesCurrent").contains("restart=now"));
}
