//! Processor time and memory of Jobs: what they need, and what a user says of them. Pure.

use std::collections::BTreeMap;

use k8s_openapi::{api::core::v1::ResourceRequirements, apimachinery::pkg::api::resource::Quantity};
use pgherd_crds::v1alpha1::postgres_cluster::PostgresClusterSpec;

use crate::kubernetes::resources::is_less;

/// What a container needs, as quantities.
#[derive(Clone, Copy, Debug)]
pub struct Needs {
    /// Processor time that it asks for.
    pub cpu: &'static str,
    /// Processor time that it can use.
    pub max_cpu: &'static str,
    /// Memory that it asks for.
    pub memory: &'static str,
    /// Memory that it never passes.
    pub max_memory: &'static str,
}

/// What `spec.backup.resources` says, and for the rest what the Job needs.
#[must_use]
pub fn build_resources(needs: Needs, cluster: &PostgresClusterSpec) -> ResourceRequirements {
    let own = choose_resources(needs, cluster);
    let wanted = cluster.backup.as_ref().and_then(|backup| backup.resources.as_ref());
    let Some(ResourceRequirements { limits, requests, .. }) = wanted else { return own };
    let (limits, requests) = (limits.clone().unwrap_or_default(), requests.clone().unwrap_or_default());
    let (mut own_limits, mut own_requests) = (own.limits.unwrap_or_default(), own.requests.unwrap_or_default());
    // What is said of one side moves the other, which nobody chose: a request above its limit would be refused.
    for (name, limit) in &limits {
        if let Some(request) = own_requests.get_mut(name).filter(|request| is_less(name, limit, request)) {
            request.clone_from(limit);
        }
    }
    for (name, request) in &requests {
        if let Some(limit) = own_limits.get_mut(name).filter(|limit| is_less(name, limit, request)) {
            limit.clone_from(request);
        }
    }
    own_limits.extend(limits);
    own_requests.extend(requests);
    ResourceRequirements { limits: Some(own_limits), requests: Some(own_requests), ..ResourceRequirements::default() }
}

/// A limit of processor time only where the instances have one: there a quota may ask for it. It is theirs, or what the Job can use, if
/// that is less.
fn choose_resources(needs: Needs, cluster: &PostgresClusterSpec) -> ResourceRequirements {
    let amounts = |cpu: Option<Quantity>, memory: &str| -> BTreeMap<String, Quantity> {
        let cpu = cpu.map(|cpu| ("cpu".to_owned(), cpu));
        cpu.into_iter().chain([("memory".to_owned(), Quantity(memory.to_owned()))]).collect()
    };
    let limits = cluster.resources.as_ref().and_then(|resources| resources.limits.as_ref());
    let theirs = limits.and_then(|limits| limits.get("cpu"));
    let limit = theirs.map(|theirs| smaller(theirs, needs.max_cpu));
    let request = limit.as_ref().map_or_else(|| Quantity(needs.cpu.to_owned()), |limit| smaller(limit, needs.cpu));
    ResourceRequirements {
        requests: Some(amounts(Some(request), needs.memory)),
        limits: Some(amounts(limit, needs.max_memory)),
        ..ResourceRequirements::default()
    }
}

fn smaller(theirs: &Quantity, own: &str) -> Quantity {
    let own = Quantity(own.to_owned());
    if is_less("cpu", theirs, &own) { theirs.clone() } else { own }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_job_has_a_limit_of_processor_time_where_the_instances_have_one_and_no_more_than_they() {
        let needs = Needs { cpu: "100m", max_cpu: "2", memory: "64Mi", max_memory: "1Gi" };
        let built = |resources: serde_json::Value| {
            let spec = json!({"instances": 1, "storage": {"size": "1Gi"}, "resources": resources});
            let built = build_resources(needs, &serde_json::from_value(spec).unwrap());
            let cpu = |amounts: Option<BTreeMap<String, Quantity>>| amounts.unwrap().remove("cpu").map(|cpu| cpu.0);
            (cpu(built.requests), cpu(built.limits))
        };
        let text = |text: &str| Some(text.to_owned());
        assert_eq!(built(json!(null)), (text("100m"), None));
        assert_eq!(built(json!({"requests": {"cpu": "4"}})), (text("100m"), None));
        assert_eq!(built(json!({"limits": {"cpu": "8"}})), (text("100m"), text("2")));
        assert_eq!(built(json!({"limits": {"cpu": "0.5"}})), (text("100m"), text("0.5")));
        assert_eq!(
            built(json!({"limits": {"cpu": "50m"}})),
            (text("50m"), text("50m")),
            "no more is asked for than may be used"
        );
    }
    #[test]
    fn what_is_said_of_jobs_holds_and_the_rest_fits_to_it() {
        let needs = Needs { cpu: "100m", max_cpu: "2", memory: "64Mi", max_memory: "1Gi" };
        let built = |resources: serde_json::Value| {
            let store = json!({"endpoint": "https://s3", "bucket": "backups"});
            let spec = json!({"instances": 1, "storage": {"size": "1Gi"}, "backup": {"objectStore": store, "resources": resources}});
            serde_json::to_value(build_resources(needs, &serde_json::from_value(spec).unwrap())).unwrap()
        };
        let own = json!({"requests": {"cpu": "100m", "memory": "64Mi"}, "limits": {"memory": "1Gi"}});
        assert_eq!(built(json!(null)), own);
        assert_eq!(built(json!({})), own);
        assert_eq!(
            built(json!({"limits": {"cpu": "1", "memory": "32Mi"}})),
            json!({"requests": {"cpu": "100m", "memory": "32Mi"}, "limits": {"cpu": "1", "memory": "32Mi"}})
        );
        assert_eq!(
            built(json!({"requests": {"memory": "2Gi", "ephemeral-storage": "1Gi"}})),
            json!({"requests": {"cpu": "100m", "memory": "2Gi", "ephemeral-storage": "1Gi"}, "limits": {"memory": "2Gi"}})
        );
    }
}
