//! A backup may take as long as it advances, so its Job has no deadline. An attempt that stands still is given up here, because later
//! Backups wait for it. Its process ends by itself when the instance or the store falls silent, so this is mostly for a pod that never starts.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::batch::v1::Job;
use kube::{
    ResourceExt,
    api::{DeleteParams, Preconditions},
    runtime::controller::Action,
};
use pgherd_crds::{BackupStatus, Reason};

use super::{build::render_job_name, error::BackupError, reconcile_state::BackupReconcile};
use crate::{job_api::backup::outcome::BackupFailure, kubernetes::owner::is_controlled_by};

const STALL_HOURS: i64 = 48;

/// The Job and the Backup's status keep the times, so a new operator counts on where the last one stopped. A time in the future is believed
/// here, because a wrong clock must not end a backup that advances. The cluster's status warns of such a time.
fn has_stalled(job: &Job, status: Option<&BackupStatus>, now: Timestamp) -> bool {
    let progress = status.and_then(|status| status.last_progress_time.as_ref()?.parse::<Timestamp>().ok());
    let advanced_at = job.creation_timestamp().map(|time| time.0).max(progress);
    advanced_at.is_some_and(|at| now.duration_since(at) >= SignedDuration::from_hours(STALL_HOURS))
}

impl BackupReconcile<'_> {
    /// Ends the running attempt and fails the Backup if the attempt has stalled. None if it may go on.
    pub(super) async fn end_stalled(&self, attempt: u32) -> Result<Option<Action>, BackupError> {
        let name = render_job_name(&self.backup.name_any(), attempt);
        let jobs = self.context.stores.jobs.of_cluster(&self.namespace, &self.backup.spec.cluster_ref.name);
        let own = jobs.iter().find(|job| job.name_any() == name && is_controlled_by(&job.metadata, &self.uid));
        let Some(job) = own.filter(|job| has_stalled(job, self.backup.status.as_ref(), self.now.wall)) else {
            return Ok(None);
        };
        // The Job goes first: a pod that started after the failure would make a backup that nobody accounts for.
        let preconditions = Some(Preconditions { uid: job.uid(), resource_version: None });
        let params = DeleteParams { preconditions, ..DeleteParams::background() };
        self.context.client.delete::<Job>(&self.namespace, &name, &params).await.map_err(BackupError::DeleteJob)?;
        let error = format!("the Job {name} has made no progress for {STALL_HOURS} hours");
        self.fail(&BackupFailure { reason: Reason::JobFailed.to_string(), error, retry: false }).await.map(Some)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_attempt_has_stalled_two_days_after_its_last_progress_however_old_it_is() {
        let day = |day: u32| format!("2026-11-{day}T02:00:00Z");
        let job: Job = serde_json::from_value(json!({"metadata": {"creationTimestamp": day(15)}})).unwrap();
        let stalled = |progress: Option<u32>, today: u32| {
            let status = BackupStatus { last_progress_time: progress.map(day), ..BackupStatus::default() };
            has_stalled(&job, Some(&status), day(today).parse().unwrap())
        };
        assert_eq!([stalled(None, 16), stalled(None, 17)], [false, true]);
        assert_eq!([stalled(Some(24), 25), stalled(Some(24), 26)], [false, true]);
        assert!(!stalled(Some(10), 16), "that was an earlier attempt's progress");
    }
}
