//! Judges whether each kind of Job has run as often as its schedule and the events explain. No I/O.
//!
//! Every Job needs a cause of its own, so a single iteration of a loop is found. The least number of successes is only an estimate.

use std::fmt::Write as _;

use jiff::{SignedDuration, Timestamp};
use pgherd_e2e::jobs::{JobKind, JobRun, JobState};

use crate::{
    history::History,
    scene::{HOURLY, OFTEN},
};

/// The kinds of Jobs that a soak must have.
pub(crate) const RECURRING: [JobKind; 5] =
    [JobKind::Backup, JobKind::Retention, JobKind::TestRestore, JobKind::Dump, JobKind::Mirror];
/// Kubernetes notes the end of a Job up to this much later than the operator does. A disruption may echo for as long.
const LAG: SignedDuration = SignedDuration::from_secs(30);
/// A Job may take this long, which delays the next one.
const RUN_TIME: SignedDuration = SignedDuration::from_mins(1);

/// The Jobs of one kind.
#[derive(Debug)]
pub(crate) struct Tally {
    kind: JobKind,
    succeeded: usize,
    failed: usize,
    /// How many had to succeed.
    least: usize,
    pub(crate) problems: Vec<String>,
}

pub(crate) fn judge(history: &History, now: Timestamp) -> Vec<Tally> {
    JobKind::ALL.into_iter().map(|kind| judge_kind(history, kind, now)).collect()
}

fn judge_kind(history: &History, kind: JobKind, now: Timestamp) -> Tally {
    let runs: Vec<&JobRun> = history.jobs.iter().filter(|run| run.kind == kind).collect();
    let mut problems = list_uncaused(history, &runs, list_triggers(history, kind, now));
    let unexplained = runs.iter().filter(|run| run.has_failed() && !is_hit(history, run));
    problems.extend(unexplained.map(|run| format!("the {kind:?} Job {} failed although no event hit it", run.name)));

    let succeeded = runs.iter().filter(|run| matches!(run.state, JobState::Succeeded(_))).count();
    let failed = runs.iter().filter(|run| run.has_failed()).count();
    let least = if RECURRING.contains(&kind) {
        let interval = if matches!(kind, JobKind::TestRestore | JobKind::Dump) { HOURLY } else { OFTEN };
        let due = now.duration_since(history.begun).as_secs() / (interval + RUN_TIME).as_secs();
        usize::try_from(due).unwrap_or(0).saturating_sub(failed).max(1)
    } else {
        0
    };
    if succeeded < least {
        problems.push(format!("only {succeeded} {kind:?} Jobs succeeded, and the schedule asks for at least {least}"));
    }
    Tally { kind, succeeded, failed, least, problems }
}

/// The times at which something happened that may start one Job of this kind, the earliest first.
fn list_triggers(history: &History, kind: JobKind, now: Timestamp) -> Vec<Timestamp> {
    let first = std::iter::once(history.begun);
    match kind {
        JobKind::Backup => {
            let seconds = history.begun.as_second()..=now.as_second();
            let of_cron = seconds.filter(|second| second % OFTEN.as_secs() == 0);
            first.chain(of_cron.filter_map(|second| Timestamp::from_second(second).ok())).collect()
        }
        JobKind::Retention => {
            let backups = history.jobs.iter().filter(|run| run.kind == JobKind::Backup);
            backups.filter(|run| !run.has_failed() || is_hit(history, run)).map(|run| run.created).collect()
        }
        JobKind::Dump => first.chain(history.dump_edits.iter().copied()).collect(),
        JobKind::TestRestore | JobKind::Mirror => first.collect(),
        JobKind::Deletion => Vec::new(),
    }
}

/// A Job's cause is the failure of the one before it, the end of its interval, or a trigger that no earlier Job has used.
fn list_uncaused(history: &History, runs: &[&JobRun], triggers: Vec<Timestamp>) -> Vec<String> {
    let (mut triggers, mut problems) = (triggers.into_iter().peekable(), Vec::new());
    for (index, run) in runs.iter().enumerate() {
        let previous = runs[..index].last();
        let pause = previous.and_then(|previous| previous.ended()).map(|ended| run.created.duration_since(ended));
        let interval = match run.kind {
            JobKind::Mirror => Some(OFTEN),
            JobKind::TestRestore | JobKind::Dump => Some(HOURLY),
            JobKind::Backup | JobKind::Retention | JobKind::Deletion => None,
        };
        let is_due = pause.zip(interval).is_some_and(|(pause, interval)| pause + LAG >= interval);
        // A pod that is evicted at its very end succeeds, but its result may be lost with it.
        let is_retry =
            previous.is_some_and(|previous| previous.has_failed() || history.evicted.contains(&previous.name));
        // The times of Jobs have whole seconds.
        if !is_due && !is_retry && triggers.next_if(|at| at.as_second() <= run.created.as_second()).is_none() {
            let when = pause.map(|pause| format!(", {} s after a success", pause.as_secs())).unwrap_or_default();
            problems.push(format!("the {:?} Job {} began without a cause{when}", run.kind, run.name));
        }
    }
    problems
}

fn is_hit(history: &History, run: &JobRun) -> bool {
    let ended = run.ended().unwrap_or(Timestamp::MAX);
    let overlaps = |span: &std::ops::Range<Timestamp>| {
        run.created.duration_since(span.end) <= LAG && span.start.as_second() <= ended.as_second()
    };
    history.evicted.contains(&run.name) || history.disruptions.iter().any(overlaps)
}

pub(crate) fn render(tallies: &[Tally]) -> String {
    let mut text = format!("{:12} {:>9} {:>9} {:>7} {:>9}\n", "Jobs", "succeeded", "at least", "failed", "problems");
    for Tally { kind, succeeded, failed, least, problems } in tallies {
        let _ = writeln!(text, "{:12} {succeeded:9} {least:9} {failed:7} {:9}", format!("{kind:?}"), problems.len());
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    /// Jobs of ten seconds each, by the second of their start. A negative one fails. Their names are these numbers.
    fn build_runs(kind: JobKind, starts: &[i64]) -> Vec<JobRun> {
        let build = |start: &i64| {
            let end = if *start < 0 { JobState::Failed } else { JobState::Succeeded };
            JobRun { name: start.to_string(), kind, created: at(start.abs()), state: end(at(start.abs() + 10)) }
        };
        starts.iter().map(build).collect()
    }

    fn list_problems(mut history: History, kind: JobKind, starts: &[i64]) -> Vec<String> {
        history.jobs.extend(build_runs(kind, starts));
        judge_kind(&history, kind, at(600)).problems
    }

    fn after_eviction(job: &str) -> History {
        History { evicted: vec![job.to_owned()], ..History::new(at(1)) }
    }

    #[test]
    fn one_retry_after_an_eviction_has_a_cause_and_the_next_job_has_none() {
        assert!(list_problems(after_eviction("-20"), JobKind::TestRestore, &[-20, 150]).is_empty());
        assert_eq!(
            list_problems(after_eviction("-20"), JobKind::TestRestore, &[-20, 150, 280]),
            ["the TestRestore Job 280 began without a cause, 120 s after a success"]
        );
    }

    #[test]
    fn each_edit_explains_one_later_dump() {
        let edited = || History { dump_edits: vec![at(100), at(160)], ..History::new(at(1)) };
        assert!(list_problems(edited(), JobKind::Dump, &[20, 100, 161]).is_empty());
        assert_eq!(list_problems(edited(), JobKind::Dump, &[20, 100, 161, 180, 200]).len(), 2);
        assert_eq!(list_problems(edited(), JobKind::Dump, &[20, 50]).len(), 1);
    }

    #[test]
    fn the_interval_of_the_mirror_differs_from_the_pause_of_a_retry() {
        assert!(list_problems(History::new(at(1)), JobKind::Mirror, &[20, 205, 395]).is_empty());
        assert_eq!(list_problems(History::new(at(1)), JobKind::Mirror, &[20, 150, 280]).len(), 2);
    }

    #[test]
    fn backups_follow_the_cron_times_and_retention_follows_the_backups() {
        let backups = [2, 180, 361, 540];
        assert!(list_problems(History::new(at(1)), JobKind::Backup, &backups).is_empty());
        assert_eq!(list_problems(History::new(at(1)), JobKind::Backup, &[2, 180, 300, 361]).len(), 1);
        let backed = || History { jobs: build_runs(JobKind::Backup, &backups), ..History::new(at(1)) };
        assert!(list_problems(backed(), JobKind::Retention, &[20, 200, 380, 560]).is_empty());
        assert_eq!(list_problems(backed(), JobKind::Retention, &[20, 150, 280, 410, 545]).len(), 1);
    }

    #[test]
    fn a_failure_needs_an_event() {
        let outage = |from| History { disruptions: vec![at(from)..at(from + 60)], ..History::new(at(1)) };
        assert!(list_problems(outage(100), JobKind::Dump, &[-120, 250]).is_empty());
        for from in [1, 200] {
            let problems = list_problems(outage(from), JobKind::Dump, &[-120, 250]);
            assert_eq!(problems, ["the Dump Job -120 failed although no event hit it"]);
        }
    }

    #[test]
    fn a_kind_that_stops_or_never_runs_is_found() {
        assert_eq!(list_problems(History::new(at(1)), JobKind::Mirror, &[20]).len(), 1);
        assert_eq!(list_problems(History::new(at(1)), JobKind::Dump, &[]).len(), 1);
        assert!(list_problems(History::new(at(1)), JobKind::Deletion, &[]).is_empty());
    }
}
