//! A cluster after validation, with its defaults filled in.

use std::collections::BTreeMap;

use k8s_openapi::{
    api::core::v1::{Affinity, ObjectReference, ResourceRequirements, Toleration, TopologySpreadConstraint},
    apimachinery::pkg::{api::resource::Quantity, apis::meta::v1::OwnerReference},
};
use kube::ResourceExt;
use pgherd_core::{
    agent_api::{
        Bootstrap, HbaEntry, InitdbOptions, InstanceSize, PoolerTarget, ReplicaLogin, ResumeConfig, StandbyConfig,
        Timings,
    },
    backup::{cloud::Cloud, record::StoreConfig},
    cluster::restore::RestoreRequest,
    quantity::parse_bytes,
};
use pgherd_crds::{
    PostgresCluster, PostgresClusterStatus,
    consent::Consent,
    names::keys,
    v1alpha1::{
        postgres_cluster::{
            ActivityHistory, CacheWarming, DisruptionBudget, LogFormat, MemoryGuard, Relay, ReplicaSource, Services,
            SynchronousMode, WritesGo,
        },
        role::ClusterRole,
    },
};
use serde_json::{Map, Value};

use super::{
    Closure, ExtensionImages, PendingUpgrade, ValidatedMonitoring, ValidatedNetworkPolicy, ValidatedPooler,
    ValidatedUpdates, former_demotion::FormerDemotion,
};
use crate::context::declared_script::DeclaredScript;
use crate::pod::{claims::ClaimSettings, extras::PodExtras, files::StoreSecrets};

/// A cluster whose spec makes sense. Everything behind validation works on this alone.
#[derive(Clone, Debug, PartialEq)]
pub struct ValidatedCluster {
    /// The cluster's name; also the Lease's and the StatefulSet's.
    pub name: String,
    pub namespace: String,
    pub uid: String,
    /// The generation of the spec.
    pub generation: i64,
    /// For everything that goes with the cluster whatever its `deletionPolicy` says: all but volume claims and Secrets.
    pub owner: OwnerReference,
    /// The object that Events refer to.
    pub reference: ObjectReference,
    /// The PostgreSQL image.
    pub image: String,
    /// Why it is not the operator's default, although the spec names none.
    pub image_kept: Option<String>,
    /// How many instances are asked for.
    pub instances: u32,
    /// `Off`, `Preferred` or `Required`.
    pub synchronous_mode: SynchronousMode,
    /// The spec names no mode.
    pub is_mode_default: bool,
    /// W: how many replicas a commit waits for; 0 in mode `Off`. In mode `Preferred` at most so many.
    pub acks: u32,
    /// `failover.delay` in milliseconds.
    pub failover_delay_ms: u64,
    /// `failover.maxLag` in bytes.
    pub failover_max_lag: Option<u64>,
    /// Failure detection.
    pub timings: Timings,
    /// Where backups and WAL go.
    pub store: Option<ValidatedStore>,
    /// The recipients for which the instances go on encrypting, until all of them have the identity for those of the spec.
    pub held_recipients: Option<Vec<String>>,
    /// `spec.backup.parallelism`.
    pub parallelism: Option<u32>,
    /// Where the first data directory is restored from; none once the cluster was bootstrapped.
    pub recovery_store: Option<ValidatedStore>,
    /// `spec.bootstrap.recovery.from.connectionSecretRef`, if that server is the only source.
    pub source_server_secret: Option<String>,
    /// The same, if the source's archive is named beside it.
    pub stream_secret: Option<String>,
    /// Which copy a new replica is built from.
    pub replica_source: ReplicaSource,
    /// Where the first data directory comes from.
    pub bootstrap: Bootstrap,
    /// `spec.backup.restoreOnCreate`.
    pub resume: Option<ResumeConfig>,
    pub empty_start: super::EmptyStart,
    /// Set while the cluster is a standby, until the status shows its promotion.
    pub standby: Option<StandbyConfig>,
    /// Fields of a standby's spec that take effect only after its promotion.
    pub awaits_promotion: Vec<&'static str>,
    /// `spec.retired` is set, or the status shows a token.
    pub demoted: bool,
    /// An earlier cluster on the same volumes was demoted.
    pub former_demotion: Option<FormerDemotion>,
    /// Why its instances refuse all clients.
    pub closure: Option<Closure>,
    /// The spec asks for a recovery, and nothing shows yet that the data has come from it.
    pub lacks_recovery: bool,
    /// Volume claims that are older than the cluster, by name: what they hold, it goes on with.
    pub kept_claims: Vec<String>,
    /// It is a copy that has `bootstrap.recovery.keepFor`.
    pub expires: bool,
    /// `spec.restore`: the restore in place that is asked for, or was.
    pub restore: Option<RestoreRequest>,
    /// A schedule asks for incremental backups.
    pub wants_summaries: bool,
    /// PostgreSQL parameters.
    pub parameters: BTreeMap<String, String>,
    /// pg_hba.conf entries.
    pub hba: Vec<HbaEntry>,
    pub outside_replica: Option<ReplicaLogin>,
    /// `spec.tls.mode` is `Optional`.
    pub plain_clients: bool,
    pub memory_guard: MemoryGuard,
    pub log_format: LogFormat,
    pub cache_warming: CacheWarming,
    pub activity_history: ActivityHistory,
    /// What the Services for clients have besides.
    pub services: Services,
    /// None if the user has turned the NetworkPolicy off.
    pub network_policy: Option<ValidatedNetworkPolicy>,
    /// Names that the server's certificate is good for besides pgherd's own.
    pub alt_names: Vec<String>,
    /// Secret with the server's certificate, where a user gives it.
    pub tls_secret: Option<String>,
    /// Secret with the user's CAs for clients.
    pub client_ca_secret: Option<String>,
    /// The Secret with the CA of the mirror. Only its expiry is of interest here.
    pub mirror_ca_secret: Option<String>,
    /// The PostgresCluster that databases come from, or came from: its clients come here.
    pub migrates_from: Option<String>,
    /// `spec.pooler` and `spec.replicaPooler`, where they are set.
    pub poolers: Vec<ValidatedPooler>,
    pub relay: Option<Relay>,
    /// `spec.roles` lets the superuser in by a password.
    pub superuser_clients: bool,
    /// Roles of `spec.roles` whose passwords something else rotates.
    pub external_passwords: Vec<String>,
    /// One of `spec.roles` owns a database: no role `app` is made besides.
    pub has_own_roles: bool,
    /// `spec.roles`.
    pub roles: Vec<ClusterRole>,
    /// `spec.scripts`.
    pub scripts: Vec<DeclaredScript>,
    /// The Secret that says how the application connects: that of the first role that owns a database.
    pub app_secret: Option<String>,
    /// How an empty data directory is made.
    pub initdb: InitdbOptions,
    /// Metrics of PostgreSQL, where they are wanted.
    pub monitoring: Option<ValidatedMonitoring>,
    /// What the pods carry besides PostgreSQL.
    pub pods: PodExtras,
    /// Images with the files of extensions.
    pub extensions: ExtensionImages,
    /// The volume.
    pub storage: ValidatedStorage,
    /// The volume for WAL alone.
    pub wal_storage: Option<ValidatedStorage>,
    /// CPU and memory.
    pub resources: Option<ResourceRequirements>,
    /// Sizes that are followed, but look mistyped: a sentence each.
    pub tiny_sizes: Vec<String>,
    /// Where instances may run.
    pub scheduling: Scheduling,
    /// Where the primary is preferred to run.
    pub preference: Option<super::ValidatedPreference>,
    /// The data is to be brought to another major version.
    pub upgrade: Option<PendingUpgrade>,
    /// The spec asks for a rollback to this major version, but nobody has consented to its loss.
    pub refused_rollback: Option<u32>,
    /// When instances may restart for a change.
    pub updates: ValidatedUpdates,
    /// What of the spec instances take up with a restart.
    pub rolled: Map<String, Value>,
    /// That is not as the user wrote it, but as it was before a rollout that stopped.
    pub is_put_back: bool,
    /// The user's spec is invalid, and this one stands in for it. It is not applied, and begins no restore, upgrade or demotion.
    pub is_last_valid_spec: bool,
    /// Why `instances` is more than the spec asks for.
    pub instances_kept: Option<InstancesKept>,
    /// Where `spec.migration` wants the writes; none without it.
    pub migration: Option<WritesGo>,
    /// `spec.suspend`: nothing is applied and no failover decided.
    pub suspended: bool,
    /// What somebody asks for once, by annotations.
    pub requests: Requests,
    /// The status as it was published last.
    pub status: PostgresClusterStatus,
}

/// What somebody asks for once, by annotations on the PostgresCluster; as they were written.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Requests {
    /// `pgherd.dev/switchover`.
    pub switchover: Option<String>,
    /// `pgherd.dev/force-promote`.
    pub force_promote: Option<String>,
    /// `pgherd.dev/rebuild`.
    pub rebuild: Option<String>,
    /// `pgherd.dev/restart`.
    pub restart: Option<String>,
    /// `pgherd.dev/upgrade`.
    pub upgrade: Option<String>,
    /// The values in `pgherd.dev/accept-loss`. It stays on the object.
    pub accepted_losses: Vec<String>,
    /// `pgherd.dev/dismiss-lost-commits`. It stays on the object.
    pub dismissal: Option<String>,
    /// `pgherd.dev/replace-ca`. It stays on the object.
    pub replace_ca: Option<String>,
}

impl Requests {
    /// Reads the annotations.
    #[must_use]
    pub fn of(cluster: &PostgresCluster) -> Self {
        let annotations = cluster.annotations();
        let value = |key: &str| annotations.get(key).map(|value| value.trim().to_owned());
        Self {
            switchover: value(keys::SWITCHOVER),
            force_promote: value(keys::FORCE_PROMOTE),
            rebuild: value(keys::REBUILD),
            restart: value(keys::RESTART),
            upgrade: value(keys::UPGRADE),
            accepted_losses: Consent::Loss.list_given(annotations).into_iter().map(str::to_owned).collect(),
            replace_ca: value(keys::REPLACE_CA),
            dismissal: Consent::LostCommits.find_given(annotations).map(str::to_owned),
        }
    }
}

/// An object store, as the pods use it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ValidatedStore {
    /// With the folders in which the Secrets are mounted.
    pub config: StoreConfig,
    /// Secret with the keys; empty where the pods have an identity of their own.
    pub credentials_secret: String,
    /// Secret with `ca.crt`.
    pub ca_secret: Option<String>,
    /// Secret with `identity`, which opens what is encrypted.
    pub identity_secret: Option<String>,
}

impl ValidatedStore {
    /// All its Secrets.
    #[must_use]
    pub fn secrets(&self) -> StoreSecrets<'_> {
        StoreSecrets {
            credentials: Some(self.credentials_secret.as_str()).filter(|secret| !secret.is_empty()),
            has_azure_token: matches!(self.config.cloud, Some(Cloud::Azure { identity: Some(_), .. })),
            ca: self.ca_secret.as_deref(),
            identity: self.identity_secret.as_deref(),
        }
    }
}

/// The volume of an instance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ValidatedStorage {
    /// As the user wrote it.
    pub size: String,
    pub bytes: u64,
    /// How far it grows by itself; none: not at all.
    pub max_bytes: Option<u64>,
    /// Its class; none for the default.
    pub class: Option<String>,
    pub claims: ClaimSettings,
}

/// Where instances may run.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Scheduling {
    /// Node labels.
    pub node_selector: Option<BTreeMap<String, String>>,
    /// Taints that are tolerated.
    pub tolerations: Option<Vec<Toleration>>,
    /// Instead of the default.
    pub affinity: Option<Affinity>,
    /// Spreading.
    pub topology_spread_constraints: Option<Vec<TopologySpreadConstraint>>,
    pub priority_class_name: Option<String>,
    pub image_pull_secrets: Vec<String>,
    /// Which evictions are held back.
    pub disruption_budget: DisruptionBudget,
}

/// Why a cluster keeps instances that its spec no longer asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum InstancesKept {
    /// Its hibernation waits until another change has ended.
    ForOtherChange,
    /// It is being demoted. It has no token yet, or a replica still replays the last WAL.
    ForDemotion,
    /// It has yet to note in the object store that it stops on purpose.
    ForShutdownMarker,
    /// The spec is invalid, so nothing stops them.
    ForInvalidSpec,
    /// Ending a pod would cost data. This is the message for the status.
    ForDeletedClaim(String),
}

impl ValidatedCluster {
    /// Whether `spec.pooler` is in effect.
    #[must_use]
    pub fn has_primary_pooler(&self) -> bool {
        self.poolers.iter().any(|pooler| pooler.target == PoolerTarget::Primary)
    }

    /// The major version that a primary last served with.
    #[must_use]
    pub fn served_version(&self) -> Option<u32> {
        self.status.version.as_deref()?.split('.').next()?.parse().ok()
    }

    /// The label selector of everything that belongs to the cluster, as text.
    #[must_use]
    pub fn selector(&self) -> String {
        format!("{}={}", keys::CLUSTER, self.name)
    }

    /// What an instance has to work with.
    #[must_use]
    pub fn instance_size(&self) -> InstanceSize {
        let resources = self.resources.as_ref();
        let memory = |amounts: Option<&BTreeMap<String, Quantity>>| parse_bytes(&amounts?.get("memory")?.0).ok();
        let memory = resources.and_then(|all| memory(all.limits.as_ref()).or_else(|| memory(all.requests.as_ref())));
        // On a volume of its own WAL may take twice the part.
        let for_wal = self.wal_storage.as_ref().map(|storage| storage.bytes.saturating_mul(2));
        let mut limits = resources.and_then(|all| all.limits.as_ref()).into_iter().flatten();
        let has_huge_pages = limits.any(|(name, amount)| {
            name.starts_with("hugepages-") && parse_bytes(&amount.0).is_ok_and(|bytes| bytes > 0)
        });
        InstanceSize { memory, volume: Some(for_wal.unwrap_or(self.storage.bytes)), has_huge_pages }
    }

    /// The W that a new cluster begins with: in mode `Preferred` nobody is there yet who could be waited for.
    #[must_use]
    pub fn first_acks(&self) -> u32 {
        if self.may_write_alone() { 0 } else { self.acks }
    }

    /// The voters follow the replicas that are there, and the primary writes alone if none is left.
    #[must_use]
    pub fn may_write_alone(&self) -> bool {
        self.synchronous_mode == SynchronousMode::Preferred
    }
}

#[cfg(test)]
mod tests {
    use crate::postgres_cluster::test_support::validated;

    #[test]
    fn an_instance_has_huge_pages_only_with_a_limit_above_zero() {
        for (limit, expected) in [("cpu: '1'", false), ("hugepages-2Mi: '0'", false), ("hugepages-1Gi: 2Gi", true)] {
            let spec =
                format!("{{instances: 1, storage: {{size: 1Gi}}, resources: {{limits: {{memory: 3Gi, {limit}}}}}}}");
            assert_eq!(validated(&spec).instance_size().has_huge_pages, expected, "{limit}");
        }
    }
}
