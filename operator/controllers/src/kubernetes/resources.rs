//! Compares requests and limits. Pure.

use k8s_openapi::{api::core::v1::ResourceRequirements, apimachinery::pkg::api::resource::Quantity};
use pgherd_core::quantity::{parse_bytes, parse_millicores};

/// The first resource of which more is asked for than may be used: Kubernetes makes no pod then.
#[must_use]
pub fn find_crossed(resources: &ResourceRequirements) -> Option<&str> {
    let limits = resources.limits.as_ref()?;
    let crossed = |(name, request): &(&String, &Quantity)| {
        limits.get(name.as_str()).is_some_and(|limit| is_less(name, limit, request))
    };
    resources.requests.as_ref()?.iter().find(crossed).map(|(name, _)| name.as_str())
}

/// Whether one amount of a resource is less than another; not where one can't be read.
#[must_use]
pub fn is_less(resource: &str, one: &Quantity, other: &Quantity) -> bool {
    let read = |amount| parse_amount(resource, amount);
    matches!((read(one), read(other)), (Some(one), Some(other)) if one < other)
}

/// Millicores of `cpu`, and bytes of any other resource.
#[must_use]
pub fn parse_amount(resource: &str, amount: &Quantity) -> Option<u64> {
    match resource {
        "cpu" => parse_millicores(&amount.0).ok(),
        _ => parse_bytes(&amount.0).ok(),
    }
}
