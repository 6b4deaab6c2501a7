//! What the status of a `PostgresCluster` says.

mod failovers;
mod members;
mod slots;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use self::{
    failovers::{EarlierFailover, ElectionStatus, FailoverCandidate, LastFailover},
    members::{DivergentStatus, LockHolder, MemberIncident, MemberProgress, MemberSource, MemberStatus, VolumeUsage},
    slots::LogicalSlotStatus,
};
use super::{
    ClusterDeletionPolicy, MigrationStatus, ReplicaSource, RequestPhase, RestorePhase, RolloutStatus, ScriptStatus,
    StandbyStatus, SwitchoverPhase, SynchronousMode, UpgradeStatus,
};
use crate::v1alpha1::shared::Condition;

/// The state of the cluster, as the operator last saw it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PostgresClusterStatus {
    /// The generation of the spec that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// Conditions; `kubectl wait --for=condition=Ready` uses them. `Ready`: all instances serve as the spec asks. `PrimaryAvailable`: writes
    /// are possible, whatever the replicas do.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["type"]))]
    pub conditions: Vec<Condition>,
    /// Status words for problems that can exist while the cluster is Ready. They are the reasons of conditions such as
    /// `Archiving`, `BackupHealthy`, `VolumesHaveRoom` and `InstancesCurrent`, whose messages say more. Absent if there
    /// is no such problem.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub attention: Option<String>,
    /// Instances that exist.
    #[serde(default)]
    pub instances: u32,
    /// How many instances are to serve. It is the second number of `readyInstances`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wanted_instances: Option<u32>,
    /// How many instances a hibernated cluster had.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hibernated_instances: Option<u32>,
    /// How many instances are ready, and how many are wanted, such as `3/3`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ready_instances: Option<String>,
    /// Label selector of the instances, for the scale subresource.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub selector: Option<String>,
    /// The pod of the primary.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub primary: Option<String>,
    /// A number that grows each time a primary is chosen.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub term: Option<u64>,
    /// The timeline that is written.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeline: Option<u32>,
    /// The database system identifier.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub system_id: Option<String>,
    /// Tells this cluster from others that were restored from the same database. A cluster that began empty has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<String>,
    /// PostgreSQL's version as the server says it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// Where clients connect for writing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<String>,
    /// The Secret by which applications connect: user, password, host, port, dbname and uri.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub app_secret: Option<String>,
    /// The values in effect, including defaults.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub effective: Option<EffectiveValues>,
    /// What commits wait for now.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub synchronous: Option<SynchronousStatus>,
    /// The last planned change of the primary that was asked for, or became necessary, and what became of it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub switchover: Option<SwitchoverStatus>,
    /// What the operator remembers for `spec.primary`. The condition `PrimaryPlaced` says where the primary is, and why.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub preference: Option<super::PreferenceStatus>,
    /// For each annotation, the last request that was refused; for `pgherd.dev/rebuild` also one that was accepted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub requests: Vec<RequestStatus>,
    /// The long changes that are under way, and the last five of each kind that have ended. The oldest comes first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub operations: Vec<super::Operation>,
    /// The planned change that runs now, and those that wait for it. Absent while none runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub changes: Option<ChangesStatus>,
    /// The progress of the last change that needed restarts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollout: Option<RolloutStatus>,
    /// Extension images that were removed from the spec, and that no database uses. The next rollout takes them out of the pods.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unused_extension_images: Vec<String>,
    /// The result of `spec.bootstrap.recovery` or of `spec.backup.restoreOnCreate`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recovery: Option<RecoveryStatus>,
    /// When the recovery of a copy with `keepFor` last advanced, RFC 3339. Absent once it has completed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub recovery_advanced_at: Option<String>,
    /// How far a standby has followed its source, or where it was promoted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub standby: Option<StandbyStatus>,
    /// The token of a demoted cluster, for `promote.handover` of its standby. It is not a secret.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub handover: Option<String>,
    /// With `spec.outsideReplica`: how far that replica has replayed. A standby has this only after its promotion.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outside_replica: Option<super::OutsideReplicaStatus>,
    /// With `outsideReplica` and no instances: the WAL position of the checkpoint with which the last primary has stopped cleanly. A
    /// replica that has replayed this record has every commit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shutdown_checkpoint: Option<String>,
    /// The last restore in place that was asked for, and what became of it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore: Option<RestoreStatus>,
    /// The last completed restore in place, while `restore` shows a later request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub earlier_restore: Option<RestoreStatus>,
    /// The last major upgrade that was asked for, and what became of it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upgrade: Option<UpgradeStatus>,
    /// The progress of `spec.migration`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub migration: Option<MigrationStatus>,
    /// The database that each script of `spec.scripts` stays with.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub scripts: Vec<ScriptStatus>,
    /// The state of each instance.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub members: Vec<MemberStatus>,
    /// The logical replication slots of the primary, and whether they would survive a failover. A lost slot stays listed for a day.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub logical_slots: Vec<LogicalSlotStatus>,
    /// The last failover, and how it was decided.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_failover: Option<LastFailover>,
    /// Up to nine changes of the primary before `lastFailover`, newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier_failovers: Vec<EarlierFailover>,
    /// Which instances have answered in a failover that is not decided yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub election: Option<ElectionStatus>,
    /// The newest restorable backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_backup: Option<LastBackup>,
    /// What can be restored from the object store; absent without one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<RestorableStatus>,
    /// The BackupSchedule that the condition `SchedulesHealthy` is about.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unhealthy_schedule: Option<String>,
    /// When each certificate and CA of the cluster expires.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub certificates: Vec<CertificateStatus>,
    /// The last replacement of the cluster's CA.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_replacement: Option<super::CaReplacementStatus>,
    /// The operator that wrote this status.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub operator: Option<OperatorStatus>,
}

impl PostgresClusterStatus {
    /// The condition of this type.
    #[must_use]
    pub fn condition(&self, type_: &str) -> Option<&Condition> {
        self.conditions.iter().find(|condition| condition.type_ == type_)
    }

    /// The condition of this type is there, and True.
    #[must_use]
    pub fn is_true(&self, type_: &str) -> bool {
        self.condition(type_).is_some_and(|condition| condition.status == "True")
    }
}

/// A certificate or a CA that the cluster uses.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CertificateStatus {
    /// The Secret that holds it.
    pub secret: String,
    /// Its key in that Secret.
    pub key: String,
    /// When it expires. If the key holds several CAs, this is when the last of them expires.
    pub expires_at: String,
}

/// The operator of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct OperatorStatus {
    /// Its version.
    pub version: String,
    /// The Lease that it renews while it runs, as `namespace/name`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lease: Option<String>,
}

/// The answer to a request by annotation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RequestStatus {
    /// The annotation, such as `pgherd.dev/rebuild`.
    pub annotation: String,
    /// Its value.
    pub value: String,
    /// `Accepted` or `Refused`.
    pub phase: RequestPhase,
    /// What is done, or why not.
    pub message: String,
    /// When it was answered, RFC 3339.
    #[schemars(extend("format" = "date-time"))]
    pub at: String,
}

/// Planned changes run one at a time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ChangesStatus {
    /// `Hibernation`, `Restore`, `VolumeChange`, `Rollout`, `Upgrade`, `Migration` or `Retirement`.
    pub running: String,
    /// The changes that wait for it. The condition `ChangesProceed` says until when.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub waiting: Vec<String>,
}

/// A recovery that a cluster began with.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RecoveryStatus {
    /// The backup's id, or the key of the archive that was imported.
    pub from: String,
    /// The timeline that the restore began.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeline: Option<u32>,
    /// The position that was reached, such as 0/3000060.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lsn: Option<String>,
    /// The commit time of the last transaction that was replayed, as PostgreSQL says it; absent where it replayed none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_transaction: Option<String>,
    /// The timeline on which the recovery ended, and from which `timeline` branches off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source_timeline: Option<u32>,
    /// What may be wrong with the restored data, or differs from its source; one sentence each.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub differences: Vec<String>,
    /// When the cluster served, RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub completed_at: Option<String>,
}

/// A restore in place.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RestoreStatus {
    /// `spec.restore.id`.
    pub id: String,
    /// `Checking` (the cluster serves), `Refused` (it can't be done; the cluster serves), `Stopping`, `Restoring`, `Completed`,
    /// `Failed` (it was given up, and the cluster returns to the data from before), or `Ignored` (the id was used before, or is from before the cluster was made).
    pub phase: RestorePhase,
    /// What is waited for, or why it is refused or has failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// How many attempts have failed or were interrupted so far.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed_attempts: Option<u32>,
    /// The error of the last attempt that failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_error: Option<String>,
    /// The backup that is restored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup_id: Option<String>,
    /// The pod that restores, and is the primary then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pod: Option<String>,
    /// When the primary was asked to stop, RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub started_at: Option<String>,
    /// When the restored primary served, RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub completed_at: Option<String>,
    /// The timeline that the restore began.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeline: Option<u32>,
    /// The position that recovery reached, such as 0/3000060.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lsn: Option<String>,
    /// The commit time of the last transaction that was replayed, as PostgreSQL says it; absent where it replayed none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_transaction: Option<String>,
    /// The timeline on which the recovery ended, and from which `timeline` branches off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source_timeline: Option<u32>,
    /// What may be wrong with the restored data, or differs from its source; one sentence each.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub differences: Vec<String>,
    /// The Backup that was made of the restored cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<String>,
}

/// What can be restored from the object store: any time from `earliest` to `latest`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RestorableStatus {
    /// The earliest time that can be restored, RFC 3339. It is the end of the oldest backup after which the archive has
    /// no gap.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub earliest_time: Option<String>,
    /// The earliest WAL position that can be restored, such as 0/3000060.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub earliest_lsn: Option<String>,
    /// The id of that backup in the store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub earliest_backup: Option<String>,
    /// How many backups recover to the end of the archive; 0 if none does, absent if that is not known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backups: Option<u32>,
    /// The latest time that the archive is known to reach, RFC 3339. It stands still while nothing is written.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub latest_time: Option<String>,
    /// The latest position to restore to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub latest_lsn: Option<String>,
    /// WAL files that are missing after a backup. A long list is cut short. `earliestTime` lies after them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub gaps: Vec<String>,
    /// How many WAL files are missing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gap_count: Option<u32>,
    /// Roughly how many bytes of WAL are not archived yet. Absent below 256 MiB. The metric has the exact value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub archive_lag_bytes: Option<i64>,
    /// The last error of archiving, even if archiving works again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_archive_failure: Option<ArchiveFailure>,
    /// What can be restored from `spec.backup.mirror`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mirror: Option<super::MirrorStatus>,
}

/// An error of archiving.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ArchiveFailure {
    /// When it was first seen, RFC 3339.
    #[schemars(extend("format" = "date-time"))]
    pub at: String,
    /// The error message.
    pub message: String,
}

/// The values in effect, including defaults.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct EffectiveValues {
    /// The image that instances run.
    pub image: String,
    /// `Off`, `Preferred` or `Required`.
    pub synchronous_mode: SynchronousMode,
    /// How many replicas a commit waits for, or is to wait for where there are so many; 0 in mode `Off`.
    pub synchronous_replicas: u32,
    /// Which copy a new replica is built from.
    pub replica_source: ReplicaSource,
    /// Prefix of the keys in the object store; absent without a store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub object_store_prefix: Option<String>,
    /// The policy that applies if the cluster is deleted now. It is `Delete` for as long as any volume would be deleted
    /// with it. Absent means `Retain`.
    #[serde(default, skip_serializing_if = "ClusterDeletionPolicy::is_retain")]
    pub deletion_policy: ClusterDeletionPolicy,
}

/// What commits wait for.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SynchronousStatus {
    /// `Off`, `Preferred` or `Required`.
    pub mode: SynchronousMode,
    /// How many replicas are asked for; 0 in mode `Off`.
    pub replicas: u32,
    /// How many replicas an acknowledged commit is on now, at least.
    pub effective: u32,
    /// Commits that were acknowledged although their wait was cancelled, since the primary started; they may be lost.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cancelled_waits: Option<i64>,
    /// Roles and databases whose own `synchronous_commit` waits for no replica's disk: what they commit may be lost in a failover,
    /// whatever the mode. The first ten; only where commits are to wait.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub exempt: Vec<String>,
}

/// A planned change of the primary.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SwitchoverStatus {
    /// `Waiting`, `Running`, `Refused`, `Withdrawn` or `Completed`.
    pub phase: SwitchoverPhase,
    /// Why: somebody asked, a node is being drained, or the cluster is scaled down.
    pub reason: String,
    /// The pod that is to take over. Absent if pgherd chooses the best replica.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub target: Option<String>,
    /// When it reached this phase, RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub at: Option<String>,
    /// What is waited for, or why it was not done.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
}

/// The newest restorable backup.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LastBackup {
    /// The Backup object.
    pub name: String,
    /// When it was complete, RFC 3339.
    #[schemars(extend("format" = "date-time"))]
    pub completed_at: String,
}
