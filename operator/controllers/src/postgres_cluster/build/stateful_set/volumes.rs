//! Volumes and mounts of an instance, after `pgherd_core::agent_api::paths`.

use k8s_openapi::api::core::v1::{PodSpec, Volume, VolumeMount};
use pgherd_core::agent_api::paths;
use pgherd_crds::names;

use crate::{
    pod::{
        claims::VolumeKind,
        files::{FileKind, Files, OWN_STORE, RECOVERY_STORE, SecretFiles, folder_of, mount},
        server::ScratchFolder,
    },
    postgres_cluster::validate::ValidatedCluster,
};

/// PostgreSQL accepts a private key of root that its group may read, and nothing wider.
const KEY_MODE: i32 = 0o640;

/// The volumes with which a cluster is made from another one's data.
const RECOVERY: [&str; 4] =
    [SOURCE_SERVER, RECOVERY_STORE.credentials.0, RECOVERY_STORE.ca.0, RECOVERY_STORE.identity.0];
const SOURCE_SERVER: &str = "source-server";

/// The beginning of the name of a volume with a script that runs in a copy.
const COPY_SCRIPT: &str = "copy-script-";

/// All that the PostgreSQL container mounts. The StatefulSet adds the volumes of the claims.
#[must_use]
pub fn list_files(cluster: &ValidatedCluster) -> Files {
    let mut files = Files::default();
    files.add_mount(mount(VolumeKind::Data.name(), paths::VOLUME));
    files.add_server([ScratchFolder::Temporary, ScratchFolder::Socket, ScratchFolder::SharedMemory]);
    files.add_api_token();
    files.add_config_map("config", &names::config_map(&cluster.name), folder_of(paths::CONFIG));
    let (tls, app) = (names::tls_secret(&cluster.name), names::app_secret(&cluster.name));
    files.add_secret("tls", SecretFiles { mode: KEY_MODE, ..SecretFiles::required(&tls, &[]) }, paths::TLS);
    files.add_secret("app", SecretFiles::optional(&app, &[]), paths::APP);
    if cluster.wal_storage.is_some() {
        files.add_mount(mount(VolumeKind::Wal.name(), paths::WAL_VOLUME));
    }
    files.add_extensions(&cluster.extensions.images);
    cluster.pods.add_files(&mut files);
    for (mounts, store) in [(OWN_STORE, &cluster.store), (RECOVERY_STORE, &cluster.recovery_store)] {
        if let Some(store) = store {
            files.add_store(mounts, store.secrets());
        }
    }
    let server_secret = cluster.source_server_secret.as_ref().or(cluster.stream_secret.as_ref());
    if let Some(secret) = server_secret.filter(|_| cluster.standby.is_some()) {
        files.add_secret(SOURCE_SERVER, SecretFiles::optional(secret, &["uri", "ca.crt"]), paths::SOURCE_SERVER);
    }
    for script in cluster.scripts.iter().filter(|script| script.is_for_copies() && cluster.recovery_store.is_some()) {
        let (name, folder) = (&script.plan.name, paths::COPY_SCRIPTS);
        files.add_object(
            &format!("{COPY_SCRIPT}{name}"),
            &script.object,
            &[&script.key],
            FileKind::Data,
            &format!("{folder}/{name}"),
        );
    }
    files
}

/// The mounts of another container that works on the data. It gets the writable folders and the user's files, and none of pgherd's Secrets.
#[must_use]
pub fn build_data_mounts(cluster: &ValidatedCluster) -> Vec<VolumeMount> {
    let is_wanted = |mount: &VolumeMount| mount.read_only.is_none() || mount.mount_path.starts_with(paths::FILES);
    list_files(cluster).into_mounts().into_iter().filter(is_wanted).collect()
}

/// Nobody needs the Secrets of a recovery once there is a database, and pods start without them. But a template that lacks them is another one,
/// for which the pods of a cluster that has only just begun would have to be made anew. So they go with the next change of an image.
#[must_use]
pub fn keep_recovery_volumes(mut built: PodSpec, live: Option<&PodSpec>) -> PodSpec {
    let images = |pod: &PodSpec| -> Vec<Option<String>> {
        pod.init_containers.iter().flatten().chain(&pod.containers).map(|container| container.image.clone()).collect()
    };
    let Some(live) = live.filter(|live| images(live) == images(&built)) else { return built };
    let volumes = built.volumes.get_or_insert_default();
    let is_of_recovery = |name: &str| RECOVERY.contains(&name) || name.starts_with(COPY_SCRIPT);
    let is_lost = |name: &str| is_of_recovery(name) && volumes.iter().all(|volume| volume.name != name);
    let lost: Vec<Volume> = live.volumes.iter().flatten().filter(|volume| is_lost(&volume.name)).cloned().collect();
    for container in &mut built.containers {
        let before = live.containers.iter().find(|before| before.name == container.name);
        let mounts = before.into_iter().flat_map(|before| before.volume_mounts.iter().flatten());
        let of_lost = mounts.filter(|mount| lost.iter().any(|volume| volume.name == mount.name)).cloned();
        container.volume_mounts.get_or_insert_default().extend(of_lost);
    }
    volumes.extend(lost);
    built
}
