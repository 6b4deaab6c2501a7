//! When a recurring Job of a schedule runs. Pure: `now` is an argument.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::batch::v1::Job;
use pgherd_core::stored_time::believe;
use pgherd_crds::Reason;
use serde::de::DeserializeOwned;

use super::{ScheduleReconcile, StoreTarget, attempts::MAX_ATTEMPTS, backups::Finding};
use crate::{
    condition::Draft,
    job::{
        JobKind,
        create::JobError,
        last_run::{Run, RunState},
    },
    lifecycle::ControllerTask,
};

/// The pause after the first failure; it doubles with each.
const FIRST_PAUSE: SignedDuration = SignedDuration::from_mins(2);
const LONGEST_PAUSE: SignedDuration = SignedDuration::from_hours(1);

/// What retention, verification and dumps differ in.
pub trait Task {
    /// What a Job is told.
    type Config: DeserializeOwned;
    /// What its process says in the end.
    type Outcome: DeserializeOwned;
    /// What the schedule's status says.
    type Status;

    const KIND: JobKind;
    /// Says in which states of the cluster it runs.
    const DUTY: ControllerTask;
    /// Stands before the hash in the names of its Jobs.
    const LETTER: char;
    /// The schedule's condition.
    const CONDITION: &'static str;
    /// Its reason when the setting cannot be used.
    const INVALID: Reason;

    /// The status so far.
    fn published(&self) -> Self::Status;

    /// What the status says of the last run.
    fn last_run(&self) -> LastRun<'_>;

    /// What the next run is for; none while there is nothing to do.
    fn find_subject(&self) -> Option<String>;

    /// When it is due after a `last` one that is not repeated; none: not before something changes.
    fn find_due(&self, subject: &str, last: Timestamp, now: Timestamp) -> Option<Timestamp>;

    /// The Job of a run; none where its subject is gone.
    fn build_job(
        &self,
        reconcile: &ScheduleReconcile<'_>,
        target: &StoreTarget,
        name: String,
        subject: &str,
    ) -> Result<Option<Job>, JobError>;

    /// What a run that ended `at` this time means.
    fn conclude(
        &self,
        run: &Run<Self::Config, Self::Outcome>,
        at: Timestamp,
        outcome: &Result<Self::Outcome, String>,
    ) -> Conclusion<Self::Status>;
}

/// The last run whose end is published.
#[derive(Clone, Copy, Debug, Default)]
pub struct LastRun<'a> {
    pub job: Option<&'a str>,
    pub time: Option<&'a str>,
    /// Runs in a row that could not be carried out.
    pub failures: u32,
    /// Runs that have downloaded a backup in vain since the last success.
    pub attempts: u32,
    /// The user has asked to repeat it.
    pub is_retry_requested: bool,
}

impl LastRun<'_> {
    #[must_use]
    pub fn has_attempts_left(&self) -> bool {
        self.attempts < MAX_ATTEMPTS
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step<Status> {
    /// Nothing before this time, if there is one.
    Idle(Option<Timestamp>),
    /// A run is under way; with what keeps its pod from starting.
    Wait(Option<String>),
    Start {
        subject: String,
        /// Differs from run to run.
        run: String,
    },
    Conclude(Box<Conclusion<Status>>),
}

/// What a run that has ended means.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Conclusion<Status> {
    pub status: Status,
    pub condition: Draft,
    /// The condition is worth an Event.
    pub is_news: bool,
    /// What Backups are to say; none when the run says nothing of them.
    pub finding: Option<Finding>,
}

/// Decides. `run` is the last one, unless its end is published already.
#[must_use]
pub fn decide<T: Task>(
    task: &T,
    is_paused: bool,
    run: Option<&Run<T::Config, T::Outcome>>,
    now: Timestamp,
) -> Step<T::Status> {
    let last_run @ LastRun { time, failures, .. } = task.last_run();
    let last = time.and_then(parse_time).and_then(|last| believe(last, now));
    match run.map(|run| (run, &run.state)) {
        Some((_, RunState::Active(trouble))) => return Step::Wait(trouble.clone()),
        // Somebody has deleted the last Job. The one before it has been counted already.
        Some((_, RunState::Ended { at, .. })) if Some(*at) < last => {}
        Some((run, RunState::Ended { at, outcome })) => {
            return Step::Conclude(Box::new(task.conclude(run, *at, outcome)));
        }
        None => {}
    }
    let Some(subject) = task.find_subject().filter(|_| !is_paused) else { return Step::Idle(None) };
    let due = match last {
        None => Some(now),
        Some(_) if last_run.is_retry_requested => Some(now),
        Some(last) if failures > 0 && last_run.has_attempts_left() => Some(later(last, pause_after(failures))),
        Some(last) => task.find_due(&subject, last, now),
    };
    if due.is_none_or(|due| due > now) {
        return Step::Idle(due);
    }
    let run = format!("{subject}; {}; {failures}", time.unwrap_or_default());
    Step::Start { subject, run }
}

/// How long to wait after so many failures in a row.
#[must_use]
pub fn pause_after(failures: u32) -> SignedDuration {
    let factor = 1_i32 << failures.saturating_sub(1).min(10);
    (FIRST_PAUSE * factor).min(LONGEST_PAUSE)
}

/// A time of the status; none when somebody wrote something else there.
#[must_use]
pub fn parse_time(text: &str) -> Option<Timestamp> {
    text.parse().ok()
}

/// `time` and `span` later, or the end of the calendar.
#[must_use]
pub fn later(time: Timestamp, span: SignedDuration) -> Timestamp {
    time.checked_add(span).unwrap_or(Timestamp::MAX)
}

/// The reason in a Job's outcome. A Job of another version may use an unknown word.
#[must_use]
pub fn parse_reason(word: &str) -> Reason {
    Reason::parse(word).unwrap_or(Reason::JobFailed)
}
