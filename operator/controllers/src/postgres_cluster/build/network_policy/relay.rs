//! The relay's NetworkPolicy. The pods behind the relay see only its address, so each of its ports admits exactly the clients that the
//! pods behind that port admit, by pgherd's policy or by those of the user.

use k8s_openapi::api::networking::v1::{NetworkPolicy, NetworkPolicySpec};
use pgherd_core::{
    agent_api::{POSTGRES_PORT, PROBE_PORT, PoolerTarget},
    relay::POOLED_PORT,
};
use pgherd_crds::names::{self, ROLE_PRIMARY, keys};

use super::{
    INGRESS, MESH_PORT, admit, list_peers,
    others::{find_clients, of_instance, of_pooler},
    select,
};
use crate::postgres_cluster::{
    build::metadata,
    observe::network::Neighbours,
    validate::{Admitted, ValidatedCluster},
};

/// None for a cluster without a relay. `own` is the policy of its instances and poolers.
#[must_use]
pub fn build_relay_policy(
    cluster: &ValidatedCluster,
    own: &NetworkPolicy,
    neighbours: &Neighbours,
) -> Option<NetworkPolicy> {
    cluster.relay.as_ref()?;
    let mut all = neighbours.clone();
    all.policies.extend(own.spec.clone());
    let mut ports = vec![(POSTGRES_PORT, find_clients(&all, &of_instance(cluster, ROLE_PRIMARY)))];
    if cluster.has_primary_pooler() {
        ports.push((POOLED_PORT, find_clients(&all, &of_pooler(cluster, PoolerTarget::Primary))));
    }
    let is_open = ports.iter().all(|(_, admitted)| *admitted == Admitted::Everybody);
    let mut rules = Vec::from_iter(ports.into_iter().filter_map(|(number, admitted)| admit(number, admitted)));
    let through_mesh = if is_open { Admitted::Everybody } else { Admitted::Only(list_peers(&rules)) };
    rules.extend([admit(PROBE_PORT, Admitted::Everybody), admit(MESH_PORT, through_mesh)].into_iter().flatten());
    Some(NetworkPolicy {
        metadata: metadata(cluster, names::relay(&cluster.name)),
        spec: Some(NetworkPolicySpec {
            pod_selector: Some(select(keys::RELAY_OF, &cluster.name)),
            policy_types: Some(vec![INGRESS.to_owned()]),
            ingress: Some(rules),
            egress: None,
        }),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::postgres_cluster::{
        build::network_policy::{build_network_policy, pods_with},
        exemption::Ingress,
        test_support::validated,
    };

    /// Whether the relay's ports for the primary and for the pooler admit the pods with the label `app`, beside the user's `policy`.
    fn admits(app: &str, clients: &str, policy: Option<&str>) -> [bool; 2] {
        let spec =
            format!("{{instances: 1, storage: {{size: 1Gi}}, relay: {{}}, pooler: {{}}, networkPolicy: {clients}}}");
        let policies = Vec::from_iter(policy.map(|text| yaml_serde::from_str(text).unwrap()));
        let (cluster, neighbours) = (validated(&spec), Neighbours { policies, ..Neighbours::default() });
        let own = build_network_policy(&cluster, "pgherd-system", &neighbours, Ingress::LeftToPolicies).unwrap();
        let rules = build_relay_policy(&cluster, &own, &neighbours).unwrap().spec.unwrap().ingress.unwrap();
        [POSTGRES_PORT, POOLED_PORT].map(|number| {
            let mut of_port = rules.iter().filter(|rule| rule.ports == Some(vec![super::super::port(number)]));
            of_port.any(|rule| rule.from.as_ref().is_none_or(|peers| peers.contains(&pods_with("app", app))))
        })
    }

    #[test]
    fn the_relay_admits_the_clients_that_the_spec_names() {
        assert_eq!(admits("blog", "{}", None), [true, true]);
        let named = "{clients: [{podSelector: {matchLabels: {app: shop}}}]}";
        assert_eq!([admits("shop", named, None), admits("blog", named, None)], [[true, true], [false, false]]);
    }

    #[test]
    fn a_client_that_may_reach_only_the_pooler_gets_only_that_port_of_the_relay() {
        let policy = "{podSelector: {matchLabels: {app.kubernetes.io/name: pgbouncer}}, policyTypes: [Ingress], \
            ingress: [{from: [{podSelector: {matchLabels: {app: shop}}}]}]}";
        assert_eq!(admits("shop", "{clients: []}", Some(policy)), [false, true]);
    }

    #[test]
    fn the_relay_does_not_open_a_namespace_that_denies_ingress() {
        assert_eq!(admits("blog", "{}", Some("{podSelector: {}, policyTypes: [Ingress]}")), [false, false]);
    }
}
