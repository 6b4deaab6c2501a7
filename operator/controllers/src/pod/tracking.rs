//! Keeps GitOps tools from pruning volume claims and generated Secrets. These objects have no owner, because they outlive their cluster.
//! A tool that finds its tracking key on such an object takes it for one of its own that has left Git, and deletes it.

use std::collections::BTreeMap;

use kube::api::ObjectMeta;
use serde_json::{Map, Value, json};

use super::extras::{PodExtras, inherit};

/// The labels and annotations by which Argo CD, Flux, Helm and kubectl recognise their objects. Their other keys are inherited, because
/// some of them forbid pruning.
const TRACKING_KEYS: [&str; 11] = [
    "app.kubernetes.io/instance",
    "applyset.kubernetes.io/part-of",
    "argocd.argoproj.io/installation-id",
    "argocd.argoproj.io/instance",
    "argocd.argoproj.io/tracking-id",
    "helm.toolkit.fluxcd.io/name",
    "helm.toolkit.fluxcd.io/namespace",
    "kustomize.toolkit.fluxcd.io/name",
    "kustomize.toolkit.fluxcd.io/namespace",
    "meta.helm.sh/release-name",
    "meta.helm.sh/release-namespace",
];
/// Argo CD can be set to track by any label. So an object with inherited labels also gets these annotations.
const PROTECTION: [(&str, &str); 2] = [
    ("argocd.argoproj.io/sync-options", "Prune=false,Delete=false"),
    ("argocd.argoproj.io/compare-options", "IgnoreExtraneous"),
];
/// The names of the tools' field managers begin with these.
const TOOLS: [&str; 3] = ["argocd", "kustomize-controller", "helm"];

type Entries = BTreeMap<String, String>;

/// Whether a GitOps tool recognises its objects by this key.
#[must_use]
pub fn is_tracking(key: &str) -> bool {
    TRACKING_KEYS.contains(&key)
}

/// [`inherit`] for an object that no tool may prune.
pub fn inherit_untracked(metadata: &mut ObjectMeta, extras: &PodExtras) {
    inherit(metadata, extras);
    for entries in [&mut metadata.labels, &mut metadata.annotations] {
        entries.iter_mut().for_each(|entries| entries.retain(|key, _| !is_tracking(key)));
        entries.take_if(|entries| entries.is_empty());
    }
    for (key, value) in list_missing_protection(metadata, &extras.labels) {
        metadata.annotations.get_or_insert_default().insert(key.to_owned(), value.to_owned());
    }
}

fn list_missing_protection(metadata: &ObjectMeta, inherited: &Entries) -> Vec<(&'static str, &'static str)> {
    let has = |entries: Option<&Entries>, key: &str| entries.is_some_and(|entries| entries.contains_key(key));
    let is_needed = inherited.keys().any(|key| !is_tracking(key) && has(metadata.labels.as_ref(), key));
    PROTECTION.into_iter().filter(|(key, _)| is_needed && !has(metadata.annotations.as_ref(), key)).collect()
}

/// The merge patch that does the same to an existing object, given the cluster's `inherited` labels. None if it needs no change, or if
/// a tool has applied it: such an object really is in Git, and the tool would put its keys back.
#[must_use]
pub fn plan_untracking(metadata: &ObjectMeta, inherited: &Entries) -> Option<Value> {
    let mut managers = metadata.managed_fields.iter().flatten().filter_map(|entry| entry.manager.as_ref());
    if managers.any(|manager| TOOLS.iter().any(|tool| manager.starts_with(tool))) {
        return None;
    }
    let remove = |entries: Option<&Entries>| -> Map<String, Value> {
        let keys = entries.into_iter().flat_map(Entries::keys);
        keys.filter(|key| is_tracking(key)).map(|key| (key.clone(), Value::Null)).collect()
    };
    let (labels, mut annotations) = (remove(metadata.labels.as_ref()), remove(metadata.annotations.as_ref()));
    let protection = list_missing_protection(metadata, inherited);
    annotations.extend(protection.into_iter().map(|(key, value)| (key.to_owned(), value.into())));
    let has_changes = !labels.is_empty() || !annotations.is_empty();
    has_changes.then(|| json!({"metadata": {"uid": metadata.uid, "labels": labels, "annotations": annotations}}))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn labelled_by(manager: &str) -> ObjectMeta {
        serde_json::from_value(json!({
            "uid": "u", "managedFields": [{"manager": manager}],
            "labels": {"app.kubernetes.io/instance": "web", "team": "shop"},
            "annotations": {"meta.helm.sh/release-name": "web", "argocd.argoproj.io/sync-options": "Prune=confirm"},
        }))
        .unwrap()
    }

    #[test]
    fn an_existing_object_loses_its_tracking_keys_unless_a_tool_has_applied_it() {
        let inherited = [("team".to_owned(), "shop".to_owned())].into();
        let expected = json!({"metadata": {
            "uid": "u", "labels": {"app.kubernetes.io/instance": null},
            "annotations": {"meta.helm.sh/release-name": null, "argocd.argoproj.io/compare-options": "IgnoreExtraneous"},
        }});
        assert_eq!(plan_untracking(&labelled_by("kube-controller-manager"), &inherited), Some(expected));
        assert_eq!(plan_untracking(&labelled_by("argocd-controller"), &inherited), None);
    }

    #[test]
    fn a_new_object_needs_no_patch() {
        for labels in [Entries::new(), labelled_by("").labels.unwrap()] {
            let (mut metadata, extras) = (ObjectMeta::default(), PodExtras { labels, ..PodExtras::default() });
            inherit_untracked(&mut metadata, &extras);
            assert_eq!(plan_untracking(&metadata, &extras.labels), None);
            assert_eq!(metadata.annotations.is_some(), !extras.labels.is_empty());
        }
    }
}
