//! The other objects of a namespace that a cluster's NetworkPolicy depends on. They come from the watches, and cost no request.

use std::collections::BTreeMap;

use k8s_openapi::api::networking::v1::NetworkPolicySpec;
use kube::ResourceExt;
use pgherd_crds::{PostgresCluster, names, v1alpha1::postgres_cluster::MigrationPhase};

use crate::{
    kubernetes::cache::Stores,
    postgres_cluster::validate::{Admitted, ValidatedCluster},
};

/// Each list is filled only for a cluster that needs it, because a namespace can have thousands of objects.
#[derive(Clone, Debug, Default)]
pub struct Neighbours {
    /// For a cluster that names its clients: the clusters that migrate its databases.
    pub migration_targets: Vec<String>,
    /// For a copy that expires, and for a cluster with a pooler: all NetworkPolicies but its own.
    pub policies: Vec<NetworkPolicySpec>,
    /// For a copy that expires: the labels of each of its pods, by which those policies may select it.
    pub pod_labels: Vec<BTreeMap<String, String>>,
}

/// A change of these objects does not wake an idle cluster. It takes effect with the next round, within about 30 seconds.
#[must_use]
pub fn observe_neighbours(stores: &Stores, cluster: &ValidatedCluster) -> Neighbours {
    let (namespace, name) = (&cluster.namespace, &cluster.name);
    let mut neighbours = Neighbours::default();
    if cluster.network_policy.as_ref().is_some_and(|policy| policy.clients != Admitted::Everybody) {
        let clusters = stores.clusters.of_namespace(namespace);
        let targets = clusters.iter().filter(|other| find_migration_source(other) == Some(name));
        neighbours.migration_targets = targets.map(|target| target.name_any()).collect();
    }
    if cluster.expires || !cluster.poolers.is_empty() {
        let policies = stores.network_policies.of_namespace(namespace);
        let others = policies.iter().filter(|policy| policy.name_any() != names::network_policy(name));
        neighbours.policies = others.filter_map(|policy| policy.spec.clone()).collect();
    }
    if cluster.expires {
        neighbours.pod_labels =
            stores.pods.of_cluster(namespace, name).iter().map(|pod| pod.labels().clone()).collect();
    }
    neighbours
}

/// A migration that was removed from the spec still connects to its source, to clean up there.
fn find_migration_source(cluster: &PostgresCluster) -> Option<&String> {
    if let Some(migration) = &cluster.spec.migration {
        return Some(&migration.from.cluster_ref.as_ref()?.name);
    }
    let status = cluster.status.as_ref()?.migration.as_ref()?;
    let has_ended = matches!(status.phase, MigrationPhase::Completed | MigrationPhase::Cancelled);
    status.cluster.as_ref().filter(|_| !has_ended)
}
