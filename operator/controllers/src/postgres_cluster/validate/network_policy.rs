//! `spec.networkPolicy`: who may connect to the cluster's pods.

use k8s_openapi::{
    api::networking::v1::{IPBlock, NetworkPolicyPeer},
    apimachinery::pkg::apis::meta::v1::LabelSelector,
};
use pgherd_core::postgres::hba::is_cidr;
use pgherd_crds::v1alpha1::postgres_cluster::{AddressBlock, NetworkClient, PostgresClusterSpec};

use super::{
    Problems,
    pods::{find_key_fault, is_word},
};

const FIELD: &str = "spec.networkPolicy";

/// Whom the NetworkPolicy admits besides pgherd's own pods.
#[derive(Clone, Debug, PartialEq)]
pub struct ValidatedNetworkPolicy {
    /// Who may connect to PostgreSQL and to the poolers.
    pub clients: Admitted,
    /// Who may read the metrics.
    pub metrics_clients: Admitted,
}

/// Who may connect to a port.
#[derive(Clone, Debug, PartialEq)]
pub enum Admitted {
    /// All pods, and all addresses outside Kubernetes.
    Everybody,
    /// An empty list means nobody, although it would mean everybody in a NetworkPolicy.
    Only(Vec<NetworkPolicyPeer>),
}

/// None if the policy is turned off.
pub(super) fn validate_network_policy(
    spec: &PostgresClusterSpec,
    problems: &mut Problems,
) -> Option<ValidatedNetworkPolicy> {
    let settings = spec.network_policy.clone().unwrap_or_default();
    if settings.enabled == Some(false) {
        if settings.clients.is_some() || settings.metrics_clients.is_some() {
            problems.add(
                FIELD,
                "clients and metricsClients have no effect with enabled: false: remove them, or remove enabled",
            );
        }
        return None;
    }
    Some(ValidatedNetworkPolicy {
        clients: validate_clients("clients", settings.clients, problems),
        metrics_clients: validate_clients("metricsClients", settings.metrics_clients, problems),
    })
}

fn validate_clients(name: &str, clients: Option<Vec<NetworkClient>>, problems: &mut Problems) -> Admitted {
    let Some(clients) = clients else { return Admitted::Everybody };
    let validate = |(index, client)| validate_client(&format!("{FIELD}.{name}[{index}]"), client, problems);
    Admitted::Only(clients.into_iter().enumerate().map(validate).collect())
}

fn validate_client(field: &str, client: NetworkClient, problems: &mut Problems) -> NetworkPolicyPeer {
    let NetworkClient { pod_selector, namespace_selector, ip_block } = client;
    if ip_block.is_some() == (pod_selector.is_some() || namespace_selector.is_some()) {
        problems.add(field, "set either ipBlock, or one or both of podSelector and namespaceSelector");
    }
    for (name, selector) in [("podSelector", &pod_selector), ("namespaceSelector", &namespace_selector)] {
        if let Some(fault) = selector.as_ref().and_then(find_selector_fault) {
            problems.add(format!("{field}.{name}"), fault);
        }
    }
    let ranges = ip_block.iter().flat_map(|block| block.except.iter().flatten().chain([&block.cidr]));
    for range in ranges.filter(|range| !is_cidr(range)) {
        problems.add(format!("{field}.ipBlock"), format!("{range:?} must be a CIDR such as 203.0.113.0/24"));
    }
    let ip_block = ip_block.map(|AddressBlock { cidr, except }| IPBlock { cidr, except });
    NetworkPolicyPeer { pod_selector, namespace_selector, ip_block }
}

fn find_selector_fault(selector: &LabelSelector) -> Option<String> {
    let of_labels = selector
        .match_labels
        .iter()
        .flatten()
        .find_map(|(key, value)| find_label_fault(key, std::slice::from_ref(value)));
    let of_expressions = selector.match_expressions.iter().flatten().find_map(|expression| {
        let (key, values) = (&expression.key, expression.values.as_deref().unwrap_or_default());
        match (expression.operator.as_str(), values) {
            ("In" | "NotIn", [_, ..]) | ("Exists" | "DoesNotExist", []) => find_label_fault(key, values),
            _ => Some(format!(
                "{key:?} needs the operator In or NotIn with values, or Exists or DoesNotExist without values"
            )),
        }
    });
    of_labels.or(of_expressions)
}

fn find_label_fault(key: &str, values: &[String]) -> Option<String> {
    if let Some(fault) = find_key_fault(key) {
        return Some(format!("{key:?} {fault}"));
    }
    let value = values.iter().find(|value| !is_word(value))?;
    Some(format!("no label can have the value {value:?}: write at most 63 letters, digits, '-', '_' and '.'"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_mistake_is_reported_with_its_field() {
        for (settings, expected) in [
            ("{enabled: false, metricsClients: []}", ": clients and metricsClients have no effect"),
            ("{clients: [{podSelector: {}}, {}]}", ".clients[1]: set either"),
            ("{clients: [{podSelector: {}, ipBlock: {cidr: 10.0.0.0/8}}]}", ".clients[0]: set either"),
            ("{clients: [{ipBlock: {cidr: 10.0.0.0/8, except: [10.0.0.1]}}]}", ".clients[0].ipBlock: \"10.0.0.1\""),
            ("{clients: [{podSelector: {matchLabels: {app: 'web*'}}}]}", ".clients[0].podSelector: no label can"),
            ("{clients: [{podSelector: {matchLabels: {'a b': web}}}]}", ".clients[0].podSelector: \"a b\" is not"),
            (
                "{metricsClients: [{namespaceSelector: {matchExpressions: [{key: team, operator: In}]}}]}",
                ".metricsClients[0].namespaceSelector: \"team\" needs",
            ),
        ] {
            let spec = format!("{{instances: 1, storage: {{size: 1Gi}}, networkPolicy: {settings}}}");
            let mut problems = Problems::default();
            validate_network_policy(&yaml_serde::from_str(&spec).unwrap(), &mut problems);
            let [problem] = problems.0.as_slice() else { panic!("{settings}: {problems:?}") };
            assert!(problem.to_string().starts_with(&format!("{FIELD}{expected}")), "{problem}");
        }
    }
}
