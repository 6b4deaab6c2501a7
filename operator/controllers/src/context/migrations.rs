//! What migrations have come to, for the clusters' status. Losing it costs a question.

use std::{
    collections::BTreeSet,
    sync::{Arc, OnceLock},
};

use kube::ResourceExt;
use pgherd_crds::{PostgresCluster, v1alpha1::postgres_cluster::MigrationStatus};

use super::book::Book;

/// What is known of a cluster that has or had `spec.migration`.
#[derive(Debug, Default)]
pub(super) struct Migration {
    status: Option<MigrationStatus>,
    /// The cluster's namespace and name.
    target: Option<(String, String)>,
}

/// The book of migrations, and whether all clusters have been searched for them.
#[derive(Debug, Default)]
pub struct MigrationBook {
    pub(super) clusters: Book<Migration>,
    searched: OnceLock<()>,
}

impl MigrationBook {
    /// What is known, or was published.
    #[must_use]
    pub fn status(&self, cluster: &PostgresCluster) -> Option<MigrationStatus> {
        let known = self.clusters.read(&cluster.uid().unwrap_or_default(), |known| known.status.clone());
        known.or_else(|| cluster.status.as_ref()?.migration.clone())
    }

    pub(crate) fn note(&self, uid: &str, status: MigrationStatus) {
        self.clusters.update(uid, |known| known.status = Some(status));
    }

    /// Remembers the cluster if it has or had a migration.
    pub(crate) fn note_target(&self, cluster: &PostgresCluster) {
        if cluster.spec.migration.is_some() || self.status(cluster).is_some() {
            let target = Some((cluster.namespace().unwrap_or_default(), cluster.name_any()));
            self.clusters.update(&cluster.uid().unwrap_or_default(), |known| known.target = target);
        }
    }

    /// Names of those in the namespace; some may be gone. `all` clusters are searched once, since a source's first
    /// reconcile can precede its target's.
    pub(crate) fn targets(&self, namespace: &str, all: impl FnOnce() -> Vec<Arc<PostgresCluster>>) -> BTreeSet<String> {
        self.searched.get_or_init(|| all().iter().for_each(|cluster| self.note_target(cluster)));
        let targets = self.clusters.collect(|known| known.target.clone()).into_iter();
        targets.filter(|(own, _)| own == namespace).map(|(_, name)| name).collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn cluster(name: &str, source: Option<&str>) -> Arc<PostgresCluster> {
        let migration = source.map(|source| json!({"from": {"clusterRef": {"name": source}}}));
        let cluster = json!({"apiVersion": "pgherd.dev/v1alpha1", "kind": "PostgresCluster", "metadata": {"name": name, "namespace": "web", "uid": name},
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
