//! PodDisruptionBudgets: a drain takes one replica at a time, and the primary only after its role has moved.
//!
//! By default there are two budgets that no pod shares: the eviction API refuses a pod that two of them select. Both count by `minAvailable`,
//! because `maxUnavailable` is counted against the StatefulSet's replicas, not against the pods that a budget selects.

use k8s_openapi::{
    api::policy::v1::{PodDisruptionBudget, PodDisruptionBudgetSpec},
    apimachinery::pkg::{
        apis::meta::v1::{LabelSelector, LabelSelectorRequirement},
        util::intstr::IntOrString,
    },
};
use pgherd_crds::{
    names::{self, ROLE_PRIMARY, keys},
    v1alpha1::postgres_cluster::{DisruptionBudget, SynchronousMode},
};

use super::{metadata, selector};
use crate::postgres_cluster::validate::ValidatedCluster;

/// The budgets that `spec.disruptionBudget` asks for. `awaits_drain` says that pgherd would notice a drain, and that none is under way.
#[must_use]
pub fn build_budgets(
    cluster: &ValidatedCluster,
    protect_primary: bool,
    awaits_drain: bool,
) -> Vec<PodDisruptionBudget> {
    let replicas = cluster.instances.saturating_sub(1);
    // An autoscaler must not evict a replica without which commits wait. A drain may, because the node has to go anyway.
    let is_needed = awaits_drain && cluster.synchronous_mode == SynchronousMode::Required;
    let available = replicas.saturating_sub(1).max(if is_needed { cluster.acks } else { 0 });
    match cluster.scheduling.disruption_budget {
        DisruptionBudget::Primary => vec![
            build_budget(cluster, names::pdb(&cluster.name), Some("NotIn"), available),
            build_budget(cluster, names::primary_pdb(&cluster.name), Some("In"), u32::from(protect_primary)),
        ],
        DisruptionBudget::Replicas => vec![build_budget(cluster, names::pdb(&cluster.name), None, replicas)],
        DisruptionBudget::None => Vec::new(),
    }
}

/// `operator` compares the role label with `primary`. Without it, the budget covers all instances.
fn build_budget(
    cluster: &ValidatedCluster,
    name: String,
    operator: Option<&str>,
    available: u32,
) -> PodDisruptionBudget {
    let of_role = operator.map(|operator| {
        let (key, values) = (keys::ROLE.to_owned(), Some(vec![ROLE_PRIMARY.to_owned()]));
        vec![LabelSelectorRequirement { key, operator: operator.to_owned(), values }]
    });
    let selector = LabelSelector { match_expressions: of_role, ..selector(&cluster.name) };
    PodDisruptionBudget {
        metadata: metadata(cluster, name),
        spec: Some(PodDisruptionBudgetSpec {
            min_available: Some(IntOrString::Int(i32::try_from(available).unwrap_or(i32::MAX))),
            selector: Some(selector),
            // A pod that is broken anyway must not keep a node from being drained.
            unhealthy_pod_eviction_policy: Some("AlwaysAllow".to_owned()),
            ..PodDisruptionBudgetSpec::default()
        }),
        ..PodDisruptionBudget::default()
    }
}

/// Lets no pod of `replicas` instances be evicted, healthy or not: each budget asks for more pods than exist. The eviction API can't tell
/// that ending a pod would delete a volume.
pub fn close_budgets(budgets: &mut Vec<PodDisruptionBudget>, cluster: &ValidatedCluster, replicas: u32) {
    if budgets.is_empty() {
        budgets.push(build_budget(cluster, names::pdb(&cluster.name), None, 0));
    }
    for spec in budgets.iter_mut().filter_map(|budget| budget.spec.as_mut()) {
        spec.min_available = Some(IntOrString::Int(i32::try_from(replicas.saturating_add(1)).unwrap_or(i32::MAX)));
        spec.unhealthy_pod_eviction_policy = Some("IfHealthyBudget".to_owned());
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::postgres_cluster::test_support::validated;

    /// `minAvailable` of each budget, and whether it selects by role.
    fn describe(budgets: &[PodDisruptionBudget]) -> Vec<(i64, bool)> {
        let specs = budgets.iter().map(|budget| json!(budget.spec));
        specs
            .map(|spec| (spec["minAvailable"].as_i64().unwrap(), spec["selector"]["matchExpressions"].is_array()))
            .collect()
    }

    #[test]
    fn each_mode_has_its_budgets_and_a_deleted_claim_closes_them_in_every_mode() {
        for (mode, open, closed) in [
            ("Primary", vec![(1, true), (1, true)], vec![(4, true), (4, true)]),
            ("Replicas", vec![(2, false)], vec![(4, false)]),
            ("None", vec![], vec![(4, false)]),
        ] {
            let cluster = validated(&format!("{{instances: 3, storage: {{size: 1Gi}}, disruptionBudget: {mode}}}"));
            let mut budgets = build_budgets(&cluster, true, true);
            assert_eq!(describe(&budgets), open, "{mode}");
            close_budgets(&mut budgets, &cluster, 3);
            assert_eq!(describe(&budgets), closed, "{mode}");
        }
    }

    #[test]
    fn the_only_synchronous_replica_is_evicted_only_by_a_drain() {
        for (mode, awaits_drain, available) in [("Required", true, 1), ("Required", false, 0), ("Preferred", true, 0)] {
            let cluster =
                validated(&format!("{{instances: 2, storage: {{size: 1Gi}}, synchronous: {{mode: {mode}}}}}"));
            assert_eq!(describe(&build_budgets(&cluster, true, awaits_drain))[0].0, available, "{mode} {awaits_drain}");
        }
    }
}
