//! Whose retention a Backup falls under, and what that retention keeps. Pure, and it imports no controller.

use std::{cmp::Reverse, collections::BTreeMap, sync::Arc};

use jiff::Timestamp;
use kube::ResourceExt;
use pgherd_core::{
    backup::{maker::Maker, retention::RetentionPolicy},
    quantity::parse_spec_duration,
};
use pgherd_crds::{
    Backup, BackupSchedule,
    names::{self, keys},
    v1alpha1::{backup::BackupPhase, backup_schedule::Retention},
};

/// The policy that the user wrote in a schedule; an error names the field.
pub fn parse_policy(retention: Option<&Retention>) -> Result<Option<RetentionPolicy>, String> {
    parse_retention(retention, "spec.retention")
}

/// The policy that the user wrote in `field`.
pub fn parse_retention(retention: Option<&Retention>, field: &str) -> Result<Option<RetentionPolicy>, String> {
    let Some(Retention { keep_last, keep_for }) = retention else { return Ok(None) };
    let keep_for = keep_for.as_deref().map(parse_spec_duration).transpose();
    let keep_for = keep_for.map_err(|error| format!("{field}.keepFor: {error}"))?;
    match (keep_last, keep_for) {
        (None, None) => Err(format!("{field} needs keepLast or keepFor; to keep everything, leave {field} out")),
        (Some(0), _) => Err(format!("{field}.keepLast must be at least 1")),
        (_, Some(window)) if !window.is_positive() => Err(format!("{field}.keepFor must be positive")),
        _ => Ok(Some(RetentionPolicy { keep_last: *keep_last, keep_for })),
    }
}

/// Who made the Backup, according to its labels.
#[must_use]
pub fn find_maker(backup: &Backup) -> Maker {
    match backup.labels().get(keys::SCHEDULE) {
        Some(name) if has_automatic_mark(backup.labels(), name, &backup.spec.cluster_ref.name) => {
            Maker::Automatic { name: name.clone() }
        }
        Some(name) => Maker::Schedule { name: name.clone() },
        None if is_extra(backup) => Maker::Operator,
        None => Maker::User,
    }
}

/// It is the schedule that pgherd gives a cluster without one.
#[must_use]
pub fn is_automatic(schedule: &BackupSchedule) -> bool {
    has_automatic_mark(schedule.labels(), &schedule.name_any(), &schedule.spec.cluster_ref.name)
}

/// Both the label and the name must say so. A user's schedule may have that name, or may be a copy under another name.
fn has_automatic_mark(labels: &BTreeMap<String, String>, schedule: &str, cluster: &str) -> bool {
    labels.contains_key(keys::AUTOMATIC) && schedule == names::automatic_schedule(cluster)
}

/// The labels that make a Backup one of this schedule's.
#[must_use]
pub fn label_backup_of(schedule: &BackupSchedule) -> BTreeMap<String, String> {
    let mark = is_automatic(schedule).then(|| (keys::AUTOMATIC.to_owned(), true.to_string()));
    [(keys::SCHEDULE.to_owned(), schedule.name_any())].into_iter().chain(mark).collect()
}

/// It was made after a restore or an upgrade, or because the store held no good backup. Both the label and the name must say so: a user's
/// manifest may be a copy of such a Backup, and a user who removes the label keeps the backup.
#[must_use]
pub fn is_extra(backup: &Backup) -> bool {
    let labels = backup.labels();
    let is_managed = labels.get(keys::MANAGED_BY).is_some_and(|manager| manager == names::MANAGER);
    let (name, cluster) = (backup.name_any(), &backup.spec.cluster_ref.name);
    let is_named = |infix: &str| {
        let number = name.strip_prefix(cluster.as_str()).and_then(|rest| rest.strip_prefix(infix));
        number.is_some_and(|number| number.parse::<u64>().is_ok())
    };
    let was_missing = backup.annotations().contains_key(keys::MADE_BECAUSE) && is_named("-");
    is_managed
        && !labels.contains_key(keys::SCHEDULE)
        && (is_named("-restored-") || is_named("-postgresql-") || was_missing)
}

/// The name of the schedule that deletes the backups which no schedule made: the one with the longest window, which may have no other backup to begin with.
/// It is never the automatic schedule, which deletes only what pgherd has made by itself.
#[must_use]
pub fn choose_heir(schedules: &[Arc<BackupSchedule>]) -> Option<String> {
    let ranked = schedules.iter().filter(|schedule| !is_automatic(schedule)).filter_map(|schedule| {
        let policy = parse_policy(schedule.spec.retention.as_ref()).ok()??;
        Some((policy.keep_for, policy.keep_last, Reverse(schedule.name_any())))
    });
    ranked.max().map(|(_, _, Reverse(name))| name)
}

/// Whether retention would keep this completed Backup now, so that its absence from the store is a loss. `all` are the cluster's Backups.
/// In doubt the answer is no, because a backup that retention has just deleted must raise no alarm.
#[must_use]
pub fn would_keep(backup: &Backup, all: &[Arc<Backup>], schedules: &[Arc<BackupSchedule>], now: Timestamp) -> bool {
    let Some(completed) = find_completed(backup).filter(|_| backup.metadata.deletion_timestamp.is_none()) else {
        return false;
    };
    let keeper = match find_maker(backup) {
        Maker::Schedule { name } => Some(name),
        Maker::Automatic { name } => choose_heir(schedules).or(Some(name)),
        Maker::Operator => choose_heir(schedules).or(Some(names::automatic_schedule(&backup.spec.cluster_ref.name))),
        Maker::User | Maker::Unknown => None,
    };
    let schedule = schedules.iter().find(|schedule| schedule.metadata.name == keeper);
    let Some(policy) = schedule.and_then(|schedule| parse_policy(schedule.spec.retention.as_ref()).ok()?) else {
        return true;
    };
    let of_keeper = all.iter().filter(|other| other.labels().get(keys::SCHEDULE) == keeper.as_ref());
    let newer = of_keeper.filter(|other| find_completed(other) > Some(completed)).count();
    policy.keep_last.is_some_and(|count| newer < count as usize)
        || policy.keep_for.is_some_and(|window| now.duration_since(completed) < window)
}

fn find_completed(backup: &Backup) -> Option<Timestamp> {
    let status = backup.status.as_ref().filter(|status| status.phase == Some(BackupPhase::Completed))?;
    status.completed_at.as_ref()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    #[test]
    fn only_what_has_pgherds_label_and_name_is_extra() {
        let is = |name: &str, labels: Value, annotations: Value| {
            let metadata = json!({"name": name, "labels": labels, "annotations": annotations});
            is_extra(&from_value(json!({"metadata": metadata, "spec": {"clusterRef": {"name": "shop"}}})).unwrap())
        };
        // As 0.3.0 labels them.
        let managed = || json!({"app.kubernetes.io/managed-by": "pgherd", "pgherd.dev/cluster": "shop"});
        let because = || json!({"pgherd.dev/made-because": "the object store held no good backup"});
        assert!(is("shop-restored-3", managed(), json!({})));
        assert!(is("shop-postgresql-17", managed(), json!({})));
        assert!(is("shop-29971234", managed(), because()));
        assert!(!is("shop-restored-3", json!({"pgherd.dev/cluster": "shop"}), json!({})), "the label was removed");
        assert!(!is("shop-postgresql-17", json!({"app.kubernetes.io/managed-by": "Helm"}), json!({})));
        assert!(!is("shop-20261122", managed(), json!({})), "a copied manifest");
        assert!(!is("shop-restored-for-audit", managed(), because()), "a copied manifest");
    }

    #[test]
    fn the_schedule_with_the_longest_window_deletes_them() {
        let heir = |all: &[(&str, Value)]| {
            let schedule = |(name, retention): &(&str, Value)| {
                let spec = json!({"clusterRef": {"name": "shop"}, "schedule": "@daily", "retention": retention});
                Arc::new(BackupSchedule::new(name, from_value(spec).unwrap()))
            };
            choose_heir(&all.iter().map(schedule).collect::<Vec<_>>())
        };
        let all = [
            ("a", Value::Null),
            ("b", json!({"keepLast": 9})),
            ("c", json!({"keepFor": "4w"})),
            ("d", json!({"keepFor": "2d"})),
        ];
        assert_eq!([1, 2, 4].map(|count| heir(&all[..count])), [None, Some("b".to_owned()), Some("c".to_owned())]);
    }
}
