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
    ScheduleRound, StoreTarget,
    decide::{Conclusion, LastRun, Task, later, parse_reason},
    verification::{build_restore_job, parse_every},
};
use crate::{
    backup::conditions::NewCondition,
    clock::render_seconds,
    job::{DUMP, JobKind, create::JobError, last_run::Run},
    job_api::verification::{
        config::{DumpJobConfig, DumpOrder},
        outcome::{DumpSummary, VerifyJobOutcome},
    },
    lifecycle::ControllerTask,
};

/// The dumps of one schedule.
pub(super) struct DumpTask {
    wanted: Dump,
    every: SignedDuration,
    /// The name of the cluster's newest restorable Backup.
    newest: Option<String>,
    published: DumpStatus,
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

    fn last_run(&self) -> LastRun<'_> {
        let DumpStatus { job, last_run_time, failures, .. } = &self.published;
        LastRun { job: job.as_deref(), time: last_run_time.as_deref(), failures: failures.unwrap_or(0) }
    }

    fn find_subject(&self) -> Option<String> {
        self.newest.clone()
    }

    /// A second dump of the same backup would have the same rows, and `keepLast` would delete an older, different one for it.
    fn find_due(&self, subject: &str, last: Timestamp, now: Timestamp) -> Option<Timestamp> {
        if self.wanted.databases != self.published.databases {
            return Some(now);
        }
        let has_failed = self.published.last_success_time != self.published.last_run_time;
        let is_new = self.published.backup.as_deref() != Some(subject);
        is_new.then(|| if has_failed { now } else { later(last, self.every) })
    }

    fn build_job(
        &self,
        round: &ScheduleRound<'_>,
        target: &StoreTarget,
        name: String,
        subject: &str,
    ) -> Result<Option<Job>, JobError> {
        let Dump { databases, keep_last, .. } = self.wanted.clone();
        let order = DumpOrder { schedule: round.owner.name.clone(), databases, keep_last };
        build_restore_job(round, target, (Self::KIND, name), subject, |restore| DumpJobConfig { restore, order })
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
            databases: run.config.order.databases.clone(),
            last_run_time: now.clone(),
            job: Some(run.job.clone()),
            failures: Some(self.last_run().failures.saturating_add(1)),
            ..self.published.clone()
        };
        let (reason, message) = match outcome {
            Ok(VerifyJobOutcome::Completed(summary)) => {
                (status.id, status.last_success_time, status.failures) = (Some(summary.id.clone()), now, None);
                describe(summary, backup)
            }
            Ok(VerifyJobOutcome::Failed(failure)) => {
                // Another attempt with the same backup would fail in the same way.
                status.failures = status.failures.filter(|_| !failure.blames_backup);
                let reason = if failure.blames_backup { Reason::DumpFailed } else { parse_reason(&failure.reason) };
                (reason, format!("{backup} could not be dumped: {}", failure.error))
            }
            Err(why) => (Reason::JobFailed, format!("{backup} could not be dumped: {why}")),
        };
        status.message = Some(message.clone());
        let condition = NewCondition::new(DUMPED, reason == Reason::Dumped, reason, message);
        Conclusion { status, condition, is_news: true, finding: None }
    }
}

fn describe(summary: &DumpSummary, backup: &str) -> (Reason, String) {
    let DumpSummary { id, databases, .. } = summary;
    let noun = if *databases == 1 { "database" } else { "databases" };
    let made = format!(
        "the dump {id} has {databases} {noun} of {backup}; it is not masked, and its unlogged tables are empty"
    );
    match &summary.retention_error {
        Some(error) => (Reason::DumpFailed, format!("older dumps could not be deleted: {error}; {made}")),
        None => (Reason::Dumped, made),
    }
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
        let task =
            DumpTask { wanted, every: SignedDuration::from_hours(24), newest: Some(newest.to_owned()), published };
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
