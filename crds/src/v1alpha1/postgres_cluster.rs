//! `PostgresCluster`: one primary and its replicas. Here is what a user asks for; what is said of it is in `status`.

mod backup_config;
mod bootstrap;
mod ca_replacement;
mod deletion;
mod migration;
mod mirror;
mod monitoring;
mod moving_in;
mod network_policy;
mod operation;
mod phases;
mod platform;
mod pods;
mod pooler;
mod postgresql;
mod primary;
mod relay;
mod scripts;
mod services;
mod standby;
mod status;
mod updates;

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{Affinity, ResourceRequirements, Toleration, TopologySpreadConstraint};
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use self::{
    backup_config::{BackupCompression, BackupConfig, BackupEncryption, RestoreOnCreate},
    bootstrap::{
        BootstrapSpec, Initdb, LocaleProvider, Recovery, RecoveryEncryption, RecoverySource, RestoreSpec, Target,
    },
    ca_replacement::CaReplacementStatus,
    deletion::ClusterDeletionPolicy,
    migration::{
        Migration, MigrationLeaveOut, MigrationMove, MigrationRename, MigrationSource, MigrationStatus,
        MigrationTables, MigrationWayBack, WritesGo,
    },
    mirror::{Mirror, MirrorStatus},
    monitoring::{Monitoring, QueriesSource},
    moving_in::{
        ClientLockout, FormerServerState, FormerServerStatus, LockoutCause, OutsideReplicaState, OutsideReplicaStatus,
        SettingToRaise, WayBackStatus,
    },
    network_policy::{AddressBlock, NetworkClient, NetworkPolicySettings},
    operation::{Blocker, Operation},
    phases::{
        CaPhase, MemberPhase, MigrationPhase, OperationKind, OperationPhase, RequestPhase, RestorePhase, RolloutPhase,
        StandbyPhase, StandbyWay, SwitchoverPhase, UpgradePhase,
    },
    platform::{DisruptionBudget, JobSettings, RunAs},
    pods::{EnvVariable, InheritedMetadata, MountedFiles, ServiceAccounts},
    pooler::{PoolMode, Pooler},
    postgresql::{
        ActivityHistory, CacheWarming, ExtensionImage, HbaMethod, HbaRule, LogFormat, MemoryGuard, OutsideReplica,
        Postgresql, Tls, TlsMode,
    },
    primary::{NodeFailures, PreferenceStatus, PrimaryPreference},
    relay::Relay,
    scripts::{Script, ScriptRun, ScriptStatus},
    services::{ServiceTemplate, ServiceType, Services, TrafficPolicy},
    standby::{Promote, Standby, StandbyStatus},
    status::{
        ArchiveFailure, CertificateStatus, ChangesStatus, DivergentStatus, EarlierFailover, EffectiveValues,
        ElectionStatus, FailoverCandidate, LastBackup, LastFailover, LockHolder, LogicalSlotStatus, MemberIncident,
        MemberProgress, MemberSource, MemberStatus, OperatorStatus, PostgresClusterStatus, RecoveryStatus,
        RequestStatus, RestorableStatus, RestoreStatus, SwitchoverStatus, SynchronousStatus, VolumeUsage,
    },
    updates::{MajorVersion, RolloutStatus, UpdateStrategy, UpdateWindow, Updates, UpgradeStatus},
};
use super::{role::ClusterRole, shared::LocalReference};

/// A PostgreSQL cluster: one primary, its streaming replicas, and where their backups go.
#[derive(CustomResource, Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[kube(
    group = "pgherd.dev",
    version = "v1alpha1",
    kind = "PostgresCluster",
    plural = "postgresclusters",
    shortname = "pgc",
    category = "pgherd",
    namespaced,
    status = "PostgresClusterStatus",
    derive = "PartialEq",
    scale(
        spec_replicas_path = ".spec.instances",
        status_replicas_path = ".status.instances",
        label_selector_path = ".status.selector"
    ),
    printcolumn(name = "Ready", type_ = "string", json_path = ".status.conditions[?(@.type==\"Ready\")].status"),
    printcolumn(name = "Instances", type_ = "string", json_path = ".status.readyInstances"),
    printcolumn(name = "Primary", type_ = "string", json_path = ".status.primary"),
    printcolumn(name = "Version", type_ = "string", json_path = ".status.version"),
    printcolumn(name = "Last-Backup", type_ = "date", json_path = ".status.lastBackup.completedAt"),
    printcolumn(name = "Status", type_ = "string", json_path = ".status.conditions[?(@.type==\"Ready\")].reason"),
    printcolumn(name = "Attention", type_ = "string", json_path = ".status.attention"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(name = "Timeline", type_ = "integer", json_path = ".status.timeline", priority = 1),
    printcolumn(name = "Endpoint", type_ = "string", json_path = ".status.endpoint", priority = 1),
    printcolumn(name = "Secret", type_ = "string", json_path = ".status.appSecret", priority = 1),
    validation = Rule::new("self.metadata.name.matches('^[a-z]([-a-z0-9]{0,38}[a-z0-9])?$')")
        .message("metadata.name must be 1 to 40 characters of a-z, 0-9 and '-', beginning with a letter: pods and Services are named after it"),
    validation = Rule::new("!has(self.spec.bootstrap) || !has(oldSelf.status) || !has(oldSelf.status.systemId) || (has(oldSelf.spec.bootstrap) && self.spec.bootstrap == oldSelf.spec.bootstrap)")
        .message("bootstrap cannot be changed or added once the cluster has its database: leave it out, or make a new cluster"),
    validation = Rule::new("!(has(oldSelf.spec.bootstrap) && has(oldSelf.spec.bootstrap.recovery) && has(oldSelf.spec.bootstrap.recovery.target) && has(oldSelf.spec.bootstrap.recovery.target.standby)) || (has(self.spec.bootstrap) && has(self.spec.bootstrap.recovery) && has(self.spec.bootstrap.recovery.target) && has(self.spec.bootstrap.recovery.target.standby)) || (has(oldSelf.status) && has(oldSelf.status.systemId))")
        .message("bootstrap.recovery.target.standby cannot be removed before the promotion: set standby.promote, or delete the cluster"),
    validation = Rule::new("!(has(self.spec.bootstrap) && has(self.spec.bootstrap.recovery) && has(self.spec.bootstrap.recovery.target) && has(self.spec.bootstrap.recovery.target.standby)) || (has(oldSelf.spec.bootstrap) && has(oldSelf.spec.bootstrap.recovery) && has(oldSelf.spec.bootstrap.recovery.target) && has(oldSelf.spec.bootstrap.recovery.target.standby)) || !has(oldSelf.status) || !has(oldSelf.status.term)")
        .message("bootstrap.recovery.target.standby cannot be added once the cluster has chosen a primary: create a new cluster"),
    validation = Rule::new("!(has(self.spec.bootstrap) && has(self.spec.bootstrap.recovery) && has(self.spec.bootstrap.recovery.target) && has(self.spec.bootstrap.recovery.target.standby)) || has(self.spec.bootstrap.recovery.target.standby.promote) || !has(oldSelf.status) || !has(oldSelf.status.standby) || oldSelf.status.standby.phase != 'Promoting'")
        .message("standby.promote cannot be removed, because the promotion has begun"),
    validation = Rule::new("!(has(oldSelf.spec.bootstrap) && has(oldSelf.spec.bootstrap.recovery) && has(oldSelf.spec.bootstrap.recovery.target) && has(oldSelf.spec.bootstrap.recovery.target.standby)) || (has(oldSelf.status) && has(oldSelf.status.systemId)) || !has(self.spec.restore) || (has(oldSelf.spec.restore) && self.spec.restore.id == oldSelf.spec.restore.id)")
        .message("restore cannot be set on a standby: promote it first, or restore the source"),
    validation = Rule::new("!has(oldSelf.status) || !has(oldSelf.status.handover) || (has(self.spec.retired) && self.spec.retired)")
        .message("retired cannot be removed once status.handover shows a token, because the standby may take writes by now: delete this cluster, and apply it as a standby"),
    validation = Rule::new("!has(oldSelf.status) || !has(oldSelf.status.systemId) || (has(self.spec.runAs) ? has(oldSelf.spec.runAs) && self.spec.runAs == oldSelf.spec.runAs : !has(oldSelf.spec.runAs))")
        .message("runAs cannot be changed once the cluster has its database, because PostgreSQL opens only its own user's files: restore a backup into a new cluster"),
    validation = Rule::new("!has(self.spec.migration) || !has(oldSelf.spec.migration) || self.spec.migration.from == oldSelf.spec.migration.from || !has(oldSelf.status) || !has(oldSelf.status.migration) || !(oldSelf.status.migration.phase in ['Copying', 'Following', 'Leading'])")
        .message("migration.from cannot be changed once databases have begun to come over: remove migration first"),
    validation = Rule::new("!has(self.spec.migration) || !has(oldSelf.spec.migration) || !has(oldSelf.status) || !has(oldSelf.status.migration) || !(oldSelf.status.migration.phase in ['Copying', 'Following', 'Leading']) || (!(has(oldSelf.spec.migration.rename) && has(oldSelf.spec.migration.rename.postgresDatabase)) || has(self.spec.migration.rename) && has(self.spec.migration.rename.postgresDatabase) && self.spec.migration.rename.postgresDatabase == oldSelf.spec.migration.rename.postgresDatabase) && (has(oldSelf.spec.migration.rename) && has(oldSelf.spec.migration.rename.postgresRole) ? has(self.spec.migration.rename) && has(self.spec.migration.rename.postgresRole) && self.spec.migration.rename.postgresRole == oldSelf.spec.migration.rename.postgresRole : !(has(self.spec.migration.rename) && has(self.spec.migration.rename.postgresRole))) && (has(oldSelf.spec.migration.leaveOut) && has(oldSelf.spec.migration.leaveOut.schemas) ? has(self.spec.migration.leaveOut) && has(self.spec.migration.leaveOut.schemas) && self.spec.migration.leaveOut.schemas == oldSelf.spec.migration.leaveOut.schemas : !(has(self.spec.migration.leaveOut) && has(self.spec.migration.leaveOut.schemas))) && (has(oldSelf.spec.migration.leaveOut) && has(oldSelf.spec.migration.leaveOut.extensions) ? has(self.spec.migration.leaveOut) && has(self.spec.migration.leaveOut.extensions) && self.spec.migration.leaveOut.extensions == oldSelf.spec.migration.leaveOut.extensions : !(has(self.spec.migration.leaveOut) && has(self.spec.migration.leaveOut.extensions)))")
        .message("migration.rename, leaveOut.schemas and leaveOut.extensions cannot be changed once the schemas are copied: remove migration first, and begin again with a new cluster")
)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("!has(self.synchronous) || self.synchronous.mode == 'Off' || self.instances == 0 || (has(self.synchronous.replicas) ? self.synchronous.replicas : 1) < self.instances")
    .message("synchronous.replicas must be less than instances: the primary is not one of its own replicas. For one instance, remove synchronous or set its mode to \"Off\""))]
#[x_kube(validation = Rule::new("!has(self.relay) || !has(self.postgresql) || !has(self.postgresql.pgHba) || self.postgresql.pgHba.all(rule, rule.address == 'all')")
    .message("relay cannot be combined with an address in postgresql.pgHba, because PostgreSQL sees only the relay's address: write address: all, and name the clients in networkPolicy.clients"))]
#[x_kube(validation = Rule::new("!has(self.relay) || !has(self.outsideReplica) || !has(self.outsideReplica.address)")
    .message("relay cannot be combined with outsideReplica.address, because PostgreSQL sees only the relay's address: remove the address, and name it in networkPolicy.clients"))]
#[x_kube(validation = Rule::new("!has(self.restore) || has(self.backup)")
    .message("restore needs backup.objectStore, which the cluster is restored from"))]
#[x_kube(validation = Rule::new("!has(oldSelf.walStorage) || has(self.walStorage)")
    .message("walStorage cannot be removed: the instances have their WAL there; for a cluster without it restore a backup into a new one"))]
#[x_kube(validation = Rule::new("!(has(self.bootstrap) && has(self.bootstrap.recovery) && has(self.bootstrap.recovery.keepFor)) || (has(oldSelf.bootstrap) && has(oldSelf.bootstrap.recovery) && has(oldSelf.bootstrap.recovery.keepFor))")
    .message("bootstrap.recovery.keepFor can only be set when the cluster is created: the operator deletes a cluster that has it"))]
#[x_kube(validation = Rule::new("!(has(self.bootstrap) && has(self.bootstrap.recovery) && has(self.bootstrap.recovery.keepFor)) || (has(self.deletionPolicy) && self.deletionPolicy == 'Delete')")
    .message("bootstrap.recovery.keepFor needs deletionPolicy: Delete. To keep the copy, remove bootstrap"))]
#[x_kube(validation = Rule::new("!(has(self.bootstrap) && has(self.bootstrap.recovery) && has(self.bootstrap.recovery.keepFor)) || !has(self.backup)")
    .message("bootstrap.recovery.keepFor cannot be combined with backup. To keep the copy, remove bootstrap"))]
#[x_kube(validation = Rule::new("!(has(self.bootstrap) && has(self.bootstrap.recovery) && has(self.bootstrap.recovery.target) && has(self.bootstrap.recovery.target.standby)) || !has(self.scripts) || self.scripts.all(script, !has(script.run) || script.run != 'EachCopy')")
    .message("a standby cannot have scripts with run: EachCopy, because they would mask its data at the promotion: remove those scripts"))]
#[x_kube(validation = Rule::new("!has(self.retired) || !self.retired || (self.instances == 0 && has(self.backup))")
    .message("retired needs instances: 0, and backup.objectStore, from which the standby gets the WAL"))]
#[x_kube(validation = Rule::new("!(has(self.backup) && has(self.backup.restoreOnCreate) && self.backup.restoreOnCreate != 'Never' && has(self.bootstrap) && has(self.bootstrap.recovery))")
    .message("backup.restoreOnCreate cannot be combined with bootstrap.recovery: when the cluster has its database, remove bootstrap and add restoreOnCreate"))]
pub struct PostgresClusterSpec {
    /// The major version of PostgreSQL. The operator chooses the image for it. Default: 17, or the version of the
    /// Backup that the cluster is restored from.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 15, max = 19))]
    pub version: Option<u32>,
    /// A PostgreSQL image to use instead of the one that `version` selects. Any image with PostgreSQL's server programs
    /// works.
    #[x_kube(validation = Rule::new("self.matches('^[A-Za-z0-9][A-Za-z0-9._/:@-]*$')").message("image must be an image reference without spaces"))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 500))]
    pub image: Option<String>,
    /// How many instances run: one primary, the others replicas. 0 stops the cluster and keeps its data.
    #[schemars(range(min = 0, max = 100))]
    pub instances: u32,
    /// If true, the cluster stops for good, so that its standby can take over without loss. It needs `instances: 0`. The primary serves
    /// until its archive has caught up. Once `status.handover` shows the token, this field can't be removed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retired: Option<bool>,
    /// The volume of each instance. Changing the storage class rebuilds the instances one by one on new volumes, and
    /// deletes the old volumes.
    pub storage: Storage,
    /// A separate volume for each instance's write-ahead log (WAL), so that WAL can't fill the data volume. It can be
    /// added later, but not removed. Default: WAL is on the data volume.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wal_storage: Option<Storage>,
    /// CPU and memory of each instance.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resources: Option<ResourceRequirements>,
    /// PostgreSQL settings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub postgresql: Option<Postgresql>,
    /// Roles and their databases. Each role gets a Secret with its connection details. If no role owns a database, a
    /// new cluster gets the role and database `app`. A role can also be declared separately, as a PostgresRole.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 200), extend("x-kubernetes-list-type" = "map"), extend("x-kubernetes-list-map-keys" = ["name"]))]
    pub roles: Option<Vec<ClusterRole>>,
    /// Other namespaces whose PostgresRoles may name this cluster. Each of them reaches only its own roles and databases. Removing a
    /// namespace drops nothing. Default: none.
    #[x_kube(validation = Rule::new("self.all(name, name.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$'))").message("roleNamespaces must be names of namespaces, without wildcards: list each of them"))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 500), inner(length(min = 1, max = 63)), extend("x-kubernetes-list-type" = "set"))]
    pub role_namespaces: Option<Vec<String>>,
    /// SQL scripts. They run in this order, after the roles, databases and extensions have been created.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 50), extend("x-kubernetes-list-type" = "map"), extend("x-kubernetes-list-map-keys" = ["name"]))]
    pub scripts: Option<Vec<Script>>,
    /// Encryption of connections, and certificates.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<Tls>,
    /// Settings of the Services for clients, such as a load balancer. Default: they can be reached only inside
    /// Kubernetes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub services: Option<Services>,
    /// The NetworkPolicy of the instances and the poolers. Default: it lets everybody connect to PostgreSQL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub network_policy: Option<NetworkPolicySettings>,
    /// PgBouncer between clients and the primary, behind the Service `<cluster>-pooler`. Default: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pooler: Option<Pooler>,
    /// PgBouncer between readers and the replicas, behind the Service `<cluster>-pooler-ro`. Default: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replica_pooler: Option<Pooler>,
    /// A TCP proxy on each node, behind the Service `<cluster>-relay`. After a failover it closes the connections to the former primary,
    /// so that a client without timeouts does not wait for a lost node. Default: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub relay: Option<Relay>,
    /// Makes each instance serve PostgreSQL's metrics on port 9187. Default: off. The operator always serves its own
    /// metrics.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub monitoring: Option<Monitoring>,
    /// Whether a commit waits for replicas. Default: mode `Preferred` with one replica, so a failover loses no commit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub synchronous: Option<Synchronous>,
    /// Limits on automatic failovers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failover: Option<Failover>,
    /// The nodes on which the primary is preferred to run. A change restarts no instance. Default: no preference.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub primary: Option<PrimaryPreference>,
    /// When instances restart for a change that needs it. Default: at once, the replicas one by one and the primary last.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub updates: Option<Updates>,
    /// The object store for backups and WAL. Default: nothing is backed up or archived.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<BackupConfig>,
    /// Which copy a new replica is built from. Default: `Auto`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replica_source: Option<ReplicaSource>,
    /// Where the data of a new cluster comes from. Default: an empty database. You can correct this field until the
    /// cluster has its database. After that it has no effect, and can be removed. If volumes of an earlier cluster of
    /// this name hold a database, the cluster keeps those, and shows the condition `RecoverySkipped`. It then admits clients
    /// only if that database has come from the same recovery.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bootstrap: Option<BootstrapSpec>,
    /// Copies databases from another server while that server stays in use. Use it to move to pgherd, or to a new major
    /// version, with only a short pause.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub migration: Option<Migration>,
    /// Admits a physical replica from outside the cluster, such as the server that the data came from. No commit waits for it, and it is
    /// never promoted. Default: only the cluster's own instances replicate physically.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outside_replica: Option<OutsideReplica>,
    /// Restores this cluster in place, from its own backups. Everything after the target is discarded. Each id is
    /// carried out once. An id that is set when the cluster is created is ignored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore: Option<RestoreSpec>,
    /// What becomes of volumes and Secrets when this object is deleted. Default: `Retain`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deletion_policy: Option<ClusterDeletionPolicy>,
    /// Labels and annotations for the pods and what belongs to them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub inherited_metadata: Option<InheritedMetadata>,
    /// Environment variables of PostgreSQL's container.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 100), extend("x-kubernetes-list-type" = "map"), extend("x-kubernetes-list-map-keys" = ["name"]))]
    pub env: Option<Vec<EnvVariable>>,
    /// Files from Secrets and ConfigMaps for PostgreSQL's container, such as the key of an extension.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 20), extend("x-kubernetes-list-type" = "map"), extend("x-kubernetes-list-map-keys" = ["name"]))]
    pub files: Option<Vec<MountedFiles>>,
    /// Settings of the ServiceAccounts of the instances and the backup Jobs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service_account: Option<ServiceAccounts>,
    /// Node labels that instances and Jobs need.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node_selector: Option<BTreeMap<String, String>>,
    /// Taints that instances and Jobs tolerate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tolerations: Option<Vec<Toleration>>,
    /// Scheduling rules. They replace the default, which prefers a different node and zone for each instance. Jobs follow only
    /// `nodeAffinity`. Poolers follow everything except `podAntiAffinity`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub affinity: Option<Affinity>,
    /// Spreading over zones or nodes. A constraint without `labelSelector` counts the cluster's own instances.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topology_spread_constraints: Option<Vec<TopologySpreadConstraint>>,
    /// The priority class of the instances, and of all Jobs except test restores.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub priority_class_name: Option<String>,
    /// Which evictions the PodDisruptionBudgets hold back. Default: `Primary`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disruption_budget: Option<DisruptionBudget>,
    /// Settings for the Jobs alone, which make, test, mirror and delete backups. A change restarts no instance.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub jobs: Option<JobSettings>,
    /// The user and the group of all pods. They can't be changed once the cluster has its database. Default: 10001, and
    /// 65532 for Jobs. On OpenShift, the platform assigns them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub run_as: Option<RunAs>,
    /// Secrets to pull the image with.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image_pull_secrets: Option<Vec<LocalReference>>,
    /// If true, the operator does not fail over, and changes nothing but the replicas that commits wait for. PostgreSQL keeps running.
    /// Requests by annotation are carried out once this is removed. Backups and test restores go on, but retention deletes nothing and the mirror pauses.
    /// This field counts even while the rest of the spec is invalid.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub suspend: Option<bool>,
}

/// The volume of an instance.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Storage {
    /// The size of the volume, such as 10Gi. Volumes grow if their storage class allows it, and never shrink. If they
    /// can't get this size, the condition `InstancesCurrent` says so, and you can set the size back.
    #[x_kube(validation = Rule::new("isQuantity(self) && quantity(self).isGreaterThan(quantity('0'))").message("size must be a positive quantity such as 10Gi"))]
    #[schemars(length(min = 1, max = 32))]
    pub size: String,
    /// Enlarges the volumes by a quarter when one is 80% full, and doubles them if that happens again within a day.
    /// Default: they stay at `size`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub auto_grow: Option<AutoGrow>,
    /// The storage class. Default: new volumes get the default class of Kubernetes, and existing volumes keep their
    /// class.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub storage_class_name: Option<String>,
    /// The VolumeAttributesClass, which sets properties such as IOPS. Existing volumes get it too, without a restart. If
    /// you remove the field, they keep their class. Default: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub volume_attributes_class_name: Option<String>,
    /// Labels for the volume claims. Existing claims follow a change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("maxProperties" = 50))]
    pub labels: Option<BTreeMap<String, String>>,
    /// Annotations for the volume claims. Existing claims follow a change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("maxProperties" = 50))]
    pub annotations: Option<BTreeMap<String, String>>,
}

/// How far volumes grow by themselves.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct AutoGrow {
    /// The size beyond which the volumes don't grow, such as 200Gi.
    #[x_kube(validation = Rule::new("isQuantity(self) && quantity(self).isGreaterThan(quantity('0'))").message("maxSize must be a positive quantity such as 200Gi"))]
    #[schemars(length(min = 1, max = 32))]
    pub max_size: String,
}

/// Whether a commit waits for replicas.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Synchronous {
    /// `Preferred`: a commit waits until `replicas` replicas have it, or as many as are left. A failover never loses a
    /// commit, so it waits for a primary that has written alone. `Required`: a commit waits for `replicas` replicas,
    /// however long that takes. `Off`: commits don't wait for replicas, so a failover can lose the newest ones.
    pub mode: SynchronousMode,
    /// How many replicas must have a commit on disk. Default: 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 99))]
    pub replicas: Option<u32>,
}

/// How strict synchronous replication is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum SynchronousMode {
    /// A commit waits for nobody; a failover can lose the last moments, and says how much.
    #[default]
    Off,
    /// A commit waits for the replicas that are there; a failover loses nothing that was acknowledged.
    Preferred,
    /// A commit waits for its replicas; a failover loses nothing that was acknowledged.
    Required,
}

/// Limits on automatic failovers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Failover {
    /// Wait this long, after the primary is known to be gone, before another is promoted. Default: 0s.
    #[x_kube(validation = Rule::new("self.matches('^[0-9]{1,6}(ms|s|m|h)$')").message("delay must be a duration such as 30s"))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delay: Option<String>,
    /// In mode `Off`, a replica that is more than this many bytes of WAL behind is not promoted. Example: 16Mi.
    /// Default: no limit.
    #[x_kube(validation = Rule::new("isQuantity(self) && quantity(self).compareTo(quantity('0')) >= 0").message("maxLag must be a quantity that is not negative, such as 16Mi"))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 32))]
    pub max_lag: Option<String>,
    /// How long the primary may be stalled before a healthy replica takes over. It is stalled while it writes no WAL and its disk or its
    /// PostgreSQL does not respond. Raise this for storage that is known to pause. At least 5s. Default: 10s.
    #[x_kube(validation = Rule::new("self.matches('^[0-9]{1,6}(ms|s|m|h)$') && duration(self) >= duration('5s')").message("stallTimeout must be a duration of 5s or longer, such as 60s"))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 8))]
    pub stall_timeout: Option<String>,
    /// In mode `Required`, a replica takes over without waiting until a primary that is cut off has stopped itself. The failover is
    /// about 4 seconds shorter, and clients of the old primary can read old data for about 2 seconds. Default: false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub allow_stale_reads: Option<bool>,
}

/// Where a new replica gets its data. `Auto`: from the newest backup if that is usable and faster, otherwise from a
/// running instance. `Backup`: from the newest backup whenever it is usable. `Instance`: always from a running
/// instance. Default: `Auto`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum ReplicaSource {
    /// The newest backup where it is usable and cheaper, else an instance.
    #[default]
    Auto,
    /// The newest backup where it is usable.
    Backup,
    /// An instance.
    Instance,
}
