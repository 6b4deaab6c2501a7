//! The controller of `Backup`: observe -> decide -> build -> apply -> status. One Job an attempt; a failed attempt is
//! followed by another one from another source, so that a failover in the middle of a backup heals.

pub mod apply;
pub mod archive;
pub mod build;
pub mod decide;
#[cfg(test)]
mod decide_tests;
pub mod deletion;
pub mod error;
mod finalize;
mod identity;
pub mod observe;
pub mod reconcile;
mod reconcile_state;
mod result;
mod stall;
mod start;
pub mod status;
#[cfg(test)]
mod status_tests;
#[cfg(test)]
pub(crate) mod tests;
mod verdict;

use std::{sync::Arc, time::Duration};

use k8s_openapi::api::batch::v1::Job;
use kube::{
    ResourceExt,
    runtime::{Controller, reflector::ObjectRef},
};
use pgherd_crds::{
    Backup,
    names::{self, keys},
};

use super::{control_loop::ControlLoop, job::BACKUP};
use crate::{
    context::Context,
    kubernetes::{connection::watch_config, watched::Watched},
};

const LOOP: ControlLoop =
    ControlLoop { name: "backup", object: "backup", concurrency: 16, retry_after: Duration::from_secs(5) };

pub async fn run(context: Arc<Context>, shutdown: impl Future<Output = ()>) {
    let jobs = format!("{}={},{}={}", keys::MANAGED_BY, names::MANAGER, keys::NAME, BACKUP.app);
    let backups = context.stores.backups.clone();
    let controller = Controller::new(context.api::<Watched<Backup>>(), watch_config())
        .owns(context.api::<Watched<Job>>(), watch_config().labels(&jobs))
        .watches_stream(context.stores.cluster_feed.subscribe(), move |cluster| {
            let of_cluster =
                backups.of_cluster(cluster.namespace().as_deref().unwrap_or_default(), &cluster.name_any());
            let unfinished = of_cluster.into_iter().filter(|backup| observe::is_unfinished(backup));
            unfinished.map(|backup| ObjectRef::from_obj(&Watched::Whole(backup))).collect::<Vec<_>>()
        });
    LOOP.run(controller, reconcile::reconcile, context, shutdown).await;
}
