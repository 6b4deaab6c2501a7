//! What validation needs to know besides the spec.

use std::{collections::BTreeMap, sync::Arc};

use pgherd_core::agent_api::InstanceConfig;
use pgherd_crds::{Backup, PostgresCluster};

/// What a spec refers to.
#[derive(Clone, Debug, Default)]
pub struct References {
    /// The Backup that a new cluster is recovered from.
    pub backup: Option<Arc<Backup>>,
    /// The cluster that it was taken of, which knows the store.
    pub backup_cluster: Option<Arc<PostgresCluster>>,
    /// The configuration that the instances have now.
    pub live_config: Option<InstanceConfig>,
    /// For each instance's pod: the Secret from which it has its identity for encryption, if it has one.
    pub mounted_identities: Vec<Option<String>>,
    /// Volume claims of the cluster's name that are older than the cluster: they may hold a database.
    pub kept_claims: Vec<String>,
    /// One of the cluster's schedules has `incremental`.
    pub has_incremental_schedule: bool,
    /// The annotation `pgherd.dev/recovery` of each claim that has it.
    pub recovery_notes: Vec<String>,
    /// The annotation `pgherd.dev/handover` of each claim that has it, by the claim's name.
    pub demotion_notes: BTreeMap<String, String>,
}
