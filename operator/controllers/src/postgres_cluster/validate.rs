//! From the user's spec to [`ValidatedCluster`]: defaults, cross-field rules and everything that CEL checks, once more.
//! No client here: what the spec refers to is passed in.

mod bootstrap;
mod closure;
mod cloud;
mod cluster;
mod empty_start;
mod extensions;
pub mod former_demotion;
mod image;
mod initdb;
mod keep_for;
mod masking;
mod monitoring;
mod network_policy;
mod outside_replica;
mod pods;
mod pooler;
mod postgresql;
mod primary;
mod problems;
mod quantities;
mod references;
mod relay;
mod restore;
mod resume;
pub mod rolled;
mod rules;
pub mod scripts;
pub mod sources;
mod standby;
pub mod store;
#[cfg(test)]
mod tests;
mod updates;
mod warnings;

use k8s_openapi::api::core::v1::ResourceRequirements;
use kube::{Resource, ResourceExt};
use pgherd_core::{
    agent_api::Timings,
    postgres::roles::is_superuser,
    quantity::{parse_bytes, parse_spec_duration},
};
use pgherd_crds::{
    PostgresCluster, PostgresClusterSpec,
    v1alpha1::{
        postgres_cluster::{SynchronousMode, TlsMode},
        role::ClusterRole,
    },
};

pub use self::{
    closure::{Closure, describe_recovery, find_closure},
    cluster::{InstancesKept, Requests, Scheduling, ValidatedCluster, ValidatedStorage, ValidatedStore},
    empty_start::{EmptyStart, build_restore_patch},
    extensions::ExtensionImages,
    image::PendingUpgrade,
    monitoring::ValidatedMonitoring,
    network_policy::{Admitted, ValidatedNetworkPolicy},
    pooler::ValidatedPooler,
    primary::ValidatedPreference,
    problems::Problem,
    references::References,
    restore::read_restore,
    updates::ValidatedUpdates,
};
use self::{problems::Problems, quantities::validate_storage, rolled::find_rolled_fields, store::validate_own_store};
use crate::{
    connection_secret::list_bad_keys,
    declared_roles::{find_app_secret, find_external_passwords, has_owner},
    settings::ImageMap,
};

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

/// Checks the spec and fills in the defaults.
///
/// # Errors
/// [`InvalidSpec`] with everything that is wrong.
#[expect(clippy::too_many_lines, reason = "it has one line for each field")]
pub fn validate_cluster(
    cluster: &PostgresCluster,
    references: &References,
    images: &ImageMap,
) -> Result<ValidatedCluster, InvalidSpec> {
    let (spec, mut problems) = (&cluster.spec, Problems::default());
    let (name, namespace) = validate_names(cluster, &mut problems);
    let (acks, synchronous_mode) = validate_synchronous(spec, &mut problems);
    let (failover_delay_ms, failover_max_lag) = validate_failover(spec, &mut problems);
    let (parameters, hba) = postgresql::validate_postgresql(spec, &mut problems);
    let (storage, wal_storage) = validate_volumes(cluster, &mut problems);
    let image = image::choose_image(cluster, references, images, &mut problems);
    let store = spec.backup.as_ref().map(|backup| validate_own_store(backup, &namespace, &mut problems));
    let (bootstrap, recovery_store) = bootstrap::validate_bootstrap(cluster, store.as_ref(), references, &mut problems);
    let Some(owner) = cluster.controller_owner_ref(&()) else { return Err(refuse_unnamed(problems)) };
    let (upgrade, standby) = (image::find_upgrade(cluster, &image), standby::validate_standby(cluster, &mut problems));
    let validated = ValidatedCluster {
        app_secret: find_app_secret(&name, spec),
        extensions: extensions::validate_extensions(cluster, upgrade.is_some(), &mut problems),
        upgrade,
        refused_rollback: None,
        name,
        namespace,
        uid: owner.uid.clone(),
        generation: cluster.metadata.generation.unwrap_or_default(),
        owner,
        reference: cluster.object_ref(&()),
        image,
        instances: spec.instances,
        synchronous_mode,
        is_mode_default: spec.synchronous.is_none(),
        acks,
        failover_delay_ms,
        failover_max_lag,
        timings: validate_timings(spec, failover_delay_ms, &mut problems),
        held_recipients: store.as_ref().and_then(|store| store::hold_recipients(store, references)),
        store,
        wants_summaries: spec.backup.is_some() && references.has_incremental_schedule,
        parallelism: spec.backup.as_ref().and_then(|backup| backup.parallelism),
        recovery_store,
        source_server_secret: spec.source_server_secret().map(str::to_owned),
        stream_secret: spec.stream_secret().map(str::to_owned),
        replica_source: spec.replica_source.unwrap_or_default(),
        bootstrap,
        resume: resume::validate_resume(cluster, &mut problems),
        empty_start: empty_start::validate_empty_start(cluster),
        kept_claims: references.kept_claims.clone(),
        expires: keep_for::validate_keep_for(spec, &mut problems),
        restore: restore::validate_restore(spec, &mut problems),
        outside_replica: outside_replica::validate_outside_replica(spec, &parameters, &mut problems),
        parameters,
        hba,
        plain_clients: spec.tls.as_ref().is_some_and(|tls| tls.mode == Some(TlsMode::Optional)),
        memory_guard: spec.postgresql.as_ref().and_then(|postgresql| postgresql.memory_guard).unwrap_or_default(),
        log_format: spec.postgresql.as_ref().and_then(|postgresql| postgresql.log_format).unwrap_or_default(),
        activity_history: spec.postgresql.as_ref().and_then(|it| it.activity_history).unwrap_or_default(),
        cache_warming: spec.postgresql.as_ref().and_then(|postgresql| postgresql.cache_warming).unwrap_or_default(),
        services: pods::validate_services(spec, &mut problems),
        network_policy: network_policy::validate_network_policy(spec, &mut problems),
        alt_names: spec.tls.as_ref().and_then(|tls| tls.alt_names.clone()).unwrap_or_default(),
        tls_secret: spec.tls.as_ref().and_then(|tls| Some(tls.secret_ref.as_ref()?.name.clone())),
        mirror_ca_secret: store::find_mirror_ca(cluster),
        client_ca_secret: spec.tls.as_ref().and_then(|tls| Some(tls.client_ca_secret_ref.as_ref()?.name.clone())),
        migrates_from: find_migration_source(cluster, &mut problems),
        awaits_promotion: standby::list_waiting_fields(cluster),
        // A pooler needs a primary, on which it looks passwords up.
        poolers: pooler::validate_poolers(spec, &mut problems).into_iter().filter(|_| standby.is_none()).collect(),
        relay: relay::validate_relay(spec, &mut problems),
        standby,
        demoted: standby::validate_demoted(cluster, &mut problems),
        former_demotion: former_demotion::find_former_demotion(cluster, references, &mut problems),
        closure: find_closure(cluster, references),
        lacks_recovery: closure::lacks_recovery(cluster, references),
        superuser_clients: spec.roles.iter().flatten().any(|role| is_superuser(&role.name)),
        external_passwords: find_external_passwords(spec),
        has_own_roles: has_owner(spec),
        roles: validate_roles(spec, &mut problems),
        scripts: scripts::validate_scripts(spec, &mut problems),
        initdb: initdb::validate_initdb(spec, &mut problems),
        monitoring: monitoring::validate_monitoring(spec, &mut problems),
        pods: pods::validate_pods(spec, &mut problems),
        storage,
        wal_storage,
        resources: validate_resources(spec, &mut problems),
        tiny_sizes: quantities::find_tiny_sizes(spec),
        scheduling: validated_scheduling(spec),
        updates: updates::validate_updates(spec, &mut problems),
        preference: primary::validate_preference(spec, &mut problems),
        rolled: find_rolled_fields(cluster),
        image_kept: image::explain_kept_image(cluster, images),
        is_put_back: false,
        is_last_valid_spec: false,
        instances_kept: None,
        migration: spec.migration.as_ref().map(|migration| migration.writes.unwrap_or_default()),
        suspended: spec.suspend.unwrap_or(false),
        requests: Requests::of(cluster),
        status: cluster.status.clone().unwrap_or_default(),
    };
    refuse(validated, problems.0)
}

fn refuse_unnamed(mut problems: Problems) -> InvalidSpec {
    problems.add("metadata", "has no name or UID yet");
    InvalidSpec { problems: problems.0, watchable: None }
}

/// The name of the cluster, and its namespace.
fn validate_names(cluster: &PostgresCluster, problems: &mut Problems) -> (String, String) {
    let name = cluster.name_any();
    rules::check_names(&name, &cluster.spec, problems);
    (name, cluster.namespace().unwrap_or_default())
}

fn validate_resources(spec: &PostgresClusterSpec, problems: &mut Problems) -> Option<ResourceRequirements> {
    quantities::check_resources("spec.resources", spec.resources.as_ref(), problems);
    spec.resources.clone()
}

/// The data volume, and the volume for WAL if the spec has one.
fn validate_volumes(
    cluster: &PostgresCluster,
    problems: &mut Problems,
) -> (ValidatedStorage, Option<ValidatedStorage>) {
    let storage = validate_storage("spec.storage", &cluster.spec.storage, problems);
    (storage, cluster.spec.wal_storage.as_ref().map(|wal| validate_storage("spec.walStorage", wal, problems)))
}

fn find_migration_source(cluster: &PostgresCluster, problems: &mut Problems) -> Option<String> {
    let Some(migration) = &cluster.spec.migration else {
        return cluster.status.as_ref()?.migration.as_ref()?.cluster.clone();
    };
    let source = migration.from.cluster_ref.as_ref()?.name.clone();
    if migration.rename.is_some() {
        // The source's poolers and replicas log in to its database `postgres`, so a move must not close that.
        problems.add(
            "spec.migration.rename",
            "can't be used with from.clusterRef: remove it, and copy the tables of the database postgres with pg_dump",
        );
    }
    if source == cluster.name_any() {
        problems
            .add("spec.migration.from.clusterRef", "names this cluster itself: name the one that databases come from");
    }
    Some(source)
}

fn validate_roles(spec: &PostgresClusterSpec, problems: &mut Problems) -> Vec<ClusterRole> {
    let roles = spec.roles.clone().unwrap_or_default();
    for (index, role) in roles.iter().enumerate() {
        for (field, why) in list_bad_keys(role.definition.secret.as_ref()) {
            problems.add(format!("spec.roles[{index}].{field}"), why);
        }
    }
    roles
}

/// The cluster if there are no problems.
fn refuse(cluster: ValidatedCluster, problems: Vec<Problem>) -> Result<ValidatedCluster, InvalidSpec> {
    if problems.is_empty() {
        return Ok(cluster);
    }
    let is_watchable = cluster.status.system_id.is_some() && !problems.iter().any(Problem::is_of_failover);
    let watchable = is_watchable.then(|| Box::new(cluster));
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

fn validate_synchronous(spec: &PostgresClusterSpec, problems: &mut Problems) -> (u32, SynchronousMode) {
    let Some(synchronous) = &spec.synchronous else {
        return (u32::from(spec.instances != 1), SynchronousMode::Preferred);
    };
    let replicas = synchronous.replicas.unwrap_or(1);
    match synchronous.mode {
        SynchronousMode::Off => (0, SynchronousMode::Off),
        mode @ (SynchronousMode::Preferred | SynchronousMode::Required) => {
            if replicas == 0 || (replicas >= spec.instances && spec.instances > 0) {
                let message = format!(
                    "is {replicas}, but must be at least 1 and less than instances ({}): the primary is not one of its own replicas. \
                     For one instance, remove synchronous or set its mode to \"Off\"",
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
    let delay =
        failover.delay.as_deref().and_then(|text| problems.keep("spec.failover.delay", parse_spec_duration(text)));
    let max_lag = failover.max_lag.as_deref().and_then(|text| problems.keep("spec.failover.maxLag", parse_bytes(text)));
    (delay.and_then(|delay| u64::try_from(delay.as_millis()).ok()).unwrap_or(0), max_lag)
}

/// `failover.delay` postpones every failover, also that of a stalled primary.
fn validate_timings(spec: &PostgresClusterSpec, delay_ms: u64, problems: &mut Problems) -> Timings {
    const FIELD: &str = "spec.failover.stallTimeout";
    const SHORTEST_MS: u64 = 5_000;
    let usual = Timings::default();
    let text = spec.failover.as_ref().and_then(|failover| failover.stall_timeout.as_deref());
    let timeout = text.and_then(|text| problems.keep(FIELD, parse_spec_duration(text)));
    let stall_ms = timeout.map_or(usual.stall_ms, |timeout| u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX));
    if stall_ms < SHORTEST_MS {
        problems.add(FIELD, "must be 5s or longer, because a shorter stall can't be told from a busy moment");
    }
    let allows_stale_reads = spec.failover.as_ref().is_some_and(|failover| failover.allow_stale_reads == Some(true));
    Timings { stall_ms: stall_ms.saturating_add(delay_ms), allows_stale_reads, ..usual }
}

fn validated_scheduling(spec: &PostgresClusterSpec) -> Scheduling {
    Scheduling {
        node_selector: spec.node_selector.clone(),
        tolerations: spec.tolerations.clone(),
        affinity: spec.affinity.clone(),
        topology_spread_constraints: spec.topology_spread_constraints.clone(),
        priority_class_name: spec.priority_class_name.clone(),
        disruption_budget: spec.disruption_budget.unwrap_or_default(),
        image_pull_secrets: spec.image_pull_secrets.iter().flatten().map(|reference| reference.name.clone()).collect(),
    }
}
