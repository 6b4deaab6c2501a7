//! The Job of a verification or a dump: PostgreSQL's own image with the `pgherd` binary brought in by an init container, as instances
//! have it, and scratch space that goes with the pod. Pure.

use k8s_openapi::{
    api::{
        batch::v1::Job,
        core::v1::{
            EphemeralVolumeSource, PersistentVolumeClaimSpec, PersistentVolumeClaimTemplate, PodSpec,
            ResourceRequirements, Volume, VolumeResourceRequirements,
        },
    },
    apimachinery::pkg::api::resource::Quantity,
};
use kube::api::ObjectMeta;
use pgherd_core::{agent_api::paths, quantity::parse_bytes};
use pgherd_crds::{
    PostgresClusterSpec,
    v1alpha1::verification::{Scratch, Verify},
};
use serde::Serialize;

use crate::{
    job::{
        build::{NewJob, begin_files},
        create::JobError,
        store_job::{build_expiring_job, build_store_pod},
    },
    pod::{
        extensions,
        extras::{PodExtras, inherit_labels},
        files::{OWN_STORE, empty},
        probes::build_program_probe,
        security::build_job_container_security,
        server::{ScratchFolder, build_install_container, program},
    },
    postgres_cluster::validate::{ExtensionImages, ValidatedStore},
};

/// Where the backup is restored to, on the scratch volume.
pub const DATA: &str = paths::PGDATA;
/// Where the unix socket goes: a folder of its own in an emptyDir.
pub const SOCKETS: &str = "/var/run/postgresql/verify";

/// `input.image` is PostgreSQL's, `pgherd_image` has the binary. The restore writes `bytes`.
pub fn build_verification_job<Config: Serialize>(
    input: &NewJob<'_, Config>,
    store: &ValidatedStore,
    pgherd_image: &str,
    verify: Option<&Verify>,
    bytes: u64,
) -> Result<Job, JobError> {
    let cluster = &input.cluster.spec;
    let mut files = begin_files(input.kind);
    files.add_store(OWN_STORE, store.secrets());
    files.add_writable(build_scratch(cluster, verify, bytes), paths::VOLUME);
    files.add_server([ScratchFolder::Socket, ScratchFolder::Temporary, ScratchFolder::SharedMemory]);
    let (extras, images) = (PodExtras::of(cluster), ExtensionImages::of(input.cluster).images);
    files.add_extensions(&images);
    extras.add_files(&mut files);
    let resources = Some(build_resources(cluster));
    let install = build_install_container(pgherd_image, resources.clone(), build_job_container_security());
    let mut pod = PodSpec {
        init_containers: Some(vec![install]),
        // It may be as large as an instance, and a verification is no reason to push others off their nodes.
        priority_class_name: None,
        // A server that is told to end has nothing to save.
        termination_grace_period_seconds: Some(10),
        ..build_store_pod(input, store, files)?
    };
    for container in &mut pod.containers {
        container.command = Some(vec![program()]);
        container.liveness_probe = Some(build_program_probe(program()));
        container.readiness_probe = Some(build_program_probe(program()));
        container.image_pull_policy = Some("IfNotPresent".to_owned());
        container.env = Some(extras.env.clone()).filter(|env| !env.is_empty());
        container.resources.clone_from(&resources);
    }
    extensions::add_containers(&mut pod, &images);
    build_expiring_job(input, pod)
}

/// The claim that the Job's pod gets for its temporary volume.
#[must_use]
pub fn find_scratch_claim(job: &Job) -> Option<&PersistentVolumeClaimTemplate> {
    let volumes = job.spec.as_ref()?.template.spec.as_ref()?.volumes.as_ref()?;
    volumes.iter().find_map(|volume| volume.ephemeral.as_ref()?.volume_claim_template.as_ref())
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

fn build_scratch(cluster: &PostgresClusterSpec, verify: Option<&Verify>, bytes: u64) -> Volume {
    if verify.and_then(|verify| verify.scratch) == Some(Scratch::EmptyDir) {
        return empty("scratch", None);
    }
    let storage = &cluster.storage;
    // A quarter more, for the file system and for what the replay adds.
    let needed = bytes.saturating_add(bytes / 4);
    let fits = parse_bytes(&storage.size).is_ok_and(|size| size >= needed);
    let size = if fits { storage.size.clone() } else { format!("{}Gi", needed.div_ceil(1 << 30)) };
    let mut metadata = ObjectMeta::default();
    inherit_labels(&mut metadata, &PodExtras::of(cluster).for_jobs());
    let class =
        verify.and_then(|verify| verify.storage_class_name.clone()).or_else(|| storage.storage_class_name.clone());
    // An attributes class belongs to one driver, and another storage class may have another driver.
    let attributes =
        if class == storage.storage_class_name { storage.volume_attributes_class_name.clone() } else { None };
    let claim = PersistentVolumeClaimTemplate {
        metadata: metadata.labels.is_some().then_some(metadata),
        spec: PersistentVolumeClaimSpec {
            access_modes: Some(vec!["ReadWriteOnce".to_owned()]),
            storage_class_name: class,
            volume_attributes_class_name: attributes,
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

#[cfg(test)]
mod tests {
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
    use pgherd_core::backup::record::{BackupLocation, ClusterLocation};

    use super::*;
    use crate::{
        job::VERIFICATION,
        job_api::verification::config::VerifyJobConfig,
        postgres_cluster::test_support::{FULL, cluster, validated},
    };

    fn build(spec: &str, verify: &str) -> Job {
        let store = validated(FULL).store.unwrap();
        let of_cluster = ClusterLocation { store: store.config.clone(), cluster: "shop".into(), system_id: "7".into() };
        let config = VerifyJobConfig {
            location: BackupLocation { cluster: of_cluster, backup_id: "b".into() },
            backup: "nightly-1".into(),
            backup_uid: "u".into(),
            only_reads: false,
            data: DATA.into(),
            sockets: SOCKETS.into(),
            preload: None,
            parallelism: None,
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
        build_verification_job(
            &input,
            &store,
            "registry/pgherd:dev",
            Some(&yaml_serde::from_str(verify).unwrap()),
            1 << 30,
        )
        .unwrap()
    }

    #[test]
    fn the_job_of_a_test_restore() {
        insta::assert_yaml_snapshot!(build(FULL, "{every: 7d}"));
    }

    #[test]
    fn the_temporary_volume_has_the_class_of_the_schedule_or_else_that_of_the_cluster() {
        for (verify, class) in [("{every: 7d}", "fast"), ("{every: 7d, storageClassName: scratch}", "scratch")] {
            assert_eq!(
                find_scratch_claim(&build(FULL, verify)).unwrap().spec.storage_class_name.as_deref(),
                Some(class)
            );
        }
    }

    #[test]
    fn the_temporary_volume_has_the_attributes_class_only_with_the_storage_class_of_the_cluster() {
        let spec = "{instances: 1, storage: {size: 10Gi, storageClassName: fast, volumeAttributesClassName: gold}}";
        for (class, expected) in [("null", Some("gold")), ("fast", Some("gold")), ("scratch", None)] {
            let job = build(spec, &format!("{{every: 7d, storageClassName: {class}}}"));
            assert_eq!(find_scratch_claim(&job).unwrap().spec.volume_attributes_class_name.as_deref(), expected);
        }
    }
}
