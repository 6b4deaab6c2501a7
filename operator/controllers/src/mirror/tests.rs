//! When the mirror's Job runs, what it gets, and what its outcome does to the status.

use jiff::SignedDuration;
use serde_json::{Value, json};

use super::*;
use crate::{
    job::last_run::Run,
    job_api::mirror::{MirrorJobOutcome, MirrorSummary},
};

fn at(minutes: i64) -> Timestamp {
    Timestamp::UNIX_EPOCH + SignedDuration::from_mins(minutes)
}

fn azure() -> Value {
    json!({"endpoint": "https://north", "bucket": "offsite", "azure": {"account": "shop", "clientId": "c", "tenantId": "t"}})
}

fn cluster(mirror: &Value) -> PostgresCluster {
    let recipient = "age1zvkyg2lqzraa2lnjvqej32nkuu0ues2s82hzrye869xeexvn73equnujwj";
    let backup = json!({
        "objectStore": {"endpoint": "https://south", "bucket": "backups", "credentialsSecretRef": {"name": "minio"}},
        "encryption": {"recipients": [recipient], "identitySecretRef": {"name": "age"}},
        "mirror": mirror,
    });
    let mut cluster: PostgresCluster = serde_json::from_value(json!({
        "apiVersion": "pgherd.dev/v1alpha1", "kind": "PostgresCluster", "metadata": {"name": "shop", "namespace": "web", "uid": "u"},
        "spec": {"instances": 1, "storage": {"size": "1Gi"}, "backup": backup},
    }))
    .unwrap();
    let status = cluster.status.insert(Default::default());
    (status.system_id, status.backup) =
        (Some("7".into()), Some(serde_json::from_value(json!({"earliestBackup": "a"})).unwrap()));
    cluster
}

struct MirrorSetup {
    cluster: PostgresCluster,
    settings: Settings,
    status: MirrorStatus,
    minute: i64,
}

impl MirrorSetup {
    fn new() -> Self {
        let cluster = cluster(&json!({"objectStore": azure()}));
        let settings = Settings::of(&cluster).unwrap().unwrap();
        Self { status: begin_status(None, &settings, at(0)), cluster, settings, minute: 0 }
    }

    fn change(&mut self, mirror: &Value, minute: i64) {
        (self.cluster, self.minute) = (cluster(mirror), minute);
        self.settings = Settings::of(&self.cluster).unwrap().unwrap();
        self.status = begin_status(Some(self.status.clone()), &self.settings, at(minute));
    }

    fn end_run(&mut self, minute: i64, outcome: MirrorJobOutcome) {
        self.minute = minute;
        let config = build_config(&self.cluster, &self.settings, &[]);
        let run = Run { job: format!("run-{minute}"), config, state: RunState::Active(None), count: 1 };
        self.status = conclude(self.status.clone(), &self.settings, &run, at(minute), &Ok(outcome));
    }

    fn next_run(&self) -> Option<i64> {
        (self.minute..2_000).find(|minute| is_due(&self.cluster, &self.settings, &self.status, at(*minute)))
    }

    fn deadline(&self) -> Timestamp {
        self.status.deadline.as_ref().unwrap().parse().unwrap()
    }
}

fn completed(gaps: u32) -> MirrorJobOutcome {
    MirrorJobOutcome::Completed(MirrorSummary {
        latest_time: Some("late".into()),
        backups: 2,
        gaps,
        ..MirrorSummary::default()
    })
}

#[test]
fn a_failed_run_is_repeated_sooner_and_keeps_the_window_but_not_the_deadline_moving() {
    let mut stage = MirrorSetup::new();
    assert_eq!((stage.next_run(), stage.deadline()), (Some(0), at(75)));
    stage.end_run(5, completed(0));
    assert_eq!((stage.next_run(), stage.deadline()), (Some(20), at(80)));
    for (minute, next) in [(20, 22), (22, 26), (26, 34), (34, 49), (49, 64)] {
        stage.end_run(minute, MirrorJobOutcome::Failed { error: "refused".into() });
        assert_eq!((stage.next_run(), stage.deadline()), (Some(next), at(80)));
        assert_eq!(
            (stage.status.latest_time.as_deref(), stage.status.error.as_deref()),
            (Some("late"), Some("refused"))
        );
    }
    stage.end_run(64, completed(1));
    assert_eq!((stage.deadline(), &stage.status.error, stage.status.gap_count), (at(80), &None, Some(1)));
    stage.end_run(79, completed(0));
    assert_eq!((stage.deadline(), stage.status.gap_count), (at(154), None));
}

#[test]
fn other_settings_start_a_run_at_once_and_another_store_has_no_window() {
    let mut stage = MirrorSetup::new();
    stage.end_run(5, completed(0));
    stage.change(&json!({"objectStore": azure(), "retention": {"keepLast": 3}}), 6);
    assert_eq!((stage.next_run(), stage.status.backups), (Some(6), Some(2)));
    let mut elsewhere = azure();
    elsewhere["endpoint"] = json!("https://west");
    stage.change(&json!({"objectStore": elsewhere}), 7);
    assert_eq!((stage.next_run(), stage.status.backups, &stage.status.latest_time), (Some(7), None, &None));
}

#[test]
fn no_run_starts_for_a_suspended_cluster_or_before_there_is_a_backup() {
    let mut stage = MirrorSetup::new();
    stage.cluster.status.as_mut().unwrap().backup = None;
    assert_eq!(stage.next_run(), None);
    stage.end_run(5, completed(0));
    assert_eq!(stage.next_run(), Some(20), "the mirror's own backups still need the WAL");
    stage.cluster.spec.suspend = Some(true);
    assert_eq!(stage.next_run(), None);
}

#[test]
fn a_wrong_setting_is_named() {
    let first = json!({"endpoint": "https://south/", "bucket": "backups", "prefix": "web/"});
    for (mirror, named) in [
        (json!({"objectStore": first}), "spec.backup.mirror.objectStore: is the same as spec.backup.objectStore"),
        (json!({"objectStore": azure(), "every": "25h"}), "spec.backup.mirror.every"),
        (json!({"objectStore": azure(), "retention": {}}), "spec.backup.mirror.retention needs keepLast or keepFor"),
    ] {
        let problem = Settings::of(&cluster(&mirror)).unwrap_err();
        assert!(problem.contains(named), "{problem}");
    }
}

#[test]
fn the_job_gets_the_credentials_of_both_stores_and_no_encryption_identity() {
    let MirrorSetup { cluster, settings, status, .. } = MirrorSetup::new();
    let (config, owner) = (build_config(&cluster, &settings, &[]), cluster.controller_owner_ref(&()).unwrap());
    assert_eq!(config.location.store.encryption, None);
    let job = build_mirror_job(&cluster, owner, &settings, &status, &config, "pgherd:1").unwrap();
    let pod = json!(job.spec.unwrap().template.spec);
    let volumes = pod["volumes"].as_array().unwrap();
    assert_eq!(
        Vec::from_iter(volumes.iter().map(|volume| &volume["name"])),
        ["config", "object-store", "mirror-store"]
    );
    assert_eq!(volumes[2]["projected"]["sources"][0]["serviceAccountToken"]["audience"], "api://AzureADTokenExchange");
    assert_eq!(
        (&pod["serviceAccountName"], &pod["automountServiceAccountToken"]),
        (&json!("shop-instance"), &json!(false))
    );
}

#[test]
fn the_error_of_a_waiting_pod_ends_when_it_runs_and_that_of_a_failed_run_does_not() {
    let mut stage = MirrorSetup::new();
    stage.end_run(5, completed(0));
    let waiting = refuse(Some(stage.status.clone()), "no node has room".into(), at(20));
    assert_eq!(note_running(waiting).error, None);
    stage.end_run(25, MirrorJobOutcome::Failed { error: "refused".into() });
    assert_eq!(note_running(stage.status).error.as_deref(), Some("refused"));
}

#[test]
fn a_run_that_ended_in_the_future_delays_neither_the_next_run_nor_the_warning() {
    let mut stage = MirrorSetup::new();
    stage.end_run(900_000, completed(0));
    stage.change(&json!({"objectStore": azure()}), 10);
    assert_eq!((stage.next_run(), stage.deadline()), (Some(10), at(85)));
    stage.change(&json!({"objectStore": azure()}), 11);
    assert_eq!(stage.deadline(), at(85), "it is corrected once");
}
