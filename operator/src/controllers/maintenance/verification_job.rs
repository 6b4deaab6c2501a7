//! The Job of a verification: PostgreSQL's own image with the `pgherd` binary brought in by an init container, as instances
//! have it, and scratch space that goes with the pod. Pure.

use k8s_openapi::{
    api::{
        batch::v1::Job,
        core::v1::{
            Container, EmptyDirVolumeSource, EphemeralVolumeSource, PersistentVolumeClaimSpec,
            PersistentVolumeClaimTemplate, PodSpec, ResourceRequirements, Volume, VolumeMount,
            VolumeResourceRequirements,
        },
    },
    apimachinery::pkg::api::resource::Quantity,
};
use pgherd_core::{agent_api::paths, quantity::parse_bytes};
use pgherd_crds::{PostgresClusterSpec, v1alpha1::verification::Scratch};

use crate::{
    commands::verification::config::VerifyJobConfig,
    controllers::{
        job::{
            build::{Files, NewJob, build_container_security},
            create::JobError,
            store_job::build_store_job,
        },
        postgres_cluster::validate::ValidatedStore,
    },
};

/// Where the backup is restored to, on the scratch volume.
pub const DATA: &str = paths::PGDATA;
/// Where the unix socket goes: a folder of its own in an emptyDir.
pub const SOCKETS: &str = "/var/run/postgresql/verify";

/// `input.image` is PostgreSQL's, `pgherd_image` has the binary. The restore writes `bytes`.
pub fn build_verification_job(
    input: &NewJob<'_, VerifyJobConfig>,
    store: &ValidatedStore,
    pgherd_image: &str,
    scratch: Scratch,
    bytes: u64,
) -> Result<Job, JobError> {
    let mut job = build_store_job(input, store)?;
    let cluster = &input.cluster.spec;
    let mut files = Files::default();
    if let Some(secret) = &store.identity_secret {
        files.add_identity(secret);
    }
    files.volumes.extend([
        build_scratch(cluster, scratch, bytes),
        empty("run", None),
        empty("socket", None),
        empty("tmp", None),
        empty("shm", Some("Memory")),
    ]);
    files.mounts.extend([
        mount("scratch", paths::VOLUME),
        mount("run", paths::RUN),
        // PostgreSQL and libpq want a name for whatever UID they run under.
        VolumeMount { sub_path: Some("passwd".to_owned()), read_only: Some(true), ..mount("run", "/etc/passwd") },
        mount("socket", paths::POSTGRES_SOCKET),
        mount("tmp", "/tmp"),
        mount("shm", "/dev/shm"),
    ]);
    if let Some(pod) = job.spec.as_mut().and_then(|spec| spec.template.spec.as_mut()) {
        fit_pod(pod, cluster, files);
        pod.init_containers = Some(vec![build_install_container(cluster, pgherd_image)]);
    }
    Ok(job)
}

fn fit_pod(pod: &mut PodSpec, cluster: &PostgresClusterSpec, files: Files) {
    for container in &mut pod.containers {
        container.command = Some(vec![format!("{}/bin/pgherd", paths::RUN)]);
        container.image_pull_policy = Some("IfNotPresent".to_owned());
        container.resources = Some(build_resources(cluster));
        container.volume_mounts.get_or_insert_default().extend(files.mounts.clone());
    }
    pod.volumes.get_or_insert_default().extend(files.volumes);
    // It may be as large as an instance, and a verification is no reason to push others off their nodes.
    pod.priority_class_name = None;
    // A server that is told to end has nothing to save.
    pod.termination_grace_period_seconds = Some(10);
}

/// What is said of Jobs, or else those of the instances, so that the server has what it needs to replay; without any, little is asked for.
fn build_resources(cluster: &PostgresClusterSpec) -> ResourceRequirements {
    let amount = |amount: &str| Quantity(amount.to_owned());
    let of_jobs = cluster.backup.as_ref().and_then(|backup| backup.resources.as_ref());
    of_jobs.or(cluster.resources.as_ref()).cloned().unwrap_or_else(|| ResourceRequirements {
        requests: Some([("cpu".to_owned(), amount("100m")), ("memory".to_owned(), amount("256Mi"))].into()),
        ..ResourceRequirements::default()
    })
}

fn build_install_container(cluster: &PostgresClusterSpec, pgherd_image: &str) -> Container {
    Container {
        name: "install".to_owned(),
        image: Some(pgherd_image.to_owned()),
        image_pull_policy: Some("IfNotPresent".to_owned()),
        args: Some(vec!["agent-install".to_owned()]),
        volume_mounts: Some(vec![mount("run", paths::RUN)]),
        resources: Some(build_resources(cluster)),
        security_context: Some(build_container_security()),
        ..Container::default()
    }
}

fn build_scratch(cluster: &PostgresClusterSpec, scratch: Scratch, bytes: u64) -> Volume {
    if scratch == Scratch::EmptyDir {
        return empty("scratch", None);
    }
    let storage = &cluster.storage;
    // A quarter more, for the file system and for what the replay adds.
    let needed = bytes.saturating_add(bytes / 4);
    let fits = parse_bytes(&storage.size).is_ok_and(|size| size >= needed);
    let size = if fits { storage.size.clone() } else { format!("{}Gi", needed.div_ceil(1 << 30)) };
    let claim = PersistentVolumeClaimTemplate {
        metadata: None,
        spec: PersistentVolumeClaimSpec {
            access_modes: Some(vec!["ReadWriteOnce".to_owned()]),
            storage_class_name: storage.storage_class_name.clone(),
            resources: Some(VolumeResourceRequirements {
                requests: Some([("storage".to_owned(), Quantity(size))].into()),
                limits: None,
            }),
            ..PersistentVolumeClaimSpec::default()
        },
    };
    Volume {
        name: "scratch".to_owned(),
        ephemeral: Some(EphemeralVolumeSource { volume_claim_template: Some(claim) }),
        ..Volume::default()
    }
}

fn mount(volume: &str, path: &str) -> VolumeMount {
    VolumeMount { name: volume.to_owned(), mount_path: path.to_owned(), ..VolumeMount::default() }
}

fn empty(name: &str, medium: Option<&str>) -> Volume {
    let source = EmptyDirVolumeSource { medium: medium.map(str::to_owned), size_limit: None };
    Volume { name: name.to_owned(), empty_dir: Some(source), ..Volume::default() }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
    use pgherd_core::backup::record::{BackupLocation, ClusterLocation};

    use super::*;
    use crate::controllers::{
        job::VERIFICATION,
        postgres_cluster::test_support::{FULL, cluster, validated},
    };

    fn build(spec: &str) -> Job {
        let store = validated(FULL).store.unwrap();
        let of_cluster = ClusterLocation { store: store.config.clone(), cluster: "shop".into(), system_id: "7".into() };
        let config = VerifyJobConfig {
            location: BackupLocation { cluster: of_cluster, backup_id: "b".into() },
            backup: "nightly-1".into(),
            backup_uid: "u".into(),
            data: DATA.into(),
            sockets: SOCKETS.into(),
            preload: None,
            database: None,
            statements: Vec::new(),
        };
        let input = NewJob {
            kind: VERIFICATION,
            name: "nightly-v1".to_owned(),
            owner: OwnerReference::default(),
            labels: Vec::new(),
            cluster: &cluster(spec),
            config: &config,
            image: "registry/pg:16",
        };
        build_verification_job(&input, &store, "registry/pgherd:dev", Scratch::default(), 1 << 30).unwrap()
    }

    #[test]
    fn the_job_of_a_test_restore() {
        insta::assert_yaml_snapshot!(build(FULL));
    }
}
