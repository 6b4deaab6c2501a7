//! What becomes of a Backup, and when its archive is proven.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::ContainerStateTerminated;
use pgherd_crds::{
    Reason,
    v1alpha1::{backup::BackupPhase, backup_schedule::BackupTarget},
};

use super::{
    decide::{
        AttemptFacts, AttemptState, BackupFacts, ClusterFacts, Decision, PodFacts, PodRole, decide, decide_source,
    },
    observe::conclude_attempt,
};
use crate::{
    job::end::{JobEnd, WorkEnd},
    job_api::backup::outcome::{BackupFailure, BackupOutcome, render_outcome, tests::summary},
    postgres_cluster::validate::Closure,
};

pub(super) fn now() -> Timestamp {
    "2026-11-22T02:00:00Z".parse().unwrap()
}

fn pod(name: &str, role: PodRole, ready: bool) -> PodFacts {
    PodFacts { name: name.to_owned(), role, ready }
}

fn pods() -> Vec<PodFacts> {
    vec![
        pod("shop-0", PodRole::Primary, true),
        pod("shop-1", PodRole::Replica, false),
        pod("shop-2", PodRole::Replica, true),
        pod("shop-3", PodRole::Replica, true),
        pod("shop-4", PodRole::Unknown, true),
    ]
}

pub(super) fn facts() -> BackupFacts {
    BackupFacts {
        phase: BackupPhase::Pending,
        target: BackupTarget::PreferReplica,
        cluster_name: "shop".to_owned(),
        cluster: Some(ClusterFacts { has_store: true, has_system_id: true, pods: pods(), ..ClusterFacts::default() }),
        older_unfinished: None,
        foreign_job: None,
        attempts: Vec::new(),
    }
}

pub(super) fn failure(retry: bool) -> BackupFailure {
    BackupFailure { reason: "SourceLost".to_owned(), error: "the server closed the connection".to_owned(), retry }
}

fn failed(number: u32, source_pod: &str, retry: bool, ago: i64) -> AttemptFacts {
    let at = now() - SignedDuration::from_secs(ago);
    AttemptFacts {
        number,
        source_pod: source_pod.to_owned(),
        state: AttemptState::Failed { failure: failure(retry), at },
    }
}

fn wait_reason(facts: &BackupFacts) -> (&'static str, bool) {
    match decide(facts, now()) {
        Decision::Wait(wait) => (wait.reason.as_str(), wait.stalled),
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_ready_replica_is_read_before_the_primary() {
    let none: [AttemptFacts; 0] = [];
    assert_eq!(decide_source(&pods(), BackupTarget::PreferReplica, &none).as_deref(), Some("shop-2"));
    assert_eq!(decide_source(&pods(), BackupTarget::Primary, &none).as_deref(), Some("shop-0"));
    let alone = [pod("shop-0", PodRole::Primary, true), pod("shop-1", PodRole::Replica, false)];
    assert_eq!(decide_source(&alone, BackupTarget::PreferReplica, &none).as_deref(), Some("shop-0"));
    assert_eq!(decide_source(&[pod("shop-4", PodRole::Unknown, true)], BackupTarget::PreferReplica, &none), None);
}

#[test]
fn another_attempt_reads_another_source() {
    let one = [failed(1, "shop-2", true, 60)];
    assert_eq!(decide_source(&pods(), BackupTarget::PreferReplica, &one).as_deref(), Some("shop-3"));
    let two = [failed(1, "shop-2", true, 60), failed(2, "shop-3", true, 60)];
    assert_eq!(decide_source(&pods(), BackupTarget::PreferReplica, &two).as_deref(), Some("shop-0"));
}

#[test]
fn what_is_missing_is_named() {
    let with = |cluster: ClusterFacts| BackupFacts { cluster: Some(cluster), ..facts() };
    let cluster = || facts().cluster.unwrap();
    assert_eq!(wait_reason(&BackupFacts { cluster: None, ..facts() }), ("ClusterNotFound", true));
    assert_eq!(wait_reason(&with(ClusterFacts { has_store: false, ..cluster() })), ("NoObjectStore", true));
    assert_eq!(
        wait_reason(&with(ClusterFacts { missing_secret: Some("minio".to_owned()), ..cluster() })),
        ("SecretNotFound", true)
    );
    for (closure, reason) in [(Closure::Unmasked, "CopyNotMasked"), (Closure::OtherData, "RecoverySkipped")] {
        assert_eq!(wait_reason(&with(ClusterFacts { closure: Some(closure), ..cluster() })), (reason, true));
    }
    assert_eq!(wait_reason(&with(ClusterFacts { deleting: true, ..cluster() })), ("ClusterDeleted", true));
    assert_eq!(wait_reason(&with(ClusterFacts { has_system_id: false, ..cluster() })), ("NoPrimary", false));
    assert_eq!(wait_reason(&with(ClusterFacts { pods: Vec::new(), ..cluster() })), ("NoPrimary", false));
    let older = BackupFacts { older_unfinished: Some("shop-a".to_owned()), ..facts() };
    assert_eq!(wait_reason(&older), ("WaitingForBackup", false));
}

#[test]
fn three_attempts_with_pauses_and_then_no_more() {
    let with = |attempts| BackupFacts { attempts, ..facts() };
    assert_eq!(decide(&facts(), now()), Decision::Start { attempt: 1, source_pod: "shop-2".to_owned() });
    assert_eq!(wait_reason(&with(vec![failed(1, "shop-2", true, 2)])), ("Retrying", false));
    let second = Decision::Start { attempt: 2, source_pod: "shop-3".to_owned() };
    assert_eq!(decide(&with(vec![failed(1, "shop-2", true, 10)]), now()), second);
    let three = vec![failed(1, "shop-2", true, 99), failed(2, "shop-3", true, 60), failed(3, "shop-0", true, 0)];
    match decide(&with(three), now()) {
        Decision::Fail(failure) => assert!(failure.error.starts_with("3 attempts failed"), "{}", failure.error),
        other => panic!("{other:?}"),
    }
}

#[test]
fn an_eviction_costs_no_attempt() {
    let evicted = |number| {
        let failure = BackupFailure { reason: Reason::Evicted.to_string(), ..failure(true) };
        let at = now() - SignedDuration::from_secs(60);
        AttemptFacts { number, source_pod: "shop-2".to_owned(), state: AttemptState::Failed { failure, at } }
    };
    let with = |attempts| decide(&BackupFacts { attempts, ..facts() }, now());
    let (one, two) = (failed(1, "shop-2", true, 99), failed(4, "shop-3", true, 60));
    let next = with(vec![one.clone(), evicted(2), evicted(3), two.clone()]);
    assert!(matches!(next, Decision::Start { attempt: 5, .. }), "{next:?}");
    let last = with(vec![one, evicted(2), evicted(3), two, failed(5, "shop-0", true, 60)]);
    assert!(matches!(last, Decision::Fail(_)), "{last:?}");
    let endless = with((1..=20).map(evicted).collect());
    assert!(matches!(endless, Decision::Fail(_)), "{endless:?}");
}

#[test]
fn what_only_the_user_can_change_fails_at_once() {
    let facts = BackupFacts { attempts: vec![failed(1, "shop-2", false, 0)], ..facts() };
    assert_eq!(decide(&facts, now()), Decision::Fail(failure(false)));
}

#[test]
fn a_success_is_completed_even_if_the_last_patch_was_lost() {
    let state = AttemptState::Succeeded(Box::new(summary()));
    let attempts = vec![AttemptFacts { number: 1, source_pod: "shop-2".to_owned(), state }];
    let facts = BackupFacts { phase: BackupPhase::Running, attempts, ..facts() };
    assert_eq!(decide(&facts, now()), Decision::Complete(Box::new(summary())));
}

#[test]
fn a_replica_that_is_behind_costs_no_attempt_and_the_primary_is_read() {
    let failure = BackupFailure { reason: Reason::SourceBehind.to_string(), ..failure(true) };
    let state = AttemptState::Failed { failure, at: now() - SignedDuration::from_secs(60) };
    let mut attempts = vec![AttemptFacts { number: 1, source_pod: "shop-2".to_owned(), state }];
    for attempt in 2..=4 {
        let next = decide(&BackupFacts { attempts: attempts.clone(), ..facts() }, now());
        assert_eq!(next, Decision::Start { attempt, source_pod: "shop-0".to_owned() });
        attempts.push(failed(attempt, "shop-0", true, 60));
    }
}

/// Of a Job whose pod is gone.
fn end(succeeded: bool, reason: &str) -> WorkEnd {
    let job = JobEnd { succeeded, reason: reason.to_owned(), message: "it ended".to_owned() };
    WorkEnd { at: now(), process: None, evicted: false, job: Some(job) }
}

fn terminated(message: &str, reason: &str) -> WorkEnd {
    let process = ContainerStateTerminated {
        exit_code: i32::from(reason != "Completed"),
        message: Some(message.to_owned()),
        reason: Some(reason.to_owned()),
        ..ContainerStateTerminated::default()
    };
    WorkEnd { at: now(), process: Some(process), evicted: false, job: None }
}

#[test]
fn the_termination_message_tells_how_an_attempt_ended() {
    let failed = |state| match state {
        AttemptState::Failed { failure, .. } => failure,
        other => panic!("{other:?}"),
    };
    let said = render_outcome(&BackupOutcome::Completed(Box::new(summary())));
    let done = WorkEnd { evicted: true, ..terminated(&said, "Completed") };
    assert!(matches!(conclude_attempt(&done), AttemptState::Succeeded(_)), "what became of its pod then is no matter");
    let said = render_outcome(&BackupOutcome::Failed(failure(false)));
    assert_eq!(failed(conclude_attempt(&terminated(&said, "Error"))), failure(false));
    let log = failed(conclude_attempt(&terminated("one\nlast line\n", "Error")));
    assert_eq!((log.reason.as_str(), log.retry), ("JobFailed", true));
    assert!(log.error.ends_with("last line"), "{}", log.error);
    assert_eq!(failed(conclude_attempt(&terminated("", "OOMKilled"))).reason, "OOMKilled");
    assert!(!failed(conclude_attempt(&end(false, "DeadlineExceeded"))).retry);
    assert_eq!(failed(conclude_attempt(&end(true, ""))).reason, "OutcomeLost");
    let evicted = failed(conclude_attempt(&WorkEnd { evicted: true, ..terminated(&said, "Error") }));
    assert_eq!((evicted.reason.as_str(), evicted.retry), ("Evicted", true), "it was told to end: {}", evicted.error);
}
