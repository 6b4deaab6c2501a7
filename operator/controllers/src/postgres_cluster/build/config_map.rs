//! ConfigMap `<cluster>-config` with `instance.json`, the same for every instance. Agents see a change without a restart of
//! the pod, therefore nothing of it is in the pod template.

use k8s_openapi::api::core::v1::ConfigMap;
use pgherd_core::{
    agent_api::{Bootstrap, InstanceConfig, MonitoringConfig, ReplicaSourcePolicy},
    backup::record::StoreConfig,
};
use pgherd_crds::{
    names,
    v1alpha1::postgres_cluster::{ActivityHistory, CacheWarming, LogFormat, MemoryGuard, ReplicaSource},
};
use sha2::{Digest, Sha256};

use super::{BuildError, metadata};
use crate::postgres_cluster::validate::{EmptyStart, ValidatedCluster};

/// The key of the ConfigMap.
pub const INSTANCE_JSON: &str = "instance.json";

/// The configuration of the instances. `instances` is how many there are to be, or still are: while the role has to move
/// off an ordinal that is to go, the others count.
#[must_use]
pub fn build_instance_config(cluster: &ValidatedCluster, instances: u32) -> InstanceConfig {
    let config = InstanceConfig {
        revision: String::new(),
        uid: String::new(),
        awaits_masking: cluster.closure.is_some(),
        former_token: cluster.former_demotion.as_ref().map(|former| former.token.clone()),
        cluster: cluster.name.clone(),
        namespace: cluster.namespace.clone(),
        instances,
        parameters: cluster.parameters.clone(),
        hba: cluster.hba.clone(),
        outside_replica: cluster.outside_replica.clone(),
        has_client_ca: cluster.client_ca_secret.is_some(),
        plain_clients: cluster.plain_clients,
        superuser_clients: cluster.superuser_clients,
        is_memory_unguarded: cluster.memory_guard == MemoryGuard::Disabled,
        logs_json: cluster.log_format == LogFormat::Json,
        keeps_no_history: cluster.activity_history == ActivityHistory::Disabled,
        skips_warming: cluster.cache_warming == CacheWarming::Disabled,
        has_pooler: !cluster.poolers.is_empty(),
        external_passwords: cluster.external_passwords.clone(),
        leaving_extension_images: cluster.extensions.leaving.clone(),
        copy_scripts: cluster
            .scripts
            .iter()
            .filter(|script| script.is_for_copies())
            .map(|script| script.plan.clone())
            .collect(),
        max_replica_lag_ms: cluster.max_replica_lag_ms(),
        size: cluster.instance_size(),
        initdb: cluster.initdb.clone(),
        // The queries come later, as they have to be asked for.
        monitoring: cluster.monitoring.as_ref().map(|_| MonitoringConfig::default()),
        bootstrap: cluster.bootstrap.clone(),
        resume: cluster.resume.clone(),
        guards_empty_start: matches!(cluster.empty_start, EmptyStart::Guarded(_)),
        wants_summaries: cluster.wants_summaries,
        may_write_alone: cluster.may_write_alone(),
        origin: None,
        accepted_losses: Vec::new(),
        dismissal: cluster.requests.dismissal.clone(),
        standby: cluster.standby.clone(),
        store: build_store(cluster),
        parallelism: cluster.parallelism,
        replica_source: match cluster.replica_source {
            ReplicaSource::Auto => ReplicaSourcePolicy::Auto,
            ReplicaSource::Backup => ReplicaSourcePolicy::Backup,
            ReplicaSource::Instance => ReplicaSourcePolicy::Instance,
        },
        timings: cluster.timings.clone(),
    };
    let text = serde_json::to_vec(&(&config, &cluster.rolled)).unwrap_or_default();
    let revision = hex::encode(&Sha256::digest(&text)[..8]);
    // The UID, the origin and the consents are no settings, so they are no part of the revision.
    let begins_empty = cluster.bootstrap == Bootstrap::Initdb && cluster.resume.is_none();
    let uid = if begins_empty { String::new() } else { cluster.uid.clone() };
    let (origin, accepted_losses) = (cluster.status.origin.clone(), cluster.requests.accepted_losses.clone());
    InstanceConfig { revision, uid, origin, accepted_losses, ..config }
}

fn build_store(cluster: &ValidatedCluster) -> Option<StoreConfig> {
    let mut store = cluster.store.as_ref()?.config.clone();
    if let (Some(encryption), Some(held)) = (&mut store.encryption, &cluster.held_recipients) {
        encryption.recipients.clone_from(held);
    }
    Some(store)
}

/// The ConfigMap.
pub fn build_config_map(cluster: &ValidatedCluster, instances: u32) -> Result<ConfigMap, BuildError> {
    let config = build_instance_config(cluster, instances);
    let text = serde_json::to_string_pretty(&config).map_err(BuildError::RenderConfig)?;
    Ok(ConfigMap {
        metadata: metadata(cluster, names::config_map(&cluster.name)),
        data: Some([(INSTANCE_JSON.to_owned(), text)].into()),
        ..ConfigMap::default()
    })
}
