//! Finds backups that should have been made by now. It judges by times and results, so it needs no list of causes. The messages name
//! fixed times only (I9).

use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;
use pgherd_core::{
    backup::schedule::Schedule,
    stored_time::{believe, has_passed},
};
use pgherd_crds::{
    Backup, BackupSchedule,
    names::keys,
    v1alpha1::{
        backup::BackupPhase,
        conditions::{PRIMARY_AVAILABLE, STALLED},
    },
};

use super::input::StatusInput;
use crate::{clock::render_seconds, condition::Status};

/// A Backup may name a blocker for this long, for example while its pod waits for room on a node.
const OBSTRUCTED_FOR: SignedDuration = SignedDuration::from_mins(1);
/// A Backup may report no progress for this long. Its Job retries an unreachable store for 12 minutes.
const SILENT_FOR: SignedDuration = SignedDuration::from_mins(20);
/// A schedule has this long to create the Backup that is due.
const CREATED_WITHIN: SignedDuration = SignedDuration::from_mins(5);

/// Says why the Backup whose turn it is does not advance.
pub(super) fn find_stalled(input: &StatusInput<'_>) -> Option<String> {
    let (serving_since, now) = (find_serving_since(input)?, input.now.wall);
    let backups = &input.observed.backups;
    let unfinished = backups.iter().filter(|backup| is_unfinished(backup));
    let backup = unfinished.min_by_key(|backup| (find_created(backup, now), backup.name_any()))?;
    let (name, status) = (backup.name_any(), backup.status.clone().unwrap_or_default());
    if let Some(stall) =
        status.conditions.iter().find(|condition| condition.type_ == STALLED && condition.status == Status::True)
        && stall.last_transition_time.parse().is_ok_and(|since| has_passed(OBSTRUCTED_FOR, since, now))
    {
        return Some(format!("the Backup {name} can't start: {}", stall.message));
    }
    let progress = parse_time(status.last_progress_time.as_ref());
    // Without any report of progress, it is unknown whether the Job works.
    if progress.is_none() && find_phase(backup) == BackupPhase::Running {
        return None;
    }
    let turn = backups.iter().filter_map(|other| find_ended(other, now)).max();
    let believed = progress.and_then(|progress| believe(progress, now));
    let since = [Some(serving_since), find_created(backup, now), turn, believed].into_iter().flatten().max()?;
    let cause = match status.error {
        Some(error) => format!(": {error}"),
        None if believed != progress => ", except at a time in the future: check the clock of its node".to_owned(),
        None => String::new(),
    };
    has_passed(SILENT_FOR, since, now)
        .then(|| format!("the Backup {name} has reported no progress since {}{cause}", render_seconds(since)))
}

/// Says which due time of the schedule has no backup. A backup that was made by hand makes up for it. One of another schedule does not,
/// because it may be deleted much sooner.
pub(super) fn find_overdue(input: &StatusInput<'_>, schedule: &BackupSchedule) -> Option<String> {
    let serving_since = find_serving_since(input).filter(|_| schedule.spec.suspend != Some(true))?;
    let (name, now) = (schedule.name_any(), input.now.wall);
    let all = input.observed.backups.iter().map(|backup| &**backup);
    let backups: Vec<&Backup> =
        all.filter(|backup| backup.labels().get(keys::SCHEDULE).is_none_or(|maker| *maker == name)).collect();
    if backups.iter().any(|backup| is_unfinished(backup)) {
        return None;
    }
    let find_last = |phase| {
        backups
            .iter()
            .copied()
            .filter(|backup| find_phase(backup) == phase)
            .max_by_key(|backup| find_ended(backup, now))
    };
    let noted = schedule.status.as_ref().and_then(|status| parse_time(status.last_successful_time.as_ref()));
    let completed = find_last(BackupPhase::Completed).and_then(|backup| find_ended(backup, now));
    let covered = [completed, noted, Some(schedule.creation_timestamp()?.0)].into_iter().flatten();
    let covered_until = covered.filter_map(|time| believe(time, now)).max().unwrap_or(serving_since);
    let times = Schedule::parse(&schedule.spec.schedule, schedule.spec.time_zone.as_deref()).ok()?;
    let due = times.next_after(covered_until)?;
    if now.duration_since(due.max(serving_since)) < CREATED_WITHIN {
        return None;
    }
    let failed = find_last(BackupPhase::Failed).filter(|backup| find_ended(backup, now) >= Some(due));
    let cause = failed.and_then(|backup| {
        Some(format!("; the Backup {} failed: {}", backup.name_any(), backup.status.as_ref()?.error.as_ref()?))
    });
    Some(format!("no backup has completed since one was due at {due}{}", cause.unwrap_or_default()))
}

/// None while no backup is expected. The status already says so if the cluster has no primary.
fn find_serving_since(input: &StatusInput<'_>) -> Option<Timestamp> {
    let is_running = input.cluster.instances > 0 && !input.cluster.suspended;
    let available = input.published(PRIMARY_AVAILABLE).filter(|known| is_running && known.status == Status::True)?;
    believe(available.last_transition_time.parse().ok()?, input.now.wall)
}

fn find_phase(backup: &Backup) -> BackupPhase {
    backup.status.as_ref().and_then(|status| status.phase).unwrap_or_default()
}

fn is_unfinished(backup: &Backup) -> bool {
    matches!(find_phase(backup), BackupPhase::Pending | BackupPhase::Running)
}

fn find_created(backup: &Backup, now: Timestamp) -> Option<Timestamp> {
    believe(backup.creation_timestamp()?.0, now)
}

/// It is never before the Backup's creation, although the clock of the Job's node may be behind, and never in the future.
fn find_ended(backup: &Backup, now: Timestamp) -> Option<Timestamp> {
    let status = backup.status.as_ref().filter(|_| !is_unfinished(backup))?;
    parse_time(status.completed_at.as_ref()).and_then(|time| believe(time, now)).max(find_created(backup, now))
}

fn parse_time(text: Option<&String>) -> Option<Timestamp> {
    text?.parse().ok()
}
