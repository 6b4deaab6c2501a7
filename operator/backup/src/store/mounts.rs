//! Explains a file that is missing. In a pod the cause is a Secret; a person who runs `pgherd` by hand only needs the path.

use std::path::{self, Path};

/// The operator mounts all Secrets below this folder.
const MOUNTS: &str = "/etc/pgherd";

/// Whether the operator has chosen this path for a pod.
pub(super) fn is_mounted(path: &Path) -> bool {
    path.starts_with(MOUNTS)
}

/// The paths in a location file are relative to the working folder, which its reader may not expect.
pub(super) fn render_absolute(path: &Path) -> String {
    path::absolute(path).unwrap_or_else(|_| path.to_owned()).display().to_string()
}

/// For a folder that does not exist. A missing Secret is mounted as an empty folder, so a pod without the folder is older than `field`.
pub(super) fn explain_no_folder(folder: &Path, field: &str) -> String {
    if !is_mounted(folder) {
        return format!("the folder {} does not exist", render_absolute(folder));
    }
    format!(
        "this pod is older than {field} and has no folder {}. It gets the Secret when it restarts; to have that at once, annotate the \
         PostgresCluster with pgherd.dev/restart=now",
        folder.display()
    )
}

#[cfg(test)]
mod tests {
    use pgherd_core::{agent_api::paths, backup::record::StoreConfig};

    use super::*;
    use crate::store::{ObjectStore, fake::FakeStore};

    #[test]
    fn the_folders_of_all_stores_count_as_mounted() {
        let own = [paths::STORE, paths::STORE_CA, paths::MIRROR_STORE, paths::MIRROR_STORE_CA];
        for folder in own.into_iter().chain([paths::RECOVERY_STORE, paths::RECOVERY_STORE_CA]) {
            assert!(is_mounted(Path::new(folder)), "{folder}");
        }
    }

    #[tokio::test]
    async fn a_path_that_was_given_by_hand_is_named_in_full_and_without_a_word_of_kubernetes() {
        let (fake, empty) = (FakeStore::start(), tempfile::tempdir().unwrap());
        let (store, here) = (fake.location().store, std::env::current_dir().unwrap());
        let with_ca = |file: &str| StoreConfig { ca_file: Some(file.into()), ..store.clone() };
        let with_keys = |folder: &str| StoreConfig { credentials_dir: folder.into(), ..store.clone() };
        for (config, path) in [
            (with_ca("nope.crt"), here.join("nope.crt")),
            (with_ca("tls/ca.crt"), here.join("tls/ca.crt")),
            (with_keys("nope"), here.join("nope")),
            (with_keys(empty.path().to_str().unwrap()), empty.path().to_owned()),
        ] {
            let error = ObjectStore::connect(&config).await.unwrap_err();
            let said = format!("{error}: {:?}", std::error::Error::source(&error).map(ToString::to_string));
            assert!(said.contains(path.to_str().unwrap()), "{said}");
            assert!([" pod", "Secret ", "SecretRef"].iter().all(|word| !said.contains(word)), "{said}");
        }
    }
}
