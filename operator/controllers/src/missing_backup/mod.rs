//! Makes a full backup of a cluster whose store holds no good one: the first one, and a new one after the store has changed or lost
//! something, or after the cutover of a migration. It reads the stores alone, so at rest it sends no request. Its loop also keeps the automatic schedule, because that must be
//! there before the first backup, in order to own it.

mod decide;
#[cfg(test)]
mod tests;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use kube::{Resource, ResourceExt, api::PostParams, runtime::events::EventType};
use pgherd_crds::{PostgresCluster, names::keys};

use self::decide::{Tries, decide, has_no_backup, is_failed_try};
use super::maintenance::delete_backup;
use crate::{automatic_schedule::AutomaticSchedule, context::Context, telemetry::error_chain};

const RECONCILE_INTERVAL: Duration = Duration::from_secs(2);

pub async fn run(context: Arc<Context>, shutdown: impl Future<Output = ()>) {
    // By the cluster's UID. A restart of the operator begins the pauses again.
    let mut memories: BTreeMap<Option<String>, (AutomaticSchedule, Tries)> = BTreeMap::new();
    let reconciles = async {
        loop {
            let clusters = context.stores.clusters.all();
            let uids: BTreeSet<_> = clusters.iter().map(|cluster| &cluster.metadata.uid).collect();
            memories.retain(|uid, _| uids.contains(uid));
            for cluster in clusters.iter().filter(|_| context.leadership.holds()) {
                let (schedule, tries) = memories.entry(cluster.uid()).or_default();
                if !schedule.keep(&context, cluster).await && has_no_backup(cluster) {
                    back_up(&context, cluster, tries).await;
                }
            }
            tokio::time::sleep(RECONCILE_INTERVAL).await;
        }
    };
    tokio::select! {
        () = shutdown => {}
        () = reconciles => {}
    }
}

async fn back_up(context: &Context, cluster: &PostgresCluster, tries: &mut Tries) {
    let (name, namespace) = (cluster.name_any(), cluster.namespace().unwrap_or_default());
    let schedules = context.stores.schedules.of_cluster(&namespace, &name);
    let backups = context.stores.backups.of_cluster(&namespace, &name);
    let Some(backup) = decide(cluster, &schedules, &backups, tries, context.clock.now().wall) else { return };
    let (type_, reason, outcome) = match context.client.create(&backup, &PostParams::default()).await {
        Ok(_) => (EventType::Normal, "BackupCreated", "was made".to_owned()),
        // The schedule has just made it.
        Err(kube::Error::Api(status)) if status.is_already_exists() => return,
        Err(error) => (EventType::Warning, "BackupFailed", format!("could not be made: {}", error_chain(&error))),
    };
    let why = backup.annotations().get(keys::MADE_BECAUSE).map_or("", String::as_str);
    let note = format!("{why}; the Backup {} {outcome}", backup.name_any());
    context.recorder.publish(&cluster.object_ref(&()), type_, reason, "Backup", &note);
    for failed in backups.iter().filter(|backup| is_failed_try(backup)) {
        if let Err(error) = delete_backup(context, &namespace, failed).await {
            tracing::warn!(error = error_chain(&error), "a failed Backup stays until the next try");
        }
    }
}
