//! Which nodes instances and poolers go to.

use std::collections::BTreeMap;

use k8s_openapi::{
    api::core::v1::{Affinity, PodAffinityTerm, PodAntiAffinity, WeightedPodAffinityTerm},
    apimachinery::pkg::apis::meta::v1::{LabelSelector, LabelSelectorRequirement},
};
use pgherd_core::agent_api::PoolerTarget;
use pgherd_crds::names::{ROLE_PRIMARY, keys};

use crate::postgres_cluster::{
    build::{pooler::pooler_app, selector_labels},
    validate::ValidatedCluster,
};

const HOSTNAME: &str = "kubernetes.io/hostname";

/// `spec.affinity`, or the default. Required anti-affinity works both ways, and poolers carry the cluster's label too. So a rule that
/// keeps instances apart by that label leaves poolers out, unless it says which kind of pod it means.
#[must_use]
pub fn build_instance_affinity(cluster: &ValidatedCluster) -> Affinity {
    let Some(mut affinity) = cluster.scheduling.affinity.clone() else {
        return build_default_affinity(&selector_labels(&cluster.name));
    };
    // A longer list restarts the instances, so the replicas' poolers are named only where there are any.
    let targets = cluster.poolers.iter().map(|pooler| pooler.target).filter(|target| *target != PoolerTarget::Primary);
    let poolers: Vec<String> =
        [PoolerTarget::Primary].into_iter().chain(targets).map(|target| pooler_app(target).to_owned()).collect();
    let apart = affinity.pod_anti_affinity.as_mut();
    let terms = apart.and_then(|apart| apart.required_during_scheduling_ignored_during_execution.as_mut());
    for selector in terms.into_iter().flatten().filter_map(|term| term.label_selector.as_mut()) {
        if has_key(selector, keys::CLUSTER) && !has_key(selector, keys::NAME) {
            selector.match_expressions.get_or_insert_default().push(LabelSelectorRequirement {
                key: keys::NAME.to_owned(),
                operator: "NotIn".to_owned(),
                values: Some(poolers.clone()),
            });
        }
    }
    affinity
}

fn has_key(selector: &LabelSelector, key: &str) -> bool {
    selector.match_labels.as_ref().is_some_and(|labels| labels.contains_key(key))
        || selector.match_expressions.iter().flatten().any(|expression| expression.key == key)
}

/// Poolers go where `spec.affinity` draws the instances, and avoid only each other.
#[must_use]
pub fn build_pooler_affinity(cluster: &ValidatedCluster, labels: &BTreeMap<String, String>) -> Affinity {
    let Affinity { pod_anti_affinity, .. } = build_default_affinity(labels);
    Affinity { pod_anti_affinity, ..cluster.scheduling.affinity.clone().unwrap_or_default() }
}

/// Instances avoid each other's nodes, and where nodes tie, the primary's: the two that a failover needs should not be
/// lost together. Preferred, not required, so that a cluster still starts on a single node.
fn build_default_affinity(own: &BTreeMap<String, String>) -> Affinity {
    let mut primary = own.clone();
    primary.insert(keys::ROLE.to_owned(), ROLE_PRIMARY.to_owned());
    let term = |weight, labels| WeightedPodAffinityTerm {
        weight,
        pod_affinity_term: PodAffinityTerm {
            topology_key: HOSTNAME.to_owned(),
            label_selector: Some(LabelSelector { match_labels: Some(labels), ..LabelSelector::default() }),
            ..PodAffinityTerm::default()
        },
    };
    Affinity {
        pod_anti_affinity: Some(PodAntiAffinity {
            preferred_during_scheduling_ignored_during_execution: Some(vec![term(100, own.clone()), term(50, primary)]),
            ..PodAntiAffinity::default()
        }),
        ..Affinity::default()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::postgres_cluster::test_support::validated;

    #[test]
    fn instances_that_must_be_apart_share_their_nodes_with_poolers() {
        const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";
        let term = |labels| json!({"topologyKey": HOSTNAME, "labelSelector": {"matchLabels": labels}});
        let terms = [term(json!({keys::CLUSTER: "shop"})), term(json!({"app": "cache"}))];
        let nodes =
            json!({REQUIRED: {"nodeSelectorTerms": [{"matchExpressions": [{"key": "db", "operator": "Exists"}]}]}});
        let mut affinity = json!({"nodeAffinity": nodes, "podAntiAffinity": {REQUIRED: terms}});
        let cluster = validated(&format!("{{instances: 3, storage: {{size: 1Gi}}, affinity: {affinity}}}"));

        let of_poolers = json!(build_pooler_affinity(&cluster, &BTreeMap::new()));
        assert_eq!((&of_poolers["nodeAffinity"], of_poolers["podAntiAffinity"].get(REQUIRED)), (&nodes, None));
        affinity["podAntiAffinity"][REQUIRED][0]["labelSelector"]["matchExpressions"] =
            json!([{"key": keys::NAME, "operator": "NotIn", "values": ["pgbouncer"]}]);
        assert_eq!(json!(build_instance_affinity(&cluster)), affinity);
    }
}
