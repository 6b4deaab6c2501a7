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
const ZONE: &str = "topology.kubernetes.io/zone";

/// `spec.affinity`, or the default. Required anti-affinity works both ways, and poolers carry the cluster's label too. So a rule that
/// keeps instances apart by that label leaves poolers out, unless it says which kind of pod it means.
#[must_use]
pub fn build_instance_affinity(cluster: &ValidatedCluster) -> Affinity {
    let Some(mut affinity) = cluster.scheduling.affinity.clone() else {
        let own = selector_labels(&cluster.name);
        // A shared zone weighs less than a shared node. Nodes without a zone are all equal to this term.
        return prefer_apart([avoid_nodes(&own), vec![avoid(70, ZONE, own)]].concat());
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
    let Affinity { pod_anti_affinity, .. } = prefer_apart(avoid_nodes(labels));
    Affinity { pod_anti_affinity, ..cluster.scheduling.affinity.clone().unwrap_or_default() }
}

/// Pods avoid each other's nodes, and where nodes tie, the primary's: the two that a failover needs should not be lost together.
fn avoid_nodes(own: &BTreeMap<String, String>) -> Vec<WeightedPodAffinityTerm> {
    let mut primary = own.clone();
    primary.insert(keys::ROLE.to_owned(), ROLE_PRIMARY.to_owned());
    vec![avoid(100, HOSTNAME, own.clone()), avoid(50, HOSTNAME, primary)]
}

fn avoid(weight: i32, topology_key: &str, labels: BTreeMap<String, String>) -> WeightedPodAffinityTerm {
    WeightedPodAffinityTerm {
        weight,
        pod_affinity_term: PodAffinityTerm {
            topology_key: topology_key.to_owned(),
            label_selector: Some(LabelSelector { match_labels: Some(labels), ..LabelSelector::default() }),
            ..PodAffinityTerm::default()
        },
    }
}

/// Preferred, not required, so that a cluster still starts on a single node.
fn prefer_apart(terms: Vec<WeightedPodAffinityTerm>) -> Affinity {
    Affinity {
        pod_anti_affinity: Some(PodAntiAffinity {
            preferred_during_scheduling_ignored_during_execution: Some(terms),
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

    #[test]
    fn instances_prefer_different_zones_and_the_template_of_poolers_stays_as_it_is() {
        let keys = |affinity: Affinity| -> Vec<String> {
            let apart = affinity.pod_anti_affinity.unwrap();
            assert_eq!(apart.required_during_scheduling_ignored_during_execution, None);
            let terms = apart.preferred_during_scheduling_ignored_during_execution.unwrap();
            terms.into_iter().map(|term| term.pod_affinity_term.topology_key).collect()
        };
        let cluster = validated("{instances: 3, storage: {size: 1Gi}}");
        assert_eq!(keys(build_instance_affinity(&cluster)), [HOSTNAME, HOSTNAME, ZONE]);
        assert_eq!(keys(build_pooler_affinity(&cluster, &BTreeMap::new())), [HOSTNAME, HOSTNAME]);
    }
}
