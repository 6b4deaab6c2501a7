//! `spec.scripts`.

use pgherd_core::agent_api::{ScriptPlan, ScriptRepeat};
use pgherd_crds::{PostgresClusterSpec, v1alpha1::postgres_cluster::ScriptRun};

use super::{
    Problems,
    sources::{Source, check_short_name},
};
use crate::{context::declared_script::DeclaredScript, declared_roles::find_app_database};

/// The scripts in their order. Validation reports those that are left out because they have no source.
#[must_use]
pub fn declare_scripts(spec: &PostgresClusterSpec) -> Vec<DeclaredScript> {
    let scripts = spec.scripts.iter().flatten().enumerate().filter_map(|(index, script)| {
        let field = format!("spec.scripts[{index}]");
        let source = Source::of_key(&field, script.secret_key_ref.as_ref(), script.config_map_key_ref.as_ref())?;
        let plan = ScriptPlan {
            name: script.name.clone(),
            database: script.database.clone().unwrap_or_else(|| find_app_database(spec).to_owned()),
            role: script.role.clone(),
            repeat: match script.run.unwrap_or_default() {
                ScriptRun::Once => ScriptRepeat::Never,
                ScriptRun::OnChange => ScriptRepeat::IfChanged,
                ScriptRun::EachCopy => ScriptRepeat::InEachCopy,
            },
            is_secret: script.secret_key_ref.is_some(),
        };
        Some(DeclaredScript {
            plan,
            names_database: script.database.is_some(),
            field,
            object: source.object,
            key: source.key?,
        })
    });
    scripts.collect()
}

pub(super) fn validate_scripts(spec: &PostgresClusterSpec, problems: &mut Problems) -> Vec<DeclaredScript> {
    for (index, script) in spec.scripts.iter().flatten().enumerate() {
        let field = format!("spec.scripts[{index}]");
        check_short_name(&field, &script.name, problems);
        if script.secret_key_ref.is_some() == script.config_map_key_ref.is_some() {
            problems.add(&field, "needs exactly one of secretKeyRef and configMapKeyRef");
        }
        for (part, name) in [("database", &script.database), ("role", &script.role)] {
            if name.as_ref().is_some_and(|name| name.chars().any(char::is_control)) {
                problems
                    .add(format!("{field}.{part}"), "must be a name without line breaks or other control characters");
            }
        }
    }
    declare_scripts(spec)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::postgres_cluster::test_support::{validate, validated};

    fn with(more: &str) -> String {
        format!("{{instances: 1, storage: {{size: 1Gi}}, {more}}}")
    }

    #[test]
    fn a_script_runs_once_in_the_database_of_the_application_unless_it_says_otherwise() {
        let script = "scripts: [{name: seed, secretKeyRef: {name: sql, key: a}}]";
        let plan = |more: &str| validated(&with(more)).scripts.remove(0).plan;
        let (name, database) = ("seed".to_owned(), "app".to_owned());
        assert_eq!(
            plan(script),
            ScriptPlan { name, database, role: None, repeat: ScriptRepeat::Never, is_secret: true }
        );
        let roles =
            "roles: [{name: r, databases: [{name: other, access: ReadOnly}]}, {name: w, databases: [{name: wiki}]}]";
        assert_eq!(plan(&format!("{script}, {roles}")).database, "wiki");
    }

    #[test]
    fn a_script_without_a_source_or_with_a_broken_name_is_refused() {
        for (script, said) in [
            ("name: a", "spec.scripts[0]: needs exactly one of"),
            (r#"name: a, role: "a\nb", secretKeyRef: {name: s, key: k}"#, "spec.scripts[0].role: must be a name"),
        ] {
            let error = validate(&with(&format!("scripts: [{{{script}}}]"))).unwrap_err().to_string();
            assert!(error.contains(said), "{error}");
        }
    }
}
