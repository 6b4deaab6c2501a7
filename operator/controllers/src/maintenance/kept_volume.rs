//! Warns when each test restore leaves a volume behind, because its storage class keeps deleted volumes. The Job erases the data itself.

use k8s_openapi::api::{batch::v1::Job, storage::v1::StorageClass};
use kube::Resource;

use super::{ScheduleReconcile, verification_job::find_scratch_claim};
use crate::{
    kubernetes::events::EventType,
    pod::claims::{VolumeKind, is_of_kind},
    telemetry::error_chain,
};

pub(super) async fn warn_of_kept_volume(reconcile: &ScheduleReconcile<'_>, job: &Job) {
    let Some(scratch) = find_scratch_claim(job) else { return };
    // Without a class it gets the default, as the instances' claims did.
    let claims =
        reconcile.context.stores.claims.of_cluster(reconcile.namespace, &reconcile.schedule.spec.cluster_ref.name);
    let mut of_data = claims.iter().filter(|claim| is_of_kind(claim, VolumeKind::Data));
    let default = of_data.find_map(|claim| claim.spec.as_ref()?.storage_class_name.as_ref());
    let Some(name) = scratch.spec.storage_class_name.as_ref().or(default) else { return };
    match reconcile.context.client.get::<StorageClass>("", name).await {
        Ok(Some(class)) if class.reclaim_policy.as_deref() == Some("Retain") => {
            let note = format!(
                "each test restore leaves an emptied volume behind, because the StorageClass {name} has reclaimPolicy: Retain. Set \
                 spec.verify.storageClassName to a class that deletes its volumes"
            );
            let about = reconcile.schedule.object_ref(&());
            reconcile.context.recorder.publish(&about, EventType::Warning, "ScratchVolumeKept", "Verify", &note);
        }
        Ok(_) => {}
        // An operator for only some namespaces may not read classes.
        Err(error) => tracing::debug!(class = name, error = error_chain(&error), "failed to read the storage class"),
    }
}
