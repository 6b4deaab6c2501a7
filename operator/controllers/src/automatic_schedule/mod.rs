//! Gives a cluster with an object store a daily BackupSchedule while the user has given it none, and removes it again. It reads the stores
//! alone, so at rest it sends no request. It never deletes a schedule of the user's, or any backup.

mod decide;
#[cfg(test)]
mod tests;

use jiff::{SignedDuration, Timestamp};
use kube::{
    Resource, ResourceExt,
    api::{DeleteParams, PostParams, Preconditions},
    runtime::events::EventType,
};
use pgherd_core::stored_time::has_passed;
use pgherd_crds::{BackupSchedule, PostgresCluster, names};

use self::decide::{Step, build_schedule, decide};
use crate::{context::Context, kubernetes::answers::is_gone_or_changed, telemetry::error_chain};

/// The pause after a write that has failed.
const RETRY_AFTER: SignedDuration = SignedDuration::from_mins(1);

/// Keeps the automatic schedule of one cluster.
#[derive(Debug, Default)]
pub(crate) struct AutomaticSchedule {
    failed_at: Option<Timestamp>,
}

impl AutomaticSchedule {
    /// Creates or deletes the schedule, if that is due. True if it has done so, which the stores don't show yet.
    pub(crate) async fn keep(&mut self, context: &Context, cluster: &PostgresCluster) -> bool {
        let (namespace, now) = (cluster.namespace().unwrap_or_default(), context.clock.now().wall);
        let schedules = context.stores.schedules.of_cluster(&namespace, &cluster.name_any());
        let Some(step) = decide(cluster, &schedules) else { return false };
        if self.failed_at.is_some_and(|at| !has_passed(RETRY_AFTER, at, now)) {
            return false;
        }
        let (outcome, reason, done) = match step {
            Step::Create => {
                let created = context.client.create(&build_schedule(cluster), &PostParams::default()).await;
                (created.map(drop), "ScheduleCreated", "created")
            }
            Step::Delete(schedule) => (delete(context, &namespace, schedule).await, "ScheduleDeleted", "deleted"),
        };
        let name = names::automatic_schedule(&cluster.name_any());
        let (type_, reason, note) = match &outcome {
            Ok(()) => (EventType::Normal, reason, format!("the BackupSchedule {name} was {done}")),
            Err(error) => {
                let note = format!("the BackupSchedule {name} could not be {done}: {}", error_chain(error));
                (EventType::Warning, "ScheduleFailed", note)
            }
        };
        context.recorder.publish(&cluster.object_ref(&()), type_, reason, "Schedule", &note);
        self.failed_at = outcome.is_err().then_some(now);
        outcome.is_ok()
    }
}

/// The UID protects a schedule that the user has just created under that name.
async fn delete(context: &Context, namespace: &str, schedule: &BackupSchedule) -> kube::Result<()> {
    let preconditions = Some(Preconditions { uid: schedule.uid(), resource_version: None });
    let params = DeleteParams { preconditions, ..DeleteParams::background() };
    match context.client.delete::<BackupSchedule>(namespace, &schedule.name_any(), &params).await {
        Err(kube::Error::Api(status)) if is_gone_or_changed(&status) => Ok(()),
        outcome => outcome,
    }
}
