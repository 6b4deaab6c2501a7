//! A volume of the tests' storage driver, as the machine of the nodes sees it. Nothing here can reach another file system.

use std::{
    fs,
    io::ErrorKind,
    os::unix::fs::{FileExt, MetadataExt},
    path::{Path, PathBuf},
};

use futures::future::try_join_all;
use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT},
    control_plane::state_folder,
    kubectl::{kubectl, run, script},
    wait::{Polled, until},
};

use crate::scene::claim;

/// The storage classes of e2e/cluster/disks.yaml.
pub(crate) const XFS: &str = "disk-xfs";
pub(crate) const EXT4: &str = "disk-ext4";
/// The file that takes the room of a disk.
const BALLAST: &str = "ballast";

/// Starts the storage driver.
pub(crate) async fn provide_classes() -> Result<()> {
    script("disks.sh", &[]).await.map(drop)
}

/// Thaws every disk, and gives it its room back. Errors count for nothing, because most disks are neither frozen nor full.
pub(crate) async fn heal() {
    for mount in list_mounts().unwrap_or_default() {
        drop(mount.thaw().await);
        drop(fs::remove_file(mount.folder.join(BALLAST)));
    }
}

/// A volume, wherever it is mounted.
pub(crate) struct Disk {
    volume: String,
}

impl Disk {
    /// Waits until a claim has its volume.
    pub(crate) async fn of_claim(namespace: &str, name: &str) -> Result<Self> {
        until(&format!("the volume of {name}"), TIMEOUT, async || {
            let volume = kubectl(namespace, &["get", "pvc", name, "-o=jsonpath={.spec.volumeName}"]).await?;
            Ok(if volume.is_empty() { Polled::NotYet("it has none".to_owned()) } else { Polled::Done(Self { volume }) })
        })
        .await
    }

    /// The data volume of an instance.
    pub(crate) async fn of_pod(namespace: &str, pod: &str) -> Result<Self> {
        Self::of_claim(namespace, &format!("data-{pod}")).await
    }

    /// All volumes of a cluster.
    pub(crate) async fn of_cluster(cluster: &Cluster) -> Result<Vec<Self>> {
        let selector = format!("--selector=pgherd.dev/cluster={}", cluster.name);
        let claims =
            kubectl(&cluster.namespace, &["get", "pvc", &selector, "-o=jsonpath={.items[*].metadata.name}"]).await?;
        try_join_all(claims.split(' ').map(|name| Self::of_claim(&cluster.namespace, name))).await
    }

    /// Its newest mount, if a pod uses it.
    pub(crate) fn find_mount(&self) -> Result<Option<Mount>> {
        Ok(list_mounts()?.into_iter().rfind(|mount| mount.volume == self.volume))
    }

    pub(crate) fn mount(&self) -> Result<Mount> {
        self.find_mount()?.ok_or_else(|| format!("{} is not mounted", self.volume).into())
    }

    /// Damages the first byte of an unmounted XFS, so that it can't be mounted. A second call repairs it.
    pub(crate) fn flip_first_byte(&self) -> Result<()> {
        let image = state_folder().join(format!("disks/{}.img", self.volume));
        let (image, mut byte) = (fs::File::options().read(true).write(true).open(image)?, [0]);
        image.read_exact_at(&mut byte, 0)?;
        Ok(image.write_all_at(&[!byte[0]], 0)?)
    }
}

/// A disk as one pod has it.
pub(crate) struct Mount {
    pub(crate) folder: PathBuf,
    pub(crate) pod_uid: String,
    volume: String,
    /// The name in /dev.
    device: String,
}

fn list_mounts() -> Result<Vec<Mount>> {
    Ok(fs::read_to_string("/proc/self/mounts")?.lines().filter_map(Mount::parse).collect())
}

impl Mount {
    fn parse(line: &str) -> Option<Self> {
        let mut fields = line.split(' ');
        let device = fields.next()?.strip_prefix("/dev/").filter(|name| name.starts_with("loop"))?.to_owned();
        let folder = Path::new(fields.next()?);
        let parts: Vec<&str> = folder.strip_prefix(state_folder()).ok()?.to_str()?.split('/').collect();
        let [_, "kubelet", "pods", pod, "volumes", "kubernetes.io~csi", volume, "mount"] = parts[..] else {
            return None;
        };
        Some(Self { folder: folder.to_owned(), pod_uid: pod.to_owned(), volume: volume.to_owned(), device })
    }

    /// Runs a program with the folder as its last argument. The open folder keeps the disk mounted, and is checked first: without the
    /// mount, the same path would lead to the machine's own file system.
    async fn run(&self, program: &str, arguments: &[&str]) -> Result<String> {
        let open = self.open()?;
        let folder = self.folder.to_string_lossy();
        let output = run(program, &[arguments, &[&*folder]].concat(), None).await;
        drop(open);
        output
    }

    fn open(&self) -> Result<fs::File> {
        let open = fs::File::open(&self.folder)?;
        let is_mounted = open.metadata()?.dev() == Path::new("/dev").join(&self.device).metadata()?.rdev();
        claim(is_mounted, || format!("{} is no longer mounted", self.volume))?;
        Ok(open)
    }

    /// Whether a path is on the disk. None once the pod has lost the disk.
    pub(crate) fn has(&self, path: &str) -> Option<bool> {
        let _open = self.open().ok()?;
        self.folder.join(path).try_exists().ok()
    }

    /// Makes every write wait, as a dead disk does.
    pub(crate) async fn freeze(&self) -> Result<()> {
        self.run("fsfreeze", &["--freeze"]).await.map(drop)
    }

    pub(crate) async fn thaw(&self) -> Result<()> {
        self.run("fsfreeze", &["--unfreeze"]).await.map(drop)
    }

    /// What has not reached the device is lost. Every read and write then fails, until the disk is mounted again.
    pub(crate) async fn shut_down(&self) -> Result<()> {
        self.run("xfs_io", &["-x", "-c", "shutdown"]).await.map(drop)
    }

    /// Reports an error to ext4, which is then read-only until it is mounted again.
    pub(crate) fn make_read_only(&self) -> Result<()> {
        Ok(fs::write(format!("/sys/fs/ext4/{}/trigger_fs_error", self.device), "pgherd")?)
    }

    pub(crate) fn takes_writes(&self) -> bool {
        let probe = self.folder.join("probe-of-the-faults");
        fs::write(&probe, "x").and_then(|()| fs::remove_file(&probe)).is_ok()
    }

    /// The free room and the size, in KiB.
    pub(crate) async fn measure(&self) -> Result<(u64, u64)> {
        let table = self.run("df", &["--output=avail,size", "-k"]).await?;
        let [.., free, size] = table.split_whitespace().collect::<Vec<_>>()[..] else { return Err(table.into()) };
        Ok((free.parse()?, size.parse()?))
    }

    /// Fills the disk to the last block.
    pub(crate) fn fill(&self) -> Result<()> {
        let _open = self.open()?;
        let mut ballast = fs::File::create(self.folder.join(BALLAST))?;
        match std::io::copy(&mut std::io::repeat(0), &mut ballast) {
            Err(error) if error.kind() != ErrorKind::StorageFull => Err(error.into()),
            _ => Ok(()),
        }
    }

    /// Takes so many MiB of the disk.
    pub(crate) async fn resize_ballast(&self, mib: u64) -> Result<()> {
        let (file, size) = (self.folder.join(BALLAST).to_string_lossy().into_owned(), format!("{mib}M"));
        let has = fs::metadata(&file).map_or(0, |found| found.len());
        let (program, option) = if mib << 20 > has { ("fallocate", "--length") } else { ("truncate", "--size") };
        run(program, &[option, &size, &file], None).await.map(drop)
    }
}
