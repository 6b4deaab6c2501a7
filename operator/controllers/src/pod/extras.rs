//! What users add to pods: labels, annotations, environment variables, files and a ServiceAccount.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{ConfigMapKeySelector, EnvVar, EnvVarSource, ObjectFieldSelector, SecretKeySelector};
use kube::api::ObjectMeta;
use pgherd_core::agent_api::paths;
use pgherd_crds::v1alpha1::postgres_cluster::RunAs;

use super::files::{FileKind, Files, ObjectName};

/// What the pods carry besides PostgreSQL.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct PodExtras {
    /// Labels of `spec.inheritedMetadata`.
    pub labels: BTreeMap<String, String>,
    /// Annotations of `spec.inheritedMetadata`.
    pub annotations: BTreeMap<String, String>,
    /// `spec.env`, in its order.
    pub env: Vec<EnvVar>,
    /// The folders of `spec.files`.
    pub files: Vec<UserFolder>,
    /// The user's ServiceAccount, which takes the place of pgherd's own.
    pub account: Option<String>,
    /// Annotations of the ServiceAccounts.
    pub account_annotations: BTreeMap<String, String>,
    /// `spec.jobs.labels`.
    pub job_labels: BTreeMap<String, String>,
    /// `spec.jobs.annotations`.
    pub job_annotations: BTreeMap<String, String>,
    /// `spec.runAs`.
    pub run_as: Option<RunAs>,
}

/// An entry of `spec.files`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UserFolder {
    pub name: String,
    pub object: ObjectName,
    pub kind: FileKind,
}

impl PodExtras {
    /// The same, with the labels and annotations that Jobs inherit.
    #[must_use]
    pub fn for_jobs(mut self) -> Self {
        self.labels.append(&mut self.job_labels);
        self.annotations.append(&mut self.job_annotations);
        self
    }

    /// Mounts `spec.files`.
    pub fn add_files(&self, files: &mut Files) {
        for UserFolder { name, object, kind } in &self.files {
            files.add_object(&format!("files-{name}"), object, &[], *kind, &format!("{}/{name}", paths::FILES));
        }
    }
}

/// Adds the labels and annotations. What is there stays, because pgherd finds its objects by it.
pub fn inherit(metadata: &mut ObjectMeta, extras: &PodExtras) {
    add(&mut metadata.labels, &extras.labels);
    add(&mut metadata.annotations, &extras.annotations);
}

/// Adds only the labels, which a policy may demand of every kind of object.
pub fn inherit_labels(metadata: &mut ObjectMeta, extras: &PodExtras) {
    add(&mut metadata.labels, &extras.labels);
}

fn add(entries: &mut Option<BTreeMap<String, String>>, more: &BTreeMap<String, String>) {
    // An empty map would be another object than none.
    if more.is_empty() {
        return;
    }
    let entries = entries.get_or_insert_default();
    for (key, value) in more {
        entries.entry(key.clone()).or_insert_with(|| value.clone());
    }
}

/// A variable with exactly this text. A kubelet replaces `$(NAME)` with another variable's value, and two dollar signs with one.
#[must_use]
pub fn text_variable(name: &str, value: &str) -> EnvVar {
    EnvVar { name: name.to_owned(), value: Some(value.replace('$', "$$")), value_from: None }
}

/// A variable with the value of a key.
#[must_use]
pub fn key_variable(name: &str, object: ObjectName, key: &str) -> EnvVar {
    let (mut source, key) = (EnvVarSource::default(), key.to_owned());
    match object {
        ObjectName::Secret(name) => source.secret_key_ref = Some(SecretKeySelector { name, key, optional: None }),
        ObjectName::ConfigMap(name) => {
            source.config_map_key_ref = Some(ConfigMapKeySelector { name, key, optional: None })
        }
    }
    EnvVar { name: name.to_owned(), value: None, value_from: Some(source) }
}

/// A variable with a field of the pod.
#[must_use]
pub fn field_variable(name: &str, path: &str) -> EnvVar {
    let field = ObjectFieldSelector { field_path: path.to_owned(), api_version: Some("v1".to_owned()) };
    let source = EnvVarSource { field_ref: Some(field), ..EnvVarSource::default() };
    EnvVar { name: name.to_owned(), value: None, value_from: Some(source) }
}
