//! What the user's own NetworkPolicies mean for a cluster's pods. Pure.

use std::collections::BTreeMap;

use k8s_openapi::{
    api::networking::v1::{NetworkPolicyIngressRule, NetworkPolicyPort, NetworkPolicySpec},
    apimachinery::pkg::util::intstr::IntOrString,
};
use kube::core::{Selector, SelectorExt};
use pgherd_core::agent_api::{METRICS_PORT, POSTGRES_PORT, PoolerTarget};
use pgherd_crds::names::{ROLE_PRIMARY, ROLE_REPLICA, keys};

use super::{EGRESS, INGRESS, list_peers};
use crate::postgres_cluster::{
    build::{APP_NAME, labels, pooler::pooler_labels, services::POSTGRES_PORT_NAME},
    observe::network::Neighbours,
    validate::{Admitted, ValidatedCluster},
};

type Labels = BTreeMap<String, String>;

/// A port whose clients the spec can name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientPort {
    Postgres,
    Metrics,
}

/// Whom the other policies would admit to a port by themselves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OthersAdmit {
    Nobody,
    SomeClients,
    Everybody,
}

/// Whether another policy restricts the ingress of a pod that pgherd's policy could open.
#[must_use]
pub fn is_ingress_restricted(cluster: &ValidatedCluster, neighbours: &Neighbours) -> bool {
    list_openable(cluster, neighbours).iter().any(|pod| is_restricted(neighbours, INGRESS, pod))
}

#[must_use]
pub fn find_admitted(cluster: &ValidatedCluster, neighbours: &Neighbours, port: ClientPort) -> OthersAdmit {
    let openable = list_openable(cluster, neighbours);
    let poolers = cluster.poolers.iter().map(|pooler| of_pooler(cluster, pooler.target));
    if openable.iter().all(|pod| is_open(neighbours, pod, port)) {
        OthersAdmit::Everybody
    } else if openable.into_iter().chain(poolers).any(|pod| list_rules(neighbours, &pod, port).next().is_some()) {
        OthersAdmit::SomeClients
    } else {
        OthersAdmit::Nobody
    }
}

/// Whom the policies admit to the port of PostgreSQL or PgBouncer in this pod.
pub(super) fn find_clients(neighbours: &Neighbours, pod: &Labels) -> Admitted {
    if is_open(neighbours, pod, ClientPort::Postgres) {
        return Admitted::Everybody;
    }
    Admitted::Only(list_peers(&Vec::from_iter(list_rules(neighbours, pod, ClientPort::Postgres).cloned())))
}

fn is_open(neighbours: &Neighbours, pod: &Labels, port: ClientPort) -> bool {
    !is_restricted(neighbours, INGRESS, pod)
        || list_rules(neighbours, pod, port).any(|rule| rule.from.as_ref().is_none_or(Vec::is_empty))
}

/// Whether another policy restricts the egress of a pod that the cluster has or will have.
pub(super) fn is_egress_restricted(cluster: &ValidatedCluster, neighbours: &Neighbours) -> bool {
    let poolers = cluster.poolers.iter().map(|pooler| of_pooler(cluster, pooler.target));
    let of_new_pods = poolers.chain([with_inherited(cluster, labels(&cluster.name))]);
    of_new_pods.chain(neighbours.pod_labels.iter().cloned()).any(|pod| is_restricted(neighbours, EGRESS, &pod))
}

/// Whether another policy admits clients to this pooler.
pub(super) fn has_own_policy(cluster: &ValidatedCluster, target: PoolerTarget, neighbours: &Neighbours) -> bool {
    list_rules(neighbours, &of_pooler(cluster, target), ClientPort::Postgres).next().is_some()
}

/// The labels of the instances as they are and as they will be, and those of each pooler that has no policy of its own.
fn list_openable(cluster: &ValidatedCluster, neighbours: &Neighbours) -> Vec<Labels> {
    let running = neighbours.pod_labels.iter().filter(|pod| pod.get(keys::NAME).is_some_and(|app| app == APP_NAME));
    let poolers = cluster.poolers.iter().filter(|pooler| !has_own_policy(cluster, pooler.target, neighbours));
    let instances =
        [ROLE_PRIMARY, ROLE_REPLICA].map(|role| of_instance(cluster, role)).into_iter().chain(running.cloned());
    instances.chain(poolers.map(|pooler| of_pooler(cluster, pooler.target))).collect()
}

/// The rules that admit somebody to this port of this pod.
fn list_rules<'a>(
    neighbours: &'a Neighbours,
    pod: &'a Labels,
    port: ClientPort,
) -> impl Iterator<Item = &'a NetworkPolicyIngressRule> {
    let policies = neighbours.policies.iter().filter(|policy| restricts(policy, INGRESS, pod));
    policies.flat_map(|policy| policy.ingress.iter().flatten()).filter(move |rule| {
        rule.ports.as_ref().is_none_or(|ports| ports.is_empty() || ports.iter().any(|ports| includes(ports, port)))
    })
}

fn includes(ports: &NetworkPolicyPort, port: ClientPort) -> bool {
    let (number, name) = match port {
        ClientPort::Postgres => (POSTGRES_PORT, POSTGRES_PORT_NAME),
        ClientPort::Metrics => (METRICS_PORT, "metrics"),
    };
    match &ports.port {
        _ if ports.protocol.as_ref().is_some_and(|protocol| protocol != "TCP") => false,
        None => true,
        Some(IntOrString::String(named)) => named == name,
        Some(IntOrString::Int(first)) => (*first..=ports.end_port.unwrap_or(*first)).contains(&number.into()),
    }
}

pub(super) fn of_instance(cluster: &ValidatedCluster, role: &str) -> Labels {
    let mut pod = with_inherited(cluster, labels(&cluster.name));
    pod.insert(keys::ROLE.to_owned(), role.to_owned());
    pod
}

pub(super) fn of_pooler(cluster: &ValidatedCluster, target: PoolerTarget) -> Labels {
    with_inherited(cluster, pooler_labels(&cluster.name, target))
}

fn with_inherited(cluster: &ValidatedCluster, own: Labels) -> Labels {
    cluster.pods.labels.clone().into_iter().chain(own).collect()
}

fn is_restricted(neighbours: &Neighbours, direction: &str, pod: &Labels) -> bool {
    neighbours.policies.iter().any(|policy| restricts(policy, direction, pod))
}

/// A selector that can't be read is taken to select the pod.
fn restricts(policy: &NetworkPolicySpec, direction: &str, pod: &Labels) -> bool {
    let selector = Selector::try_from(policy.pod_selector.clone().unwrap_or_default()).ok();
    policy.policy_types.iter().flatten().any(|type_| type_ == direction)
        && selector.is_none_or(|selector| selector.matches(pod))
}
