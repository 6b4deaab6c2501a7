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
    /// For a cluster that may not admit everybody: the clusters that migrate its databases.
    pub migration_targets: Vec<String>,
    /// The NetworkPolicies that are not pgherd's.
    pub policies: Vec<NetworkPolicySpec>,
    /// If there are such policies: the labels of each of its pods, by which they may select it.
    pub pod_labels: Vec<BTreeMap<String, String>>,
}

/// A change of these objects does not wake an idle cluster. It takes effect with the next reconcile, within about 30 seconds.
#[must_use]
pub fn observe_neighbours(stores: &Stores, cluster: &ValidatedCluster) -> Neighbours {
    let (namespace, name) = (&cluster.namespace, &cluster.name);
    // The policies of a cluster select only that cluster's pods.
    let is_of_cluster = |policy: &str, of: &str| policy == names::network_policy(of) || policy == names::relay(of);
    let others = stores.network_policies.of_namespace_except(namespace, is_of_cluster);
    let mut neighbours = Neighbours {
        policies: others.iter().filter_map(|policy| policy.spec.clone()).collect(),
        ..Neighbours::default()
    };
    let has_others = !neighbours.policies.is_empty();
    if cluster.network_policy.as_ref().is_some_and(|policy| has_others || policy.clients != Admitted::Everybody) {
        let clusters = stores.clusters.of_namespace(namespace);
        let targets = clusters.iter().filter(|other| find_migration_source(other) == Some(name));
        neighbours.migration_targets = targets.map(|target| target.name_any()).collect();
    }
    if has_others {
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
