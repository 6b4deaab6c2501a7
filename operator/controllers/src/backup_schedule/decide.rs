//! Which run of a schedule is due, which is left out, and which old Backups go. Pure: `now` is an argument.
//!
//! A run is left out, not put off, if at its time another backup of the same schedule was under way that did succeed. Behind any
//! other it waits, since that one goes with another retention. What was missed otherwise is made up for once.

use std::collections::BTreeSet;

use jiff::{SignedDuration, Timestamp};
use pgherd_core::{
    backup::schedule::{Schedule, ScheduleError},
    stored_time::believe,
};
use pgherd_crds::Reason;

use super::build::render_backup_name;
use crate::lifecycle::Pause;

/// Everything that the decision depends on.
#[derive(Clone, Debug)]
pub struct ScheduleFacts {
    pub name: String,
    /// The schedule, or why it can't be used.
    pub schedule: Result<Schedule, ScheduleError>,
    pub suspended: bool,
    /// Why the cluster's state allows no backup.
    pub pause: Option<Pause>,
    pub starting_deadline: Option<SignedDuration>,
    /// The time of the last run, or the schedule's creation before the first one.
    pub since: Timestamp,
    /// What stands in the way of backups of the cluster, as reason and message.
    pub blocked: Option<(Reason, String)>,
    /// All Backups of the cluster.
    pub backups: Vec<KnownBackup>,
    /// Backups that a new cluster is being restored from.
    pub pinned: BTreeSet<String>,
    /// How many completed and how many failed Backups of the schedule are kept.
    pub limits: (usize, usize),
}

/// A Backup object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KnownBackup {
    pub name: String,
    /// Made by this schedule.
    pub ours: bool,
    pub created: Timestamp,
    pub state: KnownState,
}

impl KnownBackup {
    /// When it was completed. Its creation stands in for a time in the future.
    #[must_use]
    pub fn completed_at(&self, now: Timestamp) -> Option<Timestamp> {
        let KnownState::Completed(at) = self.state else { return None };
        believe(at, now).or_else(|| believe(self.created, now))
    }
}

/// How a Backup stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KnownState {
    /// Pending or running.
    Unfinished,
    /// The backup has been in the store since then.
    Completed(Timestamp),
    /// Given up then.
    Failed(Timestamp),
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// Make the Backup of the run that was scheduled for this time.
    pub create: Option<Timestamp>,
    /// The Backup of the run at this time is there already: only the status did not say so, or that is not seen yet.
    pub made: Option<Timestamp>,
    /// Earlier runs that were missed and are not made up for.
    pub missed: u32,
    /// A due run is left out; the message names the Backup that was under way.
    pub left_out: Option<String>,
    /// These Backup objects go.
    pub delete: Vec<String>,
    /// The next run; none while suspended or stalled.
    pub next: Option<Timestamp>,
    /// What is wrong, as reason and message.
    pub stalled: Option<(Reason, String)>,
}

#[must_use]
pub fn decide(facts: &ScheduleFacts, now: Timestamp) -> Plan {
    let mut plan = Plan { delete: decide_deletions(facts), ..Plan::default() };
    let schedule = match &facts.schedule {
        Ok(schedule) => schedule,
        Err(error) => {
            plan.stalled = Some((Reason::InvalidSchedule, render_schedule_error(error)));
            return plan;
        }
    };
    if facts.suspended {
        return plan;
    }
    if let Some(blocked) = &facts.blocked {
        plan.stalled = Some(blocked.clone());
        return plan;
    }
    plan.next = schedule.next_after(now);
    // If the time of the last run can't be believed, the latest run is due, unless its Backup exists.
    let since = believe(facts.since, now);
    if let Some(due) = schedule.due(since.unwrap_or(Timestamp::UNIX_EPOCH), now, facts.starting_deadline) {
        let name = render_backup_name(&facts.name, due.scheduled);
        match find_overlap(&facts.backups, due.scheduled, now) {
            _ if facts.backups.iter().any(|backup| backup.name == name) => plan.made = Some(due.scheduled),
            _ if facts.pause.is_some() => plan.left_out = facts.pause.map(|pause| explain_pause(pause).to_owned()),
            Some(other) => {
                plan.left_out = Some(format!(
                    "the run of {} was skipped because the Backup {} was still running",
                    due.scheduled, other.name
                ));
            }
            None => {
                plan.create = Some(due.scheduled);
                plan.missed = since.map_or(0, |_| due.skipped);
            }
        }
    }
    plan
}

fn explain_pause(pause: Pause) -> &'static str {
    match pause {
        Pause::Standby => "no backup is made of a standby; the next one follows its promotion",
        Pause::Hibernated => "no backup is made while the cluster hibernates; the next one follows when it wakes",
        Pause::Demoted => "no backup is made of a demoted cluster",
        Pause::Suspended => "no backup is made while the cluster is suspended",
    }
}

/// The field is named first; the error itself says what to write instead.
/// The error with the name of its field.
pub(crate) fn render_schedule_error(error: &ScheduleError) -> String {
    let field = match error {
        ScheduleError::TimeZone { .. } => "spec.timeZone",
        _ => "spec.schedule",
    };
    format!("{field}: {error}")
}

/// A backup of this schedule that is under way now, or that was at `time` and succeeded.
fn find_overlap(backups: &[KnownBackup], time: Timestamp, now: Timestamp) -> Option<&KnownBackup> {
    backups.iter().filter(|backup| backup.ours).find(|backup| match backup.state {
        KnownState::Unfinished => true,
        KnownState::Completed(_) => backup.created < time && backup.completed_at(now) > Some(time),
        KnownState::Failed(_) => false,
    })
}

/// Finished Backups of this schedule beyond the limits, oldest first: by the API server's clock, which is one.
fn decide_deletions(facts: &ScheduleFacts) -> Vec<String> {
    let beyond = |limit: usize, has_ended: fn(KnownState) -> bool| {
        let finished = facts.backups.iter().filter(|backup| backup.ours && has_ended(backup.state));
        let mut finished: Vec<_> = finished.map(|backup| (backup.created, &backup.name)).collect();
        finished.sort();
        let surplus = finished.len().saturating_sub(limit);
        finished.into_iter().take(surplus).map(|(_, name)| name.clone()).collect::<Vec<_>>()
    };
    let completed = beyond(facts.limits.0, |state| matches!(state, KnownState::Completed(_)));
    let failed = beyond(facts.limits.1, |state| matches!(state, KnownState::Failed(_)));
    completed.into_iter().chain(failed).filter(|name| !facts.pinned.contains(name)).collect()
}

/// The newest completed Backup of this schedule.
#[must_use]
pub fn find_last_success(backups: &[KnownBackup]) -> Option<&KnownBackup> {
    let completed = |backup: &&KnownBackup| backup.ours && matches!(backup.state, KnownState::Completed(_));
    backups.iter().filter(completed).max_by_key(|backup| backup.created)
}
