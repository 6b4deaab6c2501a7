//! Which database a script runs in. The default follows the order of `spec.roles`, and a change of that list must never run a script in
//! another application's database. So a script stays with the database in which it was first tried.
//!
//! The status remembers that database, also after it was dropped. Where the status is new, as in a copy, the databases' records tell.

use pgherd_core::agent_api::{ScriptRecord, ScriptsRequest};
use pgherd_crds::PostgresClusterStatus;

use crate::context::{
    declared_script::DeclaredScript,
    scripts::{ScriptDatabases, ScriptsVerdict},
};

/// What is known of the scripts that are still in the spec. The operator's memory is ahead of the status.
pub(super) fn recall_databases(
    scripts: &[DeclaredScript],
    known: Option<&ScriptsVerdict>,
    status: Option<&PostgresClusterStatus>,
) -> ScriptDatabases {
    let published = status.iter().flat_map(|status| &status.scripts).map(|script| (&script.name, &script.database));
    let all = published.chain(known.iter().flat_map(|known| &known.databases));
    let is_declared = |name: &String| scripts.iter().any(|script| script.plan.name == *name);
    all.filter(|(name, _)| is_declared(name)).map(|(name, database)| (name.clone(), database.clone())).collect()
}

/// Whether the request has a script whose database only the records can tell.
pub(super) fn is_unplaced(request: &ScriptsRequest, scripts: &[DeclaredScript], databases: &ScriptDatabases) -> bool {
    let mut names = request.scripts.iter().map(|script| &script.plan.name);
    names.any(|name| !names_database(scripts, name) && !databases.contains_key(name))
}

/// Gives each script of the request its database, and notes that in `databases`. The oldest of the `records` comes first.
pub(super) fn place_scripts(
    request: &mut ScriptsRequest,
    scripts: &[DeclaredScript],
    records: &[ScriptRecord],
    databases: &mut ScriptDatabases,
) {
    for plan in request.scripts.iter_mut().map(|script| &mut script.plan) {
        if !names_database(scripts, &plan.name) {
            let ran_in = || records.iter().filter(|record| record.name == plan.name).map(|record| &record.database);
            let recorded = ran_in().find(|database| **database == plan.database).or_else(|| ran_in().next());
            if let Some(database) = databases.get(&plan.name).or(recorded).cloned() {
                plan.database = database;
            }
        }
        databases.insert(plan.name.clone(), plan.database.clone());
    }
}

fn names_database(scripts: &[DeclaredScript], name: &str) -> bool {
    scripts.iter().any(|script| script.plan.name == name && script.names_database)
}

#[cfg(test)]
mod tests {
    use pgherd_core::agent_api::Script;
    use pgherd_crds::PostgresCluster;
    use serde_json::json;

    use super::*;
    use crate::postgres_cluster::{test_support::cluster, validate::scripts::declare_scripts};

    /// The default database is `wiki`.
    fn with_seed(more: &str) -> PostgresCluster {
        cluster(&format!(
            "{{instances: 1, storage: {{size: 1Gi}}, scripts: [{{name: seed, secretKeyRef: {{name: sql, key: a}}, {more}}}], \
             roles: [{{name: wiki, databases: [{{name: wiki}}]}}, {{name: app, databases: [{{name: app}}]}}]}}"
        ))
    }

    #[test]
    fn a_script_stays_with_its_database_unless_the_spec_names_another() {
        for (more, published, ran_in, wanted) in [
            ("", None, vec![], "wiki"),
            ("", Some("dropped"), vec![], "dropped"),
            ("", None, vec!["app", "later"], "app"),
            ("", None, vec!["app", "wiki"], "wiki"),
            ("database: other", Some("app"), vec!["app"], "other"),
        ] {
            let scripts = declare_scripts(&with_seed(more).spec);
            let entries: Vec<_> =
                published.iter().map(|database| json!({"name": "seed", "database": database})).collect();
            let status = serde_json::from_value(json!({"scripts": entries})).unwrap();
            let mut databases = recall_databases(&scripts, None, Some(&status));
            let mut request =
                ScriptsRequest { scripts: vec![Script { plan: scripts[0].plan.clone(), text: String::new() }] };
            assert_eq!(is_unplaced(&request, &scripts, &databases), published.is_none());
            let record = |database: &str| ScriptRecord {
                name: "seed".into(),
                database: database.into(),
                sha256: String::new(),
                is_erased: false,
            };
            place_scripts(&mut request, &scripts, &Vec::from_iter(ran_in.into_iter().map(record)), &mut databases);
            assert_eq!([&request.scripts[0].plan.database, &databases["seed"]], [wanted; 2]);
        }
    }
}
