//! One reconcile of a BackupSchedule: observe -> decide -> build -> apply -> status.

use std::{sync::Arc, time::Duration};

use jiff::Timestamp;
use kube::{
    Resource, ResourceExt,
    api::PostParams,
    runtime::{controller::Action, events::EventType},
};
use pgherd_crds::{BackupSchedule, names::keys};

use super::{
    build::build_backup,
    decide::{KnownState, Plan, ScheduleFacts, decide},
    error::ScheduleControllerError,
    observe::observe,
    status::{apply_status, build_status},
};
use crate::{
    context::Context,
    kubernetes::{owner::controller_reference, watched::Watched},
    maintenance::{Maintenance, ScheduleReconcile, StoreTarget, delete_backup, maintain},
};

/// A timer may be this far ahead of the wall clock, which can be set; then it is looked again.
const LONGEST_SLEEP: Duration = Duration::from_secs(600);
/// How soon what is under way or missing is looked at again.
const LOOK_AGAIN: Duration = Duration::from_secs(30);
/// Timers have no better resolution, and a run must not be looked for before its time.
const AFTER_TIME: Duration = Duration::from_millis(50);

pub async fn reconcile(
    schedule: Arc<Watched<BackupSchedule>>,
    context: Arc<Context>,
) -> Result<Action, ScheduleControllerError> {
    let Some(schedule) = schedule.or_report(&context.recorder) else { return Ok(Action::await_change()) };
    if schedule.metadata.deletion_timestamp.is_some() {
        return Ok(Action::await_change());
    }
    if !context.leadership.holds() {
        return Ok(Action::requeue(LOOK_AGAIN));
    }
    let namespace = schedule.namespace().ok_or(ScheduleControllerError::Incomplete("namespace"))?;
    let now = context.clock.now().wall;
    let facts = observe(&context, &schedule, &namespace);
    let plan = decide(&facts, now);
    if let Some(scheduled) = plan.create {
        create_backup(&context, &schedule, &namespace, scheduled, plan.missed).await?;
    }
    let reconcile = ScheduleReconcile {
        context: &context,
        namespace: &namespace,
        schedule: &schedule,
        owner: controller_reference(&*schedule).ok_or(ScheduleControllerError::Incomplete("name"))?,
        target: StoreTarget::observe(&context, &namespace, &schedule.spec.cluster_ref.name),
        is_paused: facts.suspended || facts.blocked.is_some(),
        pinned: &facts.pinned,
        now,
    };
    // What goes wrong here must not keep the status from being told, nor backups from being made.
    let (maintenance, failed) = match maintain(&reconcile).await {
        Ok(maintenance) => (maintenance, None),
        Err(error) => (Maintenance::published(&schedule.status.clone().unwrap_or_default()), Some(error)),
    };
    publish_status(&context, &schedule, &facts, &plan, &maintenance, now).await?;
    delete_backups(&context, &schedule, &namespace, &plan).await?;
    failed.map_or(Ok(()), Err)?;
    let wake = decide_wake(&facts, &plan, &maintenance, context.clock.now().wall);
    Ok(wake.map_or_else(Action::await_change, Action::requeue))
}

/// The status, and Events of what is news in it.
async fn publish_status(
    context: &Context,
    schedule: &BackupSchedule,
    facts: &ScheduleFacts,
    plan: &Plan,
    maintenance: &Maintenance,
    now: Timestamp,
) -> Result<(), ScheduleControllerError> {
    let old = schedule.status.clone().unwrap_or_default();
    let status = build_status(&old, facts, plan, maintenance, schedule.metadata.generation, now);
    if !apply_status(context, schedule, &status).await? {
        return Ok(());
    }
    let about = schedule.object_ref(&());
    if let Some(message) = &plan.left_out
        && old.conditions.iter().all(|condition| condition.message != *message)
    {
        context.recorder.publish(&about, EventType::Warning, "RunLeftOut", "Schedule", message);
    }
    let news = maintenance.progress.iter().filter(|task| task.is_news).filter_map(|task| task.condition.as_ref());
    for condition in news {
        let kind = if condition.holds() { EventType::Normal } else { EventType::Warning };
        context.recorder.publish(&about, kind, &condition.reason, &condition.type_, &condition.message);
    }
    Ok(())
}

/// Wakes at the next run. The stores may lag behind the change that led here, therefore what can change without the
/// schedule is looked at again. A schedule that can't be read waits for its next version alone.
pub(super) fn decide_wake(
    facts: &ScheduleFacts,
    plan: &Plan,
    maintenance: &Maintenance,
    now: Timestamp,
) -> Option<Duration> {
    let until = |next: Timestamp| {
        let left = Duration::try_from(next.duration_since(now)).unwrap_or_default();
        (left + AFTER_TIME).min(LONGEST_SLEEP)
    };
    let known = plan.next.into_iter().chain(maintenance.progress.iter().filter_map(|task| task.again));
    let lagging = (facts.schedule.is_ok() && facts.blocked.is_some() && !facts.suspended)
        || facts.backups.iter().any(|backup| backup.state == KnownState::Unfinished);
    known.map(until).chain(lagging.then_some(LOOK_AGAIN)).min()
}

async fn create_backup(
    context: &Context,
    schedule: &BackupSchedule,
    namespace: &str,
    scheduled: Timestamp,
    missed: u32,
) -> Result<(), ScheduleControllerError> {
    let backup = build_backup(schedule, namespace, scheduled);
    let name = backup.name_any();
    match context.client.create(&backup, &PostParams::default()).await {
        Ok(_) => {
            let late = if missed == 0 {
                String::new()
            } else {
                format!("; {missed} earlier runs were missed and are skipped")
            };
            let note = format!("made the Backup {name} for the run of {scheduled}{late}");
            context.recorder.publish(&schedule.object_ref(&()), EventType::Normal, "BackupCreated", "Schedule", &note);
            Ok(())
        }
        // Made in an earlier reconcile whose status patch was lost, or not seen yet.
        Err(kube::Error::Api(status)) if status.is_already_exists() => Ok(()),
        Err(source) => Err(ScheduleControllerError::CreateBackup { name, source }),
    }
}

/// Deletes objects only: what is in the store stays.
async fn delete_backups(
    context: &Context,
    schedule: &BackupSchedule,
    namespace: &str,
    plan: &Plan,
) -> Result<(), ScheduleControllerError> {
    for name in &plan.delete {
        let Some(backup) = context.stores.backups.get(namespace, name) else { continue };
        if backup.labels().get(keys::SCHEDULE) == Some(&schedule.name_any()) {
            delete_backup(context, namespace, &backup).await?;
        }
    }
    Ok(())
}
