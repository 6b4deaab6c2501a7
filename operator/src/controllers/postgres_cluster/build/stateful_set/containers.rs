//! The containers of an instance: one that installs the agent, and PostgreSQL's own image that runs under it.

use k8s_openapi::api::core::v1::{
    Capabilities, Container, ContainerPort, EnvVar, EnvVarSource, EphemeralContainer, ObjectFieldSelector, PodSpec,
    SecurityContext,
};
use pgherd_core::agent_api::{AGENT_PORT, METRICS_PORT, PROBE_PORT, paths};

use super::{
    probes::{self, PROBE_PORT_NAME},
    volumes,
};
use crate::{
    controllers::postgres_cluster::{
        build::services::{AGENT_PORT_NAME, POSTGRES_PORT, POSTGRES_PORT_NAME},
        validate::ValidatedCluster,
    },
    kubernetes::short_hash::hex8,
};

/// Name of the container with PostgreSQL and its agent.
pub const CONTAINER: &str = "postgres";
/// Name of the one that brings the agent.
pub const INSTALL: &str = "install";
/// The variable of an upgrade's container that names the image which the operator asked for.
pub const HELPER_IMAGE: &str = "PGHERD_HELPER_IMAGE";

/// The images of the agent and of PostgreSQL. Other containers may have been put beside these two.
#[must_use]
pub fn list_images(pod: &PodSpec) -> Vec<Option<String>> {
    let all = pod.init_containers.iter().flatten().chain(&pod.containers);
    let own = all.filter(|container| [INSTALL, CONTAINER].contains(&container.name.as_str()));
    own.map(|container| container.image.clone()).collect()
}

/// Copies the static binary into the pod and writes a passwd entry, so that any image with PostgreSQL serves.
#[must_use]
pub fn build_install_container(cluster: &ValidatedCluster, pgherd_image: &str) -> Container {
    Container {
        name: INSTALL.to_owned(),
        image: Some(pgherd_image.to_owned()),
        image_pull_policy: Some("IfNotPresent".to_owned()),
        args: Some(vec!["agent-install".to_owned()]),
        volume_mounts: Some(vec![volumes::mount(volumes::RUN, paths::RUN)]),
        resources: cluster.resources.clone(),
        security_context: Some(restricted()),
        ..Container::default()
    }
}

/// PostgreSQL under the agent.
#[must_use]
pub fn build_postgres_container(cluster: &ValidatedCluster) -> Container {
    Container {
        name: CONTAINER.to_owned(),
        image: Some(cluster.image.clone()),
        image_pull_policy: Some("IfNotPresent".to_owned()),
        command: Some(vec![format!("{}/bin/pgherd", paths::RUN), "agent".to_owned()]),
        env: Some(build_env(cluster)),
        ports: Some(vec![
            port(POSTGRES_PORT_NAME, POSTGRES_PORT),
            port(AGENT_PORT_NAME, AGENT_PORT),
            port(PROBE_PORT_NAME, PROBE_PORT),
            port("metrics", METRICS_PORT),
        ]),
        volume_mounts: Some(volumes::build_mounts(cluster)),
        resources: cluster.resources.clone(),
        liveness_probe: Some(probes::build_liveness()),
        readiness_probe: Some(probes::build_readiness()),
        startup_probe: Some(probes::build_startup()),
        security_context: Some(restricted()),
        ..Container::default()
    }
}

/// A container of the next major version beside a running instance, for pg_upgrade. Its kind can't mount single files, so the folder with the passwd entry is its
/// whole `/etc`.
#[must_use]
pub fn build_upgrade_helper(cluster: &ValidatedCluster, image: &str) -> EphemeralContainer {
    let mut mounts = volumes::build_data_mounts(cluster);
    mounts.push(volumes::mount(volumes::RUN, "/etc"));
    EphemeralContainer {
        name: format!("upgrade-{}", hex8(image)),
        image: Some(image.to_owned()),
        image_pull_policy: Some("IfNotPresent".to_owned()),
        command: Some(vec![format!("{}/bin/pgherd", paths::RUN), "upgrade-helper".to_owned()]),
        env: Some(vec![EnvVar { name: HELPER_IMAGE.to_owned(), value: Some(image.to_owned()), ..EnvVar::default() }]),
        volume_mounts: Some(mounts),
        security_context: Some(restricted()),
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
        volume_mounts: Some(vec![volumes::mount(volumes::RUN, paths::RUN)]),
        ..helper.clone()
    }
}

/// The agent's own, and the user's.
fn build_env(cluster: &ValidatedCluster) -> Vec<EnvVar> {
    let own = [
        field("POD_NAME", "metadata.name"),
        field("POD_UID", "metadata.uid"),
        field("POD_NAMESPACE", "metadata.namespace"),
        field("POD_IP", "status.podIP"),
    ];
    // A kubelet puts another variable's value for $(NAME), and one dollar for two.
    let text = |(name, value): &(String, String)| EnvVar {
        name: name.clone(),
        value: Some(value.replace('$', "$$")),
        ..EnvVar::default()
    };
    own.into_iter().chain(cluster.pods.env.iter().map(text)).collect()
}

/// What the Pod Security Standard "restricted" asks of a container, and a read-only root.
#[must_use]
pub fn restricted() -> SecurityContext {
    SecurityContext {
        allow_privilege_escalation: Some(false),
        read_only_root_filesystem: Some(true),
        capabilities: Some(Capabilities { drop: Some(vec!["ALL".to_owned()]), add: None }),
        ..SecurityContext::default()
    }
}

/// A variable with a field of the pod.
#[must_use]
pub fn field(name: &str, path: &str) -> EnvVar {
    EnvVar {
        name: name.to_owned(),
        value_from: Some(EnvVarSource {
            field_ref: Some(ObjectFieldSelector { field_path: path.to_owned(), api_version: Some("v1".to_owned()) }),
            ..EnvVarSource::default()
        }),
        ..EnvVar::default()
    }
}

fn port(name: &str, number: u16) -> ContainerPort {
    ContainerPort {
        name: Some(name.to_owned()),
        container_port: i32::from(number),
        protocol: Some("TCP".to_owned()),
        ..ContainerPort::default()
    }
}
