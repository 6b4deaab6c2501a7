//! How many Jobs a schedule starts over weeks. Each reconcile reads the schedule from JSON, as an operator does that has just started.

use jiff::{SignedDuration, Timestamp};
use pgherd_core::backup::record::BackupLocation;
use pgherd_crds::{BackupSchedule, Reason, reasons::Urgency};
use serde::Serialize;
use serde_json::{Value, from_value, json};

use super::{
    decide::{Step, Task, decide},
    dump::DumpTask,
    retention::RetentionTask,
    verification::VerificationTask,
};
use crate::{
    backup::tests::location,
    clock::render_seconds,
    condition::Draft,
    job::last_run::{Run, RunState},
};

const HOUR: i64 = 60;
const WEEK: i64 = 7 * 24 * HOUR;

fn at(minute: i64) -> Timestamp {
    Timestamp::UNIX_EPOCH + SignedDuration::from_mins(minute)
}

fn time(minute: i64) -> String {
    render_seconds(at(minute))
}

/// A weekly task, whose Jobs end at once.
struct WeeklyTask {
    /// The task's field in the status.
    task: &'static str,
    schedule: Value,
    minute: i64,
    last_start: Option<i64>,
    /// The minutes from one backup to the next.
    backup_every: i64,
    condition: Option<Draft>,
}

impl WeeklyTask {
    fn new(task: &'static str, backup_every: i64) -> Self {
        let spec = json!({
            "clusterRef": {"name": "shop"}, "schedule": "0 * * * *",
            "verify": {"every": "7d"}, "dump": {"every": "7d"}, "retention": {"keepLast": 2},
        });
        let schedule = json!({
            "apiVersion": "pgherd.dev/v1alpha1", "kind": "BackupSchedule",
            "metadata": {"name": "nightly", "namespace": "web"}, "spec": spec, "status": {},
        });
        Self { task, schedule, minute: 0, last_start: None, backup_every, condition: None }
    }

    fn of_downloads(backup_every: i64) -> [Self; 2] {
        ["verification", "dump"].map(|task| Self::new(task, backup_every))
    }

    fn status(&mut self) -> &mut Value {
        &mut self.schedule["status"][self.task]
    }

    /// The minutes before `end` in which a Job starts. Each has this outcome, or leaves none if it is null.
    fn run_until(&mut self, end: i64, outcome: &Value) -> Vec<i64> {
        let mut starts = Vec::new();
        while self.minute < end {
            if self.run_reconcile(outcome) {
                starts.push(self.minute);
                self.last_start = Some(self.minute);
            }
            // Only in the first hour after a run can a Job be due between two full hours.
            let is_recent = self.last_start.is_some_and(|last| self.minute - last < HOUR);
            self.minute += if is_recent { 1 } else { HOUR - self.minute % HOUR };
        }
        starts
    }

    fn run_reconcile(&mut self, outcome: &Value) -> bool {
        let schedule: BackupSchedule = from_value(self.schedule.clone()).unwrap();
        let backup = format!("b{}", self.minute / self.backup_every);
        let restore = json!({
            "location": BackupLocation { cluster: location(), backup_id: backup.clone() },
            "backup": backup, "backupUid": "u", "data": "/d", "sockets": "/s",
        });
        let newest = Some(backup);
        match self.task {
            "dump" => {
                let mut task = DumpTask::of(&schedule, None).unwrap().unwrap();
                task.newest = newest;
                self.run_task(&task, json!({"restore": restore, "order": {"schedule": "nightly"}}), outcome)
            }
            "verification" => {
                let task = VerificationTask::of(&schedule, None, Timestamp::UNIX_EPOCH).unwrap().unwrap();
                let is_newer = task.published.backup != newest;
                self.run_task(&VerificationTask { newest, is_newer, ..task }, restore, outcome)
            }
            _ => {
                let task = RetentionTask { newest, ..RetentionTask::of(&schedule, None).unwrap().unwrap() };
                matches!(decide(&task, false, None, at(self.minute)), Step::Start { .. })
            }
        }
    }

    fn run_task<T: Task<Status: Serialize>>(&mut self, task: &T, config: Value, outcome: &Value) -> bool {
        let now = at(self.minute);
        let Step::Start { .. } = decide(task, false, None, now) else { return false };
        let outcome =
            if outcome.is_null() { Err("it was killed".to_owned()) } else { Ok(from_value(outcome.clone()).unwrap()) };
        let state = RunState::Ended { at: now, outcome };
        let run = Run { job: format!("job-{}", self.minute), config: from_value(config).unwrap(), state, count: 1 };
        let Step::Conclude(conclusion) = decide(task, false, Some(&run), now) else {
            panic!("the run is not concluded")
        };
        (*self.status(), self.condition) = (json!(conclusion.status), Some(conclusion.condition));
        true
    }

    fn urgency(&self) -> Urgency {
        Reason::parse(&self.condition.as_ref().unwrap().reason).unwrap().help().urgency
    }

    /// Does what the command at the end of the condition's message does.
    fn follow_advice(&mut self) {
        let message = &self.condition.as_ref().unwrap().message;
        let (_, annotation) = message.split_once("kubectl annotate --overwrite -n web pgbs nightly ").expect(message);
        let (key, value) = annotation.trim_end().split_once('=').unwrap();
        self.schedule["metadata"]["annotations"][key] = json!(value);
    }
}

/// It has the fields of both tasks.
fn completed() -> Value {
    json!({
        "outcome": "completed", "id": "i", "files": 1, "bytes": 1, "replayedLsn": "0/1", "amcheck": "Passed", "statements": 0,
        "tookMs": 1, "databases": 1, "deleted": 0,
    })
}

fn failed(reason: &str, blames_backup: bool) -> Value {
    json!({"outcome": "failed", "reason": reason, "error": "e", "blamesBackup": blames_backup, "unusable": false})
}

#[test]
fn one_backup_is_downloaded_three_times_and_then_the_user_is_needed() {
    for outcome in [Value::Null, failed("NoSpace", false), failed("DumpFailed", false)] {
        for mut stage in WeeklyTask::of_downloads(i64::MAX) {
            assert_eq!(stage.run_until(5, &outcome), [0, 2]);
            assert_eq!(stage.urgency(), Urgency::Passing, "{:?}", stage.condition);
            assert_eq!(stage.run_until(3 * WEEK, &outcome), [6], "{}", stage.task);
            assert_eq!(stage.urgency(), Urgency::NeedsYou, "{:?}", stage.condition);
        }
    }
}

#[test]
fn hourly_backups_do_not_turn_a_failing_weekly_task_into_an_hourly_one() {
    for (outcome, expected) in [
        (Value::Null, [0, 2, 6, WEEK + HOUR, 2 * WEEK + HOUR]),
        (failed("NoDatabase", true), [0, HOUR, 2 * HOUR, WEEK + 2 * HOUR, 2 * WEEK + 2 * HOUR]),
    ] {
        for mut stage in WeeklyTask::of_downloads(HOUR) {
            let starts = stage.run_until(3 * WEEK, &outcome);
            assert_eq!(starts[..5], expected, "{}", stage.task);
            assert_eq!((starts.len(), stage.urgency()), (5, Urgency::NeedsYou));
            assert_eq!(stage.run_until(4 * WEEK, &completed()).len(), 1);
            assert_eq!(stage.urgency(), Urgency::Fine, "a cause that has passed needs nobody");
        }
    }
}

#[test]
fn the_command_in_the_message_starts_one_more_run_each_time() {
    for mut stage in WeeklyTask::of_downloads(i64::MAX) {
        stage.run_until(2 * HOUR, &Value::Null);
        stage.follow_advice();
        assert_eq!(stage.run_until(9 * HOUR, &Value::Null), [2 * HOUR]);
        stage.follow_advice();
        assert_eq!(stage.run_until(WEEK, &completed()), [9 * HOUR]);
        let status = stage.status();
        assert!(status["failures"].is_null() && status["attempts"].is_null(), "{status}");
    }
}

#[test]
fn a_store_that_is_unreachable_for_hours_uses_up_no_attempt() {
    let mut unreachable = failed("StoreUnreachable", false);
    unreachable["outcome"] = json!("notBegun");
    for mut stage in WeeklyTask::of_downloads(i64::MAX) {
        assert_eq!(stage.run_until(3 * HOUR, &unreachable), [0, 2, 6, 14, 30, 62, 122]);
        assert_eq!(stage.run_until(WEEK, &completed()).len(), 1);
    }
}

#[test]
fn a_dump_without_some_databases_names_them_and_is_not_repeated() {
    let (mut stage, mut partial) = (WeeklyTask::new("dump", HOUR), completed());
    partial["failed"] = json!({"count": 1, "databases": ["wiki"], "error": "a page is invalid"});
    assert_eq!(stage.run_until(2 * WEEK, &partial), [0, WEEK]);
    let message = stage.condition.clone().unwrap().message;
    assert!(message.contains("\"wiki\"") && message.contains("a page is invalid"), "{message}");
    assert_eq!(stage.urgency(), Urgency::NeedsYou);
    let status = stage.status();
    assert!(status["failedDatabases"] == json!(["wiki"]) && status["lastSuccessTime"].is_null(), "{status}");
    assert_eq!(stage.run_until(3 * WEEK, &completed()), [2 * WEEK]);
    assert!(stage.status()["failedDatabases"].is_null());
}

#[test]
fn a_failure_without_a_count_of_attempts_is_repeated() {
    for task in ["dump", "verification", "retention"] {
        let mut stage = WeeklyTask::new(task, i64::MAX);
        *stage.status() = json!({
            "backup": "b0", "ranFor": "keepLast 2; b0", "lastSuccessTime": time(-WEEK), "lastRunTime": time(0),
            "nextRunTime": time(HOUR), "failures": 40,
        });
        assert_eq!(stage.run_until(HOUR + 1, &completed()), [HOUR], "{task}");
    }
}
