//! Notices that a policy or an autoscaler has lowered the memory limit of a pod. Pure.

use async_trait::async_trait;
use k8s_openapi::{api::core::v1::ResourceRequirements, apimachinery::pkg::api::resource::Quantity};
use pgherd_crds::Reason;

use super::{HousekeepingInput, HousekeepingTask};
use crate::{
    kubernetes::resources::is_less,
    postgres_cluster::{apply::Applied, observe::Observed, problem::ApplyProblem, validate::ValidatedCluster},
};

const RESOURCES: &str = "/resources";

fn find_limit(resources: Option<&ResourceRequirements>) -> Option<&Quantity> {
    resources?.limits.as_ref()?.get("memory")
}

#[derive(Debug, Default)]
pub(super) struct WarnOfLoweredLimit;

#[async_trait]
impl HousekeepingTask for WarnOfLoweredLimit {
    async fn run(&mut self, input: HousekeepingInput<'_>, applied: &mut Applied) {
        applied.warnings.extend(find_lowered_limit(input.cluster, input.observed));
    }
}

/// None while a rollout has yet to bring the pods the limit of the spec.
fn find_lowered_limit(cluster: &ValidatedCluster, observed: &Observed) -> Option<ApplyProblem> {
    let wanted = find_limit(cluster.resources.as_ref())?;
    cluster.status.rollout.as_ref().filter(|rollout| rollout.worked.get(RESOURCES) == cluster.rolled.get(RESOURCES))?;
    observed.pods.iter().filter(|pod| pod.revision == observed.template.revision).find_map(|pod| {
        let limit = find_limit(pod.resources.as_ref()).filter(|limit| is_less("memory", limit, wanted))?;
        let message = format!(
            "{} has a memory limit of {}, although spec.resources asks for {}; PostgreSQL's buffers are fitted to the lower limit when it starts",
            pod.name, limit.0, wanted.0
        );
        Some(ApplyProblem::new(Reason::MemoryLimitLowered, message))
    })
}

#[cfg(test)]
mod tests {
    use pgherd_crds::v1alpha1::postgres_cluster::RolloutStatus;
    use serde_json::{from_value, json};

    use super::*;
    use crate::postgres_cluster::{
        observe::testing::{at, settled},
        test_support::validated,
    };

    #[test]
    fn a_lower_limit_is_named_unless_a_rollout_is_about_to_raise_it() {
        let mut cluster = validated("{instances: 3, storage: {size: 1Gi}, resources: {limits: {memory: 2Gi}}}");
        let mut seen = settled(at(0), "1", 0);
        seen.template.revision.clone_from(&seen.pods[1].revision);
        for (limit, is_rolled_out, is_named) in
            [("256Mi", true, true), ("256Mi", false, false), ("2048Mi", true, false)]
        {
            let worked = if is_rolled_out { cluster.rolled.clone() } else { Default::default() };
            cluster.status.rollout = Some(RolloutStatus { worked, ..RolloutStatus::default() });
            seen.pods[1].resources = from_value(json!({"limits": {"memory": limit}})).unwrap();
            assert_eq!(find_lowered_limit(&cluster, &seen).is_some(), is_named, "{limit} {is_rolled_out}");
        }
    }
}
