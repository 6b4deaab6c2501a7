//! When retention runs, and what its end means.

use jiff::{SignedDuration, Timestamp};
use pgherd_core::backup::retention::RetentionPolicy;
use pgherd_crds::{
    BackupSchedule,
    v1alpha1::backup_schedule::{Retention, RetentionStatus},
};

use super::{
    decide::{Conclusion, Step, decide},
    retention::RetentionTask,
};
use crate::{
    backup::tests::location,
    job::last_run::{Run, RunState},
    job_api::prune::{
        config::PruneJobConfig,
        outcome::{HeldWalSummary, PruneJobOutcome, PruneSummary},
    },
    retention_rules::parse_policy,
};

type PruneRun = Run<PruneJobConfig, PruneJobOutcome>;

fn now() -> Timestamp {
    "2026-11-22T12:00:00Z".parse().unwrap()
}

fn task() -> RetentionTask {
    RetentionTask {
        policy: RetentionPolicy { keep_last: Some(2), keep_for: None },
        newest: Some("b2".to_owned()),
        released: 0,
        last_passed: None,
        namespace: "web".to_owned(),
        names: [("b0".to_owned(), "audit".to_owned())].into(),
        schedules: ["monthly".to_owned()].into(),
        published: RetentionStatus::default(),
    }
}

fn decide_at(task: &RetentionTask, now: Timestamp) -> Step<RetentionStatus> {
    decide(task, false, None, now)
}

fn ended(outcome: &PruneJobOutcome, ran_for: &str) -> PruneRun {
    let config = PruneJobConfig {
        location: location(),
        origin: None,
        policy: None,
        pinned: vec![],
        doomed: vec![],
        damaged: vec![],
        known: vec![],
        schedule: None,
        ran_for: ran_for.to_owned(),
    };
    let state = RunState::Ended { at: now(), outcome: Ok(outcome.clone()) };
    Run { job: "shop-nightly-r1".to_owned(), config, state, count: 1 }
}

fn conclude(task: &RetentionTask, run: &PruneRun) -> Conclusion<RetentionStatus> {
    match decide(task, false, Some(run), now()) {
        Step::Conclude(conclusion) => *conclusion,
        other => panic!("{other:?}"),
    }
}

/// Starts, ends as `outcome` says, and gives the task after that.
fn after(outcome: &PruneJobOutcome) -> RetentionTask {
    let Step::Start { subject, .. } = decide_at(&task(), now()) else { panic!("no start") };
    let conclusion = conclude(&task(), &ended(outcome, &subject));
    RetentionTask { published: conclusion.status, ..task() }
}

#[test]
fn it_runs_once_for_each_backup_and_each_setting() {
    let done = after(&PruneJobOutcome::Completed(PruneSummary::default()));
    let later = now() + SignedDuration::from_hours(1000);
    assert_eq!(decide_at(&done, later), Step::Idle(None));
    let another = RetentionTask { newest: Some("b3".to_owned()), ..done.clone() };
    assert!(matches!(decide_at(&another, now()), Step::Start { .. }));
    let policy = RetentionPolicy { keep_last: Some(1), keep_for: None };
    assert!(matches!(decide_at(&RetentionTask { policy, ..done }, now()), Step::Start { .. }));
}

#[test]
fn what_falls_out_of_the_window_is_not_looked_for_more_than_once_an_hour() {
    let expires = |at: &str| {
        PruneJobOutcome::Completed(PruneSummary { expires_at: Some(at.to_owned()), ..PruneSummary::default() })
    };
    let soon = after(&expires("2026-11-22T12:01:00Z"));
    let hour = now() + SignedDuration::from_hours(1);
    assert_eq!(decide_at(&soon, now()), Step::Idle(Some(hour)));
    assert!(matches!(decide_at(&soon, hour), Step::Start { .. }));
    let far = after(&expires("2026-11-25T12:00:00Z"));
    assert_eq!(decide_at(&far, hour), Step::Idle(Some("2026-11-25T12:00:00Z".parse().unwrap())));
}

#[test]
fn failures_are_repeated_with_growing_pauses_and_keep_what_was_known() {
    let mut task = after(&PruneJobOutcome::Completed(PruneSummary { kept: 2, ..PruneSummary::default() }));
    task.newest = Some("b3".to_owned());
    let failed = PruneJobOutcome::Failed { reason: "StoreUnreachable".to_owned(), error: "no route".to_owned() };
    let mut pauses = Vec::new();
    for _ in 0..7 {
        let conclusion = conclude(&task, &ended(&failed, "x"));
        assert_eq!((conclusion.condition.holds(), conclusion.condition.reason.as_str()), (false, "StoreUnreachable"));
        assert_eq!((conclusion.status.kept, conclusion.finding), (Some(2), None));
        task.published = conclusion.status;
        let Step::Idle(Some(until)) = decide_at(&task, now()) else { panic!("no pause") };
        assert!(matches!(decide_at(&task, until), Step::Start { .. }));
        pauses.push(until.duration_since(now()).as_mins());
    }
    assert_eq!(pauses, [2, 4, 8, 16, 32, 60, 60]);
}

#[test]
fn each_run_has_a_name_of_its_own() {
    let run_of = |task: &RetentionTask| match decide_at(task, now() + SignedDuration::from_hours(2)) {
        Step::Start { run, .. } => run,
        other => panic!("{other:?}"),
    };
    let failed = PruneJobOutcome::Failed { reason: "X".to_owned(), error: "x".to_owned() };
    assert_eq!(run_of(&task()), run_of(&task()));
    assert_ne!(run_of(&task()), run_of(&after(&failed)));
}

#[test]
fn a_lost_outcome_is_a_failure_and_a_run_under_way_is_waited_for() {
    let outcome = PruneJobOutcome::Completed(PruneSummary::default());
    let mut run = ended(&outcome, "x");
    run.state = RunState::Ended { at: now(), outcome: Err("it passed its memory limit".to_owned()) };
    let conclusion = conclude(&task(), &run);
    assert!(conclusion.condition.message.contains("memory limit"), "{}", conclusion.condition.message);
    run.state = RunState::Active(None);
    assert_eq!(decide(&task(), false, Some(&run), now()), Step::Wait(None));
}

#[test]
fn nothing_runs_while_no_backups_are_made_or_without_one() {
    assert_eq!(decide(&task(), true, None, now()), Step::Idle(None));
    assert_eq!(decide_at(&RetentionTask { newest: None, ..task() }, now()), Step::Idle(None));
    let spec = serde_json::json!({"clusterRef": {"name": "shop"}, "schedule": "0 3 * * *"});
    let schedule = BackupSchedule::new("s", serde_json::from_value(spec).unwrap());
    assert!(matches!(RetentionTask::of(&schedule, None), Ok(None)), "everything is kept");
}

#[test]
fn a_setting_is_read_as_written_or_refused_with_its_field() {
    let parse = |keep_last, keep_for: Option<&str>| {
        parse_policy(Some(&Retention { keep_last, keep_for: keep_for.map(str::to_owned) }))
    };
    let policy = parse(Some(7), Some("4w")).unwrap().unwrap();
    assert_eq!((policy.keep_last, policy.keep_for), (Some(7), Some(SignedDuration::from_hours(4 * 7 * 24))));
    assert_eq!(parse_policy(None), Ok(None));
    for (keep_last, keep_for, field) in [
        (None, None, "keepLast or keepFor"),
        (Some(0), None, "keepLast"),
        (None, Some("1 month"), "spec.retention.keepFor"),
    ] {
        let error = parse(keep_last, keep_for).unwrap_err();
        assert!(error.contains(field), "{error}");
    }
}

#[test]
fn the_status_names_the_backup_that_holds_the_archive_and_releasing_it_starts_a_run() {
    let held_wal = Some(HeldWalSummary { oldest: "b0".to_owned(), backups: 1, bytes: 3 << 30 });
    let summary = PruneSummary { held_wal, other_systems: vec!["7441".to_owned()], ..PruneSummary::default() };
    let done = after(&PruneJobOutcome::Completed(summary));
    let (held, message) = (done.published.held_wal.clone().unwrap(), done.published.message.clone().unwrap());
    assert_eq!((held.backup.as_deref(), held.backup_id.as_str(), held.bytes), (Some("audit"), "b0", 3 << 30));
    let patch = r#"kubectl patch pgb audit -n web --type=merge -p '{"spec":{"walRetention":"Own"}}'"#;
    assert_eq!(message.lines().last(), Some(patch));
    for words in ["GiB of WAL beyond the retention stay for the Backup audit", "upgrade: 7441"] {
        assert!(message.contains(words), "{message}");
    }
    assert_eq!(decide_at(&done, now()), Step::Idle(None));
    assert!(matches!(decide_at(&RetentionTask { released: 1, ..done }, now()), Step::Start { .. }));
}

#[test]
fn the_status_counts_what_is_kept_for_others_and_says_which_schedule_is_gone() {
    let of_other_schedules = vec![("monthly".to_owned(), 5), ("renamed".to_owned(), 2)];
    let summary = PruneSummary { of_other_schedules, in_doubt: 3, ..PruneSummary::default() };
    let message = after(&PruneJobOutcome::Completed(summary)).published.message.unwrap();
    for words in
        ["5 of the schedule monthly;", "2 of the schedule renamed, which no longer exists", "3 that may not be"]
    {
        assert!(message.contains(words), "{message}");
    }
}
