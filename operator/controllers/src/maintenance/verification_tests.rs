//! When a backup is verified, what the outcome means, and the Job that does it.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use pgherd_core::backup::record::BackupLocation;
use pgherd_crds::{
    BackupStatus, PostgresCluster,
    names::keys,
    v1alpha1::verification::{Scratch, VerificationStatus},
};

use super::{
    attempts::Retry,
    backups::Finding,
    decide::{Conclusion, Step, decide},
    verification::VerificationTask,
    verification_job::{DATA, SOCKETS, build_verification_job},
};
use crate::{
    backup::{
        status::{Report, build_status},
        tests::location,
    },
    job::{
        VERIFICATION,
        build::NewJob,
        last_run::{Run, RunState},
    },
    job_api::verification::{
        config::VerifyJobConfig,
        outcome::{VerifyFailure, VerifyJobOutcome, VerifySummary},
    },
    postgres_cluster::validate::ValidatedStore,
};

fn now() -> Timestamp {
    "2026-11-22T12:00:00Z".parse().unwrap()
}

fn task() -> VerificationTask {
    VerificationTask {
        every: SignedDuration::from_hours(24),
        newest: Some("b1".to_owned()),
        condemned: None,
        is_newer: false,
        published: VerificationStatus::default(),
        retry: Retry::default(),
    }
}

fn config() -> VerifyJobConfig {
    VerifyJobConfig {
        location: BackupLocation { cluster: location(), backup_id: "id1".to_owned() },
        backup: "b1".to_owned(),
        backup_uid: "u1".to_owned(),
        only_reads: false,
        data: DATA.into(),
        sockets: SOCKETS.into(),
        preload: None,
        parallelism: None,
        database: None,
        statements: vec!["select true".to_owned()],
    }
}

fn summary() -> VerifySummary {
    VerifySummary {
        id: "id1".to_owned(),
        files: 900,
        bytes: 1 << 25,
        replayed_lsn: "0/3000120".to_owned(),
        amcheck: "Passed".to_owned(),
        statements: 1,
        took_ms: 62_000,
        later_gap: None,
    }
}

fn failure(blames_backup: bool, unusable: bool) -> VerifyFailure {
    VerifyFailure {
        reason: "Damaged".to_owned(),
        error: "base.tar.zst.0000 is damaged".to_owned(),
        blames_backup,
        unusable,
    }
}

fn decide_at(task: &VerificationTask, now: Timestamp) -> Step<VerificationStatus> {
    decide(task, false, None, now)
}

fn conclude(outcome: &VerifyJobOutcome, published: VerificationStatus) -> Conclusion<VerificationStatus> {
    let state = RunState::Ended { at: now(), outcome: Ok(outcome.clone()) };
    let run = Run { job: "s-v1".to_owned(), config: config(), state, count: 1 };
    match decide(&VerificationTask { published, ..task() }, false, Some(&run), now()) {
        Step::Conclude(conclusion) => *conclusion,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_good_backup_is_looked_at_again_when_it_is_time() {
    assert!(matches!(decide_at(&task(), now()), Step::Start { subject: backup, .. } if backup == "b1"));
    let good = conclude(&VerifyJobOutcome::Completed(summary()), VerificationStatus::default());
    assert!(good.condition.holds() && matches!(good.finding, Some(Finding::Good { .. })));
    let after = VerificationTask { published: good.status, newest: Some("b2".to_owned()), ..task() };
    let due = now() + SignedDuration::from_hours(24);
    assert_eq!(decide_at(&after, now()), Step::Idle(Some(due)));
    assert!(matches!(decide_at(&after, due), Step::Start { subject: backup, .. } if backup == "b2"));
}

#[test]
fn a_bad_backup_is_followed_by_the_next_one_at_once_and_by_an_older_one_in_its_turn() {
    let bad = conclude(&VerifyJobOutcome::Failed(failure(true, true)), VerificationStatus::default());
    assert_eq!((bad.condition.holds(), bad.condition.reason.as_str()), (false, "Damaged"));
    let same = VerificationTask { published: bad.status, ..task() };
    assert!(matches!(decide_at(&same, now()), Step::Idle(Some(_))));
    let older = VerificationTask { newest: Some("b0".to_owned()), ..same.clone() };
    let due = now() + SignedDuration::from_hours(24);
    assert_eq!(decide_at(&older, now()), Step::Idle(Some(due)));
    let next = VerificationTask { newest: Some("b2".to_owned()), is_newer: true, ..same };
    assert!(matches!(decide_at(&next, now()), Step::Start { .. }));
}

#[test]
fn a_condemned_backup_has_its_turn_once_the_newest_is_good_or_there_is_no_other() {
    let started = |task: &VerificationTask, at| match decide_at(task, at) {
        Step::Start { subject: backup, .. } => backup,
        other => panic!("{other:?}"),
    };
    let due = now() + SignedDuration::from_hours(24);
    let both = VerificationTask { condemned: Some("b0".to_owned()), ..task() };
    assert_eq!(started(&both, now()), "b1", "it was not looked at yet");
    let good = conclude(&VerifyJobOutcome::Completed(summary()), VerificationStatus::default());
    let both = VerificationTask { published: good.status, ..both };
    assert!(matches!(decide_at(&both, now()), Step::Idle(Some(_))));
    assert_eq!(started(&both, due), "b0");
    let newer = VerificationTask { newest: Some("b2".to_owned()), ..both.clone() };
    assert_eq!(started(&newer, due), "b2");
    let bad_again =
        VerificationStatus { backup: Some("b0".to_owned()), last_success_time: None, ..both.published.clone() };
    assert_eq!(
        started(&VerificationTask { published: bad_again, ..both.clone() }, due),
        "b1",
        "and then the newest again"
    );
    let alone = VerificationTask { newest: None, ..both };
    assert_eq!(started(&alone, due), "b0");
}

#[test]
fn what_could_not_be_carried_out_says_nothing_of_the_backup_and_is_tried_again() {
    let mut published = VerificationStatus::default();
    for pause in [2, 4, 24 * 60] {
        let failed = conclude(&VerifyJobOutcome::Failed(failure(false, false)), published);
        assert_eq!((failed.finding.clone(), failed.condition.holds()), (None, false));
        published = failed.status;
        let after = VerificationTask { published: published.clone(), newest: Some("b2".to_owned()), ..task() };
        let due = now() + SignedDuration::from_mins(pause);
        assert_eq!(decide_at(&after, now()), Step::Idle(Some(due)));
    }
}

#[test]
fn an_earlier_job_is_not_counted_again_when_the_last_one_is_deleted() {
    let good = conclude(&VerifyJobOutcome::Completed(summary()), VerificationStatus::default());
    let state = RunState::Ended { at: now() - SignedDuration::from_mins(3), outcome: Err("evicted".to_owned()) };
    let earlier = Run { job: "s-v0".to_owned(), config: config(), state, count: 1 };
    let step = decide(&VerificationTask { published: good.status, ..task() }, false, Some(&earlier), now());
    assert!(matches!(step, Step::Idle(Some(_))), "{step:?}");
}

#[test]
fn nothing_is_verified_while_paused_or_without_a_backup() {
    let rest = Step::Idle(None);
    assert_eq!(decide(&task(), true, None, now()), rest);
    assert_eq!(decide_at(&VerificationTask { newest: None, ..task() }, now()), rest);
}

#[test]
fn a_backup_that_does_not_come_back_is_not_restorable_and_one_whose_statement_is_false_is() {
    let old = BackupStatus { restorable: Some(true), ..BackupStatus::default() };
    let find = |status: &BackupStatus, type_: &str| {
        status.conditions.iter().find(|condition| condition.type_ == type_).map(|condition| condition.status.clone())
    };
    let good = build_status(&old, &Report::Verified(&summary(), now()), Some(1), now());
    assert_eq!(
        (good.verified_at.as_deref(), find(&good, "Verified").as_deref()),
        (Some("2026-11-22T12:00:00Z"), Some("True"))
    );
    let false_statement = build_status(&good, &Report::NotVerified(&failure(true, false)), Some(1), now());
    assert_eq!(
        (false_statement.restorable, find(&false_statement, "Verified").as_deref()),
        (Some(true), Some("False"))
    );
    let damaged = build_status(&good, &Report::NotVerified(&failure(true, true)), Some(1), now());
    assert_eq!((damaged.restorable, find(&damaged, "Ready").as_deref()), (Some(false), Some("False")));
    let cleared = build_status(&damaged, &Report::Verified(&summary(), now()), Some(1), now());
    assert_eq!(
        (cleared.restorable, find(&cleared, "Ready").as_deref()),
        (Some(true), Some("True")),
        "it was no fault of its"
    );
    assert_eq!(find(&cleared, "Stalled").as_deref(), Some("False"));
    let pruned = build_status(&good, &Report::Pruned, Some(1), now());
    assert_eq!((pruned.restorable, find(&pruned, "Verified").as_deref()), (Some(false), Some("True")), "it stays said");
}

#[test]
fn the_job_runs_the_cluster_s_image_without_a_token_and_on_scratch_space_of_its_own() {
    let cluster: PostgresCluster = serde_json::from_value(serde_json::json!({
        "apiVersion": "pgherd.dev/v1alpha1", "kind": "PostgresCluster", "metadata": {"name": "shop"},
        "spec": {"instances": 1, "storage": {"size": "10Gi", "storageClassName": "fast"}, "nodeSelector": {"disk": "ssd"},
            "priorityClassName": "databases", "resources": {"limits": {"cpu": "4", "memory": "8Gi"}}}
    }))
    .unwrap();
    let store = ValidatedStore {
        config: location().store,
        credentials_secret: "minio".to_owned(),
        ca_secret: Some("minio-ca".to_owned()),
        identity_secret: None,
    };
    let build = |scratch: Scratch, bytes| {
        let owner = OwnerReference { kind: "BackupSchedule".to_owned(), ..OwnerReference::default() };
        let job = NewJob {
            kind: VERIFICATION,
            name: "s-v1".to_owned(),
            owner,
            labels: vec![(keys::SCHEDULE, "s")],
            cluster: &cluster,
            config: &config(),
            image: "postgres:17",
        };
        let verify = serde_json::from_value(serde_json::json!({"every": "7d", "scratch": scratch})).unwrap();
        let job = build_verification_job(&job, &store, "pgherd:1", Some(&verify), bytes);
        serde_json::to_value(job.unwrap()).unwrap()
    };
    assert!(build(Scratch::Volume, 30 << 30).to_string().contains(r#""storage":"38Gi""#), "the volumes have grown");
    let job = build(Scratch::Volume, 1 << 30);
    let pod = &job["spec"]["template"]["spec"];
    assert_eq!(pod["automountServiceAccountToken"], false);
    assert_eq!(
        (&pod["containers"][0]["image"], &pod["initContainers"][0]["image"]),
        (&"postgres:17".into(), &"pgherd:1".into())
    );
    assert_eq!(pod["containers"][0]["command"][0], "/run/pgherd/bin/pgherd");
    assert_eq!(pod["containers"][0]["args"], serde_json::json!(["verify", "--config", "/etc/pgherd/job/job.json"]));
    let scratch = pod["volumes"].as_array().unwrap().iter().find(|volume| volume["name"] == "scratch").unwrap();
    let claim = &scratch["ephemeral"]["volumeClaimTemplate"]["spec"];
    assert_eq!(
        (&claim["storageClassName"], &claim["resources"]["requests"]["storage"]),
        (&"fast".into(), &"10Gi".into())
    );
    assert_eq!(pod["nodeSelector"]["disk"], "ssd");
    assert!(pod["priorityClassName"].is_null(), "a verification pushes nobody off a node");
    for container in [&pod["containers"][0], &pod["initContainers"][0]] {
        assert_eq!(container["resources"]["limits"]["cpu"], "4", "a quota may ask each container for a limit");
    }
    let told = job["spec"]["template"]["metadata"]["annotations"]["pgherd.dev/job-config"].as_str().unwrap();
    assert_eq!(serde_json::from_str::<VerifyJobConfig>(told).unwrap(), config());
    let names: Vec<_> = pod["volumes"].as_array().unwrap().iter().map(|volume| &volume["name"]).collect();
    assert!(!names.contains(&&"tls".into()), "it talks to no instance");
    let on_node = build(Scratch::EmptyDir, 0);
    let volumes = on_node["spec"]["template"]["spec"]["volumes"].as_array().unwrap().clone();
    assert!(volumes.iter().any(|volume| volume["name"] == "scratch" && volume["emptyDir"].is_object()));
}

#[test]
fn a_last_run_in_the_future_delays_no_run() {
    for failures in [None, Some(1)] {
        let last_run_time = Some("2027-11-22T12:00:00Z".to_owned());
        let published = VerificationStatus { last_run_time, failures, ..VerificationStatus::default() };
        assert!(matches!(decide_at(&VerificationTask { published, ..task() }, now()), Step::Start { .. }));
    }
}
