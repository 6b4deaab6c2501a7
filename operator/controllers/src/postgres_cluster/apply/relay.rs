//! Applies the relay, in an order in which none of its pods ever runs without its NetworkPolicy.

use k8s_openapi::api::networking::v1::NetworkPolicy;
use pgherd_crds::names;

use super::{ApplyState, find_own};
use crate::{
    kubernetes::{
        apply::{AppliedObjects, Applier},
        relay::list_relay_pods,
    },
    postgres_cluster::{build::relay::RelayResources, validate::ValidatedCluster},
};

impl ApplyState<'_> {
    /// The DaemonSet is created first and without pods, because it owns the objects that its pods need.
    pub(super) async fn keep_relay(
        &mut self,
        applier: &Applier<'_>,
        cluster: &ValidatedCluster,
        wanted: Option<&RelayResources>,
        policy: Option<&NetworkPolicy>,
        objects: &mut AppliedObjects,
    ) {
        let (stores, name) = (&self.context.stores, names::relay(&cluster.name));
        let known_problems = self.applied.problems.len();
        if let Some(policy) = policy {
            self.note(applier.apply(&stores.network_policies, policy, objects).await);
        } else if stores.network_policies.get(&cluster.namespace, &name).is_some() {
            // The pods of a removed relay accept connections for as long as they have clients.
            if wanted.is_some() || list_relay_pods(stores, &cluster.namespace, &cluster.name).is_empty() {
                self.delete_own(&stores.network_policies, cluster, &name).await;
            }
        }
        let Some(wanted) = wanted else { return self.delete_own(&stores.daemon_sets, cluster, &name).await };
        let Some(owner) = find_own(&stores.daemon_sets, cluster, &name) else {
            return self.note(applier.apply(&stores.daemon_sets, &wanted.without_pods(), objects).await);
        };
        let RelayResources { daemon_set, rights, services } = &wanted.clone().owned_by(&owner);
        let for_daemon_set = self.keep_rights(applier, &owner, rights, objects).await;
        for service in services {
            self.note(for_daemon_set.apply(&stores.services, service, objects).await);
        }
        if self.applied.problems.len() == known_problems {
            self.note(applier.apply(&stores.daemon_sets, daemon_set, objects).await);
        }
    }
}
