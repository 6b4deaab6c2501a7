//! Whether a new cluster may start empty while the object store has backups under its name, and how it gets them back instead.

use kube::ResourceExt;
use pgherd_core::agent_api::FoundBackups;
use pgherd_crds::{
    PostgresCluster,
    consent::Consent,
    v1alpha1::{
        postgres_cluster::{BackupConfig, RestoreOnCreate, Script, ScriptRun},
        shared::ObjectStore,
    },
};
use serde_json::{Value, json};

/// What holds for a cluster whose volumes are empty.
#[derive(Clone, Debug, PartialEq)]
pub enum EmptyStart {
    /// It has no store, or it gets its data from a recovery or from `restoreOnCreate`.
    Unguarded,
    /// The user wants it empty, whatever the store has.
    Requested,
    /// It starts empty only if the store is proven to have no backup under its name.
    Guarded(Box<GuardedSpec>),
}

/// The fields of the spec that a restore of the found backups has to change.
#[derive(Clone, Debug, PartialEq)]
pub struct GuardedSpec {
    backup: BackupConfig,
    scripts: Vec<Script>,
    has_migration: bool,
}

pub(super) fn validate_empty_start(cluster: &PostgresCluster) -> EmptyStart {
    let spec = &cluster.spec;
    let Some(backup) = &spec.backup else { return EmptyStart::Unguarded };
    let recovers = spec.bootstrap.as_ref().is_some_and(|bootstrap| bootstrap.recovery.is_some());
    let request = Consent::StartEmpty.find_given(cluster.annotations());
    let is_requested = request.is_some_and(|uid| Some(uid) == cluster.metadata.uid.as_deref());
    match backup.restore_on_create {
        Some(RestoreOnCreate::IfFound | RestoreOnCreate::Always) => EmptyStart::Unguarded,
        Some(RestoreOnCreate::Never) => EmptyStart::Requested,
        None if is_requested => EmptyStart::Requested,
        None if recovers => EmptyStart::Unguarded,
        None => EmptyStart::Guarded(Box::new(GuardedSpec {
            backup: backup.clone(),
            scripts: spec.scripts.clone().unwrap_or_default(),
            has_migration: spec.migration.is_some(),
        })),
    }
}

/// The merge patch that makes the cluster restore these backups. The restored cluster must not write into their folder, so it gets
/// another prefix. It replaces the lost database, so neither the scripts that mask copies nor its migration may run in it.
#[must_use]
pub fn build_restore_patch(guarded: &GuardedSpec, name: &str, namespace: &str, found: &FoundBackups) -> Value {
    let GuardedSpec { backup, scripts, has_migration } = guarded;
    let prefix_of = |store: &ObjectStore| store.prefix.as_deref().unwrap_or(namespace).trim_end_matches('/').to_owned();
    let moved = |store: &ObjectStore| json!({"objectStore": {"prefix": format!("{}-restored", prefix_of(store))}});
    let source = ObjectStore { prefix: Some(prefix_of(&backup.object_store)), ..backup.object_store.clone() };
    let mut from = json!({"cluster": name, "systemId": found.system_id, "objectStore": source});
    if let Some(encryption) = &backup.encryption {
        from["encryption"] = json!({"identitySecretRef": encryption.identity_secret_ref});
    }
    let mut spec =
        json!({"bootstrap": {"initdb": null, "recovery": {"from": from}}, "backup": moved(&backup.object_store)});
    if let Some(mirror) = &backup.mirror {
        spec["backup"]["mirror"] = moved(&mirror.object_store);
    }
    if *has_migration {
        spec["migration"] = Value::Null;
    }
    if let Some(version) = found.other_version {
        spec["version"] = json!(version);
    }
    let unmasking: Vec<&Script> = scripts.iter().filter(|script| script.run != Some(ScriptRun::EachCopy)).collect();
    if unmasking.len() < scripts.len() {
        spec["scripts"] = json!(Some(unmasking).filter(|scripts| !scripts.is_empty()));
    }
    json!({"spec": spec})
}
