//! Parameters with which instances or poolers don't run as the spec says.

use std::collections::BTreeSet;

use pgherd_core::{
    message::{name_some, render_command},
    postgres::parameters::is_reserved,
};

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
    let managed = describe_altered(input, is_reserved, "which pgherd manages: reset it there");
    let fix = "which is lost when the server restarts or its role changes: set it in spec.postgresql.parameters, then reset it there";
    let free = describe_altered(input, |name| !is_reserved(name), fix);
    managed.into_iter().chain(free).reduce(|first, second| format!("{first}; {second}"))
}

fn describe_altered(input: &StatusInput<'_>, is_wanted: fn(&str) -> bool, fix: &str) -> Option<String> {
    let mut commands = String::new();
    let altered = input.observed.pods.iter().filter_map(|pod| {
        let names: Vec<&str> =
            pod.status()?.altered_parameters.iter().map(String::as_str).filter(|name| is_wanted(name)).collect();
        commands.extend(names.iter().map(|name| render_command(format!("ALTER SYSTEM RESET {name};"))));
        (!names.is_empty()).then(|| format!("{} on {}", name_some(&names), pod.name))
    });
    let names = altered.reduce(|first, second| format!("{first}; {second}"))?;
    Some(format!("ALTER SYSTEM has set {names}, {fix}{commands}"))
}
