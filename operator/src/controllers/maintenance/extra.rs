//! The Backups that pgherd makes by itself, outside any schedule, and whose retention they fall under. Pure.

use std::{cmp::Reverse, sync::Arc};

use kube::ResourceExt;
use pgherd_crds::{
    Backup, BackupSchedule,
    names::{self, keys},
};

use super::retention::parse_policy;

/// It was made after a restore or an upgrade, or because the store held no good backup. Both the label and the name must say so: a user's
/// manifest may be a copy of such a Backup, and a user who removes the label keeps the backup.
pub(super) fn is_extra(backup: &Backup) -> bool {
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

/// The name of the schedule that deletes them: the one with the longest window, which may have no other backup to begin with.
pub(super) fn choose_heir(schedules: &[Arc<BackupSchedule>]) -> Option<String> {
    let ranked = schedules.iter().filter_map(|schedule| {
        let policy = parse_policy(schedule.spec.retention.as_ref()).ok()??;
        Some((policy.keep_for, policy.keep_last, Reverse(schedule.name_any())))
    });
    ranked.max().map(|(_, _, Reverse(name))| name)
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
