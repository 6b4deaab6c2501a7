//! Deletes the backups that a schedule's retention lets go. Pure: `now` is an argument. The deleting is the Job's.
//!
//! It runs when a backup of the schedule became restorable, when the setting changed, and when something passed the window
//! by its age alone; the last at most once an hour. A run that failed is repeated with growing pauses.

use std::collections::{BTreeMap, BTreeSet};

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::batch::v1::Job;
use kube::ResourceExt;
use pgherd_core::{
    backup::{fault::OLD_VERSIONS, retention::RetentionPolicy},
    message::{name_some, render_command},
    quantity::render_bytes,
};
use pgherd_crds::{
    BackupSchedule, Reason,
    names::keys,
    v1alpha1::{
        backup_schedule::{HeldWalStatus, RetentionStatus},
        conditions::RETENTION_HEALTHY,
    },
};

use super::{
    ScheduleReconcile, StoreTarget,
    backups::Finding,
    decide::{Conclusion, LastRun, Task, later, parse_reason, parse_time, pause_after},
};
use crate::{
    clock::render_seconds,
    condition::Draft,
    job::{JobKind, RETENTION, build::NewJob, create::JobError, last_run::Run, store_job::build_store_job},
    job_api::prune::{
        config::PruneJobConfig,
        outcome::{HeldWalSummary, PruneJobOutcome, PruneSummary},
    },
    lifecycle::ControllerTask,
    retention_rules::{is_automatic, parse_policy},
};

/// Without a new backup or a new setting it runs no more often.
const SELDOM: SignedDuration = SignedDuration::from_hours(1);
/// When not all Backup objects without data could be named in one run.
const SOON: SignedDuration = SignedDuration::from_mins(2);

/// The retention of one schedule.
#[derive(Clone, Debug)]
pub struct RetentionTask {
    pub policy: RetentionPolicy,
    /// Id of the schedule's newest restorable backup.
    pub newest: Option<String>,
    /// How many Backups have `walRetention: Own`.
    pub released: usize,
    /// Id of the last backup that has passed its check, if the schedule is the automatic one. It stays until a later one passes.
    pub last_passed: Option<String>,
    /// The namespace of the Backups.
    pub namespace: String,
    /// The name of each Backup by its id.
    pub names: BTreeMap<String, String>,
    /// The names of the cluster's schedules.
    pub schedules: BTreeSet<String>,
    pub published: RetentionStatus,
}

impl RetentionTask {
    /// None where everything is kept; else what is wrong with the setting.
    pub fn of(schedule: &BackupSchedule, target: Option<&StoreTarget>) -> Result<Option<Self>, String> {
        let Some(policy) = parse_policy(schedule.spec.retention.as_ref())? else { return Ok(None) };
        let newest = target.and_then(|target| target.newest_of(&schedule.name_any()));
        let published = schedule.status.as_ref().and_then(|status| status.retention.clone()).unwrap_or_default();
        let released = target.map_or(0, |target| target.list_own_wal_only(&BTreeSet::new()).len());
        let names = target.map(StoreTarget::list_names).unwrap_or_default();
        let schedules = target.iter().flat_map(|target| &target.schedules).map(|other| other.name_any()).collect();
        let verification = schedule.status.as_ref().and_then(|status| status.verification.as_ref());
        let last_passed =
            verification.and_then(|it| it.last_success_backup_id.clone()).filter(|_| is_automatic(schedule));
        let namespace = schedule.namespace().unwrap_or_default();
        Ok(Some(Self { policy, newest, released, last_passed, namespace, names, schedules, published }))
    }

    /// What the last good run said stays.
    fn conclude_failure(&self, job: &str, at: Timestamp, reason: Reason, error: &str) -> Conclusion<RetentionStatus> {
        let failures = self.last_run().failures.saturating_add(1);
        let status = RetentionStatus {
            last_run_time: Some(render_seconds(at)),
            next_run_time: Some(render_seconds(later(at, pause_after(failures)))),
            message: Some(error.to_owned()),
            job: Some(job.to_owned()),
            failures: Some(failures),
            ..self.published.clone()
        };
        let message = format!("backups beyond the retention were not deleted: {error}");
        let condition = Draft::new(RETENTION_HEALTHY, false, reason, message);
        Conclusion { status, condition, is_news: true, finding: None }
    }
}

impl Task for RetentionTask {
    type Config = PruneJobConfig;
    type Outcome = PruneJobOutcome;
    type Status = RetentionStatus;

    const KIND: JobKind = RETENTION;
    const DUTY: ControllerTask = ControllerTask::Retention;
    const LETTER: char = 'r';
    const CONDITION: &'static str = RETENTION_HEALTHY;
    const INVALID: Reason = Reason::InvalidRetention;

    fn published(&self) -> RetentionStatus {
        self.published.clone()
    }

    fn last_run(&self) -> LastRun<'_> {
        let RetentionStatus { job, last_run_time, failures, .. } = &self.published;
        // A run downloads no backup, so its attempts have no limit.
        LastRun {
            job: job.as_deref(),
            time: last_run_time.as_deref(),
            failures: failures.unwrap_or(0),
            ..LastRun::default()
        }
    }

    /// The settings and the newest backup: a change of any is worth a run.
    fn find_subject(&self) -> Option<String> {
        let released =
            if self.released > 0 { format!("; {} with walRetention Own", self.released) } else { String::new() };
        Some(format!("{}; {}{released}", render_policy(&self.policy), self.newest.as_ref()?))
    }

    fn find_due(&self, subject: &str, _: Timestamp, now: Timestamp) -> Option<Timestamp> {
        if self.published.ran_for.as_deref() != Some(subject) {
            return Some(now);
        }
        parse_time(self.published.next_run_time.as_deref()?)
    }

    fn build_job(
        &self,
        reconcile: &ScheduleReconcile<'_>,
        target: &StoreTarget,
        name: String,
        subject: &str,
    ) -> Result<Option<Job>, JobError> {
        let schedule = reconcile.owner.name.as_str();
        let config = PruneJobConfig {
            location: target.location.clone(),
            origin: target.cluster.status.as_ref().and_then(|status| status.origin.clone()),
            policy: Some(self.policy.into()),
            pinned: target.list_named(reconcile.pinned).into_iter().chain(self.last_passed.clone()).collect(),
            doomed: Vec::new(),
            damaged: target.list_damaged(),
            known: target.list_expected(reconcile.now),
            schedule: Some(target.describe_schedule(schedule, reconcile.pinned)),
            ran_for: subject.to_owned(),
        };
        let job = NewJob {
            kind: Self::KIND,
            name,
            owner: reconcile.owner.clone(),
            labels: vec![(keys::SCHEDULE, schedule)],
            cluster: &target.cluster,
            config: &config,
            image: &reconcile.context.settings.image,
        };
        build_store_job(&job, &target.store).map(Some)
    }

    fn conclude(
        &self,
        run: &Run<PruneJobConfig, PruneJobOutcome>,
        at: Timestamp,
        outcome: &Result<PruneJobOutcome, String>,
    ) -> Conclusion<RetentionStatus> {
        match outcome {
            Ok(PruneJobOutcome::Completed(summary)) => {
                conclude_success(&run.job, &run.config.ran_for, at, summary, self)
            }
            Ok(PruneJobOutcome::Failed { reason, error }) => {
                self.conclude_failure(&run.job, at, parse_reason(reason), error)
            }
            Err(why) => self.conclude_failure(&run.job, at, Reason::JobFailed, why),
        }
    }
}

fn render_policy(policy: &RetentionPolicy) -> String {
    let last = policy.keep_last.map(|count| format!("keepLast {count}"));
    let window = policy.keep_for.map(|window| format!("keepFor {} s", window.as_secs()));
    last.into_iter().chain(window).collect::<Vec<_>>().join(", ")
}

fn conclude_success(
    job: &str,
    ran_for: &str,
    at: Timestamp,
    summary: &PruneSummary,
    task: &RetentionTask,
) -> Conclusion<RetentionStatus> {
    let expires = summary.expires_at.as_deref().and_then(parse_time).map(|expires| expires.max(later(at, SELDOM)));
    let held = (!summary.held.is_empty()).then(|| later(at, SELDOM));
    let more = summary.more_gone.then(|| later(at, SOON));
    let message = render_message(summary, task);
    let status = RetentionStatus {
        kept: Some(summary.kept),
        deleted: summary.deleted.clone(),
        deleted_wal: i64::try_from(summary.deleted_wal).ok(),
        bytes_freed: i64::try_from(summary.bytes_freed).ok(),
        held_wal: summary.held_wal.as_ref().map(|held| HeldWalStatus {
            backup: task.names.get(&held.oldest).cloned(),
            backup_id: held.oldest.clone(),
            bytes: i64::try_from(held.bytes).unwrap_or(i64::MAX),
        }),
        last_run_time: Some(render_seconds(at)),
        next: summary.next.clone(),
        next_time: summary.next_at.clone(),
        next_run_time: [expires, held, more].into_iter().flatten().min().map(render_seconds),
        message: Some(message.clone()),
        job: Some(job.to_owned()),
        ran_for: Some(ran_for.to_owned()),
        failures: None,
    };
    Conclusion {
        status,
        condition: Draft::new(RETENTION_HEALTHY, true, Reason::Pruned, message),
        is_news: !summary.deleted.is_empty(),
        finding: Some(Finding::Gone { ids: summary.gone.clone(), deleted: summary.deleted.clone() }),
    }
}

fn render_message(summary: &PruneSummary, task: &RetentionTask) -> String {
    let mut message = match (summary.deleted_count, summary.deleted_wal) {
        (0, 0) => format!("there was nothing to delete; backups in the store: {}", summary.kept),
        (backups, wal) => format!(
            "deleted {backups} backups and {wal} WAL files, {} in all; backups in the store: {}",
            render_bytes(summary.bytes_freed.saturating_add(summary.bytes_hidden)),
            summary.kept
        ),
    };
    if summary.bytes_hidden > 0 {
        message.push_str(&format!("; {OLD_VERSIONS}"));
    }
    if !summary.other_systems.is_empty() {
        message.push_str(&format!(
            "; retention never deletes the folders of other databases of this name, such as the one before a major upgrade: {}",
            summary.other_systems.join(", ")
        ));
    }
    for (schedule, count) in &summary.of_other_schedules {
        message.push_str(&format!("; kept {count} of the schedule {schedule}"));
        if !task.schedules.contains(schedule) {
            message.push_str(
                ", which no longer exists, so they stay until you label them for another schedule or delete them",
            );
        }
    }
    if summary.in_doubt > 0 {
        message.push_str(&format!(
            "; kept {} that may not be this schedule's: they stay, with all WAL since, until you delete them{}",
            summary.in_doubt,
            render_command("pgherd prune --delete ID")
        ));
    }
    if !summary.held.is_empty() {
        message.push_str(&format!("; still being read, so deleted later: {}", name_some(&summary.held)));
    }
    if let Some(held) = &summary.held_wal {
        message.push_str(&format!("; {}", render_held_wal(held, task)));
    }
    message
}

fn render_held_wal(HeldWalSummary { oldest, backups, bytes }: &HeldWalSummary, task: &RetentionTask) -> String {
    let name = task.names.get(oldest);
    let holder = name.map_or(format!("the backup {oldest}"), |name| format!("the Backup {name}"));
    let others = if *backups > 1 { format!(" and {} later ones", backups - 1) } else { String::new() };
    let remedy = match name {
        _ if task.last_passed.as_ref() == Some(oldest) => ", until a later backup passes its check".to_owned(),
        Some(name) => {
            let own = r#"{"spec":{"walRetention":"Own"}}"#;
            let patch =
                render_command(format!("kubectl patch pgb {name} -n {} --type=merge -p '{own}'", task.namespace));
            format!(". If that Backup need only be restorable to its own end, patch it{patch}")
        }
        None => String::new(),
    };
    format!("{} of WAL beyond the retention stay for {holder}{others}{remedy}", render_bytes(*bytes))
}
