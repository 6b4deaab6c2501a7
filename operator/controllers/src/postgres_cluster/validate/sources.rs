//! `spec.env` and `spec.files`, and the Secrets and ConfigMaps that they come from.

use k8s_openapi::api::core::v1::EnvVar;
use pgherd_crds::{
    PostgresCluster, PostgresClusterSpec,
    v1alpha1::{postgres_cluster::MountedFiles, shared::KeyReference},
};

use super::{Problems, scripts::declare_scripts};
use crate::pod::{
    extras::{UserFolder, key_variable, text_variable},
    files::{FileKind, ObjectName},
};

/// The longest name that is made part of the name of a volume or a container.
const MAX_NAME: usize = 40;

/// A Secret or a ConfigMap that the spec refers to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Source {
    /// The field with the reference.
    pub field: String,
    pub object: ObjectName,
    /// None if all its keys are used.
    pub key: Option<String>,
}

impl Source {
    /// The reference of the entry `field`. None unless it has exactly one.
    #[must_use]
    pub fn of_key(field: &str, secret: Option<&KeyReference>, config_map: Option<&KeyReference>) -> Option<Self> {
        let (part, object, reference) = match (secret, config_map) {
            (Some(secret), None) => ("secretKeyRef", ObjectName::Secret(secret.name.clone()), secret),
            (None, Some(map)) => ("configMapKeyRef", ObjectName::ConfigMap(map.name.clone()), map),
            _ => return None,
        };
        Some(Self { field: format!("{field}.{part}"), object, key: Some(reference.key.clone()) })
    }

    fn of_files(field: &str, files: &MountedFiles) -> Option<Self> {
        let (part, object) = match (&files.secret_ref, &files.config_map_ref) {
            (Some(secret), None) => ("secretRef", ObjectName::Secret(secret.name.clone())),
            (None, Some(map)) => ("configMapRef", ObjectName::ConfigMap(map.name.clone())),
            _ => return None,
        };
        Some(Self { field: format!("{field}.{part}"), object, key: None })
    }
}

/// All objects that the pods' variables and files come from. The scripts of a copy count until the copy has been made.
#[must_use]
pub fn list_sources(cluster: &PostgresCluster) -> Vec<Source> {
    let spec = &cluster.spec;
    let has_data = cluster.status.as_ref().is_some_and(|status| status.system_id.is_some());
    let is_copied = !has_data && spec.bootstrap.as_ref().is_some_and(|bootstrap| bootstrap.recovery.is_some());
    let scripts = declare_scripts(spec).into_iter().filter(|script| is_copied && script.is_for_copies());
    let of_scripts = scripts.map(|script| Source { field: script.field, object: script.object, key: Some(script.key) });
    let of_env = spec.env.iter().flatten().enumerate().filter_map(|(index, variable)| {
        let field = format!("spec.env[{index}]");
        Source::of_key(&field, variable.secret_key_ref.as_ref(), variable.config_map_key_ref.as_ref())
    });
    let files = spec.files.iter().flatten().enumerate();
    let of_files = files.filter_map(|(index, files)| Source::of_files(&format!("spec.files[{index}]"), files));
    of_env.chain(of_files).chain(of_scripts).collect()
}

/// Checks a name that becomes part of the name of a volume or a container.
pub(super) fn check_short_name(field: &str, name: &str, problems: &mut Problems) -> bool {
    let is_allowed = |letter: char| letter.is_ascii_lowercase() || letter.is_ascii_digit() || letter == '-';
    let is_good =
        (1..=MAX_NAME).contains(&name.len()) && name.chars().all(is_allowed) && name.trim_matches('-') == name;
    if !is_good {
        problems.add(format!("{field}.name"), format!("must have 1 to {MAX_NAME} small letters, digits and '-'"));
    }
    is_good
}

pub(super) fn check_files(spec: &PostgresClusterSpec, problems: &mut Problems) -> Vec<UserFolder> {
    let mut folders = Vec::new();
    for (index, files) in spec.files.iter().flatten().enumerate() {
        let field = format!("spec.files[{index}]");
        match Source::of_files(&field, files) {
            Some(source) if check_short_name(&field, &files.name, problems) => {
                let kind = if files.executable == Some(true) { FileKind::Program } else { FileKind::Data };
                folders.push(UserFolder { name: files.name.clone(), object: source.object, kind });
            }
            Some(_) => {}
            None => problems.add(field, "needs exactly one of secretRef and configMapRef"),
        }
    }
    folders
}

pub(super) fn check_env(spec: &PostgresClusterSpec, problems: &mut Problems) -> Vec<EnvVar> {
    let mut env: Vec<EnvVar> = Vec::new();
    for (index, variable) in spec.env.iter().flatten().enumerate() {
        let (field, name) = (format!("spec.env[{index}]"), variable.name.as_str());
        if let Some(fault) = find_name_fault(name, &env) {
            problems.add(format!("{field}.name"), fault);
            continue;
        }
        match (
            &variable.value,
            Source::of_key(&field, variable.secret_key_ref.as_ref(), variable.config_map_key_ref.as_ref()),
        ) {
            (Some(value), None) if value.contains('\0') => {
                problems.add(format!("{field}.value"), "has a zero byte, which no environment variable can have");
            }
            (Some(value), None) => env.push(text_variable(name, value)),
            (None, Some(Source { object, key: Some(key), .. })) => env.push(key_variable(name, object, &key)),
            _ => problems.add(field, "needs exactly one of value, secretKeyRef and configMapKeyRef"),
        }
    }
    env
}

fn find_name_fault(name: &str, earlier: &[EnvVar]) -> Option<String> {
    let allowed = |c: char| c.is_ascii_alphanumeric() || c == '_';
    if name.is_empty() || name.starts_with(|c: char| c.is_ascii_digit()) || !name.chars().all(allowed) {
        Some(format!("\"{name}\" must have letters, digits and '_', and begin with no digit"))
    } else if ["POD_", "PG", "AWS_"].iter().any(|owned| name.starts_with(owned)) {
        Some(format!(
            "{name} begins with POD_, PG or AWS_, which pgherd sets; settings go to spec.postgresql.parameters"
        ))
    } else {
        earlier.iter().any(|known| known.name == name).then(|| format!("{name} is there twice: remove one"))
    }
}

#[cfg(test)]
mod tests {
    use crate::postgres_cluster::test_support::validate;

    #[test]
    fn an_entry_without_exactly_one_source_is_refused() {
        for (more, said) in [
            ("env: [{name: A}]", "spec.env[0]: needs exactly one of value"),
            ("env: [{name: A, value: x, secretKeyRef: {name: s, key: k}}]", "spec.env[0]: needs exactly one of value"),
            ("files: [{name: keys}]", "spec.files[0]: needs exactly one of secretRef"),
            ("files: [{name: ../tls, secretRef: {name: s}}]", "spec.files[0].name: must have"),
        ] {
            let error = validate(&format!("{{instances: 1, storage: {{size: 1Gi}}, {more}}}")).unwrap_err().to_string();
            assert!(error.contains(said), "{error}");
        }
    }
}
