//! What a Backup's status says.

use jiff::SignedDuration;
use pgherd_crds::{BackupStatus, v1alpha1::backup::BackupPhase};

use super::{
    decide::{BackupFacts, Decision, decide},
    decide_tests::{facts, failure, now},
    status::{Report, build_status, is_good},
};
use crate::job_api::{
    backup::outcome::{BackupSummary, tests::summary},
    verification::outcome::{VerifyFailure, VerifySummary},
};

#[test]
fn an_end_is_in_the_conditions_and_the_numbers() {
    let running = BackupStatus {
        phase: Some(BackupPhase::Running),
        source_pod: Some("shop-2".to_owned()),
        eta: Some("3s".to_owned()),
        ..BackupStatus::default()
    };
    let done = build_status(&running, &Report::Completed(&summary()), Some(1), now());
    let holds = |status: &BackupStatus| -> Vec<String> {
        status.conditions.iter().map(|c| format!("{}={}", c.type_, c.status)).collect()
    };
    assert_eq!(holds(&done), ["Ready=True", "Reconciling=False", "Stalled=False", "Completed=True"]);
    assert_eq!(
        (done.phase, done.restorable, done.source_pod.as_deref()),
        (Some(BackupPhase::Completed), Some(true), Some("shop-2"))
    );
    let failed = build_status(&running, &Report::Failed(&failure(true)), Some(1), now());
    assert_eq!(holds(&failed), ["Ready=False", "Reconciling=False", "Stalled=True", "Completed=False"]);
    assert_eq!((failed.restorable, failed.eta), (Some(false), None));
}

#[test]
fn an_incremental_backup_of_an_unsound_release_warns() {
    for (parent, server_version, warns) in [(true, 170_012, true), (true, 170_013, false), (false, 170_012, false)] {
        let made = BackupSummary { parent: parent.then(|| "p".to_owned()), server_version, ..summary() };
        let done = build_status(&BackupStatus::default(), &Report::Completed(&made), Some(1), now());
        assert_eq!(done.conditions[0].message.contains("can bring deleted rows back"), warns, "{done:?}");
    }
}

#[test]
fn a_backup_with_tablespaces_is_good_and_not_restorable_whatever_is_found_later() {
    let by_hand = BackupSummary { by_hand_reason: Some("tablespaces: 16388 (/ts1)".to_owned()), ..summary() };
    let done = build_status(&BackupStatus::default(), &Report::Completed(&by_hand), Some(1), now());
    let shown = |status: &BackupStatus| {
        let ready = status.conditions.iter().find(|condition| condition.type_ == "Ready").unwrap();
        (status.restorable, is_good(status), ready.status.clone(), ready.message.contains("16388 (/ts1)"))
    };
    let expected = (Some(false), true, "False".to_owned(), true);
    assert_eq!(shown(&done), expected);
    assert!(done.conditions.iter().any(|condition| condition.type_ == "Completed" && condition.status == "True"));
    let archived = build_status(&done, &Report::Archive(Some(true), "restorable"), Some(1), now());
    assert_eq!(shown(&archived), expected);
    let bad = VerifyFailure { reason: "Damaged".into(), error: "a hole".into(), blames_backup: true, unusable: true };
    let condemned = build_status(&archived, &Report::NotVerified(&bad), Some(1), now());
    assert!(!is_good(&condemned));
    let found = VerifySummary {
        id: summary().id,
        files: 1,
        bytes: 1,
        replayed_lsn: "0/1".into(),
        amcheck: "Passed".into(),
        statements: 0,
        took_ms: 1,
        later_gap: None,
    };
    assert_eq!(shown(&build_status(&condemned, &Report::Verified(&found, now()), Some(1), now())), expected);
}

#[test]
fn the_next_attempt_does_not_show_the_progress_of_the_last_one() {
    let first = BackupStatus {
        phase: Some(BackupPhase::Running),
        source_pod: Some("shop-2".to_owned()),
        progress: Some("80%".to_owned()),
        ..BackupStatus::default()
    };
    let status = build_status(&first, &Report::Running { source_pod: "shop-3", trouble: None }, Some(1), now());
    assert_eq!((status.phase, status.progress), (Some(BackupPhase::Pending), None));
}

#[test]
fn what_a_backup_waits_for_is_in_the_column_for_errors_until_it_goes_on() {
    let Decision::Wait(wait) = decide(&BackupFacts { cluster: None, ..facts() }, now()) else { panic!("no wait") };
    let waiting = build_status(&BackupStatus::default(), &Report::Waiting(&wait), Some(1), now());
    assert!(waiting.error.as_ref().is_some_and(|error| error.contains("no PostgresCluster shop")), "{waiting:?}");
    let error_in = |report: &Report<'_>| build_status(&waiting, report, Some(1), now()).error;
    let running = |trouble| Report::Running { source_pod: "shop-2", trouble };
    assert_eq!(error_in(&running(Some("ImagePullBackOff"))).as_deref(), Some("ImagePullBackOff"));
    assert_eq!(error_in(&running(None)), None);
    assert_eq!(
        error_in(&Report::Archive(Some(true), "restorable")),
        None,
        "its process said first that it is complete"
    );
}

#[test]
fn the_same_report_twice_is_written_once() {
    let report = Report::Running { source_pod: "shop-2", trouble: None };
    let first = build_status(&BackupStatus::default(), &report, Some(1), now());
    let again = build_status(&first, &report, Some(1), now() + SignedDuration::from_secs(9));
    assert_eq!(first, again);
}

#[test]
fn a_backup_that_arrives_before_its_cluster_stalls_only_after_a_minute() {
    let Decision::Wait(wait) = decide(&BackupFacts { cluster: None, ..facts() }, now()) else {
        panic!("it does not wait")
    };
    let mut status = BackupStatus::default();
    for (seconds, expected) in [(0, "Reconciling"), (59, "Reconciling"), (60, "Stalled"), (90, "Stalled")] {
        status = build_status(&status, &Report::Waiting(&wait), Some(1), now() + SignedDuration::from_secs(seconds));
        let holding: Vec<_> = status.conditions.iter().filter(|c| c.status == "True").map(|c| &c.type_).collect();
        assert_eq!(holding, [expected], "after {seconds} s");
    }
}
