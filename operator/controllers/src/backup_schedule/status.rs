//! The status of a BackupSchedule. Pure but for the one write.

use jiff::Timestamp;

use pgherd_core::stored_time::believe;
use pgherd_crds::{
    BackupSchedule, BackupScheduleStatus, Reason,
    v1alpha1::conditions::{READY, RECONCILING, STALLED, SUSPENDED},
};

use super::{
    decide::{Plan, ScheduleFacts, find_last_success},
    error::ScheduleControllerError,
};
use crate::{
    clock::render_seconds,
    condition::{Draft, stamp},
    context::Context,
    grace::is_stalled_by,
    kubernetes::client::StatusGuard,
    maintenance::Maintenance,
};

/// Owner of the fields that this controller sets.
const FIELD_MANAGER: &str = "pgherd/backup-schedule";

/// The status to publish once the plan is carried out.
#[must_use]
pub fn build_status(
    old: &BackupScheduleStatus,
    facts: &ScheduleFacts,
    plan: &Plan,
    maintenance: &Maintenance,
    generation: Option<i64>,
    now: Timestamp,
) -> BackupScheduleStatus {
    let (reason, message) = describe(facts, plan);
    let ready = plan.stalled.is_none();
    let stalled = !ready && is_stalled_by(reason, &old.conditions, now);
    let own = [(READY, ready), (STALLED, stalled), (SUSPENDED, facts.suspended), (RECONCILING, !ready && !stalled)];
    let own = own.map(|(type_, holds)| Draft::new(type_, holds, reason, &message));
    let of_maintenance = maintenance.progress.iter().filter_map(|task| task.condition.clone());
    BackupScheduleStatus {
        observed_generation: generation,
        conditions: stamp(&old.conditions, own.into_iter().chain(of_maintenance), generation, now),
        last_schedule_time: plan.create.or(plan.made).map(render_seconds).or_else(|| old.last_schedule_time.clone()),
        next_schedule_time: plan.next.map(render_seconds),
        last_successful_backup: find_last_success(&facts.backups)
            .map(|backup| backup.name.clone())
            .or_else(|| old.last_successful_backup.clone()),
        last_successful_time: find_success_time(old, facts, now).map(render_seconds),
        retention: maintenance.retention.clone(),
        verification: maintenance.verification.clone(),
        dump: maintenance.dump.clone(),
    }
}

/// The published time stays when its Backup object is deleted.
fn find_success_time(old: &BackupScheduleStatus, facts: &ScheduleFacts, now: Timestamp) -> Option<Timestamp> {
    let completed = facts.backups.iter().filter(|backup| backup.ours).filter_map(|backup| backup.completed_at(now));
    completed.chain(old.last_successful_time.as_ref().and_then(|time| believe(time.parse().ok()?, now))).max()
}

fn describe(facts: &ScheduleFacts, plan: &Plan) -> (Reason, String) {
    match (&plan.stalled, &plan.left_out, plan.next) {
        (Some((reason, message)), _, _) => (*reason, message.clone()),
        (None, _, _) if facts.suspended => (Reason::Suspended, "spec.suspend is true: no backup is made".to_owned()),
        (None, Some(message), _) => (Reason::RunLeftOut, message.clone()),
        (None, None, Some(next)) => (Reason::Scheduled, format!("the next backup is due at {}", render_seconds(next))),
        (None, None, None) => (Reason::Scheduled, "no further backup is due".to_owned()),
    }
}

/// Publishes the status if it differs from the published one; true if it was written.
pub async fn apply_status(
    context: &Context,
    schedule: &BackupSchedule,
    new: &BackupScheduleStatus,
) -> Result<bool, ScheduleControllerError> {
    if *new == schedule.status.clone().unwrap_or_default() {
        return Ok(false);
    }
    let written = context.client.write_status(schedule, new, FIELD_MANAGER, StatusGuard::Unchanged).await;
    written.map(|_| true).map_err(ScheduleControllerError::PatchStatus)
}
