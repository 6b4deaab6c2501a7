//! Jobs that work on a cluster's part of the store and talk to nobody else: retention, deletion, verification. They have no
//! account in Kubernetes: how they ended is read from their pod's termination message. Pure.

use k8s_openapi::api::{batch::v1::Job, core::v1::PodSpec};
use kube::ResourceExt;
use pgherd_crds::names;
use serde::Serialize;

use super::{
    build::{NewJob, begin_files, build_job, build_pod},
    create::JobError,
};
use crate::{
    kubernetes::short_hash::hex8,
    pod::{
        extras::PodExtras,
        files::{Collision, Files, OWN_STORE, StoreSecrets},
    },
    postgres_cluster::validate::ValidatedStore,
};

/// A Job that has ended goes after this time; until then its log can be read.
const KEEP_ENDED_SECONDS: i32 = 1800;
/// Longest name: Kubernetes labels a Job's pods with it.
const MAX_NAME: usize = 63;

/// `<of>-<letter><hash of what makes the run what it is>`. What is too long is cut.
#[must_use]
pub fn render_job_name(of: &str, letter: char, run: &str) -> String {
    let suffix = format!("-{letter}{}", hex8(run));
    let keep = of.get(..MAX_NAME.saturating_sub(suffix.len()).min(of.len())).unwrap_or_default();
    format!("{}{suffix}", keep.trim_end_matches(['-', '.']))
}

/// A Job that needs the store's keys and nothing else.
pub fn build_store_job<Config: Serialize>(input: &NewJob<'_, Config>, store: &ValidatedStore) -> Result<Job, JobError> {
    build_job_with(input, store, StoreSecrets { identity: None, ..store.secrets() })
}

/// The same for a Job that reads the content of backups, and so needs the identity that decrypts them.
pub fn build_reading_job<Config: Serialize>(
    input: &NewJob<'_, Config>,
    store: &ValidatedStore,
) -> Result<Job, JobError> {
    build_job_with(input, store, store.secrets())
}

fn build_job_with<Config: Serialize>(
    input: &NewJob<'_, Config>,
    store: &ValidatedStore,
    secrets: StoreSecrets<'_>,
) -> Result<Job, JobError> {
    let mut files = begin_files(input.kind);
    files.add_store(OWN_STORE, secrets);
    build_expiring_job(input, build_store_pod(input, store, files)?)
}

/// The pod of a Job that talks only to the store.
pub fn build_store_pod<Config>(
    input: &NewJob<'_, Config>,
    store: &ValidatedStore,
    files: Files,
) -> Result<PodSpec, Collision> {
    // Where there is no Secret, the instances' account lets the pod into the store. It is there as long as the cluster.
    let own_account = store.credentials_secret.is_empty().then(|| names::instance_account(&input.cluster.name_any()));
    Ok(PodSpec {
        service_account_name: PodExtras::of(&input.cluster.spec).account.or(own_account),
        ..build_pod(input, files)?
    })
}

/// A Job that Kubernetes deletes some time after it has ended.
pub fn build_expiring_job<Config: Serialize>(input: &NewJob<'_, Config>, pod: PodSpec) -> Result<Job, JobError> {
    let mut job = build_job(input, pod)?;
    job.spec.get_or_insert_default().ttl_seconds_after_finished = Some(KEEP_ENDED_SECONDS);
    Ok(job)
}

#[cfg(test)]
mod tests {
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
    use pgherd_crds::PostgresCluster;
    use serde_json::json;

    use super::*;
    use crate::{
        job::RETENTION,
        postgres_cluster::test_support::{FULL, cluster, validated},
    };

    #[test]
    fn the_job_of_a_retention() {
        let input = NewJob {
            kind: RETENTION,
            name: "nightly-r1".to_owned(),
            owner: OwnerReference::default(),
            labels: Vec::new(),
            cluster: &cluster(FULL),
            config: &(),
            image: "registry/pgherd:dev",
        };
        insta::assert_yaml_snapshot!(build_store_job(&input, &validated(FULL).store.unwrap()).unwrap());
    }

    #[test]
    fn a_job_has_a_secret_or_the_account_that_the_store_knows() {
        let store = json!({"endpoint": "https://s3", "bucket": "b", "pathStyle": true, "credentialsDir": ""});
        let pod = |secret: &str| {
            let store = ValidatedStore {
                config: serde_json::from_value(store.clone()).unwrap(),
                credentials_secret: secret.to_owned(),
                ca_secret: None,
                identity_secret: None,
            };
            let spec = serde_json::from_value(json!({"instances": 1, "storage": {"size": "1Gi"}})).unwrap();
            let input = NewJob {
                kind: RETENTION,
                name: "nightly-r1".to_owned(),
                owner: OwnerReference::default(),
                labels: Vec::new(),
                cluster: &PostgresCluster::new("shop", spec),
                config: &(),
                image: "registry/pgherd:dev",
            };
            let pod = build_store_job(&input, &store).unwrap().spec.unwrap().template.spec.unwrap();
            (
                pod.volumes.unwrap().len(),
                pod.containers[0].volume_mounts.clone().unwrap().len(),
                pod.service_account_name,
            )
        };
        assert_eq!(pod("minio"), (2, 2, None));
        assert_eq!(pod(""), (1, 1, Some("shop-instance".to_owned())));
    }

    #[test]
    fn a_name_is_the_same_for_the_same_run_and_never_too_long() {
        let long = "x".repeat(63);
        let name = render_job_name(&long, 'r', "run");
        assert!(name.len() <= MAX_NAME, "{name}");
        assert_eq!(name, render_job_name(&long, 'r', "run"));
        assert_ne!(render_job_name("shop", 'r', "one"), render_job_name("shop", 'r', "two"));
        assert!(!render_job_name(&format!("{}-tail", "x".repeat(52)), 'r', "run").contains("--"));
    }
}
