//! Whole Jobs, whatever they do: they run where instances may, can do nothing on their node, and are tried once. Pure.

mod resources;

use std::collections::BTreeMap;

use k8s_openapi::{
    api::{
        batch::v1::{Job, JobSpec, PodFailurePolicy, PodFailurePolicyOnPodConditionsPattern, PodFailurePolicyRule},
        core::v1::{
            Affinity, Container, DownwardAPIVolumeFile, DownwardAPIVolumeSource, EnvVar, LocalObjectReference,
            ObjectFieldSelector, PodSpec, PodTemplateSpec, Volume,
        },
    },
    apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference},
};
use kube::ResourceExt;
use pgherd_crds::{
    PostgresCluster,
    names::{self, keys},
    v1alpha1::postgres_cluster::JobSettings,
};
use serde::Serialize;

pub use self::resources::{Needs, build_resources};
use super::{JobKind, create::JobError, end::DISRUPTED, outdated::note_generation};
use crate::pod::{
    extras::{PodExtras, inherit},
    files::{Collision, Files},
    probes::build_program_probe,
    security::{build_job_container_security, build_job_pod_security},
};

/// What it takes to begin anew is lost with a pod: autoscalers are asked to leave its node alone, each in its own words.
const KEEP: [(&str, &str); 2] =
    [("cluster-autoscaler.kubernetes.io/safe-to-evict", "false"), ("karpenter.sh/do-not-disrupt", "true")];

/// pgherd's program in its own image.
const PROGRAM: &str = "/usr/bin/pgherd";

/// A Job that Velero restored would run again, with what it was told long ago.
const NOT_COPIED: (&str, &str) = ("velero.io/exclude-from-backup", "true");

/// These variables of `spec.env` name the proxy of a store, and the servers that give tokens for it.
const STORE_VARIABLES: [&str; 4] = ["HTTPS_PROXY", "NO_PROXY", "AZURE_AUTHORITY_HOST", "GCE_METADATA_HOST"];

/// What a Job is made from.
#[derive(Clone, Debug)]
pub struct NewJob<'a, Config> {
    pub kind: JobKind,
    pub name: String,
    pub owner: OwnerReference,
    /// Labels with the objects that it is made for.
    pub labels: Vec<(&'static str, &'a str)>,
    /// The cluster that it works for: it runs on nodes and from registries that its instances may use.
    pub cluster: &'a PostgresCluster,
    /// What it is told.
    pub config: &'a Config,
    pub image: &'a str,
}

/// A Job that Kubernetes never tries again, and whose end tells whether its pod had to go: the controllers decide what comes next.
pub fn build_job<Config: Serialize>(input: &NewJob<'_, Config>, pod: PodSpec) -> Result<Job, JobError> {
    let config = serde_json::to_string(input.config)
        .map_err(|source| JobError::RenderConfig { name: input.name.clone(), source })?;
    let extras = PodExtras::of(&input.cluster.spec);
    let hints = KEEP.into_iter().map(|(key, value)| (key.to_owned(), value.to_owned()));
    let annotations = hints.chain(extras.job_annotations.clone());
    let own = [(keys::MANAGED_BY, names::MANAGER), (keys::NAME, input.kind.app), NOT_COPIED];
    let labels: BTreeMap<String, String> =
        own.iter().chain(&input.labels).map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
    let mut of_pod = ObjectMeta {
        labels: Some(labels.clone()),
        annotations: Some(annotations.chain([(input.kind.config.to_owned(), config)]).collect()),
        ..ObjectMeta::default()
    };
    // The label of the cluster is the Job's alone: whoever selects a cluster's pods by it means its instances.
    let of_cluster = (keys::CLUSTER.to_owned(), input.cluster.name_any());
    let mut of_job = ObjectMeta {
        name: Some(input.name.clone()),
        namespace: input.cluster.namespace(),
        labels: Some(labels.into_iter().chain([of_cluster]).collect()),
        owner_references: Some(vec![input.owner.clone()]),
        ..ObjectMeta::default()
    };
    let extras = extras.for_jobs();
    inherit(&mut of_job, &extras);
    inherit(&mut of_pod, &extras);
    let spec = JobSpec {
        backoff_limit: Some(0),
        pod_failure_policy: Some(fail_when_disrupted()),
        template: PodTemplateSpec { metadata: Some(of_pod), spec: Some(pod) },
        ..JobSpec::default()
    };
    Ok(note_generation(Job { metadata: of_job, spec: Some(spec), status: None }, input.cluster))
}

fn fail_when_disrupted() -> PodFailurePolicy {
    let disrupted = PodFailurePolicyOnPodConditionsPattern { type_: DISRUPTED.to_owned(), status: "True".to_owned() };
    let rule = PodFailurePolicyRule {
        action: "FailJob".to_owned(),
        on_pod_conditions: Some(vec![disrupted]),
        ..PodFailurePolicyRule::default()
    };
    PodFailurePolicy { rules: vec![rule] }
}

/// The first file of every Job: its configuration, which comes from an annotation of the pod.
#[must_use]
pub fn begin_files(kind: JobKind) -> Files {
    let field_path = format!("metadata.annotations['{}']", kind.config);
    let item = DownwardAPIVolumeFile {
        path: kind.config_file.to_owned(),
        field_ref: Some(ObjectFieldSelector { field_path, ..ObjectFieldSelector::default() }),
        ..DownwardAPIVolumeFile::default()
    };
    let source = DownwardAPIVolumeSource { items: Some(vec![item]), ..DownwardAPIVolumeSource::default() };
    let mut files = Files::default();
    let volume = Volume { name: "config".to_owned(), downward_api: Some(source), ..Volume::default() };
    files.add_read_only(volume, kind.config_dir);
    files
}

/// The pod, with the container that does the work. What pulls the instances' images pulls its image, and it is as important as they are.
pub fn build_pod<Config>(input: &NewJob<'_, Config>, files: Files) -> Result<PodSpec, Collision> {
    let (volumes, mounts) = files.finish()?;
    let (kind, cluster) = (input.kind, &input.cluster.spec);
    let container = Container {
        name: kind.command.to_owned(),
        image: Some(input.image.to_owned()),
        args: Some(vec![
            kind.command.to_owned(),
            "--config".to_owned(),
            format!("{}/{}", kind.config_dir, kind.config_file),
        ]),
        env: build_store_env(&PodExtras::of(cluster)),
        termination_message_policy: Some("FallbackToLogsOnError".to_owned()),
        resources: Some(build_resources(kind.needs, cluster)),
        liveness_probe: Some(build_program_probe(PROGRAM.to_owned())),
        readiness_probe: Some(build_program_probe(PROGRAM.to_owned())),
        security_context: Some(build_job_container_security()),
        volume_mounts: Some(mounts),
        ..Container::default()
    };
    let JobSettings { node_selector, tolerations, .. } = cluster.jobs.clone().unwrap_or_default();
    // How instances are spread among each other says nothing of a Job.
    let nodes = cluster.affinity.as_ref().and_then(|affinity| affinity.node_affinity.clone());
    let nodes = nodes.filter(|_| node_selector.is_none());
    let pull_secrets = cluster
        .image_pull_secrets
        .as_ref()
        .map(|secrets| secrets.iter().map(|secret| LocalObjectReference { name: secret.name.clone() }).collect());
    Ok(PodSpec {
        restart_policy: Some("Never".to_owned()),
        enable_service_links: Some(false),
        automount_service_account_token: Some(false),
        security_context: Some(build_job_pod_security(cluster.run_as)),
        containers: vec![container],
        volumes: Some(volumes),
        node_selector: node_selector.or_else(|| cluster.node_selector.clone()),
        tolerations: tolerations.or_else(|| cluster.tolerations.clone()),
        priority_class_name: cluster.priority_class_name.clone(),
        affinity: nodes.map(|nodes| Affinity { node_affinity: Some(nodes), ..Affinity::default() }),
        image_pull_secrets: pull_secrets,
        ..PodSpec::default()
    })
}

/// A Job reaches the store the way the instances do.
fn build_store_env(extras: &PodExtras) -> Option<Vec<EnvVar>> {
    let is_of_store = |variable: &&EnvVar| STORE_VARIABLES.contains(&variable.name.to_uppercase().as_str());
    Some(extras.env.iter().filter(is_of_store).cloned().collect::<Vec<_>>()).filter(|env| !env.is_empty())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::job::BACKUP;

    #[test]
    fn a_job_and_its_pod_carry_what_the_cluster_says_and_keep_their_own() {
        let spec = json!({"instances": 1, "storage": {"size": "1Gi"}, "inheritedMetadata": {
            "labels": {"team": "shop", "app.kubernetes.io/name": "mine"}, "annotations": {"note": "text", "bad key": "x"}},
            "env": [{"name": "TZ", "value": "UTC"}, {"name": "HTTPS_PROXY", "value": "http://a$b@proxy"}]});
        let input = NewJob {
            kind: BACKUP,
            name: "nightly".to_owned(),
            owner: OwnerReference::default(),
            labels: Vec::new(),
            cluster: &PostgresCluster::new("shop", serde_json::from_value(spec).unwrap()),
            config: &json!({}),
            image: "pgherd:1",
        };
        let env = build_pod(&input, Files::default()).unwrap().containers.remove(0).env;
        assert_eq!(json!(env), json!([{"name": "HTTPS_PROXY", "value": "http://a$$b@proxy"}]));
        let job = build_job(&input, PodSpec::default()).unwrap();
        let pod = job.spec.unwrap().template.metadata.unwrap();
        for metadata in [&job.metadata, &pod] {
            let labels = metadata.labels.as_ref().unwrap();
            assert_eq!((labels["team"].as_str(), labels["app.kubernetes.io/name"].as_str()), ("shop", "pgherd-backup"));
            let annotations = metadata.annotations.as_ref().unwrap();
            assert_eq!(annotations["note"], "text");
            assert!(!annotations.contains_key("bad key"));
        }
        assert_eq!(pod.annotations.unwrap()[BACKUP.config], "{}");
    }

    #[test]
    fn the_settings_for_jobs_replace_the_hints_for_autoscalers_and_the_nodes_of_the_instances() {
        let [(safe_to_evict, _), (do_not_disrupt, _)] = KEEP;
        let spec = json!({"instances": 1, "storage": {"size": "1Gi"}, "nodeSelector": {"pool": "database"},
            "affinity": {"nodeAffinity": {}}, "tolerations": [{"key": "database"}], "runAs": {"user": 20_000},
            "inheritedMetadata": {"labels": {"team": "shop", "kind": "database"}},
            "jobs": {"labels": {"kind": "batch", "app.kubernetes.io/name": "mine"}, "annotations": {safe_to_evict: "true"},
                "nodeSelector": {"pool": "spot"}, "tolerations": [{"key": "spot"}]}});
        let input = NewJob {
            kind: BACKUP,
            name: "nightly".to_owned(),
            owner: OwnerReference::default(),
            labels: Vec::new(),
            cluster: &PostgresCluster::new("shop", serde_json::from_value(spec).unwrap()),
            config: &json!({}),
            image: "pgherd:1",
        };
        let job = json!(build_job(&input, build_pod(&input, Files::default()).unwrap()).unwrap());
        let (metadata, pod) = (&job["spec"]["template"]["metadata"], &job["spec"]["template"]["spec"]);
        assert_eq!([safe_to_evict, do_not_disrupt].map(|key| &metadata["annotations"][key]), ["true", "true"]);
        assert_eq!(
            ["team", "kind", keys::NAME].map(|key| &metadata["labels"][key]),
            ["shop", "batch", "pgherd-backup"]
        );
        assert_eq!((&pod["nodeSelector"], &pod["affinity"]), (&json!({"pool": "spot"}), &json!(null)));
        assert_eq!(pod["tolerations"], json!([{"key": "spot"}]));
        assert_eq!(["runAsUser", "runAsGroup", "fsGroup"].map(|key| &pod["securityContext"][key]), [20_000; 3]);
    }
}
