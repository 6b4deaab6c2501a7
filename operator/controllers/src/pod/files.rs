//! The volumes of a pod, each added together with its mount in the main container.

use std::{collections::BTreeSet, fmt};

use k8s_openapi::api::core::v1::{
    ConfigMapVolumeSource, EmptyDirVolumeSource, KeyToPath, ProjectedVolumeSource, SecretVolumeSource,
    ServiceAccountTokenProjection, Volume, VolumeMount, VolumeProjection,
};
use pgherd_core::agent_api::paths;

use super::token::{API_TOKEN_FOLDER, build_api_token};

/// The user and the group of the pod can read a Secret's files.
const SECRET_MODE: i32 = 0o440;
/// The user and the group of the pod can read and run a program.
const PROGRAM_MODE: i32 = 0o550;
/// Microsoft Entra ID takes only tokens for this audience. The API server refuses them.
const AZURE_AUDIENCE: &str = "api://AzureADTokenExchange";

/// Collects volumes and mounts in the order in which they are added.
#[derive(Clone, Debug, Default)]
pub struct Files {
    volumes: Vec<Volume>,
    mounts: Vec<VolumeMount>,
}

/// Two parts of a pod ask for the same thing. Kubernetes would refuse the pod, or one mount would hide the other.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Collision {
    #[error("the pod would have two volumes named {0}")]
    Volume(String),
    #[error("the pod would mount two volumes at {0}")]
    Folder(String),
}

/// A Secret or a ConfigMap of the user's.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ObjectName {
    Secret(String),
    ConfigMap(String),
}

impl fmt::Display for ObjectName {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Secret(name) => write!(formatter, "the Secret {name}"),
            Self::ConfigMap(name) => write!(formatter, "the ConfigMap {name}"),
        }
    }
}

/// Whether the files of a user's object can be run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileKind {
    Data,
    Program,
}

/// How a Secret is mounted.
#[derive(Clone, Copy, Debug)]
pub struct SecretFiles<'a> {
    pub secret: &'a str,
    /// The keys that the pod gets. If there are none, it gets all.
    pub keys: &'a [&'a str],
    pub mode: i32,
    /// The pod starts without the Secret. The process then says what it lacks, whereas the kubelet would wait without a word.
    pub is_optional: bool,
}

impl<'a> SecretFiles<'a> {
    /// A Secret without which the pod does not start.
    #[must_use]
    pub fn required(secret: &'a str, keys: &'a [&'a str]) -> Self {
        Self { secret, keys, mode: SECRET_MODE, is_optional: false }
    }

    /// A Secret without which the pod starts.
    #[must_use]
    pub fn optional(secret: &'a str, keys: &'a [&'a str]) -> Self {
        Self { is_optional: true, ..Self::required(secret, keys) }
    }
}

/// The names of the volumes with the Secrets of an object store, each with its folder.
#[derive(Clone, Copy, Debug)]
pub struct StoreMounts {
    pub credentials: (&'static str, &'static str),
    pub ca: (&'static str, &'static str),
    pub identity: (&'static str, &'static str),
}

/// The mounts for the store that takes the cluster's own backups and WAL.
pub const OWN_STORE: StoreMounts = StoreMounts {
    credentials: ("object-store", paths::STORE),
    ca: ("object-store-ca", paths::STORE_CA),
    identity: ("encryption", paths::ENCRYPTION),
};
/// The mounts for the store that a new cluster is recovered from.
pub const RECOVERY_STORE: StoreMounts = StoreMounts {
    credentials: ("recovery-store", paths::RECOVERY_STORE),
    ca: ("recovery-store-ca", paths::RECOVERY_STORE_CA),
    identity: ("recovery-encryption", paths::RECOVERY_ENCRYPTION),
};

/// The mounts for the second store. Its Job decrypts nothing, so it never gets an identity.
pub const MIRROR_STORE: StoreMounts = StoreMounts {
    credentials: ("mirror-store", paths::MIRROR_STORE),
    ca: ("mirror-store-ca", paths::MIRROR_STORE_CA),
    ..OWN_STORE
};

/// The Secrets of an object store that a pod gets.
#[derive(Clone, Copy, Debug, Default)]
pub struct StoreSecrets<'a> {
    /// None if the pod's own identity lets it into the store.
    pub credentials: Option<&'a str>,
    /// The pod gets a token for Azure's workload identity in place of credentials.
    pub has_azure_token: bool,
    pub ca: Option<&'a str>,
    /// What decrypts backups and WAL.
    pub identity: Option<&'a str>,
}

impl Files {
    /// A volume that the container can write to.
    pub fn add_writable(&mut self, volume: Volume, folder: &str) {
        self.mounts.push(mount(&volume.name, folder));
        self.volumes.push(volume);
    }

    /// A volume that the container can only read.
    pub fn add_read_only(&mut self, volume: Volume, folder: &str) {
        self.mounts.push(read_only(&volume.name, folder));
        self.volumes.push(volume);
    }

    /// A second mount of a volume, or the mount of a volume that a StatefulSet adds.
    pub fn add_mount(&mut self, mount: VolumeMount) {
        self.mounts.push(mount);
    }

    pub fn add_config_map(&mut self, volume: &str, config_map: &str, folder: &str) {
        let source = ConfigMapVolumeSource { name: config_map.to_owned(), ..ConfigMapVolumeSource::default() };
        self.add_read_only(Volume { name: volume.to_owned(), config_map: Some(source), ..Volume::default() }, folder);
    }

    pub fn add_secret(&mut self, volume: &str, files: SecretFiles<'_>, folder: &str) {
        let source = SecretVolumeSource {
            secret_name: Some(files.secret.to_owned()),
            default_mode: Some(files.mode),
            optional: files.is_optional.then_some(true),
            items: select_keys(files.keys),
        };
        self.add_read_only(Volume { name: volume.to_owned(), secret: Some(source), ..Volume::default() }, folder);
    }

    /// What a pod needs to talk to the API server. Policies often refuse the token that Kubernetes would mount into every container.
    pub fn add_api_token(&mut self) {
        self.add_read_only(build_api_token(), API_TOKEN_FOLDER);
    }

    /// These keys of the user's object, or all if there are none. A pod starts also if the object was deleted.
    pub fn add_object(&mut self, volume: &str, object: &ObjectName, keys: &[&str], kind: FileKind, folder: &str) {
        let mode = (kind == FileKind::Program).then_some(PROGRAM_MODE);
        match object {
            ObjectName::Secret(name) => {
                let files = SecretFiles { mode: mode.unwrap_or(SECRET_MODE), ..SecretFiles::optional(name, keys) };
                self.add_secret(volume, files, folder);
            }
            ObjectName::ConfigMap(name) => {
                let (name, items) = (name.clone(), select_keys(keys));
                let source = ConfigMapVolumeSource { name, items, optional: Some(true), default_mode: mode };
                self.add_read_only(
                    Volume { name: volume.to_owned(), config_map: Some(source), ..Volume::default() },
                    folder,
                );
            }
        }
    }

    /// The Secrets of an object store. The Secret of its CA may also hold a private key, which no pod gets.
    pub fn add_store(&mut self, mounts: StoreMounts, secrets: StoreSecrets<'_>) {
        let parts: [(_, _, &[&str]); 3] = [
            (mounts.credentials, secrets.credentials, &[]),
            (mounts.ca, secrets.ca, &["ca.crt"]),
            (mounts.identity, secrets.identity, &[paths::AGE_IDENTITY]),
        ];
        for ((volume, folder), secret, keys) in parts {
            if let Some(secret) = secret {
                self.add_secret(volume, SecretFiles::optional(secret, keys), folder);
            }
        }
        if secrets.has_azure_token {
            let (volume, folder) = mounts.credentials;
            self.add_read_only(build_azure_token(volume), folder);
        }
    }

    /// The mounts so far, for a container that is added to a running pod.
    #[must_use]
    pub fn into_mounts(self) -> Vec<VolumeMount> {
        self.mounts
    }

    /// The volumes of the pod, and the mounts of its main container.
    ///
    /// # Errors
    /// [`Collision`] if a name or a folder is used twice.
    pub fn finish(self) -> Result<(Vec<Volume>, Vec<VolumeMount>), Collision> {
        if let Some(name) = find_repeated(self.volumes.iter().map(|volume| &volume.name)) {
            return Err(Collision::Volume(name));
        }
        if let Some(folder) = find_repeated(self.mounts.iter().map(|mount| &mount.mount_path)) {
            return Err(Collision::Folder(folder));
        }
        Ok((self.volumes, self.mounts))
    }
}

/// The kubelet renews this token, so Azure's own webhook is not needed.
fn build_azure_token(volume: &str) -> Volume {
    let token = ServiceAccountTokenProjection {
        audience: Some(AZURE_AUDIENCE.to_owned()),
        expiration_seconds: Some(3600),
        path: paths::AZURE_TOKEN.to_owned(),
    };
    let source = VolumeProjection { service_account_token: Some(token), ..VolumeProjection::default() };
    let projected = ProjectedVolumeSource { default_mode: Some(SECRET_MODE), sources: Some(vec![source]) };
    Volume { name: volume.to_owned(), projected: Some(projected), ..Volume::default() }
}

fn select_keys(keys: &[&str]) -> Option<Vec<KeyToPath>> {
    let item = |key: &&str| KeyToPath { key: (*key).to_owned(), path: (*key).to_owned(), mode: None };
    (!keys.is_empty()).then(|| keys.iter().map(item).collect())
}

fn find_repeated<'a>(mut names: impl Iterator<Item = &'a String>) -> Option<String> {
    let mut seen = BTreeSet::new();
    names.find(|name| !seen.insert(*name)).cloned()
}

/// A mount that can be written to.
#[must_use]
pub fn mount(volume: &str, path: &str) -> VolumeMount {
    VolumeMount { name: volume.to_owned(), mount_path: path.to_owned(), ..VolumeMount::default() }
}

/// A mount that can only be read.
#[must_use]
pub fn read_only(volume: &str, path: &str) -> VolumeMount {
    VolumeMount { read_only: Some(true), ..mount(volume, path) }
}

/// An emptyDir.
#[must_use]
pub fn empty(name: &str, medium: Option<&str>) -> Volume {
    let source = EmptyDirVolumeSource { medium: medium.map(str::to_owned), size_limit: None };
    Volume { name: name.to_owned(), empty_dir: Some(source), ..Volume::default() }
}

/// The folder in which a ConfigMap has to be mounted so that its key appears at this path.
#[must_use]
pub fn folder_of(path: &str) -> &str {
    path.rsplit_once('/').map_or(path, |(folder, _)| folder)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_or_a_folder_that_is_used_twice_is_refused() {
        let finish = |name, folder| {
            let mut files = Files::default();
            files.add_writable(empty("tmp", None), "/tmp");
            files.add_config_map(name, "settings", folder);
            files.finish().map(|(volumes, mounts)| (volumes.len(), mounts.len()))
        };
        assert_eq!(finish("config", "/etc/config"), Ok((2, 2)));
        assert_eq!(finish("tmp", "/etc/config"), Err(Collision::Volume("tmp".into())));
        assert_eq!(finish("config", "/tmp"), Err(Collision::Folder("/tmp".into())));
    }
}
