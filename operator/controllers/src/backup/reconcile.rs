//! One reconcile of a Backup: observe -> decide -> build -> apply -> status.

use std::sync::Arc;

use kube::{
    ResourceExt,
    runtime::{controller::Action, events::EventType},
};
use pgherd_core::quantity::render_bytes;
use pgherd_crds::{Backup, BackupStatus, Reason, v1alpha1::backup::BackupPhase};

use super::{
    archive::is_announced,
    decide::{Decision, decide},
    deletion::FINALIZER,
    error::BackupError,
    finalize::wants_deletion,
    observe::{is_unfinished, observe},
    reconcile_state::{BackupReconcile, WATCH_JOB, WATCH_START},
    status::{ASKING, Report, apply_status},
};
use crate::{
    context::Context, finalizer::has_finalizer, job::outdated::delete_outdated_jobs, kubernetes::watched::Watched,
};

pub async fn reconcile(backup: Arc<Watched<Backup>>, context: Arc<Context>) -> Result<Action, BackupError> {
    let Some(backup) = backup.or_report(&context.recorder) else { return Ok(Action::await_change()) };
    let deleting = backup.metadata.deletion_timestamp.is_some();
    let (wanted, there) = (wants_deletion(&backup), has_finalizer(&*backup, FINALIZER));
    if deleting && !there && !is_unfinished(&backup) {
        return Ok(Action::await_change());
    }
    if !context.leadership.holds() {
        return Ok(Action::requeue(WATCH_JOB));
    }
    let namespace = backup.namespace().ok_or(BackupError::Incomplete("namespace"))?;
    let uid = backup.uid().ok_or(BackupError::Incomplete("UID"))?;
    let reconcile = BackupReconcile { context: &context, backup: &backup, namespace, uid, now: context.clock.now() };
    if deleting {
        return reconcile.finalize().await;
    }
    if wanted != there {
        return reconcile.set_finalizer(wanted).await;
    }
    if let Some(action) = reconcile.keep_result().await? {
        return Ok(action);
    }
    if is_announced(&backup) {
        return reconcile.judge().await;
    }
    let observed = observe(&context, &backup, &reconcile.namespace, &reconcile.uid).await?;
    match decide(&observed.facts, reconcile.now.wall) {
        Decision::Wait(wait) => reconcile.wait(&wait).await,
        Decision::Start { attempt, source_pod } => reconcile.start(&observed, attempt, &source_pod).await,
        Decision::Run { source_pod, trouble } => {
            if let Some(action) =
                reconcile.end_stalled(observed.facts.attempts.last().map_or(1, |last| last.number)).await?
            {
                return Ok(action);
            }
            let report = Report::Running { source_pod: &source_pod, trouble: trouble.as_deref() };
            reconcile.publish(&report).await?;
            if trouble.is_some() {
                delete_outdated_jobs(&context, &reconcile.namespace, &backup.spec.cluster_ref.name).await;
            }
            let is_new = trouble.is_none() && observed.facts.phase == BackupPhase::Pending;
            Ok(Action::requeue(if is_new { WATCH_START } else { WATCH_JOB }))
        }
        Decision::Complete(summary) => reconcile.announce(&Report::Completed(&summary)).await,
        Decision::Fail(failure) => reconcile.fail(&failure).await,
        Decision::Announce => reconcile.announce(&Report::Archive(None, ASKING)).await,
        Decision::Idle => Ok(Action::await_change()),
    }
}

impl BackupReconcile<'_> {
    /// Says that the backup is complete. The patch comes back as a change, and with it the next step.
    async fn announce(&self, report: &Report<'_>) -> Result<Action, BackupError> {
        let status = self.build(report);
        if apply_status(self.context, self.backup, &status).await? {
            self.event(EventType::Normal, "BackupCompleted", &render_note(&status)).await;
            if let Some(why) = &status.by_hand_reason {
                self.event(EventType::Warning, Reason::RestorableByHand.as_str(), why).await;
            }
        }
        Ok(Action::requeue(WATCH_JOB))
    }
}

fn render_note(status: &BackupStatus) -> String {
    let stored = status.stored_bytes.and_then(|bytes| u64::try_from(bytes).ok()).map(render_bytes).unwrap_or_default();
    let text = |field: &Option<String>| field.clone().unwrap_or_default();
    format!(
        "{} read, {stored} stored in {} at {} as {}",
        text(&status.size),
        text(&status.duration),
        text(&status.rate),
        text(&status.id)
    )
}
