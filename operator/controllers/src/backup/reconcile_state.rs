//! What every step of a Backup's reconcile has at hand: the object, and ways to report on it.

use std::time::Duration;

use jiff::SignedDuration;
use kube::{
    Resource,
    runtime::{controller::Action, events::EventType},
};
use pgherd_crds::{Backup, BackupStatus};

use super::{
    decide::Wait,
    error::BackupError,
    status::{Report, apply_status, build_status},
};
use crate::{clock::Now, context::Context, job_api::backup::outcome::BackupFailure};

/// How often a running Job is looked at for troubles that its own object doesn't show.
pub(super) const WATCH_JOB: Duration = Duration::from_secs(15);
/// The same before it says that it reads: most troubles come then.
pub(super) const WATCH_START: Duration = Duration::from_secs(3);

/// The Backup of this reconcile, with what the API server always gives.
pub(super) struct BackupReconcile<'a> {
    pub(super) context: &'a Context,
    pub(super) backup: &'a Backup,
    pub(super) namespace: String,
    pub(super) uid: String,
    pub(super) now: Now,
}

impl BackupReconcile<'_> {
    pub(super) fn build(&self, report: &Report<'_>) -> BackupStatus {
        let old = self.backup.status.clone().unwrap_or_default();
        build_status(&old, report, self.backup.metadata.generation, self.now.wall)
    }

    pub(super) async fn publish(&self, report: &Report<'_>) -> Result<bool, BackupError> {
        apply_status(self.context, self.backup, &self.build(report)).await
    }

    pub(super) async fn event(&self, type_: EventType, reason: &str, note: &str) {
        self.event_of("Backup", type_, reason, note).await;
    }

    /// Events that differ in nothing but their note are counted as one by their action.
    pub(super) async fn event_of(&self, action: &str, type_: EventType, reason: &str, note: &str) {
        self.context.recorder.publish(&self.backup.object_ref(&()), type_, reason, action, note);
    }

    pub(super) async fn fail(&self, failure: &BackupFailure) -> Result<Action, BackupError> {
        if self.publish(&Report::Failed(failure)).await? {
            self.event(EventType::Warning, "BackupFailed", &format!("{}: {}", failure.reason, failure.error)).await;
        }
        Ok(Action::await_change())
    }

    pub(super) async fn wait(&self, wait: &Wait) -> Result<Action, BackupError> {
        self.publish(&Report::Waiting(wait)).await?;
        Ok(Action::requeue(positive(wait.again)))
    }
}

pub(super) fn positive(duration: SignedDuration) -> Duration {
    Duration::try_from(duration).unwrap_or_default().max(Duration::from_millis(200))
}
