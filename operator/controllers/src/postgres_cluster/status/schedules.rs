//! What the cluster's BackupSchedules mean for its status: the condition `SchedulesHealthy`, and when the first backup is due.

use jiff::Timestamp;
use kube::ResourceExt;
use pgherd_crds::{
    BackupSchedule, Reason,
    reasons::Urgency,
    v1alpha1::conditions::{DUMPED, READY, RETENTION_HEALTHY, SCHEDULES_HEALTHY, VERIFIED},
};

use super::{input::StatusInput, late_backups::find_overdue};
use crate::condition::{Draft, Status};

/// Only there while a schedule needs a person, or while all schedules are suspended. Without any schedule it is Unknown,
/// because something else may create the Backups.
pub(super) fn schedules_healthy(input: &StatusInput<'_>) -> Option<Draft> {
    if input.cluster.store.is_some() && input.observed.schedules.is_empty() {
        return Some(Draft::new(
            SCHEDULES_HEALTHY,
            Status::Unknown,
            Reason::NoSchedule,
            "no BackupSchedule names this cluster",
        ));
    }
    let (name, reason, message) = find_unhealthy(input)?;
    Some(Draft::new(SCHEDULES_HEALTHY, Status::False, reason, format!("BackupSchedule {name}: {message}")))
}

/// The name of the schedule that the condition is about, and what is wrong with it.
pub(super) fn find_unhealthy(input: &StatusInput<'_>) -> Option<(String, Reason, String)> {
    let schedules = &input.observed.schedules;
    let faults = schedules.iter().filter_map(|schedule| {
        let overdue = || Some((Reason::BackupOverdue, find_overdue(input, schedule)?));
        Some((schedule.name_any(), find_fault(schedule).or_else(overdue)?))
    });
    if let Some((name, (reason, message))) = faults.min_by(|a, b| a.0.cmp(&b.0)) {
        return Some((name, reason, message));
    }
    let name = schedules.iter().map(|schedule| schedule.name_any()).min()?;
    let message = "it is suspended, and no other schedule makes backups".to_owned();
    schedules.iter().all(|schedule| schedule.spec.suspend == Some(true)).then_some((
        name,
        Reason::ScheduleSuspended,
        message,
    ))
}

fn find_fault(schedule: &BackupSchedule) -> Option<(Reason, String)> {
    let status = schedule.status.as_ref()?;
    let of_type = |type_: &str| {
        let failed = status.conditions.iter().find(|is| is.type_ == type_ && is.status == Status::False)?;
        let reason = Reason::parse(&failed.reason).filter(|reason| reason.help().urgency == Urgency::NeedsYou)?;
        Some((reason, failed.message.clone()))
    };
    let is_scheduled = status.conditions.iter().any(|is| is.type_ == READY && is.reason == Reason::Scheduled);
    let never_due = (is_scheduled && status.next_schedule_time.is_none())
        .then(|| (Reason::InvalidSchedule, "spec.schedule matches no future date, so it never runs".to_owned()));
    [READY, VERIFIED, RETENTION_HEALTHY, DUMPED].into_iter().find_map(of_type).or(never_due)
}

/// The time of the next scheduled backup, and the name of its schedule.
pub(super) fn find_next_run(input: &StatusInput<'_>) -> Option<(Timestamp, String)> {
    let next_run = |schedule: &BackupSchedule| schedule.status.as_ref()?.next_schedule_time.as_ref()?.parse().ok();
    input.observed.schedules.iter().filter_map(|schedule| Some((next_run(schedule)?, schedule.name_any()))).min()
}
