//! What the pods carry besides PostgreSQL: others' labels and annotations, environment variables.

use std::collections::BTreeMap;

use pgherd_core::quantity::parse_spec_duration;
use pgherd_crds::{
    PostgresClusterSpec,
    names::keys,
    v1alpha1::postgres_cluster::{Services, Storage},
};

use super::{
    Problems, ValidatedCluster,
    sources::{check_env, check_files},
};
use crate::pod::{claims::ClaimSettings, extras::PodExtras, tracking::is_tracking};

impl PodExtras {
    /// Those of a spec, without what is wrong in it: Jobs are made as long as there is a cluster, and the cluster's status names the rest.
    #[must_use]
    pub fn of(spec: &PostgresClusterSpec) -> Self {
        validate_pods(spec, &mut Problems::default())
    }
}

/// Keys that pgherd and Kubernetes give pods, Jobs and claims their meaning by.
const OWNED: [&str; 7] = [
    "pgherd.dev/",
    "statefulset.kubernetes.io/",
    "apps.kubernetes.io/",
    "batch.kubernetes.io/",
    "controller-revision-hash",
    "controller-uid",
    "job-name",
];
/// What Kubernetes takes of annotations on one object; pgherd's own need some of it.
const MAX_ANNOTATIONS: usize = 128 * 1024;

/// Checks them.
pub(super) fn validate_pods(spec: &PostgresClusterSpec, problems: &mut Problems) -> PodExtras {
    let inherited = spec.inherited_metadata.as_ref();
    let labels = inherited.and_then(|inherited| inherited.labels.clone()).unwrap_or_default();
    let labels = check_labels(labels, "spec.inheritedMetadata.labels", problems);
    let field = "spec.inheritedMetadata.annotations";
    let annotations = inherited.and_then(|inherited| inherited.annotations.clone()).unwrap_or_default();
    let annotations = check_annotations(annotations, field, find_owned, problems);
    let field = "spec.serviceAccount.annotations";
    let of_account = spec.service_account.as_ref().and_then(|account| account.annotations.clone()).unwrap_or_default();
    let account_annotations = check_annotations(of_account, field, |_| None, problems);
    let account = spec.service_account.as_ref().and_then(|account| account.name.clone());
    let jobs = spec.jobs.clone().unwrap_or_default();
    if spec.run_as.is_some_and(|ids| ids.user == 0 || ids.group == Some(0)) {
        problems.add("spec.runAs", "must not name root: choose IDs from 1 on");
    }
    PodExtras {
        labels,
        annotations,
        env: check_env(spec, problems),
        files: check_files(spec, problems),
        account,
        account_annotations,
        job_labels: check_labels(jobs.labels.unwrap_or_default(), "spec.jobs.labels", problems),
        job_annotations: check_annotations(
            jobs.annotations.unwrap_or_default(),
            "spec.jobs.annotations",
            find_owned,
            problems,
        ),
        run_as: spec.run_as,
    }
}

/// What the claims of a volume carry. `field` is the one that holds `storage`.
pub(super) fn validate_claims(field: &str, storage: &Storage, problems: &mut Problems) -> ClaimSettings {
    let mut check = |entries: &Option<BTreeMap<String, String>>, field: String| {
        let mut entries = entries.clone().unwrap_or_default();
        entries.retain(|key, _| keep(find_claim_fault(key), &field, key, problems));
        (entries, field)
    };
    let (labels, of_labels) = check(&storage.labels, format!("{field}.labels"));
    let (annotations, of_annotations) = check(&storage.annotations, format!("{field}.annotations"));
    ClaimSettings {
        labels: check_labels(labels, &of_labels, problems),
        annotations: check_annotations(annotations, &of_annotations, find_owned, problems),
        attributes_class: storage.volume_attributes_class_name.clone(),
    }
}

fn find_claim_fault(key: &str) -> Option<String> {
    if is_tracking(key) {
        return Some("would let a GitOps tool delete the volumes: choose another key".to_owned());
    }
    let is_of_binding = ["pv.kubernetes.io/", "volume.kubernetes.io/", "volume.beta.kubernetes.io/"]
        .iter()
        .any(|it| key.starts_with(it));
    (is_of_binding || [keys::NAME, keys::MANAGED_BY].contains(&key))
        .then(|| "is set by pgherd or Kubernetes: choose another key".to_owned())
}

fn check_labels(
    mut labels: BTreeMap<String, String>,
    field: &str,
    problems: &mut Problems,
) -> BTreeMap<String, String> {
    labels.retain(|key, value| {
        let fault = find_owned(key).or_else(|| find_key_fault(key)).or_else(|| find_value_fault(value));
        keep(fault, field, key, problems)
    });
    labels
}

/// The Services for clients, without annotations that can't be had.
pub(super) fn validate_services(spec: &PostgresClusterSpec, problems: &mut Problems) -> Services {
    let mut services = spec.services.clone().unwrap_or_default();
    for (name, template) in [("rw", &mut services.rw), ("ro", &mut services.ro), ("r", &mut services.r)] {
        let Some(template) = template else { continue };
        let field = format!("spec.services.{name}.annotations");
        template.annotations =
            template.annotations.take().map(|all| check_annotations(all, &field, find_owned, problems));
    }
    if services.max_replica_lag.as_deref().is_some_and(|text| parse_lag_ms(text).is_none()) {
        problems.add("spec.services.maxReplicaLag", "must be a duration of at least one second, such as 30s");
    }
    services
}

fn parse_lag_ms(text: &str) -> Option<u64> {
    u64::try_from(parse_spec_duration(text).ok()?.as_millis()).ok().filter(|ms| *ms >= 1_000)
}

impl ValidatedCluster {
    /// `spec.services.maxReplicaLag` in milliseconds.
    #[must_use]
    pub fn max_replica_lag_ms(&self) -> Option<u64> {
        parse_lag_ms(self.services.max_replica_lag.as_deref()?)
    }
}

/// Notes the fault of an entry; without one the entry is kept.
fn keep(fault: Option<String>, field: &str, key: &str, problems: &mut Problems) -> bool {
    let is_good = fault.is_none();
    if let Some(fault) = fault {
        problems.add(format!("{field}[\"{key}\"]"), fault);
    }
    is_good
}

fn check_annotations(
    mut annotations: BTreeMap<String, String>,
    field: &str,
    find_more: impl Fn(&str) -> Option<String>,
    problems: &mut Problems,
) -> BTreeMap<String, String> {
    // Kubernetes reads keys of annotations as if they were in lower case.
    annotations
        .retain(|key, _| keep(find_more(key).or_else(|| find_key_fault(&key.to_lowercase())), field, key, problems));
    if annotations.iter().map(|(key, value)| key.len() + value.len()).sum::<usize>() > MAX_ANNOTATIONS {
        problems.add(field, format!("has more than {} KiB in all: shorten it", MAX_ANNOTATIONS / 1024));
        annotations.clear();
    }
    annotations
}

fn find_owned(key: &str) -> Option<String> {
    let owned = OWNED.iter().any(|owned| if owned.ends_with('/') { key.starts_with(owned) } else { key == *owned });
    owned.then(|| "is set by pgherd or Kubernetes: choose another key".to_owned())
}

/// A name, or a domain, a slash and a name.
pub(super) fn find_key_fault(key: &str) -> Option<String> {
    let (domain, name) = key.split_once('/').map_or((None, key), |(domain, name)| (Some(domain), name));
    let label = |part: &str| {
        let allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
        !part.is_empty() && part.chars().all(allowed) && !part.starts_with('-') && !part.ends_with('-')
    };
    let is_domain = |domain: &str| domain.len() <= 253 && domain.split('.').all(label);
    let is_good = domain.is_none_or(is_domain) && !name.is_empty() && is_word(name);
    (!is_good).then(|| {
        "is not a valid key: write a name of at most 63 letters, digits, '-', '_' and '.', or a domain, a slash and such a name".to_owned()
    })
}

fn find_value_fault(value: &str) -> Option<String> {
    (!is_word(value)).then(|| {
        format!(
            "has the value \"{value}\", which no label can have: write at most 63 letters, digits, '-', '_' and '.', a letter or digit first \
             and last; or make it an annotation"
        )
    })
}

/// Also an empty one.
pub(super) fn is_word(text: &str) -> bool {
    let edge = |c: Option<char>| c.is_none_or(|c| c.is_ascii_alphanumeric());
    let allowed = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    text.len() <= 63 && text.chars().all(allowed) && edge(text.chars().next()) && edge(text.chars().last())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::postgres_cluster::test_support::{cluster, validate, validated};

    fn spec(more: &str) -> String {
        format!("{{instances: 1, storage: {{size: 1Gi}}, {more}}}")
    }

    #[test]
    fn what_kubernetes_takes_is_taken() {
        let pods = validated(&spec(
            "inheritedMetadata: {labels: {team: shop, example.com/cost-centre: '', app.kubernetes.io/part-of: A_1.b}, \
             annotations: {Example.COM/Note: 'any text, ä'}}, serviceAccount: {annotations: {eks.amazonaws.com/role-arn: 'arn:aws:iam::1:role/pg'}}, \
             env: [{name: TZ, value: Europe/Berlin}, {name: _x, value: ''}]",
        ))
        .pods;
        assert_eq!((pods.labels.len(), pods.annotations.len(), pods.env.len()), (3, 1, 2));
        assert_eq!(pods.account_annotations["eks.amazonaws.com/role-arn"], "arn:aws:iam::1:role/pg");
    }

    #[test]
    fn what_is_wrong_is_named_and_kept_from_jobs() {
        let long = "x".repeat(64);
        for (more, field) in [
            ("inheritedMetadata: {labels: {team: 'two words'}}", "spec.inheritedMetadata.labels[\"team\"]"),
            ("inheritedMetadata: {labels: {team: -x}}", "labels[\"team\"]"),
            (&format!("inheritedMetadata: {{labels: {{{long}: x}}}}"), "spec.inheritedMetadata.labels[\"xxx"),
            ("inheritedMetadata: {labels: {a/b/c: x}}", "labels[\"a/b/c\"]"),
            ("inheritedMetadata: {labels: {Example.com/b: x}}", "labels[\"Example.com/b\"]"),
            ("inheritedMetadata: {labels: {pgherd.dev/role: primary}}", "set by pgherd"),
            ("inheritedMetadata: {annotations: {job-name: x}}", "spec.inheritedMetadata.annotations[\"job-name\"]"),
            ("serviceAccount: {annotations: {'': x}}", "spec.serviceAccount.annotations[\"\"]"),
            ("env: [{name: PGDATA, value: /x}]", "spec.env[0].name"),
            ("env: [{name: A, value: x}, {name: A, value: y}]", "spec.env[1].name"),
            ("env: [{name: 1A, value: x}]", "spec.env[0].name"),
        ] {
            let said = validate(&spec(more)).unwrap_err().to_string();
            assert!(said.contains(field), "{more}: {said}");
            let kept = PodExtras::of(&cluster(&spec(more)).spec);
            assert!(kept.labels.is_empty() && kept.annotations.is_empty() && kept.account_annotations.is_empty());
        }
    }
}
