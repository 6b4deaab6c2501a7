//! Dumps the newest backup when that is due. Pure: `now` is an argument. A dump says nothing about a Backup, so it has no finding.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::batch::v1::Job;
use kube::ResourceExt;
use pgherd_crds::{
    BackupSchedule, Reason,
    v1alpha1::{
        conditions::DUMPED,
        dump::{Dump, DumpStatus},
    },
};

use super::{
    ScheduleReconcile, StoreTarget,
    attempts::{Retry, judge_run},
    decide::{Conclusion, LastRun, Task, later},
    verification::{build_restore_job, parse_every},
};
use crate::{
    clock::render_seconds,
    condition::Draft,
    job::{DUMP, JobKind, create::JobError, last_run::Run},
    job_api::verification::{
        config::{DumpJobConfig, DumpRequest},
        outcome::{DumpSummary, FailedDatabases, VerifyJobOutcome},
    },
    lifecycle::ControllerTask,
};

/// The dumps of one schedule.
pub(super) struct DumpTask {
    wanted: Dump,
    every: SignedDuration,
    /// The name of the cluster's newest restorable Backup.
    pub(super) newest: Option<String>,
    published: DumpStatus,
    retry: Retry,
}

impl DumpTask {
    /// None without `spec.dump`. An error names the field that is wrong.
    pub(super) fn of(schedule: &BackupSchedule, target: Option<&StoreTarget>) -> Result<Option<Self>, String> {
        let Some(wanted) = schedule.spec.dump.clone() else { return Ok(None) };
        Ok(Some(Self {
            every: parse_every("spec.dump.every", &wanted.every)?,
            wanted,
            newest: target.and_then(StoreTarget::newest_to_verify).map(ResourceExt::name_any),
            published: schedule.status.as_ref().and_then(|status| status.dump.clone()).unwrap_or_default(),
            retry: Retry::of(schedule),
        }))
    }
}

impl Task for DumpTask {
    type Config = DumpJobConfig;
    type Outcome = VerifyJobOutcome<DumpSummary>;
    type Status = DumpStatus;

    const KIND: JobKind = DUMP;
    const DUTY: ControllerTask = ControllerTask::TestRestore;
    const LETTER: char = 'd';
    const CONDITION: &'static str = DUMPED;
    const INVALID: Reason = Reason::InvalidDump;

    fn published(&self) -> DumpStatus {
        self.published.clone()
    }

    fn last_run(&self) -> LastRun<'_> {
        let DumpStatus { job, last_run_time, failures, attempts, .. } = &self.published;
        LastRun {
            job: job.as_deref(),
            time: last_run_time.as_deref(),
            failures: failures.unwrap_or(0),
            attempts: attempts.unwrap_or(0),
            is_retry_requested: self.retry.names(job.as_deref()),
        }
    }

    fn find_subject(&self) -> Option<String> {
        self.newest.clone()
    }

    /// A second dump of the same backup would have the same rows. After a run that has stored nothing, the next backup is dumped at once.
    fn find_due(&self, subject: &str, last: Timestamp, now: Timestamp) -> Option<Timestamp> {
        if self.wanted.databases != self.published.databases {
            return Some(now);
        }
        let DumpStatus { last_success_time, last_run_time, failed_databases, .. } = &self.published;
        let has_stored = last_success_time == last_run_time || failed_databases.is_some();
        let is_urgent = !has_stored && self.last_run().has_attempts_left();
        let is_new = self.published.backup.as_deref() != Some(subject);
        is_new.then(|| if is_urgent { now } else { later(last, self.every) })
    }

    fn build_job(
        &self,
        reconcile: &ScheduleReconcile<'_>,
        target: &StoreTarget,
        name: String,
        subject: &str,
    ) -> Result<Option<Job>, JobError> {
        let Dump { databases, keep_last, .. } = self.wanted.clone();
        let request = DumpRequest { schedule: reconcile.owner.name.clone(), databases, keep_last };
        build_restore_job(reconcile, target, (Self::KIND, name), subject, |restore| DumpJobConfig { restore, request })
    }

    fn conclude(
        &self,
        run: &Run<DumpJobConfig, Self::Outcome>,
        at: Timestamp,
        outcome: &Result<Self::Outcome, String>,
    ) -> Conclusion<DumpStatus> {
        let (backup, now) = (&run.config.restore.backup, Some(render_seconds(at)));
        let mut status = DumpStatus {
            backup: Some(backup.clone()),
            databases: run.config.request.databases.clone(),
            last_run_time: now.clone(),
            job: Some(run.job.clone()),
            failures: None,
            attempts: None,
            failed_databases: None,
            ..self.published.clone()
        };
        let (reason, message) = match judge_run(self.last_run(), outcome) {
            Ok(summary) => {
                match &summary.failed {
                    Some(failed) => status.failed_databases = Some(failed.databases.clone()),
                    None => (status.id, status.last_success_time) = (Some(summary.id.clone()), now),
                }
                let made = describe(summary, backup);
                match describe_faults(summary) {
                    Some(faults) => (Reason::DumpFailed, self.retry.advise(&format!("{faults}; {made}"), &run.job)),
                    None => (Reason::Dumped, made),
                }
            }
            Err(failed) => {
                (status.failures, status.attempts) = (failed.failures, failed.attempts);
                let what = format!("{backup} could not be dumped");
                (failed.choose_reason(Reason::DumpFailed), failed.describe(&what, &self.retry, &run.job))
            }
        };
        status.message = Some(message.clone());
        let condition = Draft::new(DUMPED, reason == Reason::Dumped, reason, message);
        Conclusion { status, condition, is_news: true, finding: None }
    }
}

fn describe(summary: &DumpSummary, backup: &str) -> String {
    let DumpSummary { id, databases, .. } = summary;
    let noun = if *databases == 1 { "database" } else { "databases" };
    format!("the dump {id} has {databases} {noun} of {backup}; it is not masked, and its unlogged tables are empty")
}

/// What has failed in a run that has stored a dump.
fn describe_faults(summary: &DumpSummary) -> Option<String> {
    let of_databases = summary.failed.as_ref().map(|FailedDatabases { count, databases, error }| {
        let unnamed = count.saturating_sub(databases.len());
        let more = if unnamed > 0 { format!(" and {unnamed} more") } else { String::new() };
        format!("\"{}\"{more} could not be dumped: {error}", databases.join("\", \""))
    });
    let of_retention =
        summary.retention_error.as_ref().map(|error| format!("older dumps could not be deleted: {error}"));
    of_databases.into_iter().chain(of_retention).reduce(|first, second| format!("{first}; {second}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::maintenance::decide::{Step, decide};

    /// The hour after the last run at which the next one starts.
    fn find_start(newest: &str, databases: Option<Vec<String>>, was_good: bool) -> Option<i64> {
        let last = Some(render_seconds(Timestamp::UNIX_EPOCH));
        let published = DumpStatus {
            backup: Some("first".to_owned()),
            last_success_time: last.clone().filter(|_| was_good),
            last_run_time: last,
            ..DumpStatus::default()
        };
        let wanted = Dump { every: "1d".to_owned(), databases, keep_last: None };
        let (every, newest) = (SignedDuration::from_hours(24), Some(newest.to_owned()));
        let task = DumpTask { wanted, every, newest, published, retry: Retry::default() };
        (1..100).find(|hour| {
            matches!(decide(&task, false, None, Timestamp::from_second(hour * 3600).unwrap()), Step::Start { .. })
        })
    }

    #[test]
    fn a_backup_is_dumped_once_unless_the_list_of_databases_changes() {
        assert_eq!(find_start("second", None, true), Some(24));
        assert_eq!(find_start("second", None, false), Some(1));
        assert_eq!(find_start("first", None, true), None);
        assert_eq!(find_start("first", None, false), None);
        assert_eq!(find_start("first", Some(vec!["wiki".to_owned()]), true), Some(1));
    }
}
