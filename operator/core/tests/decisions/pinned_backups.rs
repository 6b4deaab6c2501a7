//! How retention treats backups that are not the schedule's own.

use jiff::{SignedDuration, Timestamp};
use pgherd_core::{
    backup::retention::{BackupFact, RetentionPolicy, WalPlan, plan_retention, plan_wal},
    postgres::{lsn::Lsn, timeline::TimelineId},
};

/// All tests run at hour 100.
fn at(hour: u32) -> Timestamp {
    Timestamp::UNIX_EPOCH + SignedDuration::from_hours(hour.into())
}

/// A backup of the schedule, whose id and start position are its hour.
fn scheduled(hour: u32) -> BackupFact {
    BackupFact {
        id: hour.to_string(),
        stopped_at: at(hour),
        timeline: TimelineId(1),
        start_lsn: Lsn(hour.into()),
        stop_lsn: Lsn(u64::from(hour) + 1),
        parent: None,
        good: true,
        pinned: false,
        own_wal_only: false,
        extra: false,
        in_use: false,
        doomed: false,
    }
}

fn pinned(hour: u32) -> BackupFact {
    BackupFact { pinned: true, ..scheduled(hour) }
}

fn keep_last(count: u32) -> RetentionPolicy {
    RetentionPolicy { keep_last: Some(count), keep_for: None }
}

fn keep_for(hours: i64) -> RetentionPolicy {
    RetentionPolicy { keep_last: None, keep_for: Some(SignedDuration::from_hours(hours)) }
}

fn deleted(backups: &[BackupFact], policy: RetentionPolicy) -> Vec<String> {
    plan_retention(backups, &policy, at(100)).delete.into_iter().map(|verdict| verdict.id).collect()
}

/// From where all WAL stays, and which backups hold it beyond the policy.
fn wal(backups: &[BackupFact], policy: RetentionPolicy) -> (u64, String) {
    let WalPlan { floor, holders, .. } = plan_wal(backups, &plan_retention(backups, &policy, at(100)));
    (floor[&TimelineId(1)].0, holders.join(" "))
}

#[test]
fn a_backup_that_pgherd_made_expires_and_displaces_no_scheduled_one() {
    let backups = [scheduled(10), BackupFact { extra: true, ..scheduled(20) }, scheduled(30)];
    assert_eq!(deleted(&backups, keep_last(2)), [""; 0]);
    assert_eq!(deleted(&backups, keep_last(1)), ["10", "20"]);
}

#[test]
fn a_pinned_backup_holds_all_later_wal_until_its_user_releases_it() {
    let mut backups = [pinned(10), pinned(15), scheduled(20), scheduled(30)];
    assert_eq!(wal(&backups, keep_last(1)), (10, "10 15".to_owned()));
    backups[0].own_wal_only = true;
    assert_eq!(wal(&backups, keep_last(1)), (15, "15".to_owned()));
    backups[1].own_wal_only = true;
    assert_eq!(wal(&backups, keep_last(1)), (30, String::new()));
    assert_eq!(wal(&backups, keep_for(88)), (10, String::new()), "the window begins between the two");
    backups[0].in_use = true;
    assert_eq!(wal(&backups, keep_last(1)), (10, String::new()), "a recovery reads it");
}

#[test]
fn the_window_does_not_rely_on_a_backup_that_another_schedule_may_delete() {
    let backups = [scheduled(10), scheduled(20), pinned(30), scheduled(90)];
    assert_eq!(deleted(&backups, keep_for(60)), ["10"]);
}
