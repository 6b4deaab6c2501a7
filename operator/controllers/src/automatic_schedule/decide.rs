//! Whether a cluster gets or loses its automatic BackupSchedule, and what that schedule is like. Pure.

use std::sync::Arc;

use kube::{Resource, ResourceExt};
use pgherd_crds::{
    BackupSchedule, BackupScheduleSpec, PostgresCluster,
    names::{self, keys},
    v1alpha1::{backup_schedule::Retention, shared::LocalReference},
};
use sha2::{Digest, Sha256};

use crate::{lifecycle::Lifecycle, retention_rules::is_automatic};

const KEEP_FOR: &str = "14d";

#[derive(Debug, PartialEq)]
pub(super) enum Step<'a> {
    Create,
    Delete(&'a BackupSchedule),
}

/// An existing automatic schedule is never rewritten, so the user may edit or suspend it.
pub(super) fn decide<'a>(cluster: &PostgresCluster, schedules: &'a [Arc<BackupSchedule>]) -> Option<Step<'a>> {
    if cluster.spec.suspend == Some(true) || cluster.metadata.deletion_timestamp.is_some() {
        return None;
    }
    let status = cluster.status.as_ref()?;
    let existing = schedules.iter().find(|schedule| is_automatic(schedule));
    let is_on = cluster.spec.backup.as_ref().is_some_and(|backup| backup.automatic != Some(false));
    let is_wanted = is_on && schedules.iter().all(|schedule| is_automatic(schedule));
    // Until the database is there, a schedule from the same manifest has time to arrive.
    let has_database = status.system_id.is_some() && Lifecycle::of(cluster) == Lifecycle::Serving;
    match existing {
        None => (is_wanted && has_database).then_some(Step::Create),
        Some(schedule) => {
            (!is_wanted && schedule.metadata.deletion_timestamp.is_none()).then_some(Step::Delete(schedule))
        }
    }
}

/// Its time of day follows from the cluster's namespace and name, so that the Jobs of many clusters don't start together.
pub(super) fn build_schedule(cluster: &PostgresCluster) -> BackupSchedule {
    let name = cluster.name_any();
    let hash = Sha256::digest(format!("{}/{name}", cluster.namespace().unwrap_or_default()));
    let minute = u16::from_be_bytes([hash[0], hash[1]]) % (24 * 60);
    let spec = BackupScheduleSpec {
        cluster_ref: LocalReference { name: name.clone() },
        schedule: format!("{} {} * * *", minute % 60, minute / 60),
        retention: Some(Retention { keep_last: None, keep_for: Some(KEEP_FOR.to_owned()) }),
        time_zone: None,
        suspend: None,
        target: None,
        incremental: None,
        method: None,
        starting_deadline_seconds: None,
        verify: None,
        dump: None,
        successful_backups_history_limit: None,
        failed_backups_history_limit: None,
    };
    let mut schedule = BackupSchedule::new(&names::automatic_schedule(&name), spec);
    schedule.metadata.namespace = cluster.namespace();
    schedule.metadata.owner_references = cluster.controller_owner_ref(&()).map(|owner| vec![owner]);
    schedule.metadata.labels = cluster.spec.inherited_metadata.as_ref().and_then(|inherited| inherited.labels.clone());
    let own = [(keys::MANAGED_BY, names::MANAGER), (keys::CLUSTER, &name), (keys::AUTOMATIC, "true")];
    schedule.labels_mut().extend(own.map(|(key, value)| (key.to_owned(), value.to_owned())));
    schedule
}
