//! Limits the runs that download a whole backup in vain, for test restores and dumps alike. Pure. The count is in the schedule's status,
//! so it outlasts the operator's pod.

use kube::ResourceExt;
use pgherd_core::message::render_command;
use pgherd_crds::{BackupSchedule, Reason, names::keys};

use super::decide::{LastRun, parse_reason};
use crate::job_api::verification::outcome::{VerifyFailure, VerifyJobOutcome};

/// After so many downloads in vain, only the schedule's own interval starts a run, and only for another backup.
pub(super) const MAX_ATTEMPTS: u32 = 3;

/// The annotation by which a user repeats a run. It names the run's Job, so it takes effect once and need not be removed.
#[derive(Clone, Debug, Default)]
pub struct Retry {
    namespace: String,
    schedule: String,
    job: Option<String>,
}

impl Retry {
    pub(super) fn of(schedule: &BackupSchedule) -> Self {
        let job = schedule.annotations().get(keys::RETRY).cloned();
        Self { namespace: schedule.namespace().unwrap_or_default(), schedule: schedule.name_any(), job }
    }

    pub(super) fn names(&self, job: Option<&str>) -> bool {
        job.is_some() && self.job.as_deref() == job
    }

    /// The message, followed by the command that repeats the run of this Job.
    pub(super) fn advise(&self, message: &str, job: &str) -> String {
        let Self { namespace, schedule, .. } = self;
        let annotate = format!("kubectl annotate --overwrite -n {namespace} pgbs {schedule} {}={job}", keys::RETRY);
        format!("{message}; to try again, annotate the schedule{}", render_command(annotate))
    }
}

/// What a run that has failed means for the next ones.
pub(super) struct FailedRun<'a> {
    /// None if the backup is to blame, because another run would fail in the same way.
    pub(super) failures: Option<u32>,
    pub(super) attempts: Option<u32>,
    /// What the Job has found, if the backup is to blame.
    pub(super) verdict: Option<&'a VerifyFailure>,
    reason: Reason,
    error: &'a str,
}

/// The summary of a completed run, or else what its failure means.
pub(super) fn judge_run<'a, Summary>(
    last: LastRun<'_>,
    outcome: &'a Result<VerifyJobOutcome<Summary>, String>,
) -> Result<&'a Summary, FailedRun<'a>> {
    let (failure, error, downloads) = match outcome {
        Ok(VerifyJobOutcome::Completed(summary)) => return Ok(summary),
        Ok(VerifyJobOutcome::Failed(failure)) => (Some(failure), &failure.error, 1),
        Ok(VerifyJobOutcome::NotBegun(failure)) => (Some(failure), &failure.error, 0),
        Err(why) => (None, why, 1),
    };
    let verdict = failure.filter(|failure| failure.blames_backup);
    Err(FailedRun {
        failures: verdict.is_none().then(|| last.failures.saturating_add(1)),
        attempts: Some(last.attempts.saturating_add(downloads)).filter(|attempts| *attempts > 0),
        verdict,
        reason: failure.map_or(Reason::JobFailed, |failure| parse_reason(&failure.reason)),
        error,
    })
}

impl FailedRun<'_> {
    /// Whether pgherd repeats the run by itself, after a pause.
    pub(super) fn is_repeated(&self) -> bool {
        self.verdict.is_none() && self.attempts < Some(MAX_ATTEMPTS)
    }

    /// The condition's reason. `given_up` is the task's word for a run that is not repeated.
    pub(super) fn choose_reason(&self, given_up: Reason) -> Reason {
        match self.reason {
            _ if !self.is_repeated() => given_up,
            // These words call the user, but one evicted pod needs nobody.
            Reason::JobFailed | Reason::DumpFailed => Reason::AttemptFailed,
            reason => reason,
        }
    }

    /// The condition's message, which begins with `what`.
    pub(super) fn describe(&self, what: &str, retry: &Retry, job: &str) -> String {
        let message = format!("{what}: {}", self.error);
        match self.attempts {
            Some(attempts @ MAX_ATTEMPTS..) => {
                retry.advise(&format!("{message}; {attempts} attempts have failed"), job)
            }
            _ if self.is_repeated() => message,
            _ => retry.advise(&message, job),
        }
    }
}
