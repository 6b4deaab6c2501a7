//! Whether a cluster without a good backup gets one now, and which. Pure: `now` is an argument.

use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;
use pgherd_core::{
    backup::{record::ClusterLocation, schedule::Schedule},
    stored_time::has_passed,
};
use pgherd_crds::{
    Backup, BackupSchedule, BackupSpec, BackupStatus, PostgresCluster, PostgresClusterStatus,
    names::{self, keys},
    v1alpha1::{
        backup::BackupPhase,
        backup_schedule::BackupTarget,
        conditions::{ARCHIVING, PRIMARY_AVAILABLE},
        postgres_cluster::{RestoreOnCreate, RestorePhase, UpgradePhase, WritesGo},
        shared::LocalReference,
    },
};

use crate::{
    backup::{
        observe::{find_completed_at, is_unfinished},
        status::is_good,
    },
    backup_schedule::build::render_backup_name,
    condition::Status,
    lifecycle::{ControllerTask, permit},
    postgres_cluster::validate::store::find_store,
    retention_rules::label_backup_of,
};

/// Minutes from the end of one try to the next. The last one repeats.
const PAUSES: [i64; 6] = [0, 2, 10, 60, 240, 720];
/// After so long without a try the pauses begin again. A backup that is good for a moment does not reset them: it may be lost each time.
const FORGET: SignedDuration = SignedDuration::from_hours(24);
/// The cluster's status may take this long to count a new backup.
const SETTLE: SignedDuration = SignedDuration::from_mins(2);

/// The backups that were made here for one place in a store.
#[derive(Debug, Default)]
pub(super) struct Tries {
    place: Option<ClusterLocation>,
    /// The move of a migration that they are to save.
    moved_at: Option<Timestamp>,
    count: usize,
    /// When a backup was last seen under way.
    last: Timestamp,
}

/// The store has none, or the cluster has made none since it restored itself, or since the cutover of a migration to it.
pub(super) fn has_no_backup(cluster: &PostgresCluster) -> bool {
    let is_fresh = |status: &PostgresClusterStatus| status.recovery.is_some() && status.last_backup.is_none();
    is_store_empty(cluster)
        || (restores_itself(cluster) && cluster.status.as_ref().is_some_and(is_fresh))
        || find_unsaved_move(cluster).is_some()
}

/// An earlier backup would have to replay the whole copy, and is of a database that still followed its source.
fn find_unsaved_move(cluster: &PostgresCluster) -> Option<Timestamp> {
    let status = cluster.status.as_ref().filter(|_| cluster.spec.backup.is_some())?;
    let moved_at = status.migration.as_ref()?.moves.last().filter(|it| it.to == WritesGo::Here)?.at.parse().ok()?;
    let saved_at = status.last_backup.as_ref().and_then(|backup| backup.completed_at.parse::<Timestamp>().ok());
    (saved_at <= Some(moved_at)).then_some(moved_at)
}

/// The primary has looked through the store and found no good backup.
fn is_store_empty(cluster: &PostgresCluster) -> bool {
    cluster.status.as_ref().and_then(|status| status.backup.as_ref()?.backups) == Some(0)
}

fn restores_itself(cluster: &PostgresCluster) -> bool {
    let policy = cluster.spec.backup.as_ref().and_then(|backup| backup.restore_on_create);
    policy.is_some_and(|policy| policy != RestoreOnCreate::Never)
}

/// It was made here and failed, and no schedule's history limit removes it.
pub(super) fn is_failed_try(backup: &Backup) -> bool {
    let has_failed = backup.status.as_ref().is_some_and(|status| status.phase == Some(BackupPhase::Failed));
    has_failed && backup.annotations().contains_key(keys::MADE_BECAUSE) && !backup.labels().contains_key(keys::SCHEDULE)
}

/// The Backup to make, which is counted in `tries`.
pub(super) fn decide(
    cluster: &PostgresCluster,
    schedules: &[Arc<BackupSchedule>],
    backups: &[Arc<Backup>],
    tries: &mut Tries,
    now: Timestamp,
) -> Option<Backup> {
    let status = cluster.status.as_ref().filter(|status| has_no_backup(cluster) && is_steady(cluster, status))?;
    let store = find_store(cluster, &cluster.namespace()?).ok()??.config;
    let place = ClusterLocation { store, cluster: cluster.name_any(), system_id: status.system_id.clone()? };
    let results = || backups.iter().filter_map(|backup| backup.status.as_ref());
    let schedule = choose_schedule(schedules, now);
    let is_wanted = schedules.is_empty() || schedule.is_some();
    let moved_at = find_unsaved_move(cluster);
    let is_after_move = |result: &&BackupStatus| moved_at.is_none() || find_completed_at(result) > moved_at;
    if !is_wanted || results().filter(is_after_move).any(|result| is_enough(result, &place, now)) {
        return None;
    }
    if tries.place.as_ref() != Some(&place) || moved_at > tries.moved_at || has_passed(FORGET, tries.last, now) {
        *tries = Tries { place: Some(place), moved_at, count: 0, last: now };
    }
    if backups.iter().any(|backup| is_unfinished(backup)) {
        (tries.count, tries.last) = (tries.count.max(1), now);
        return None;
    }
    if now.duration_since(tries.last).as_mins() < *PAUSES.get(tries.count).or(PAUSES.last())? {
        return None;
    }
    let new = build_backup(cluster, schedule, now);
    // The next minute has another name.
    if backups.iter().any(|backup| backup.metadata.name == new.metadata.name) {
        return None;
    }
    (tries.count, tries.last) = (tries.count + 1, now);
    Some(new)
}

/// It serves and can reach its store. A restore and an upgrade end with a Backup of their own.
fn is_steady(cluster: &PostgresCluster, status: &PostgresClusterStatus) -> bool {
    let says = |type_: &str, value: Status| status.conditions.iter().any(|it| it.type_ == type_ && it.status == value);
    let restore = status.restore.as_ref().filter(|restore| restore.backup.is_none()).map(|restore| &restore.phase);
    let upgrade = status.upgrade.as_ref().filter(|upgrade| upgrade.backup.is_none()).map(|upgrade| &upgrade.phase);
    let owes_backup =
        matches!(restore, Some(RestorePhase::Stopping | RestorePhase::Restoring | RestorePhase::Completed))
            || matches!(
                upgrade,
                Some(
                    UpgradePhase::Stopping | UpgradePhase::Upgrading | UpgradePhase::Starting | UpgradePhase::Completed
                )
            );
    status.observed_generation == cluster.metadata.generation
        && cluster.metadata.deletion_timestamp.is_none()
        && permit(ControllerTask::MissingBackup, cluster).is_ok()
        && says(PRIMARY_AVAILABLE, Status::True)
        && !says(ARCHIVING, Status::False)
        && !owes_backup
}

/// It is not counted yet; or it can be restored by hand only, as the next one could.
fn is_enough(result: &BackupStatus, place: &ClusterLocation, now: Timestamp) -> bool {
    let is_here =
        result.id.as_ref().zip(result.destination.as_ref()).is_some_and(|(id, at)| place.is_destination(id, at));
    let is_new = find_completed_at(result).is_some_and(|at| now.duration_since(at).abs() < SETTLE);
    is_here && (is_new || (is_good(result) && (result.pitr_ready.is_none() || result.by_hand_reason.is_some())))
}

/// The one that runs most often. Among monthly backups, one more would push a whole month out of the retention.
fn choose_schedule(schedules: &[Arc<BackupSchedule>], now: Timestamp) -> Option<&BackupSchedule> {
    let active =
        schedules.iter().filter(|it| it.spec.suspend != Some(true) && it.metadata.deletion_timestamp.is_none());
    let with_second_run = active.filter_map(|schedule| {
        let times = Schedule::parse(&schedule.spec.schedule, schedule.spec.time_zone.as_deref()).ok()?;
        Some((times.next_after(times.next_after(now)?)?, &**schedule))
    });
    with_second_run.min_by_key(|(time, schedule)| (*time, schedule.name_any())).map(|(_, schedule)| schedule)
}

/// It is named as a run of the schedule in this minute would be, so that there is only one of the two.
fn build_backup(cluster: &PostgresCluster, schedule: Option<&BackupSchedule>, now: Timestamp) -> Backup {
    let (name, schedule_name) = (cluster.name_any(), schedule.map(ResourceExt::name_any));
    let spec = BackupSpec {
        cluster_ref: LocalReference { name: name.clone() },
        // A quiet replica's backup can end before a gap in the archive.
        target: Some(BackupTarget::Primary),
        incremental: None,
        method: schedule.and_then(|schedule| schedule.spec.method),
        deletion_policy: None,
        wal_retention: None,
    };
    let mut backup = Backup::new(&render_backup_name(schedule_name.as_ref().unwrap_or(&name), now), spec);
    backup.metadata.namespace = cluster.namespace();
    let labels = [(keys::MANAGED_BY, names::MANAGER.to_owned()), (keys::CLUSTER, name)];
    backup.labels_mut().extend(labels.map(|(key, value)| (key.to_owned(), value)));
    backup.labels_mut().extend(schedule.into_iter().flat_map(label_backup_of));
    let why = if is_store_empty(cluster) {
        "the object store held no good backup"
    } else if find_unsaved_move(cluster).is_some() {
        "a migration had moved the writes here"
    } else {
        "the cluster had restored itself"
    };
    backup.annotations_mut().insert(keys::MADE_BECAUSE.to_owned(), why.to_owned());
    backup
}
