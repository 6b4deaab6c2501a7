//! The containers of an instance: PostgreSQL's own image, which runs under the agent, and those of a major upgrade.

use k8s_openapi::api::core::v1::{Container, ContainerPort, EnvVar, EphemeralContainer, PodSpec, VolumeMount};
use pgherd_core::agent_api::{AGENT_PORT, METRICS_PORT, PROBE_PORT, paths};

use super::{
    probes::{self, PROBE_PORT_NAME},
    volumes,
};
use crate::{
    kubernetes::short_hash::hex8,
    pod::{
        extras::{field_variable, text_variable},
        files::mount,
        security::build_container_security,
        server::{INSTALL, RUN, program},
    },
    postgres_cluster::{
        build::services::{AGENT_PORT_NAME, POSTGRES_PORT, POSTGRES_PORT_NAME},
        validate::ValidatedCluster,
    },
};

/// Name of the container with PostgreSQL and its agent.
pub const CONTAINER: &str = "postgres";
/// The variable of an upgrade's container that names the image which the operator asked for.
pub const HELPER_IMAGE: &str = "PGHERD_HELPER_IMAGE";

/// The images of the agent and of PostgreSQL. Other containers may have been put beside these two.
#[must_use]
pub fn list_images(pod: &PodSpec) -> Vec<Option<String>> {
    let all = pod.init_containers.iter().flatten().chain(&pod.containers);
    let own = all.filter(|container| [INSTALL, CONTAINER].contains(&container.name.as_str()));
    own.map(|container| container.image.clone()).collect()
}

/// PostgreSQL under the agent.
#[must_use]
pub fn build_postgres_container(cluster: &ValidatedCluster, mounts: Vec<VolumeMount>) -> Container {
    Container {
        name: CONTAINER.to_owned(),
        image: Some(cluster.image.clone()),
        image_pull_policy: Some("IfNotPresent".to_owned()),
        command: Some(vec![program(), "agent".to_owned()]),
        env: Some(build_env(cluster)),
        ports: Some(vec![
            port(POSTGRES_PORT_NAME, POSTGRES_PORT),
            port(AGENT_PORT_NAME, AGENT_PORT),
            port(PROBE_PORT_NAME, PROBE_PORT),
            port("metrics", METRICS_PORT),
        ]),
        volume_mounts: Some(mounts),
        resources: cluster.resources.clone(),
        liveness_probe: Some(probes::build_liveness()),
        readiness_probe: Some(probes::build_readiness()),
        startup_probe: Some(probes::build_startup()),
        security_context: Some(build_container_security()),
        ..Container::default()
    }
}

/// A container of the next major version beside a running instance, for pg_upgrade. Its kind can't mount single files, so the folder with the passwd entry is its
/// whole `/etc`.
#[must_use]
pub fn build_upgrade_helper(cluster: &ValidatedCluster, image: &str) -> EphemeralContainer {
    let mut mounts = volumes::build_data_mounts(cluster);
    mounts.push(mount(RUN, "/etc"));
    EphemeralContainer {
        name: format!("upgrade-{}", hex8(image)),
        image: Some(image.to_owned()),
        image_pull_policy: Some("IfNotPresent".to_owned()),
        command: Some(vec![program(), "upgrade-helper".to_owned()]),
        env: Some([text_variable(HELPER_IMAGE, image)].into_iter().chain(cluster.pods.env.iter().cloned()).collect()),
        volume_mounts: Some(mounts),
        security_context: Some(build_container_security()),
        ..EphemeralContainer::default()
    }
}

/// Runs once before that helper, and copies what its `/etc` would hide: the files by which the image finds libraries, such as BLAS for PostGIS.
#[must_use]
pub fn build_etc_copier(helper: &EphemeralContainer) -> EphemeralContainer {
    let script = format!(
        "cd /etc; for file in alternatives ld.so.cache ld-musl-*.path; do rm -rf {run}/$file; [ ! -e $file ] || cp -RP $file {run}; done",
        run = paths::RUN
    );
    EphemeralContainer {
        name: format!("etc-{}", helper.name),
        command: Some(vec!["/bin/sh".to_owned(), "-ec".to_owned(), script]),
        volume_mounts: Some(vec![mount(RUN, paths::RUN)]),
        ..helper.clone()
    }
}

/// The agent's own, and the user's.
fn build_env(cluster: &ValidatedCluster) -> Vec<EnvVar> {
    let own = [
        field_variable("POD_NAME", "metadata.name"),
        field_variable("POD_UID", "metadata.uid"),
        field_variable("POD_NAMESPACE", "metadata.namespace"),
        field_variable("POD_IP", "status.podIP"),
    ];
    own.into_iter().chain(cluster.pods.env.iter().cloned()).collect()
}

pub(crate) fn port(name: &str, number: u16) -> ContainerPort {
    ContainerPort {
        name: Some(name.to_owned()),
        container_port: i32::from(number),
        protocol: Some("TCP".to_owned()),
        ..ContainerPort::default()
    }
}
