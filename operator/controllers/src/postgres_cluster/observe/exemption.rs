//! What a cluster's [exemption](crate::postgres_cluster::exemption) depends on. It comes from the watches, and costs no request.

use std::collections::BTreeSet;

use kube::{ResourceExt, api::ObjectMeta};
use pgherd_core::agent_api::{PoolerConfig, PoolerTarget};
use pgherd_crds::{consent::Consent, names};

use super::network::{Neighbours, observe_neighbours};
use crate::{
    kubernetes::{
        cache::Stores,
        owner::{is_controlled_by, is_orphan_of},
    },
    postgres_cluster::{
        build::pooler::pooler_name, deletion::is_of_cluster, exemption::Exemption, validate::ValidatedCluster,
    },
};

/// The default is a cluster of which nothing exists.
#[derive(Clone, Debug, Default)]
pub struct ExemptionFacts {
    pub recorded: Option<Exemption>,
    /// The record of the cluster that its databases come from.
    pub of_migration_source: Option<Exemption>,
    /// This very object has started instances.
    pub has_stateful_set: bool,
    /// An earlier cluster of its name has left objects, or they were restored from a copy of the namespace.
    pub has_orphans: bool,
    /// The poolers whose present configuration has the mode `Transaction`.
    pub pooling_transactions: BTreeSet<PoolerTarget>,
    /// The annotation `pgherd.dev/accept-pooler-flaw`.
    pub accepted_flaw: Option<String>,
    pub neighbours: Neighbours,
}

pub(super) fn observe_exemption(stores: &Stores, cluster: &ValidatedCluster) -> ExemptionFacts {
    let (namespace, name) = (&cluster.namespace, &cluster.name);
    let config = stores.config_maps.get(namespace, &names::config_map(name));
    let set = stores.stateful_sets.get(namespace, name);
    let policy = stores.network_policies.get(namespace, &names::network_policy(name));
    // Each of them has the record, so that it outlasts the deletion of any two.
    let holders = [
        config.as_ref().map(|it| &it.metadata),
        set.as_ref().map(|it| &it.metadata),
        policy.as_ref().map(|it| &it.metadata),
    ];
    let holders: Vec<&ObjectMeta> = holders.into_iter().flatten().collect();
    let of_source =
        cluster.migrates_from.as_ref().and_then(|source| stores.config_maps.get(namespace, &names::config_map(source)));
    let object = stores.clusters.get(namespace, name);
    ExemptionFacts {
        recorded: holders.iter().filter(|it| is_of_cluster(it, name, &cluster.uid)).find_map(|it| Exemption::read(it)),
        of_migration_source: of_source.and_then(|config| Exemption::read(&config.metadata)),
        has_stateful_set: set.as_ref().is_some_and(|set| is_controlled_by(&set.metadata, &cluster.uid)),
        has_orphans: set.as_ref().is_some_and(|set| is_orphan_of(&set.metadata, name)),
        pooling_transactions: PoolerTarget::ALL
            .into_iter()
            .filter(|it| pools_transactions(stores, cluster, *it))
            .collect(),
        accepted_flaw: object.and_then(|it| Some(Consent::PoolerFlaw.find_given(it.annotations())?.to_owned())),
        neighbours: observe_neighbours(stores, cluster),
    }
}

/// It does not ask for the Deployment, because the first reconciles don't wait for that watch.
fn pools_transactions(stores: &Stores, cluster: &ValidatedCluster, target: PoolerTarget) -> bool {
    let map = stores.config_maps.get(&cluster.namespace, &pooler_name(&cluster.name, target));
    let config = map.and_then(|map| serde_json::from_str(map.data.as_ref()?.get(PoolerConfig::KEY)?).ok());
    config.is_some_and(|config: PoolerConfig| config.pool_mode == "transaction")
}
