//! All instances lose their power at the same moment, and come back in new pods. Number 66.

use pgherd_e2e::{
    Result,
    cluster::{TIMEOUT, describe},
    containers::{self, Kind},
    kubectl::kubectl,
    wait::{Polled, until},
};

use crate::scene::Scene;

/// Writes must return without help.
pub(crate) async fn cut(scene: &Scene) -> Result<()> {
    let (mut delete, mut processes) = (vec!["delete", "pod", "--grace-period=1"], Vec::new());
    for member in &scene.before.members {
        delete.push(&member.pod);
        let all = [Kind::Supervisor, Kind::Agent, Kind::Postmaster, Kind::Backend];
        processes.extend(scene.container(&member.pod)?.pids(&all));
    }
    // A stopped process can't shut down, so the kubelet kills it.
    containers::send("STOP", &processes).await?;
    kubectl(scene.namespace(), &delete).await?;
    until("a primary in a later term", TIMEOUT, async || {
        let status = scene.cluster.status().await?;
        let is_back = status.term > scene.before.term && status.primary.is_some();
        Ok(if is_back { Polled::Done(()) } else { Polled::NotYet(describe(&status)) })
    })
    .await?;
    scene.writer.wait_progress(50).await.map(drop)
}
