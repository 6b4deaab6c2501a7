//! `status.scripts`: the database that each script stays with.

use pgherd_crds::v1alpha1::postgres_cluster::ScriptStatus;

use super::input::StatusInput;

/// An entry stays for as long as its script is in the spec, also while a new operator knows nothing yet.
pub(super) fn build_scripts(input: &StatusInput<'_>) -> Vec<ScriptStatus> {
    let entries = input.cluster.scripts.iter().filter_map(|script| {
        let name = &script.plan.name;
        match input.scripts.and_then(|found| found.databases.get(name)) {
            Some(database) => Some(ScriptStatus { name: name.clone(), database: database.clone() }),
            None => input.cluster.status.scripts.iter().find(|published| published.name == *name).cloned(),
        }
    });
    entries.collect()
}
