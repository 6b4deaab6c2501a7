//! Parameters with which instances don't run as the spec says.

use std::collections::BTreeSet;

use super::StatusInput;
use crate::controllers::postgres_cluster::observe::ObservedPod;

/// Instances of other versions may say other things of the same parameter.
pub(super) fn name_refused(input: &StatusInput<'_>) -> BTreeSet<String> {
    let told = input.observed.pods.iter().filter_map(ObservedPod::status).flat_map(|status| &status.refused_parameters);
    told.map(|told| {
        format!(
            "spec.postgresql.parameters.{told}. Correct it; until then instances run with the last value that PostgreSQL accepted, or \
             without it"
        )
    })
    .collect()
}

/// By ALTER SYSTEM, on which instance.
pub(super) fn name_altered(input: &StatusInput<'_>) -> Option<String> {
    let altered = input.observed.pods.iter().filter_map(|pod| {
        let names = pod.status().map(|status| &status.altered_parameters).filter(|names| !names.is_empty())?;
        Some(format!("{} on {}", names.join(", "), pod.name))
    });
    let altered: Vec<String> = altered.collect();
    (!altered.is_empty()).then(|| {
        format!(
            "ALTER SYSTEM has set {}, which is lost when the server restarts or its role changes: set it in \
             spec.postgresql.parameters, then run ALTER SYSTEM RESET",
            altered.join("; ")
        )
    })
}
