//! From the user's spec to [`ValidatedCluster`]: defaults, cross-field rules and everything that CEL checks, once more.
//! No client here: what the spec refers to is passed in.

mod bootstrap;
mod image;
mod initdb;
mod monitoring;
mod pods;
mod pooler;
mod postgresql;
mod references;
mod restore;
pub mod rolled;
mod rules;
pub mod store;
#[cfg(test)]
mod tests;
mod updates;

use std::{collections::BTreeMap, fmt};

use k8s_openapi::{
    api::core::v1::{Affinity, ObjectReference, ResourceRequirements, Toleration, TopologySpreadConstraint},
    apimachinery::pkg::{api::resource::Quantity, apis::meta::v1::OwnerReference},
};
use kube::{Resource, ResourceExt};
use pgherd_core::{
    agent_api::{Bootstrap, HbaEntry, InitdbOptions, InstanceSize, Timings},
    backup::record::StoreConfig,
    cluster::restore::RestoreRequest,
    postgres::roles::is_superuser,
    quantity::{parse_bytes, parse_duration},
};
use pgherd_crds::{
    PostgresCluster, PostgresClusterSpec, PostgresClusterStatus,
    names::keys,
    v1alpha1::postgres_cluster::{ReplicaSource, Services, Storage, SynchronousMode, TlsMode, WritesGo},
};
use serde_json::{Map, Value};

pub use self::{
    image::PendingUpgrade, monitoring::ValidatedMonitoring, pods::PodExtras, pooler::ValidatedPooler,
    references::References, updates::ValidatedUpdates,
};
use self::{rolled::find_rolled_fields, store::validate_own_store};
use crate::{
    controllers::declared_roles::{find_app_secret, find_external_passwords, has_owner},
    kubernetes::watched::Unread,
    settings::ImageMap,
};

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
    /// For Events.
    pub reference: ObjectReference,
    /// The PostgreSQL image.
    pub image: String,
    /// Why it is not the operator's default, although the spec names none.
    pub image_kept: Option<String>,
    /// How many instances are asked for.
    pub instances: u32,
    /// `Off`, `Preferred` or `Required`.
    pub synchronous_mode: SynchronousMode,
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
    /// Where the first data directory is restored from; none once the cluster was bootstrapped.
    pub recovery_store: Option<ValidatedStore>,
    /// Which copy a new replica is built from.
    pub replica_source: ReplicaSource,
    /// Where the first data directory comes from.
    pub bootstrap: Bootstrap,
    /// Volume claims that are older than the cluster, by name: what they hold, it goes on with.
    pub kept_claims: Vec<String>,
    /// `spec.restore`: the restore in place that is asked for, or was.
    pub restore: Option<RestoreRequest>,
    /// PostgreSQL parameters.
    pub parameters: BTreeMap<String, String>,
    /// pg_hba.conf entries.
    pub hba: Vec<HbaEntry>,
    /// `spec.tls.mode` is `Optional`.
    pub plain_clients: bool,
    /// What the Services for clients have besides.
    pub services: Services,
    /// Names that the server's certificate is good for besides pgherd's own.
    pub alt_names: Vec<String>,
    /// Secret with the server's certificate, where a user gives it.
    pub tls_secret: Option<String>,
    /// The PostgresCluster that databases come from, or came from: its clients come here.
    pub migrates_from: Option<String>,
    /// PgBouncer, where it is wanted.
    pub pooler: Option<ValidatedPooler>,
    /// `spec.roles` lets the superuser in by a password.
    pub superuser_clients: bool,
    /// Roles of `spec.roles` whose passwords something else rotates.
    pub external_passwords: Vec<String>,
    /// One of `spec.roles` owns a database: no role `app` is made besides.
    pub has_own_roles: bool,
    /// There are `spec.roles`.
    pub declares_roles: bool,
    /// The Secret that says how the application connects: that of the first role that owns a database.
    pub app_secret: Option<String>,
    /// How an empty data directory is made.
    pub initdb: InitdbOptions,
    /// Metrics of PostgreSQL, where they are wanted.
    pub monitoring: Option<ValidatedMonitoring>,
    /// What the pods carry besides PostgreSQL.
    pub pods: PodExtras,
    /// The volume.
    pub storage: ValidatedStorage,
    /// The volume for WAL alone.
    pub wal_storage: Option<ValidatedStorage>,
    /// CPU and memory.
    pub resources: Option<ResourceRequirements>,
    /// Where instances may run.
    pub scheduling: Scheduling,
    /// The data is to be brought to another major version.
    pub upgrade: Option<PendingUpgrade>,
    /// When instances may restart for a change.
    pub updates: ValidatedUpdates,
    /// What of the spec instances take up with a restart.
    pub rolled: Map<String, Value>,
    /// That is not as the user wrote it, but as it was before a rollout that stopped.
    pub is_put_back: bool,
    /// The spec asks for no instances, and `instances` says how many stay until another change has ended.
    pub hibernation_waits: bool,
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
}

impl Requests {
    /// Reads the annotations.
    #[must_use]
    pub fn of(cluster: &PostgresCluster) -> Self {
        let annotations = cluster.metadata.annotations.as_ref();
        let value = |key: &str| annotations.and_then(|all| all.get(key)).map(|value| value.trim().to_owned());
        Self {
            switchover: value(keys::SWITCHOVER),
            force_promote: value(keys::FORCE_PROMOTE),
            rebuild: value(keys::REBUILD),
            restart: value(keys::RESTART),
            upgrade: value(keys::UPGRADE),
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
}

impl ValidatedCluster {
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
        InstanceSize { memory, volume: Some(for_wal.unwrap_or(self.storage.bytes)) }
    }

    /// The W that a new cluster begins with: in mode `Preferred` nobody is there yet who could be waited for.
    #[must_use]
    pub fn first_acks(&self) -> u32 {
        if self.synchronous_mode == SynchronousMode::Preferred { 0 } else { self.acks }
    }
}

/// Something in the spec that somebody has to change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// The field, such as `spec.storage.size`.
    pub field: String,
    /// What is wrong and what to write instead.
    pub message: String,
    /// It ends by itself: nobody has to change anything.
    pub passing: bool,
}

impl Problem {
    /// What can't be read of the spec. The status is written anew anyway.
    #[must_use]
    pub fn of_unread(unread: Unread) -> Option<Self> {
        let message = format!("can't be read: {}", unread.why);
        unread.path.starts_with("spec").then_some(Self { field: unread.path, message, passing: false })
    }

    fn is_of_failover(&self) -> bool {
        FAILOVER_FIELDS.iter().any(|field| self.field.starts_with(field))
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.field, self.message)
    }
}

/// The spec can't be worked on.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
#[error("{}", .problems.iter().map(ToString::to_string).collect::<Vec<_>>().join("; "))]
pub struct InvalidSpec {
    /// Everything that is wrong with it.
    pub problems: Vec<Problem>,
    /// The cluster without what is wrong, where nothing is that failovers go by: its instances are there already and must be
    /// watched over. Not to be applied.
    pub watchable: Option<Box<ValidatedCluster>>,
}

impl InvalidSpec {
    /// Nothing is wrong, and what the spec refers to is not ready yet.
    #[must_use]
    pub fn is_passing(&self) -> bool {
        self.problems.iter().all(|problem| problem.passing)
    }
}

/// Fields that a failover goes by, or whose names objects have.
const FAILOVER_FIELDS: [&str; 4] = ["metadata", "spec.instances", "spec.synchronous", "spec.failover"];

/// Collects problems, so that a user sees all of them at once.
#[derive(Debug, Default)]
struct Problems(Vec<Problem>);

impl Problems {
    fn add(&mut self, field: impl Into<String>, message: impl Into<String>) {
        self.0.push(Problem { field: field.into(), message: message.into(), passing: false });
    }

    /// What is to be waited for.
    fn wait(&mut self, field: impl Into<String>, message: impl Into<String>) {
        self.0.push(Problem { field: field.into(), message: message.into(), passing: true });
    }

    /// The value, or its error as a problem of `field`.
    fn keep<T, E: fmt::Display>(&mut self, field: &str, result: Result<T, E>) -> Option<T> {
        result.map_err(|error| self.add(field, error.to_string())).ok()
    }
}

/// Checks the spec and fills in the defaults.
///
/// # Errors
/// [`InvalidSpec`] with everything that is wrong.
pub fn validate_cluster(
    cluster: &PostgresCluster,
    references: &References,
    images: &ImageMap,
) -> Result<ValidatedCluster, InvalidSpec> {
    let mut problems = Problems::default();
    let spec = &cluster.spec;
    let (name, namespace) = (cluster.name_any(), cluster.namespace().unwrap_or_default());
    rules::check_names(&name, spec, &mut problems);
    let (acks, synchronous_mode) = validate_synchronous(spec, &mut problems);
    let (failover_delay_ms, failover_max_lag) = validate_failover(spec, &mut problems);
    let (parameters, hba) = postgresql::validate_postgresql(spec, &mut problems);
    let storage = validate_storage("spec.storage", &spec.storage, &mut problems);
    let wal_storage = spec.wal_storage.as_ref();
    let wal_storage = wal_storage.map(|storage| validate_storage("spec.walStorage", storage, &mut problems));
    let image = image::choose_image(cluster, references, images, &mut problems);
    let store = spec.backup.as_ref().map(|backup| validate_own_store(backup, &namespace, &mut problems));
    let status = cluster.status.clone().unwrap_or_default();
    let (bootstrap, recovery_store) = bootstrap::validate_bootstrap(cluster, &namespace, references, &mut problems);
    if recovery_store.is_some() {
        bootstrap::refuse_own_path(&name, store.as_ref(), &bootstrap, &mut problems);
    }
    bootstrap::name_kept_claims(references, &mut problems);
    let restore = restore::validate_restore(spec, &mut problems);
    let owner = cluster.controller_owner_ref(&());
    if owner.is_none() {
        problems.add("metadata", "has no name or UID yet");
    }
    let Some(owner) = owner else { return Err(InvalidSpec { problems: problems.0, watchable: None }) };
    let app_secret = find_app_secret(&name, spec);
    let upgrade = image::find_upgrade(cluster, &image);
    let validated = ValidatedCluster {
        name,
        namespace,
        uid: owner.uid.clone(),
        generation: cluster.metadata.generation.unwrap_or_default(),
        owner,
        reference: cluster.object_ref(&()),
        image,
        instances: spec.instances,
        synchronous_mode,
        acks,
        failover_delay_ms,
        failover_max_lag,
        timings: Timings::default(),
        store,
        recovery_store,
        replica_source: spec.replica_source.unwrap_or_default(),
        bootstrap,
        kept_claims: references.kept_claims.clone(),
        restore,
        parameters,
        hba,
        plain_clients: spec.tls.as_ref().is_some_and(|tls| tls.mode == Some(TlsMode::Optional)),
        services: pods::validate_services(spec, &mut problems),
        alt_names: spec.tls.as_ref().and_then(|tls| tls.alt_names.clone()).unwrap_or_default(),
        tls_secret: spec.tls.as_ref().and_then(|tls| Some(tls.secret_ref.as_ref()?.name.clone())),
        migrates_from: find_migration_source(cluster, &mut problems),
        pooler: pooler::validate_pooler(spec, &mut problems),
        superuser_clients: spec.roles.iter().flatten().any(|role| is_superuser(&role.name)),
        external_passwords: find_external_passwords(spec),
        has_own_roles: has_owner(spec),
        app_secret,
        declares_roles: spec.roles.as_ref().is_some_and(|roles| !roles.is_empty()),
        initdb: initdb::validate_initdb(spec, &mut problems),
        monitoring: monitoring::validate_monitoring(spec, &mut problems),
        pods: pods::validate_pods(spec, &mut problems),
        storage,
        wal_storage,
        resources: spec.resources.clone(),
        scheduling: validated_scheduling(spec),
        upgrade,
        updates: updates::validate_updates(spec, &mut problems),
        rolled: find_rolled_fields(spec),
        image_kept: image::explain_kept_image(cluster, images),
        is_put_back: false,
        hibernation_waits: false,
        migration: spec.migration.as_ref().map(|migration| migration.writes.unwrap_or_default()),
        suspended: spec.suspend.unwrap_or(false),
        requests: Requests::of(cluster),
        status,
    };
    refuse(validated, problems.0)
}

fn find_migration_source(cluster: &PostgresCluster, problems: &mut Problems) -> Option<String> {
    let Some(migration) = &cluster.spec.migration else {
        return cluster.status.as_ref()?.migration.as_ref()?.cluster.clone();
    };
    let source = migration.from.cluster_ref.as_ref()?.name.clone();
    if source == cluster.name_any() {
        problems
            .add("spec.migration.from.clusterRef", "names this cluster itself: name the one that databases come from");
    }
    Some(source)
}

/// The cluster if there are no problems.
fn refuse(cluster: ValidatedCluster, problems: Vec<Problem>) -> Result<ValidatedCluster, InvalidSpec> {
    if problems.is_empty() {
        return Ok(cluster);
    }
    let is_watchable = cluster.status.system_id.is_some() && !problems.iter().any(Problem::is_of_failover);
    let watchable = is_watchable.then(|| Box::new(without_new_restore(cluster)));
    Err(InvalidSpec { problems, watchable })
}

/// What validation said of a spec in which the fields `unread` are missing, because they can't be read: it is refused for them as well.
pub fn refuse_unread(
    validated: Result<ValidatedCluster, InvalidSpec>,
    mut unread: Vec<Problem>,
) -> Result<ValidatedCluster, InvalidSpec> {
    match validated {
        Ok(cluster) => refuse(cluster, unread),
        Err(InvalidSpec { problems, watchable }) => {
            let watchable = watchable.filter(|_| !unread.iter().any(Problem::is_of_failover));
            unread.extend(problems);
            Err(InvalidSpec { problems: unread, watchable })
        }
    }
}

/// A restore in place is not begun by a spec that is refused. One that is under way goes on.
fn without_new_restore(cluster: ValidatedCluster) -> ValidatedCluster {
    let known = cluster.status.restore.as_ref().map(|restore| restore.id.clone());
    let restore = cluster.restore.filter(|restore| known.as_ref() == Some(&restore.id));
    ValidatedCluster { restore, ..cluster }
}

fn validate_synchronous(spec: &PostgresClusterSpec, problems: &mut Problems) -> (u32, SynchronousMode) {
    let Some(synchronous) = &spec.synchronous else { return (0, SynchronousMode::Off) };
    let replicas = synchronous.replicas.unwrap_or(1);
    match synchronous.mode {
        SynchronousMode::Off => (0, SynchronousMode::Off),
        mode @ (SynchronousMode::Preferred | SynchronousMode::Required) => {
            if replicas == 0 || (replicas >= spec.instances && spec.instances > 0) {
                let message = format!(
                    "is {replicas}, but must be at least 1 and less than instances ({}): the primary is not one of its own replicas",
                    spec.instances
                );
                problems.add("spec.synchronous.replicas", message);
            }
            (replicas, mode)
        }
    }
}

fn validate_failover(spec: &PostgresClusterSpec, problems: &mut Problems) -> (u64, Option<u64>) {
    let Some(failover) = &spec.failover else { return (0, None) };
    let delay = failover.delay.as_deref().and_then(|text| problems.keep("spec.failover.delay", parse_duration(text)));
    let max_lag = failover.max_lag.as_deref().and_then(|text| problems.keep("spec.failover.maxLag", parse_bytes(text)));
    (delay.and_then(|delay| u64::try_from(delay.as_millis()).ok()).unwrap_or(0), max_lag)
}

/// `field` is the one that holds it.
fn validate_storage(field: &str, storage: &Storage, problems: &mut Problems) -> ValidatedStorage {
    let (of_size, of_limit) = (format!("{field}.size"), format!("{field}.autoGrow.maxSize"));
    let parsed = problems.keep(&of_size, parse_bytes(&storage.size));
    let bytes = parsed.unwrap_or_default();
    if parsed == Some(0) {
        problems.add(&of_size, "must be more than 0, such as 10Gi");
    }
    let limit = storage.auto_grow.as_ref().map(|grow| &grow.max_size);
    let max_bytes = limit.and_then(|limit| problems.keep(&of_limit, parse_bytes(limit)));
    if max_bytes.is_some_and(|limit| limit < bytes) {
        problems.add(&of_limit, format!("must be at least {of_size} ({})", storage.size));
    }
    ValidatedStorage { size: storage.size.clone(), bytes, max_bytes, class: storage.storage_class_name.clone() }
}

fn validated_scheduling(spec: &PostgresClusterSpec) -> Scheduling {
    Scheduling {
        node_selector: spec.node_selector.clone(),
        tolerations: spec.tolerations.clone(),
        affinity: spec.affinity.clone(),
        topology_spread_constraints: spec.topology_spread_constraints.clone(),
        priority_class_name: spec.priority_class_name.clone(),
        image_pull_secrets: spec.image_pull_secrets.iter().flatten().map(|reference| reference.name.clone()).collect(),
    }
}
