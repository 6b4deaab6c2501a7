//! What is read off the poolers' Deployment.

use k8s_openapi::api::apps::v1::Deployment;

/// The poolers of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ObservedPooler {
    /// One of its pods is ready, or none is asked for.
    pub serves: bool,
    /// Why Kubernetes can't bring its pods to the spec.
    pub problem: Option<String>,
}

pub(super) fn observe_pooler(deployment: &Deployment) -> ObservedPooler {
    let Some(status) = &deployment.status else { return ObservedPooler::default() };
    let find = |type_: &str, value: &str| {
        status.conditions.iter().flatten().find(|is| is.type_ == type_ && is.status == value)?.message.clone()
    };
    let is_unwanted = deployment.spec.as_ref().is_some_and(|spec| spec.replicas == Some(0));
    ObservedPooler {
        serves: is_unwanted || status.ready_replicas.is_some_and(|ready| ready > 0),
        problem: find("ReplicaFailure", "True").or_else(|| find("Progressing", "False")),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn refused_and_stuck_pods_are_a_problem_in_the_deployments_words() {
        for (type_, value, problem) in [
            ("ReplicaFailure", "True", Some("why")),
            ("Progressing", "False", Some("why")),
            ("Progressing", "True", None),
        ] {
            let status = json!({"conditions": [{"type": type_, "status": value, "message": "why"}]});
            let seen = observe_pooler(&serde_json::from_value(json!({"status": status})).unwrap());
            assert_eq!((seen.serves, seen.problem.as_deref()), (false, problem));
        }
    }
}
