//! The condition `ResourcesRequested`: a hint, which has no part in `Ready` or in `attention`.

use k8s_openapi::api::core::v1::ResourceRequirements;
use pgherd_crds::{Reason, v1alpha1::conditions::RESOURCES_REQUESTED};

use super::{Draft, StatusInput};
use crate::condition::Status;

/// Only there while a request is missing. Kubernetes takes a limit for the request, and a LimitRange may give the pods their requests.
pub(super) fn resources_requested(input: &StatusInput<'_>) -> Option<Draft> {
    let of_pods = input.observed.pods.iter().filter_map(|pod| pod.resources.as_ref());
    let all: Vec<&ResourceRequirements> = input.cluster.resources.iter().chain(of_pods).collect();
    let amounts = || all.iter().flat_map(|resources| resources.requests.iter().chain(&resources.limits));
    let missing: Vec<&str> =
        ["cpu", "memory"].into_iter().filter(|name| amounts().all(|given| !given.contains_key(*name))).collect();
    (!missing.is_empty() && !input.observed.pods.is_empty()).then(|| {
        let message = format!(
            "spec.resources.requests has no {}, so the instances are the first to slow down or be evicted on a busy node",
            missing.join(" and no ")
        );
        Draft::new(RESOURCES_REQUESTED, Status::False, Reason::NoResourceRequests, message)
    })
}
