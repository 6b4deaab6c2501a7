//! Which of the other controllers' duties run in which state of a cluster. The table has no wildcard, so a new state or a new duty does
//! not compile until each of its pairs has an answer.

use pgherd_crds::PostgresCluster;

/// The state of a cluster, as far as its duties depend on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lifecycle {
    /// It has a primary, or is to get one.
    Serving,
    /// It is a standby that has not been promoted, whether its instances run or not.
    Standby,
    /// The spec asks for no instances, but the hibernation or the demotion has to wait. The primary still takes writes.
    Stopping,
    Hibernated,
    Demoted,
}

/// Work that a controller does for a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ControllerTask {
    ScheduledBackup,
    /// The backup that the operator makes by itself when a cluster has no good one.
    MissingBackup,
    Mirror,
    Retention,
    TestRestore,
    /// Deleting the data of a deleted Backup that has `deletionPolicy: Delete`.
    BackupDeletion,
    Roles,
    Scripts,
    Migration,
}

/// Why a duty does not run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pause {
    Suspended,
    Standby,
    Hibernated,
    Demoted,
}

impl Lifecycle {
    #[must_use]
    pub fn of(cluster: &PostgresCluster) -> Self {
        let status = cluster.status.as_ref();
        // An older status still has the number of instances of the spec before.
        let is_current = status.is_some_and(|status| status.observed_generation == cluster.metadata.generation);
        match cluster.spec.instances {
            _ if cluster.is_standby() => Self::Standby,
            _ if status.is_some_and(|status| status.handover.is_some()) => Self::Demoted,
            1.. => Self::Serving,
            0 if is_current && count_instances(cluster) > 0 => Self::Stopping,
            0 if cluster.spec.retired == Some(true) => Self::Demoted,
            0 => Self::Hibernated,
        }
    }

    /// Whether the duty runs in this state.
    pub fn permit(self, duty: ControllerTask) -> Result<(), Pause> {
        use ControllerTask::{
            BackupDeletion, Migration, Mirror, MissingBackup, Retention, Roles, ScheduledBackup, Scripts, TestRestore,
        };
        match (self, duty) {
            // While a cluster is stopping, its writes need backups, and the migration that it may wait for must be able to end.
            (
                Self::Serving | Self::Stopping,
                ScheduledBackup | MissingBackup | Mirror | Retention | TestRestore | BackupDeletion | Roles | Scripts
                | Migration,
            ) => Ok(()),
            // A former source still has the backups from before it became a standby.
            (Self::Standby, BackupDeletion) => Ok(()),
            (
                Self::Standby,
                ScheduledBackup | MissingBackup | Mirror | Retention | TestRestore | Roles | Scripts | Migration,
            ) => Err(Pause::Standby),
            // These need no instance, and the mirror has yet to get the last WAL.
            (Self::Hibernated | Self::Demoted, Mirror | Retention | TestRestore | BackupDeletion) => Ok(()),
            (Self::Hibernated, ScheduledBackup | MissingBackup | Roles | Scripts | Migration) => Err(Pause::Hibernated),
            (Self::Demoted, ScheduledBackup | MissingBackup | Roles | Scripts | Migration) => Err(Pause::Demoted),
        }
    }
}

/// Whether the duty runs for this cluster now, given its state and `spec.suspend`.
pub fn permit(duty: ControllerTask, cluster: &PostgresCluster) -> Result<(), Pause> {
    let can_be_suspended = match duty {
        // These change nothing that exists, and a BackupSchedule has a `suspend` of its own.
        ControllerTask::ScheduledBackup | ControllerTask::TestRestore => false,
        ControllerTask::MissingBackup
        | ControllerTask::Mirror
        | ControllerTask::Retention
        | ControllerTask::BackupDeletion
        | ControllerTask::Roles
        | ControllerTask::Scripts
        | ControllerTask::Migration => true,
    };
    if can_be_suspended && cluster.spec.suspend == Some(true) {
        return Err(Pause::Suspended);
    }
    Lifecycle::of(cluster).permit(duty)
}

/// How many instances are to run. That is more than the spec asks for while the cluster's controller keeps them.
#[must_use]
pub fn count_instances(cluster: &PostgresCluster) -> u32 {
    let kept = cluster.status.as_ref().and_then(|status| status.wanted_instances);
    cluster.spec.instances.max(kept.unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;
    use crate::postgres_cluster::test_support::{cluster, standby};

    #[test]
    fn a_migration_and_backups_go_on_for_as_long_as_a_demotion_waits() {
        let mut demoted = cluster("{instances: 0, retired: true, storage: {size: 1Gi}}");
        for (status, expected) in [
            (json!({"observedGeneration": 3, "wantedInstances": 2}), Ok(())),
            (json!({"observedGeneration": 2, "wantedInstances": 2}), Err(Pause::Demoted)),
            (json!({"observedGeneration": 3, "wantedInstances": 2, "handover": "token"}), Err(Pause::Demoted)),
            (json!({"observedGeneration": 3, "wantedInstances": 0}), Err(Pause::Demoted)),
        ] {
            demoted.status = from_value(status.clone()).unwrap();
            let permitted = [ControllerTask::Migration, ControllerTask::ScheduledBackup, ControllerTask::Mirror]
                .map(|duty| permit(duty, &demoted));
            assert_eq!(permitted, [expected, expected, Ok(())], "{status}");
        }
    }

    #[test]
    fn a_schedule_pauses_without_a_primary_but_not_for_a_suspended_cluster() {
        for (spec, backups, scripts) in [
            ("{instances: 1, suspend: true, storage: {size: 1Gi}}", Ok(()), Err(Pause::Suspended)),
            ("{instances: 0, storage: {size: 1Gi}}", Err(Pause::Hibernated), Err(Pause::Hibernated)),
            (&standby("{}"), Err(Pause::Standby), Err(Pause::Standby)),
        ] {
            assert_eq!(
                [ControllerTask::ScheduledBackup, ControllerTask::Scripts].map(|duty| permit(duty, &cluster(spec))),
                [backups, scripts],
                "{spec}"
            );
        }
    }
}
