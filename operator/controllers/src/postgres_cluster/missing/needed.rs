//! Lists the objects that a new pod of an instance needs, each with the field that names it. Pure.

use pgherd_core::agent_api::paths;
use pgherd_crds::{PostgresCluster, PostgresClusterSpec, v1alpha1::postgres_cluster::RolloutPhase};
use serde_json::{Map, Value};

use crate::{
    pod::files::ObjectName,
    postgres_cluster::validate::{rolled::find_rolled_fields, sources::list_sources},
};

/// An object that the spec names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Object {
    /// A Secret or a ConfigMap, and the key that it must have.
    Values(ObjectName, Option<String>),
    ServiceAccount(String),
    PriorityClass(String),
    StorageClass(String),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Needed {
    pub(super) field: String,
    pub(super) object: Object,
}

/// The fields of the spec with which the instances were last started, by their JSON pointers.
type Running = Map<String, Value>;

pub(super) fn list_needed(cluster: &PostgresCluster) -> Vec<Needed> {
    let spec = &cluster.spec;
    let sources = list_sources(cluster).into_iter();
    let mut needed: Vec<Needed> = sources
        .map(|source| Needed { field: source.field, object: Object::Values(source.object, source.key) })
        .collect();
    let account = spec.service_account.as_ref().and_then(|account| account.name.clone());
    needed.extend(account.map(|name| need("spec.serviceAccount.name", Object::ServiceAccount(name))));
    // These are checked only before a restart. A new cluster has no pod to lose, and starts without the store's Secrets.
    if let Some(running) = find_outdated(cluster) {
        needed.extend(list_store_secrets(spec));
        needed.extend(list_new_pull_secrets(spec, running));
        needed.extend(list_new_storage_classes(spec, running));
        let priority = spec.priority_class_name.clone().filter(|name| !name.is_empty());
        needed.extend(priority.map(|name| need("spec.priorityClassName", Object::PriorityClass(name))));
    }
    needed
}

/// What the instances run with, if they may have to restart.
pub(super) fn find_outdated(cluster: &PostgresCluster) -> Option<&Running> {
    let status = cluster.status.as_ref().filter(|status| status.system_id.is_some())?;
    let rollout = status.rollout.as_ref()?;
    let wanted = find_rolled_fields(cluster);
    let mut fields = wanted.keys().chain(rollout.worked.keys()).filter(|key| key.starts_with('/'));
    let has_changed = fields.any(|field| wanted.get(field) != rollout.worked.get(field));
    (has_changed || matches!(rollout.phase, RolloutPhase::Pending | RolloutPhase::Running)).then_some(&rollout.worked)
}

fn need(field: &str, object: Object) -> Needed {
    Needed { field: field.to_owned(), object }
}

fn need_secret(field: &str, name: &str, key: Option<&str>) -> Needed {
    need(field, Object::Values(ObjectName::Secret(name.to_owned()), key.map(str::to_owned)))
}

fn list_store_secrets(spec: &PostgresClusterSpec) -> Vec<Needed> {
    let Some(backup) = &spec.backup else { return Vec::new() };
    let store = &backup.object_store;
    let credentials = store.credentials_secret_ref.as_ref().map(|secret| &secret.name);
    let ca = store.ca_secret_ref.as_ref().map(|secret| &secret.name);
    let identity = backup.encryption.as_ref().map(|encryption| &encryption.identity_secret_ref.name);
    let secrets = [
        ("spec.backup.objectStore.credentialsSecretRef", credentials, None),
        ("spec.backup.objectStore.caSecretRef", ca, Some("ca.crt")),
        ("spec.backup.encryption.identitySecretRef", identity, Some(paths::AGE_IDENTITY)),
    ];
    // Validation refuses an empty name.
    let named =
        secrets.into_iter().filter_map(|(field, name, key)| Some((field, name.filter(|name| !name.is_empty())?, key)));
    named.map(|(field, name, key)| need_secret(field, name, key)).collect()
}

/// The kubelet skips a pull Secret that does not exist, so one that the instances already run without is not needed.
fn list_new_pull_secrets(spec: &PostgresClusterSpec, running: &Running) -> Vec<Needed> {
    let known = running.get("/imagePullSecrets").and_then(Value::as_array);
    let is_new = |name: &str| !name.is_empty() && known.into_iter().flatten().all(|secret| secret["name"] != name);
    let secrets = spec.image_pull_secrets.iter().flatten().enumerate().filter(|(_, secret)| is_new(&secret.name));
    secrets.map(|(index, secret)| need_secret(&format!("spec.imagePullSecrets[{index}]"), &secret.name, None)).collect()
}

/// Volumes that are made by hand can have a class without a StorageClass object, so a class that is in use is not checked.
fn list_new_storage_classes(spec: &PostgresClusterSpec, running: &Running) -> Vec<Needed> {
    let used = ["/storage/storageClassName", "/walStorage/storageClassName"].map(|field| running.get(field)?.as_str());
    let volumes = [("spec.storage", Some(&spec.storage)), ("spec.walStorage", spec.wal_storage.as_ref())];
    let classes =
        volumes.into_iter().filter_map(|(field, storage)| Some((field, storage?.storage_class_name.as_deref()?)));
    let new = classes.filter(|(_, class)| !class.is_empty() && !used.contains(&Some(class)));
    new.map(|(field, class)| need(&format!("{field}.storageClassName"), Object::StorageClass(class.to_owned())))
        .collect()
}
