//! Parameters with which instances or poolers don't run as the spec says.

use std::collections::BTreeSet;

use pgherd_core::postgres::parameters::is_reserved;

use super::{StatusInput, pooler::name_refused_settings};
use crate::postgres_cluster::observe::ObservedPod;

/// Instances of other versions may say other things of the same parameter.
pub(super) fn name_refused(input: &StatusInput<'_>) -> BTreeSet<String> {
    let told = input.observed.pods.iter().filter_map(ObservedPod::status).flat_map(|status| &status.refused_parameters);
    told.map(|told| {
        format!(
            "spec.postgresql.parameters.{told}. Correct it; until then instances run with the last value that PostgreSQL accepted, or \
             without it"
        )
    })
    .chain(name_refused_settings(input))
    .collect()
}

/// By ALTER SYSTEM, on which instance.
pub(super) fn name_altered(input: &StatusInput<'_>) -> Option<String> {
    let free = list_altered(input, |name| !is_reserved(name)).map(|names| {
        format!(
            "ALTER SYSTEM has set {names}, which is lost when the server restarts or its role changes: set it in \
             spec.postgresql.parameters, then run ALTER SYSTEM RESET"
        )
    });
    let reserved = list_altered(input, is_reserved)
        .map(|names| format!("ALTER SYSTEM has set {names}, which pgherd manages: run ALTER SYSTEM RESET"));
    reserved.into_iter().chain(free).reduce(|first, second| format!("{first}; {second}"))
}

fn list_altered(input: &StatusInput<'_>, is_wanted: fn(&str) -> bool) -> Option<String> {
    let altered = input.observed.pods.iter().filter_map(|pod| {
        let names: Vec<&str> =
            pod.status()?.altered_parameters.iter().map(String::as_str).filter(|name| is_wanted(name)).collect();
        (!names.is_empty()).then(|| format!("{} on {}", names.join(", "), pod.name))
    });
    altered.reduce(|first, second| format!("{first}; {second}"))
}
