//! Whom the policy admits, and when it has rules for egress.

use kube::core::{Selector, SelectorExt};
use serde_json::{Value, json};

use super::*;
use crate::postgres_cluster::{
    build::{labels, pooler::pooler_labels},
    test_support::validated,
};

const WEB: &str = "[{podSelector: {matchLabels: {app: web}}}]";

fn cluster(fields: &str) -> ValidatedCluster {
    validated(&format!("{{instances: 1, storage: {{size: 1Gi}}, {fields}}}"))
}

fn build(cluster: &ValidatedCluster, neighbours: &Neighbours) -> NetworkPolicySpec {
    build_network_policy(cluster, "pgherd-system", neighbours, Ingress::Open).unwrap().spec.unwrap()
}

/// The ports that a pod with this label reaches from the cluster's namespace, by the rules of Kubernetes.
fn open_ports(policy: &NetworkPolicySpec, key: &str, value: &str) -> Value {
    let admits = |rule: &&NetworkPolicyIngressRule| {
        rule.from.as_ref().is_none_or(|peers| peers.is_empty() || peers.contains(&pods_with(key, value)))
    };
    let rules = policy.ingress.iter().flatten().filter(admits);
    rules.flat_map(|rule| rule.ports.iter().flatten()).map(|open| json!(open.port)).collect()
}

#[test]
fn a_stranger_reaches_only_the_ports_for_which_no_clients_are_named() {
    for (fields, expected) in [
        (String::new(), json!([5432, 8080, 15008])),
        ("networkPolicy: {enabled: true}, monitoring: {}".to_owned(), json!([5432, 8080, 9187, 15008])),
        (format!("networkPolicy: {{clients: {WEB}}}, monitoring: {{}}"), json!([8080, 9187])),
        (format!("networkPolicy: {{metricsClients: {WEB}}}, monitoring: {{}}"), json!([5432, 8080, 15008])),
        ("networkPolicy: {clients: [], metricsClients: []}, monitoring: {}".to_owned(), json!([8080])),
    ] {
        let policy = build(&cluster(&fields), &Neighbours::default());
        assert_eq!(open_ports(&policy, "app", "stranger"), expected, "{fields}");
    }
}

#[test]
fn named_clients_do_not_lock_out_replicas_backups_or_migrations() {
    let cluster =
        cluster(&format!("networkPolicy: {{clients: {WEB}}}, migration: {{from: {{clusterRef: {{name: old}}}}}}"));
    let policy = build(&cluster, &Neighbours { migration_targets: vec!["new".to_owned()], ..Neighbours::default() });
    for (key, value) in [(keys::CLUSTER, "shop"), (keys::NAME, BACKUP_APP)] {
        assert_eq!(open_ports(&policy, key, value), json!([5432, 8443, 8080, 15008]), "{value}");
    }
    for (key, value) in [("app", "web"), (keys::CLUSTER, "old"), (keys::CLUSTER, "new")] {
        assert_eq!(open_ports(&policy, key, value), json!([5432, 8080, 15008]), "{value}");
    }
    assert_eq!(open_ports(&policy, keys::CLUSTER, "shop-look"), json!([8080]));
}

#[test]
fn the_policy_selects_the_instances_and_both_poolers_of_its_own_cluster() {
    let selector = Selector::try_from(build(&cluster(""), &Neighbours::default()).pod_selector.unwrap()).unwrap();
    assert!(selector.matches(&labels("shop")) && !selector.matches(&labels("blog")));
    assert!(PoolerTarget::ALL.into_iter().all(|target| selector.matches(&pooler_labels("shop", target))));
}

#[test]
fn a_pooler_whose_clients_another_policy_chooses_is_not_opened_to_everybody() {
    let of_pooler = "{matchLabels: {app.kubernetes.io/name: pgbouncer}}";
    for (selector, rules, is_covered) in [
        (of_pooler, format!("[{{from: {WEB}, ports: [{{port: 5432}}]}}]"), false),
        (of_pooler, format!("[{{from: {WEB}, ports: [{{port: postgres}}]}}]"), false),
        ("{}", format!("[{{from: {WEB}, ports: [{{port: 5000, endPort: 6000}}]}}]"), false),
        ("{}", format!("[{{from: {WEB}}}]"), false),
        ("{}", format!("[{{from: {WEB}, ports: [{{port: 9187}}, {{protocol: UDP}}]}}]"), true),
        ("{}", "[]".to_owned(), true),
        ("{matchLabels: {app: blog}}", format!("[{{from: {WEB}}}]"), true),
    ] {
        let other = format!("{{podSelector: {selector}, policyTypes: [Ingress], ingress: {rules}}}");
        let neighbours = Neighbours { policies: vec![yaml_serde::from_str(&other).unwrap()], ..Neighbours::default() };
        let covers = |fields| {
            let selector = Selector::try_from(build(&cluster(fields), &neighbours).pod_selector.unwrap()).unwrap();
            [labels("shop"), pooler_labels("shop", PoolerTarget::Primary)].map(|pod| selector.matches(&pod))
        };
        assert_eq!(covers("pooler: {}"), [true, is_covered], "{other}");
        assert_eq!(covers("pooler: {}, networkPolicy: {clients: []}"), [true, true], "{other}");
    }
}

#[test]
fn a_policy_that_is_turned_off_is_not_built() {
    let cluster = cluster("networkPolicy: {enabled: false}");
    assert_eq!(build_network_policy(&cluster, "pgherd-system", &Neighbours::default(), Ingress::Open), None);
}

#[test]
fn only_a_copy_that_expires_is_kept_from_other_servers() {
    assert_eq!(build(&cluster(""), &Neighbours::default()).egress, None);
    let policy = build(&ValidatedCluster { expires: true, ..cluster("") }, &Neighbours::default());
    let expected = json!([
        {"ports": [{"protocol": "TCP", "port": 1, "endPort": 5431}, {"protocol": "TCP", "port": 5433, "endPort": 65535}, {"protocol": "UDP"}]},
        {"ports": [{"protocol": "TCP", "port": 5432}], "to": [{"podSelector": {"matchLabels": {keys::CLUSTER: "shop"}}}]},
    ]);
    assert_eq!(json!(policy.egress), expected);
    assert_eq!(policy.policy_types.unwrap(), ["Ingress", "Egress"]);
}

#[test]
fn a_copy_opens_no_egress_that_another_policy_restricts() {
    let copy = ValidatedCluster { expires: true, ..cluster("inheritedMetadata: {labels: {team: shop}}, pooler: {}") };
    for (selector, type_, is_restricted) in [
        ("{}", "Egress", true),
        ("null", "Egress", true),
        ("{matchLabels: {team: shop}}", "Egress", true),
        ("{matchLabels: {app.kubernetes.io/name: pgbouncer}}", "Egress", true),
        ("{matchExpressions: [{key: pgherd.dev/role, operator: Exists}]}", "Egress", true),
        ("{matchLabels: {pgherd.dev/cluster: blog}}", "Egress", false),
        ("{}", "Ingress", false),
    ] {
        let other = format!("{{podSelector: {selector}, policyTypes: [{type_}]}}");
        let neighbours = Neighbours {
            policies: vec![yaml_serde::from_str(&other).unwrap()],
            pod_labels: vec![[(keys::ROLE.to_owned(), "primary".to_owned())].into()],
            ..Neighbours::default()
        };
        let policy = build(&copy, &neighbours);
        assert_eq!(policy.egress.is_none(), is_restricted, "{other}");
        assert_eq!(policy.policy_types.unwrap() == ["Ingress"], is_restricted, "{other}");
    }
}
