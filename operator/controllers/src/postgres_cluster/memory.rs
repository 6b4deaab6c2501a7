//! What the operator remembers of one cluster between reconciliations. Losing it costs time or a needless apply, never
//! safety.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use tokio::sync::Mutex;

use super::{
    apply::ApplyMemory,
    decide::Memory,
    deletion::DeletionMemory,
    housekeeping::Housekeeping,
    idle::IdleMemory,
    missing::MissingMemory,
    poolers::PoolerWatch,
    secrets::SecretsMemory,
    status::{Availability, StatusWriter},
    validate::ValidatedCluster,
};

/// Everything remembered of one cluster.
#[derive(Debug, Default)]
pub struct ClusterMemory {
    /// Remembers failure detection, and a failover that is under way.
    pub decide: Memory,
    /// Remembers what was applied last.
    pub apply: ApplyMemory,
    /// Remembers what is deleted with the cluster.
    pub deletion: DeletionMemory,
    pub(super) housekeeping: Housekeeping,
    /// Remembers which of the objects that the spec refers to are missing.
    pub missing: MissingMemory,
    pub secrets: SecretsMemory,
    pub(super) poolers: PoolerWatch,
    pub idle: IdleMemory,
    /// Remembers when clients could write.
    pub availability: Availability,
    /// Remembers the status that was written last.
    pub status: StatusWriter,
    /// The last spec that made sense: a mistake in a newer one must not end the watch over the primary.
    pub last_valid: Option<ValidatedCluster>,
    /// Reconciliations that failed in a row.
    pub failures: u32,
}

/// Memories of clusters by UID. A cluster made again under the same name starts with an empty one.
#[derive(Debug, Default)]
pub struct Memories {
    by_uid: std::sync::Mutex<BTreeMap<String, Arc<Mutex<ClusterMemory>>>>,
}

impl Memories {
    /// The memory of a cluster, made on first use.
    #[must_use]
    pub fn of(&self, uid: &str) -> Arc<Mutex<ClusterMemory>> {
        let mut all = self.by_uid.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
        Arc::clone(all.entry(uid.to_owned()).or_default())
    }

    /// Forgets all clusters but these.
    pub fn retain(&self, uids: &BTreeSet<String>) {
        let mut all = self.by_uid.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
        all.retain(|uid, _| uids.contains(uid));
    }
}
