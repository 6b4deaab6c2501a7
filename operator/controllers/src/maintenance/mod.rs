//! What a BackupSchedule has done in the object store beside backups: [`retention`] deletes old ones, [`verification`] restores the newest one to
//! see whether it is good. Both are the same recurring Job: a [`Task`] says when it is due, what it is told and what its outcome means, and
//! [`maintain`] does the rest.

mod attempts;
#[cfg(test)]
mod attempts_tests;
mod backups;
pub mod decide;
mod dump;
mod kept_volume;
#[cfg(test)]
mod ownership_tests;
pub mod retention;
#[cfg(test)]
mod retention_tests;
mod store_target;
#[cfg(test)]
mod store_target_tests;
pub mod verification;
pub mod verification_job;
#[cfg(test)]
mod verification_tests;

use std::collections::BTreeSet;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::{api::batch::v1::Job, apimachinery::pkg::apis::meta::v1::OwnerReference};
use pgherd_crds::{
    BackupSchedule, BackupScheduleStatus, Reason,
    names::keys,
    v1alpha1::{
        backup_schedule::RetentionStatus, dump::DumpStatus, shared::Condition, verification::VerificationStatus,
    },
};

pub use self::{backups::delete_backup, store_target::StoreTarget};
use self::{
    backups::update_backups,
    decide::{Step, Task, decide, later},
    dump::DumpTask,
    kept_volume::warn_of_kept_volume,
    retention::RetentionTask,
    verification::VerificationTask,
};
use crate::{
    backup::error::BackupError,
    condition::Draft,
    context::Context,
    job::{
        create::{JobError, create_job},
        last_run::observe_last_run,
        outdated::{delete_outdated_jobs, note_generation},
        store_job::render_job_name,
    },
    telemetry::error_chain,
};

/// How soon a run under way is looked at again.
const WATCH_RUN: SignedDuration = SignedDuration::from_secs(15);
/// The same right after it was begun: what keeps its pod from starting shows then.
const WATCH_START: SignedDuration = SignedDuration::from_secs(3);

/// Why a reconcile of maintenance failed.
#[derive(Debug, thiserror::Error)]
pub enum MaintenanceError {
    #[error(transparent)]
    Job(#[from] JobError),
    #[error("failed to delete the Backup {name}")]
    DeleteBackup {
        name: String,
        #[source]
        source: kube::Error,
    },
    #[error("failed to update the status of the Backup {name}")]
    UpdateBackup {
        name: String,
        #[source]
        source: Box<BackupError>,
    },
}

impl MaintenanceError {
    /// The stage that failed, for metrics.
    #[must_use]
    pub fn stage(&self) -> &'static str {
        match self {
            Self::Job(error) => error.stage(),
            Self::DeleteBackup { .. } => "apply",
            Self::UpdateBackup { .. } => "status",
        }
    }
}

/// What maintenance depends on in a reconcile of a schedule.
pub struct ScheduleReconcile<'a> {
    pub context: &'a Context,
    pub namespace: &'a str,
    pub schedule: &'a BackupSchedule,
    /// The schedule as owner of its Jobs.
    pub owner: OwnerReference,
    /// None while the cluster or its store is not known.
    pub target: Option<StoreTarget>,
    /// The schedule is suspended, or lacks its cluster or its store, so no run begins.
    pub is_paused: bool,
    /// Names of Backups that a new cluster is to be restored from.
    pub pinned: &'a BTreeSet<String>,
    pub now: Timestamp,
}

/// What a reconcile has to say of maintenance.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Maintenance {
    pub retention: Option<RetentionStatus>,
    pub verification: Option<VerificationStatus>,
    pub dump: Option<DumpStatus>,
    pub progress: Vec<Progress>,
}

/// How one task stands.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    pub condition: Option<Draft>,
    /// The condition is worth an Event.
    pub is_news: bool,
    /// The time of the next check.
    pub again: Option<Timestamp>,
}

impl Maintenance {
    #[must_use]
    pub fn published(old: &BackupScheduleStatus) -> Self {
        Self {
            retention: old.retention.clone(),
            verification: old.verification.clone(),
            dump: old.dump.clone(),
            progress: vec![
                Progress::published::<VerificationTask>(&old.conditions),
                Progress::published::<RetentionTask>(&old.conditions),
                Progress::published::<DumpTask>(&old.conditions),
            ],
        }
    }
}

impl Progress {
    fn published<T: Task>(conditions: &[Condition]) -> Self {
        let published = conditions.iter().find(|condition| condition.type_ == T::CONDITION);
        Self { condition: published.map(Draft::kept), ..Self::default() }
    }

    fn refused<T: Task>(reason: Reason, message: String) -> Self {
        Self { condition: Some(Draft::new(T::CONDITION, false, reason, message)), ..Self::default() }
    }
}

/// What the tasks would refuse in a schedule's spec.
pub(crate) fn list_invalid_settings(schedule: &BackupSchedule) -> impl Iterator<Item = String> {
    [
        VerificationTask::of(schedule, None, Timestamp::UNIX_EPOCH).err(),
        RetentionTask::of(schedule, None).err(),
        DumpTask::of(schedule, None).err(),
    ]
    .into_iter()
    .flatten()
}

/// One reconcile of all tasks.
pub async fn maintain(reconcile: &ScheduleReconcile<'_>) -> Result<Maintenance, MaintenanceError> {
    let old = reconcile.schedule.status.clone().unwrap_or_default();
    let target = reconcile.target.as_ref();
    let verification = VerificationTask::of(reconcile.schedule, target, reconcile.now);
    let (verification, of_verification) = run_task(reconcile, verification, old.verification, &old.conditions).await?;
    let retention = RetentionTask::of(reconcile.schedule, target);
    let (retention, of_retention) = run_task(reconcile, retention, old.retention, &old.conditions).await?;
    let (dump, of_dump) =
        run_task(reconcile, DumpTask::of(reconcile.schedule, target), old.dump, &old.conditions).await?;
    Ok(Maintenance { retention, verification, dump, progress: vec![of_verification, of_retention, of_dump] })
}

/// One reconcile of a task that the user wants: starts its Job, or takes in how that ended.
async fn run_task<T: Task>(
    reconcile: &ScheduleReconcile<'_>,
    task: Result<Option<T>, String>,
    status: Option<T::Status>,
    conditions: &[Condition],
) -> Result<(Option<T::Status>, Progress), MaintenanceError> {
    let task = match task {
        Ok(Some(task)) => task,
        Ok(None) => return Ok((None, Progress::default())),
        Err(problem) => return Ok((status, Progress::refused::<T>(T::INVALID, problem))),
    };
    let status = status.map(|_| task.published());
    let label = (keys::SCHEDULE, reconcile.owner.name.as_str());
    let cluster = (reconcile.namespace, reconcile.schedule.spec.cluster_ref.name.as_str());
    let run =
        observe_last_run(reconcile.context, T::KIND, cluster, &reconcile.owner.uid, label, task.last_run().job).await?;
    let published = Progress::published::<T>(conditions);
    let look_after = |pause| Some(later(reconcile.now, pause));
    let is_paused = reconcile.is_paused || reconcile.target.as_ref().is_some_and(|target| !target.permits::<T>());
    Ok(match decide(&task, is_paused, run.as_ref(), reconcile.now) {
        Step::Idle(again) => (status, Progress { again, ..published }),
        Step::Wait(trouble) => {
            if trouble.is_some() {
                delete_outdated_jobs(reconcile.context, reconcile.namespace, &reconcile.schedule.spec.cluster_ref.name)
                    .await;
            }
            let progress = trouble.map_or(published, |trouble| Progress::refused::<T>(Reason::JobNotStarting, trouble));
            (status, Progress { again: look_after(WATCH_RUN), ..progress })
        }
        Step::Start { subject, run } => {
            let name = render_job_name(&reconcile.owner.name, T::LETTER, &format!("{} {run}", reconcile.owner.uid));
            if let Some(target) = &reconcile.target
                && let Some(job) = task.build_job(reconcile, target, name, &subject)?
                && let Err(error) = start_job(reconcile, note_generation(job, reconcile.schedule)).await
            {
                return Ok((
                    status,
                    Progress {
                        again: look_after(WATCH_RUN),
                        ..Progress::refused::<T>(Reason::JobNotStarting, error_chain(&error))
                    },
                ));
            }
            (status, Progress { again: look_after(WATCH_START), ..published })
        }
        Step::Conclude(conclusion) => {
            if let Some(finding) = &conclusion.finding {
                update_backups(reconcile, finding).await?;
            }
            let (condition, is_news) = (Some(conclusion.condition), conclusion.is_news);
            (Some(conclusion.status), Progress { condition, is_news, again: look_after(WATCH_RUN) })
        }
    })
}

async fn start_job(reconcile: &ScheduleReconcile<'_>, job: Job) -> Result<(), JobError> {
    create_job(reconcile.context, &job).await?;
    warn_of_kept_volume(reconcile, &job).await;
    Ok(())
}
