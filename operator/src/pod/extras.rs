//! What users add to pods: labels, annotations and environment variables.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{EnvVar, EnvVarSource, ObjectFieldSelector};
use kube::api::ObjectMeta;

/// What the pods carry besides PostgreSQL.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct PodExtras {
    /// Labels of `spec.inheritedMetadata`.
    pub labels: BTreeMap<String, String>,
    /// Annotations of `spec.inheritedMetadata`.
    pub annotations: BTreeMap<String, String>,
    /// `spec.env`, in its order.
    pub env: Vec<EnvVar>,
    /// Annotations of the ServiceAccounts.
    pub account_annotations: BTreeMap<String, String>,
}

/// Adds the labels and annotations. What is there stays, because pgherd finds its objects by it.
pub fn inherit(metadata: &mut ObjectMeta, extras: &PodExtras) {
    add(&mut metadata.labels, &extras.labels);
    add(&mut metadata.annotations, &extras.annotations);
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

/// A variable with a field of the pod.
#[must_use]
pub fn field_variable(name: &str, path: &str) -> EnvVar {
    let field = ObjectFieldSelector { field_path: path.to_owned(), api_version: Some("v1".to_owned()) };
    let source = EnvVarSource { field_ref: Some(field), ..EnvVarSource::default() };
    EnvVar { name: name.to_owned(), value: None, value_from: Some(source) }
}
