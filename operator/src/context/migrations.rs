//! What migrations have come to, for the clusters' status. Losing it costs a question.

use std::collections::BTreeMap;

use kube::ResourceExt;
use pgherd_crds::{PostgresCluster, v1alpha1::postgres_cluster::MigrationStatus};

/// By the cluster's UID.
#[derive(Debug, Default)]
pub struct MigrationBook(std::sync::Mutex<BTreeMap<String, MigrationStatus>>);

impl MigrationBook {
    /// What is known, or was published.
    #[must_use]
    pub fn status(&self, cluster: &PostgresCluster) -> Option<MigrationStatus> {
        let known = self.lock().get(&cluster.uid().unwrap_or_default()).cloned();
        known.or_else(|| cluster.status.as_ref()?.migration.clone())
    }

    pub(crate) fn note(&self, uid: &str, status: MigrationStatus) {
        self.lock().insert(uid.to_owned(), status);
    }

    pub(crate) fn forget(&self, uid: &str) {
        self.lock().remove(uid);
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, BTreeMap<String, MigrationStatus>> {
        self.0.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
    }
}
