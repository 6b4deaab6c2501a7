//! `spec.postgresql.extensionImages`, and the images that the pods keep although the spec has lost them.

use pgherd_crds::{
    PostgresCluster,
    v1alpha1::postgres_cluster::{ExtensionImage, MajorVersion},
};
use serde_json::Value;

use super::{Problems, sources::check_short_name};
use crate::pod::extensions::LIBRARY_PATH;

/// The list among the [rolled fields](super::rolled).
pub(super) const POINTER: &str = "/postgresql/extensionImages";
const FIELD: &str = "spec.postgresql.extensionImages";
/// pgherd sets these while a cluster has extension images.
const PATH_PARAMETERS: [&str; 3] = ["dynamic_library_path", "extension_control_path", "extension_destdir"];

/// The extension images of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ExtensionImages {
    /// What the pods are to have, sorted by name. Without its files, a database could neither read an extension's data nor drop it. So a
    /// removed image stays here until the primary has said that nothing uses it.
    pub images: Vec<ExtensionImage>,
    /// The names of the images that all instances ran with, and that the spec no longer has.
    pub leaving: Vec<String>,
}

impl ExtensionImages {
    #[must_use]
    pub fn of(cluster: &PostgresCluster) -> Self {
        let mut images = list_asked(cluster).to_vec();
        let mut removed = list_running(cluster).unwrap_or_default();
        removed.retain(|image| images.iter().all(|asked| asked.name != image.name));
        let leaving = removed.iter().map(|image| image.name.clone()).collect();
        let unused =
            cluster.status.as_ref().map(|status| status.unused_extension_images.as_slice()).unwrap_or_default();
        images.extend(removed.into_iter().filter(|image| !unused.contains(&image.name)));
        images.sort_by(|one, other| one.name.cmp(&other.name));
        Self { images, leaving }
    }

    /// An instance may still lack the files of an image in the spec.
    #[must_use]
    pub fn are_rolling_out(cluster: &PostgresCluster) -> bool {
        list_running(cluster).is_some_and(|running| list_asked(cluster).iter().any(|image| !running.contains(image)))
    }
}

fn list_asked(cluster: &PostgresCluster) -> &[ExtensionImage] {
    cluster.spec.postgresql.as_ref().and_then(|settings| settings.extension_images.as_deref()).unwrap_or_default()
}

/// The images of the last completed rollout. None before a cluster has any pods.
fn list_running(cluster: &PostgresCluster) -> Option<Vec<ExtensionImage>> {
    let worked = cluster.status.as_ref()?.rollout.as_ref()?.worked.get(POINTER).cloned();
    serde_json::from_value(worked.unwrap_or(Value::Array(Vec::new()))).ok()
}

pub(super) fn validate_extensions(
    cluster: &PostgresCluster,
    upgrades: bool,
    problems: &mut Problems,
) -> ExtensionImages {
    for (index, image) in list_asked(cluster).iter().enumerate() {
        let field = format!("{FIELD}[{index}]");
        check_short_name(&field, &image.name, problems);
        for (name, folders, example) in [
            ("libFolder", image.lib_folder.as_slice(), "usr/lib/postgresql/18/lib"),
            ("shareFolder", image.share_folder.as_slice(), "usr/share/postgresql/18"),
            ("systemLibraries", image.system_libraries.as_deref().unwrap_or_default(), "system"),
        ] {
            if let Some(folder) = folders.iter().find(|folder| !is_plain_folder(folder)) {
                let message =
                    format!("\"{folder}\" is not a folder of the image: write a relative path, such as {example}");
                problems.add(format!("{field}.{name}"), message);
            }
        }
    }
    let (spec, extensions) = (&cluster.spec, ExtensionImages::of(cluster));
    if extensions.images.is_empty() {
        return extensions;
    }
    let conflict = format!("pgherd sets it for {FIELD}: remove it");
    let parameters = spec.postgresql.as_ref().and_then(|settings| settings.parameters.as_ref());
    for name in PATH_PARAMETERS.into_iter().filter(|name| parameters.is_some_and(|given| given.get(name).is_some())) {
        problems.add(format!("spec.postgresql.parameters.{name}"), &conflict);
    }
    let has_libraries = extensions.images.iter().any(|image| image.system_libraries.iter().flatten().next().is_some());
    if let Some(index) = spec.env.iter().flatten().position(|variable| has_libraries && variable.name == LIBRARY_PATH) {
        problems.add(format!("spec.env[{index}].name"), &conflict);
    }
    let is_in_place = spec.updates.as_ref().is_some_and(|updates| updates.major_version == Some(MajorVersion::InPlace));
    if upgrades && is_in_place {
        let message = format!(
            "a cluster with {FIELD} can't be upgraded in place: set it back, and migrate to a new cluster with spec.migration"
        );
        problems.add("spec.version", message);
    }
    extensions
}

fn is_plain_folder(folder: &str) -> bool {
    let is_name = |part: &str| {
        part.starts_with(|letter: char| letter.is_ascii_alphanumeric())
            && part.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_.".contains(letter))
    };
    folder.split('/').all(is_name)
}

#[cfg(test)]
mod tests {
    use pgherd_crds::{PostgresClusterStatus, v1alpha1::postgres_cluster::RolloutStatus};

    use super::*;
    use crate::postgres_cluster::{
        test_support::{cluster, validate},
        validate::rolled::find_rolled_fields,
    };

    const BOTH: &str = "[{name: vector, image: v}, {name: gis, image: g}]";

    fn with(images: &str, more: &str) -> String {
        format!("{{instances: 1, storage: {{size: 1Gi}}, postgresql: {{extensionImages: {images}, {more}}}}}")
    }

    fn changed(before: &str, after: &str, unused: &[&str]) -> PostgresCluster {
        let rollout =
            RolloutStatus { worked: find_rolled_fields(&cluster(&with(before, ""))), ..RolloutStatus::default() };
        let unused_extension_images = unused.iter().map(|name| (*name).to_owned()).collect();
        let status = PostgresClusterStatus { rollout: Some(rollout), unused_extension_images, ..Default::default() };
        PostgresCluster { status: Some(status), ..cluster(&with(after, "")) }
    }

    #[test]
    fn a_removed_image_starts_no_rollout_until_it_is_known_to_be_unused() {
        let before = find_rolled_fields(&cluster(&with(BOTH, "")));
        let kept = changed(BOTH, "[{name: gis, image: g}]", &[]);
        assert_eq!(
            (find_rolled_fields(&kept), ExtensionImages::of(&kept).leaving),
            (before, vec!["vector".to_owned()])
        );
        let released = changed(BOTH, "[{name: gis, image: g}]", &["vector"]);
        assert_eq!(find_rolled_fields(&released)[POINTER], serde_json::json!([{"name": "gis", "image": "g"}]));
        assert!(!find_rolled_fields(&changed(BOTH, "[]", &["vector", "gis"])).contains_key(POINTER));
    }

    #[test]
    fn extensions_wait_for_a_new_or_changed_image_and_not_for_a_removed_one() {
        let waits = |after| ExtensionImages::are_rolling_out(&changed("[{name: vector, image: v}]", after, &[]));
        assert_eq!(
            [BOTH, "[{name: vector, image: v2}]", "[{name: vector, image: v}]", "[]"].map(waits),
            [true, true, false, false]
        );
    }

    #[test]
    fn a_folder_outside_the_image_and_a_competing_search_path_are_refused() {
        for (spec, field) in [
            (with("[{name: gis, image: g, systemLibraries: [../run]}]", ""), "extensionImages[0].systemLibraries"),
            (with("[{name: gis, image: g, systemLibraries: ['a:b']}]", ""), "extensionImages[0].systemLibraries"),
            (with(BOTH, "parameters: {dynamic_library_path: /lib}"), "parameters.dynamic_library_path: pgherd sets it"),
        ] {
            let said = validate(&spec).unwrap_err().to_string();
            assert!(said.contains(field), "{said}");
        }
    }
}
