//! What migrations have come to, for the clusters' status. Losing it costs a question.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, OnceLock},
};

use kube::ResourceExt;
use pgherd_crds::{PostgresCluster, v1alpha1::postgres_cluster::MigrationStatus};

use super::lock;

/// Of this process alone.
#[derive(Debug, Default)]
pub struct MigrationBook {
    /// By the cluster's UID.
    statuses: Mutex<BTreeMap<String, MigrationStatus>>,
    /// By namespace, the clusters that have or had `spec.migration`.
    targets: Mutex<BTreeMap<String, BTreeSet<String>>>,
    searched: OnceLock<()>,
}

impl MigrationBook {
    /// What is known, or was published.
    #[must_use]
    pub fn status(&self, cluster: &PostgresCluster) -> Option<MigrationStatus> {
        let known = lock(&self.statuses).get(&cluster.uid().unwrap_or_default()).cloned();
        known.or_else(|| cluster.status.as_ref()?.migration.clone())
    }

    pub(crate) fn note(&self, uid: &str, status: MigrationStatus) {
        lock(&self.statuses).insert(uid.to_owned(), status);
    }

    pub(crate) fn forget(&self, uid: &str) {
        lock(&self.statuses).remove(uid);
    }

    /// Remembers the cluster if it has or had a migration.
    pub(crate) fn note_target(&self, cluster: &PostgresCluster) {
        if cluster.spec.migration.is_some() || self.status(cluster).is_some() {
            lock(&self.targets).entry(cluster.namespace().unwrap_or_default()).or_default().insert(cluster.name_any());
        }
    }

    /// Names of those in the namespace; some may be gone. `all` clusters are searched once, since a source's first round can precede its target's.
    pub(crate) fn targets(&self, namespace: &str, all: impl FnOnce() -> Vec<Arc<PostgresCluster>>) -> BTreeSet<String> {
        self.searched.get_or_init(|| all().iter().for_each(|cluster| self.note_target(cluster)));
        lock(&self.targets).get(namespace).cloned().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn cluster(name: &str, source: Option<&str>) -> Arc<PostgresCluster> {
        let migration = source.map(|source| json!({"from": {"clusterRef": {"name": source}}}));
        let cluster = json!({"apiVersion": "pgherd.dev/v1alpha1", "kind": "PostgresCluster", "metadata": {"name": name, "namespace": "web"},
            "spec": {"instances": 1, "storage": {"size": "1Gi"}, "migration": migration}});
        Arc::new(serde_json::from_value(cluster).unwrap())
    }

    #[test]
    fn all_clusters_are_searched_for_migrations_only_once() {
        let book = MigrationBook::default();
        let found = book.targets("web", || vec![cluster("old", None), cluster("new", Some("old"))]);
        assert_eq!(Vec::from_iter(found), ["new"]);
        book.note_target(&cluster("later", Some("old")));
        assert_eq!(Vec::from_iter(book.targets("web", || unreachable!())), ["later", "new"]);
        assert!(book.targets("other", || unreachable!()).is_empty());
    }
}
