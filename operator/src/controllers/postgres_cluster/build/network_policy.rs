//! NetworkPolicy: who may reach the instances. Egress is left alone, because the object store can be anywhere. The exception is a copy
//! that expires, which must not reach the servers of its source's foreign tables.

use k8s_openapi::{
    api::networking::v1::{
        NetworkPolicy, NetworkPolicyEgressRule, NetworkPolicyIngressRule, NetworkPolicyPeer, NetworkPolicyPort,
        NetworkPolicySpec,
    },
    apimachinery::pkg::{apis::meta::v1::LabelSelector, util::intstr::IntOrString},
};
use pgherd_core::agent_api::{AGENT_PORT, METRICS_PORT, PROBE_PORT};
use pgherd_crds::names::{self, BACKUP_APP, keys};

use super::{metadata, selector, services::POSTGRES_PORT};
use crate::controllers::postgres_cluster::validate::ValidatedCluster;

/// A label of the operator's pods that no value of the chart changes.
const OPERATOR_LABELS: [(&str, &str); 1] = [(keys::COMPONENT, "operator")];

/// Where Istio's ambient mesh brings all traffic of a pod in, encrypted. Without that mesh nobody listens there.
const MESH_PORT: u16 = 15_008;

/// PostgreSQL from everywhere (pg_hba.conf demands TLS and a password or a certificate); the agents' API only from the
/// cluster's own pods, from backup Jobs and from the operator. Probes, which tell nothing, from everywhere: most networks let the node
/// pass anyway, but in an ambient mesh they come from another address. Metrics from everywhere where they are asked for: a Prometheus can be
/// in any namespace.
#[must_use]
pub fn build_network_policy(cluster: &ValidatedCluster, operator_namespace: &str) -> NetworkPolicy {
    let own = peer([(keys::CLUSTER, cluster.name.as_str())].into_iter(), None);
    let match_labels = Some([("kubernetes.io/metadata.name".to_owned(), operator_namespace.to_owned())].into());
    let operator = peer(OPERATOR_LABELS.into_iter(), Some(LabelSelector { match_labels, match_expressions: None }));
    let metrics = cluster.monitoring.is_some().then_some(METRICS_PORT);
    let open = [POSTGRES_PORT, PROBE_PORT, MESH_PORT].into_iter().chain(metrics).map(port).collect();
    let jobs = peer([(keys::NAME, BACKUP_APP)].into_iter(), None);
    let egress = cluster.expires.then(|| forbid_other_servers(own.clone()));
    let policy_types =
        std::iter::once("Ingress").chain(cluster.expires.then_some("Egress")).map(String::from).collect();
    NetworkPolicy {
        metadata: metadata(cluster, names::network_policy(&cluster.name)),
        spec: Some(NetworkPolicySpec {
            pod_selector: Some(selector(&cluster.name)),
            policy_types: Some(policy_types),
            ingress: Some(vec![
                NetworkPolicyIngressRule { ports: Some(open), from: None },
                NetworkPolicyIngressRule { ports: Some(vec![port(AGENT_PORT)]), from: Some(vec![own, jobs, operator]) },
            ]),
            egress,
        }),
    }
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

fn peer<'a>(labels: impl Iterator<Item = (&'a str, &'a str)>, namespaces: Option<LabelSelector>) -> NetworkPolicyPeer {
    let labels = labels.map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
    NetworkPolicyPeer {
        pod_selector: Some(LabelSelector { match_labels: Some(labels), ..LabelSelector::default() }),
        namespace_selector: namespaces,
        ..NetworkPolicyPeer::default()
    }
}

fn port(number: u16) -> NetworkPolicyPort {
    NetworkPolicyPort {
        port: Some(IntOrString::Int(i32::from(number))),
        protocol: Some("TCP".to_owned()),
        ..NetworkPolicyPort::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::controllers::postgres_cluster::test_support::validated;

    #[test]
    fn only_a_copy_that_expires_is_kept_from_other_servers() {
        let mut cluster = validated("{instances: 1, storage: {size: 1Gi}}");
        let policy =
            |cluster: &ValidatedCluster| serde_json::json!(build_network_policy(cluster, "pgherd-system").spec);
        assert!(policy(&cluster)["egress"].is_null());
        cluster.expires = true;
        let expected = serde_json::json!([
            {"ports": [{"protocol": "TCP", "port": 1, "endPort": 5431}, {"protocol": "TCP", "port": 5433, "endPort": 65535}, {"protocol": "UDP"}]},
            {"ports": [{"protocol": "TCP", "port": 5432}], "to": [{"podSelector": {"matchLabels": {keys::CLUSTER: cluster.name}}}]},
        ]);
        assert_eq!(policy(&cluster)["egress"], expected);
        assert_eq!(policy(&cluster)["policyTypes"], serde_json::json!(["Ingress", "Egress"]));
    }

    #[test]
    fn the_port_of_the_metrics_is_open_only_where_they_are_asked_for() {
        let is_open = |spec: &str| {
            let rules = build_network_policy(&validated(spec), "pgherd-system").spec.unwrap().ingress.unwrap();
            let to_all = rules.iter().filter(|rule| rule.from.is_none()).flat_map(|rule| rule.ports.iter().flatten());
            to_all.filter(|open| open.port == Some(IntOrString::Int(9187))).count() == 1
        };
        assert!(is_open("{instances: 1, storage: {size: 1Gi}, monitoring: {}}"));
        assert!(!is_open("{instances: 1, storage: {size: 1Gi}}"));
    }
}
