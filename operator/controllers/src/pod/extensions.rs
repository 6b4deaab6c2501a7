//! Brings the files of extension images into a pod that runs PostgreSQL.
//!
//! Init containers copy the files. Image volumes would spare that, but older versions of Kubernetes drop them without an error.

use k8s_openapi::api::core::v1::{Container, EnvVar, PodSpec, VolumeMount};
use pgherd_core::agent_api::paths;
use pgherd_crds::v1alpha1::postgres_cluster::ExtensionImage;

use super::{
    extras::text_variable,
    files::{Files, empty, mount, read_only},
    server::{RUN, program},
};

/// The variable by which PostgreSQL finds the libraries that extensions need.
pub const LIBRARY_PATH: &str = "LD_LIBRARY_PATH";
const VOLUME: &str = "extensions";
/// The init container of an image has this before the image's name.
const PREFIX: &str = "extension-";

impl Files {
    /// The folder for the files of these images, if there are any.
    pub fn add_extensions(&mut self, images: &[ExtensionImage]) {
        if !images.is_empty() {
            self.add_read_only(empty(VOLUME, None), paths::EXTENSIONS);
        }
    }
}

/// The name of the image that an init container copies.
#[must_use]
pub fn find_image_name(container: &str) -> Option<&str> {
    container.strip_prefix(PREFIX)
}

/// Adds the init containers that fill that folder and check it. The pod's first container runs PostgreSQL, and lends them its resources.
pub fn add_containers(pod: &mut PodSpec, images: &[ExtensionImage]) {
    let Some(postgres) = pod.containers.first_mut().filter(|_| !images.is_empty()) else { return };
    let library_path = build_library_path(images);
    postgres.env.get_or_insert_default().extend(library_path.clone());
    let common = Container {
        image_pull_policy: Some("IfNotPresent".to_owned()),
        command: Some(vec![program()]),
        resources: postgres.resources.clone(),
        security_context: postgres.security_context.clone(),
        termination_message_policy: Some("FallbackToLogsOnError".to_owned()),
        ..Container::default()
    };
    let folder = mount(VOLUME, paths::EXTENSIONS);
    let copy = |image: &ExtensionImage| {
        let arguments = ["extension-copy".to_owned(), image.name.clone()]
            .into_iter()
            .chain(image.lib_folder.iter().map(|folder| format!("--lib-folder={folder}")))
            .chain(image.share_folder.iter().map(|folder| format!("--share-folder={folder}")));
        Container {
            name: format!("{PREFIX}{}", image.name),
            image: Some(image.image.clone()),
            args: Some(arguments.chain(image.system_libraries.iter().flatten().cloned()).collect()),
            volume_mounts: Some(vec![read_only(RUN, paths::RUN), folder.clone()]),
            ..common.clone()
        }
    };
    let is_needed =
        |mount: &&VolumeMount| mount.name == RUN || ["/tmp", "/dev/shm"].contains(&mount.mount_path.as_str());
    let mounts = postgres.volume_mounts.iter().flatten().filter(is_needed).cloned();
    let check = Container {
        name: "check-extensions".to_owned(),
        image: postgres.image.clone(),
        args: Some(vec!["extension-check".to_owned()]),
        env: library_path.map(|variable| vec![variable]),
        volume_mounts: Some(mounts.chain([folder.clone()]).collect()),
        ..common.clone()
    };
    pod.init_containers.get_or_insert_default().extend(images.iter().map(copy).chain([check]));
}

fn build_library_path(images: &[ExtensionImage]) -> Option<EnvVar> {
    let of_image = |image: &ExtensionImage| -> Vec<String> {
        let folders = image.system_libraries.iter().flatten();
        folders.map(|folder| format!("{}/{}/{folder}", paths::EXTENSIONS, image.name)).collect()
    };
    let folders: Vec<String> = images.iter().flat_map(of_image).collect();
    (!folders.is_empty()).then(|| text_variable(LIBRARY_PATH, &folders.join(":")))
}
