//! The NetworkPolicy, which says who may reach the instances and the poolers. Egress is left alone, because the object store can be
//! anywhere. The exception is a copy that expires, which must not reach the servers of its source's foreign tables.

pub mod others;
pub mod relay;
#[cfg(test)]
mod tests;

use k8s_openapi::{
    api::networking::v1::{
        NetworkPolicy, NetworkPolicyEgressRule, NetworkPolicyIngressRule, NetworkPolicyPeer, NetworkPolicyPort,
        NetworkPolicySpec,
    },
    apimachinery::pkg::{
        apis::meta::v1::{LabelSelector, LabelSelectorRequirement},
        util::intstr::IntOrString,
    },
};
use pgherd_core::agent_api::{AGENT_PORT, METRICS_PORT, PROBE_PORT, PoolerTarget};
use pgherd_crds::names::{self, BACKUP_APP, keys};

use self::others::{has_own_policy, is_egress_restricted, is_ingress_restricted};
use super::{APP_NAME, metadata, pooler::pooler_app, services::POSTGRES_PORT};
use crate::postgres_cluster::{
    exemption::Ingress,
    observe::network::Neighbours,
    validate::{Admitted, ValidatedCluster, ValidatedNetworkPolicy},
};

/// Where Istio's ambient mesh brings all traffic of a pod in, encrypted. Without that mesh nobody listens there.
const MESH_PORT: u16 = 15_008;

const INGRESS: &str = "Ingress";
const EGRESS: &str = "Egress";

/// None if the user has turned the policy off. `unnamed` applies to the ports whose clients the spec does not name.
#[must_use]
pub fn build_network_policy(
    cluster: &ValidatedCluster,
    operator_namespace: &str,
    neighbours: &Neighbours,
    unnamed: Ingress,
) -> Option<NetworkPolicy> {
    let written = cluster.network_policy.as_ref()?;
    let is_left = unnamed == Ingress::LeftToPolicies && is_ingress_restricted(cluster, neighbours);
    let settings = &if is_left { leave_to_policies(written) } else { written.clone() };
    let ingress = build_ingress(cluster, settings, operator_namespace, neighbours);
    // A pooler whose clients the user's own policy chooses must not be opened to everybody.
    let is_covered = |target: &PoolerTarget| {
        settings.clients != Admitted::Everybody || !has_own_policy(cluster, *target, neighbours)
    };
    let poolers = PoolerTarget::ALL.into_iter().filter(is_covered);
    // Policies add up. Beside another one that restricts egress, these rules would forbid nothing and open almost everything.
    let has_egress = cluster.expires && !is_egress_restricted(cluster, neighbours);
    let policy_types = std::iter::once(INGRESS).chain(has_egress.then_some(EGRESS)).map(String::from).collect();
    Some(NetworkPolicy {
        metadata: metadata(cluster, names::network_policy(&cluster.name)),
        spec: Some(NetworkPolicySpec {
            pod_selector: Some(select_instances_and_poolers(&cluster.name, poolers)),
            policy_types: Some(policy_types),
            ingress: Some(ingress),
            egress: has_egress.then(|| forbid_other_servers(pods_with(keys::CLUSTER, &cluster.name))),
        }),
    })
}

fn build_ingress(
    cluster: &ValidatedCluster,
    settings: &ValidatedNetworkPolicy,
    operator_namespace: &str,
    neighbours: &Neighbours,
) -> Vec<NetworkPolicyIngressRule> {
    let own = vec![pods_with(keys::CLUSTER, &cluster.name), pods_with(keys::NAME, BACKUP_APP)];
    let operator = NetworkPolicyPeer {
        namespace_selector: Some(select("kubernetes.io/metadata.name", operator_namespace)),
        ..pods_with(keys::COMPONENT, "operator")
    };
    let mut clients = settings.clients.clone();
    if let Admitted::Only(peers) = &mut clients {
        // Each side of a migration follows the other one at some time.
        let partners = cluster.migrates_from.iter().chain(&neighbours.migration_targets);
        peers.extend(own.iter().cloned().chain(partners.map(|name| pods_with(keys::CLUSTER, name))));
        // A relay has a policy of its own. That of a migration's source follows the source's Services here.
        let relays = cluster.relay.iter().map(|_| &cluster.name).chain(&cluster.migrates_from);
        peers.extend(relays.map(|name| pods_with(keys::RELAY_OF, name)));
    }
    let mut ports = vec![
        (POSTGRES_PORT, clients),
        (AGENT_PORT, Admitted::Only([own, vec![operator]].concat())),
        // Probes tell nothing. Most networks admit the node anyway, but in an ambient mesh they come from another address.
        (PROBE_PORT, Admitted::Everybody),
    ];
    if cluster.monitoring.is_some() {
        ports.push((METRICS_PORT, settings.metrics_clients.clone()));
    }
    let rules = ports.into_iter().filter_map(|(number, admitted)| admit(number, admitted));
    let mut rules: Vec<_> = rules.collect();
    // The mesh's port leads to all others, so it must not be open to everybody unless PostgreSQL is.
    let through_mesh = match settings.clients {
        Admitted::Everybody => Admitted::Everybody,
        Admitted::Only(_) => Admitted::Only(list_peers(&rules)),
    };
    rules.extend(admit(MESH_PORT, through_mesh));
    rules
}

/// None for nobody, because a rule without peers would admit everybody.
fn admit(number: u16, admitted: Admitted) -> Option<NetworkPolicyIngressRule> {
    let from = match admitted {
        Admitted::Everybody => None,
        Admitted::Only(peers) if peers.is_empty() => return None,
        Admitted::Only(peers) => Some(peers),
    };
    Some(NetworkPolicyIngressRule { ports: Some(vec![port(number)]), from })
}

/// Each peer that these rules name, once.
fn list_peers(rules: &[NetworkPolicyIngressRule]) -> Vec<NetworkPolicyPeer> {
    let mut peers = Vec::new();
    for peer in rules.iter().flat_map(|rule| rule.from.iter().flatten()) {
        if !peers.contains(peer) {
            peers.push(peer.clone());
        }
    }
    peers
}

/// A port whose clients the spec does not name is left to the other policies.
fn leave_to_policies(settings: &ValidatedNetworkPolicy) -> ValidatedNetworkPolicy {
    let narrow = |admitted: &Admitted| match admitted {
        Admitted::Everybody => Admitted::Only(Vec::new()),
        named @ Admitted::Only(_) => named.clone(),
    };
    ValidatedNetworkPolicy { clients: narrow(&settings.clients), metrics_clients: narrow(&settings.metrics_clients) }
}

/// A NetworkPolicy can only allow, so this allows every port but PostgreSQL's, and that one within the cluster.
fn forbid_other_servers(own: NetworkPolicyPeer) -> Vec<NetworkPolicyEgressRule> {
    let range = |first, last: u16| NetworkPolicyPort { end_port: Some(last.into()), ..port(first) };
    let udp = NetworkPolicyPort { protocol: Some("UDP".to_owned()), ..NetworkPolicyPort::default() };
    let others = vec![range(1, POSTGRES_PORT - 1), range(POSTGRES_PORT + 1, u16::MAX), udp];
    vec![
        NetworkPolicyEgressRule { ports: Some(others), to: None },
        NetworkPolicyEgressRule { ports: Some(vec![port(POSTGRES_PORT)]), to: Some(vec![own]) },
    ]
}

fn select_instances_and_poolers(cluster: &str, poolers: impl Iterator<Item = PoolerTarget>) -> LabelSelector {
    let apps = std::iter::once(APP_NAME).chain(poolers.map(pooler_app)).map(String::from).collect();
    let is_app = LabelSelectorRequirement { key: keys::NAME.to_owned(), operator: "In".to_owned(), values: Some(apps) };
    LabelSelector { match_expressions: Some(vec![is_app]), ..select(keys::CLUSTER, cluster) }
}

fn select(key: &str, value: &str) -> LabelSelector {
    LabelSelector { match_labels: Some([(key.to_owned(), value.to_owned())].into()), match_expressions: None }
}

fn pods_with(key: &str, value: &str) -> NetworkPolicyPeer {
    NetworkPolicyPeer { pod_selector: Some(select(key, value)), ..NetworkPolicyPeer::default() }
}

fn port(number: u16) -> NetworkPolicyPort {
    NetworkPolicyPort {
        port: Some(IntOrString::Int(i32::from(number))),
        protocol: Some("TCP".to_owned()),
        ..NetworkPolicyPort::default()
    }
}
