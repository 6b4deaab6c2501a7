//! The controller of `BackupSchedule`, with the semantics of a CronJob that forbids concurrency: observe -> decide ->
//! build -> apply -> status. It makes Backups and deletes old Backup objects, and has Jobs do the [maintenance](super::maintenance) of what
//! lies in the store; it never touches an object store itself.

pub mod build;
pub mod decide;
pub mod error;
pub mod observe;
pub mod reconcile;
pub mod status;
#[cfg(test)]
mod tests;

use std::{sync::Arc, time::Duration};

use k8s_openapi::api::batch::v1::Job;
use kube::{
    ResourceExt,
    runtime::{Controller, reflector::ObjectRef},
};
use pgherd_crds::{
    Backup, BackupSchedule,
    names::{self, keys},
};

use super::{
    control_loop::ControlLoop,
    job::{DUMP, RETENTION, VERIFICATION},
};
use crate::{
    context::Context,
    kubernetes::{connection::watch_config, kept::Kept, watched::Watched},
};

const LOOP: ControlLoop =
    ControlLoop { name: "backup_schedule", object: "schedule", concurrency: 8, retry_after: Duration::from_secs(5) };

pub async fn run(context: Arc<Context>, shutdown: impl Future<Output = ()>) {
    let (for_backups, for_clusters) = (context.stores.schedules.clone(), context.stores.schedules.clone());
    let apps = [RETENTION, VERIFICATION, DUMP].map(|kind| kind.app).join(",");
    let jobs = format!("{}={},{} in ({apps})", keys::MANAGED_BY, names::MANAGER, keys::NAME);
    let controller = Controller::new(context.api::<Watched<BackupSchedule>>(), watch_config())
        .owns(context.api::<Watched<Job>>(), watch_config().labels(&jobs))
        .watches(context.api::<Watched<Backup>>(), watch_config(), move |backup| match backup {
            Watched::Whole(backup) => {
                list_schedules(&for_backups, backup.namespace().as_deref(), &backup.spec.cluster_ref.name)
            }
            Watched::Unreadable(_) => Vec::new(),
        })
        .watches_stream(context.stores.cluster_feed.subscribe(), move |cluster| {
            list_schedules(&for_clusters, cluster.namespace().as_deref(), &cluster.name_any())
        });
    LOOP.run(controller, reconcile::reconcile, context, shutdown).await;
}

/// The schedules of a cluster.
fn list_schedules(
    store: &Kept<BackupSchedule>,
    namespace: Option<&str>,
    cluster: &str,
) -> Vec<ObjectRef<Watched<BackupSchedule>>> {
    store
        .of_cluster(namespace.unwrap_or_default(), cluster)
        .into_iter()
        .map(|schedule| ObjectRef::from_obj(&Watched::Whole(schedule)))
        .collect()
}
