//! All instances lose their power at the same moment, and come back in new pods. Number 66.

use std::{fs, io::ErrorKind};

use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT, describe},
    containers::{self, Kind},
    kubectl::kubectl,
    wait::{Polled, until},
};

use crate::{
    disk::Disk,
    scene::{Scene, claim},
};

/// A file that is written just before a cut, and never synced.
const CONTROL: &str = "written-before-the-cut";

/// A power cut for a cluster on [`Disk`]s. It loses what the file systems have only cached, and the pods' own folders.
pub(crate) struct Cut {
    namespace: String,
    cluster: String,
    disks: Vec<Disk>,
}

impl Cut {
    /// Asks the API server beforehand, so that the cut itself takes little time.
    pub(crate) async fn prepare(cluster: &Cluster) -> Result<Self> {
        Ok(Self {
            namespace: cluster.namespace.clone(),
            cluster: cluster.name.clone(),
            disks: Disk::of_cluster(cluster).await?,
        })
    }

    /// The processes stop first, so that they can't react to the errors of their disks.
    pub(crate) async fn strike(&self) -> Result<()> {
        let mounts: Vec<_> =
            self.disks.iter().filter_map(|disk| disk.find_mount().transpose()).collect::<Result<_>>()?;
        claim(!mounts.is_empty(), || "no disk is mounted".to_owned())?;
        containers::stop_pods(&mounts.iter().map(|mount| mount.pod_uid.as_str()).collect::<Vec<_>>()).await?;
        for mount in &mounts {
            match fs::write(mount.folder.join(CONTROL), CONTROL) {
                Err(error) if error.kind() != ErrorKind::StorageFull => return Err(error.into()),
                _ => mount.shut_down().await?,
            }
        }
        Ok(())
    }

    /// New pods mount the disks again.
    pub(crate) async fn restore_power(&self) -> Result<()> {
        let instances = format!("--selector=pgherd.dev/cluster={},app.kubernetes.io/name=postgresql", self.cluster);
        delete_pods(&self.namespace, &[&instances]).await
    }

    /// A cut that has lost nothing proves nothing.
    pub(crate) fn check_cache_was_lost(&self) -> Result<()> {
        self.disks.iter().try_for_each(|disk| match fs::read(disk.mount()?.folder.join(CONTROL)) {
            Ok(found) => {
                claim(found != CONTROL.as_bytes(), || "a file that was never synced has survived the cut".to_owned())
            }
            Err(error) => claim(error.kind() == ErrorKind::NotFound, || error.to_string()),
        })
    }
}

/// Writes must return without help, although the disks have lost their cache.
pub(crate) async fn cut_with_cache(scene: &Scene) -> Result<()> {
    let cut = Cut::prepare(&scene.cluster).await?;
    cut.strike().await?;
    cut.restore_power().await?;
    wait_return(scene).await?;
    scene.cluster.wait_ready(scene.before.instances).await?;
    cut.check_cache_was_lost()
}

/// Writes must return without help.
pub(crate) async fn cut(scene: &Scene) -> Result<()> {
    let (mut pods, mut processes) = (Vec::new(), Vec::new());
    for member in &scene.before.members {
        pods.push(member.pod.as_str());
        let all = [Kind::Supervisor, Kind::Agent, Kind::Postmaster, Kind::Backend];
        processes.extend(scene.container(&member.pod)?.pids(&all));
    }
    // A stopped process can't shut down, so the kubelet kills it.
    containers::send("STOP", &processes).await?;
    delete_pods(scene.namespace(), &pods).await?;
    wait_return(scene).await
}

/// Waits until the chosen pods are gone. kubectl's own wait can hang if a successor takes a pod's name at once.
async fn delete_pods(namespace: &str, chosen: &[&str]) -> Result<()> {
    let list = ["get", "pod", "-o=jsonpath={..metadata.uid}"];
    let doomed = kubectl(namespace, &[&list, chosen].concat()).await?;
    kubectl(namespace, &[&["delete", "pod", "--grace-period=1", "--wait=false"], chosen].concat()).await?;
    until("the pods to be gone", TIMEOUT, async || {
        let present = kubectl(namespace, &list).await?;
        Ok(Polled::done_if(doomed.split_whitespace().all(|uid| !present.contains(uid)), || present.clone()))
    })
    .await
}

async fn wait_return(scene: &Scene) -> Result<()> {
    until("a primary in a later term", TIMEOUT, async || {
        let status = scene.cluster.status().await?;
        let is_back = status.term > scene.before.term && status.primary.is_some();
        Ok(if is_back { Polled::Done(()) } else { Polled::NotYet(describe(&status)) })
    })
    .await?;
    scene.writer.wait_progress(50).await.map(drop)
}
