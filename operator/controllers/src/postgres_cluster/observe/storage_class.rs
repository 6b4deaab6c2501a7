//! Finds a storage class that does not exist. Only the Events of a claim tell: the scheduler does not name the class, and volumes that are
//! made by hand need no StorageClass object.

use std::sync::Arc;

use k8s_openapi::api::core::v1::PersistentVolumeClaim;

use super::{ObservedPod, pod::UNBOUND_CLAIMS};
use crate::{
    context::Context,
    pod::claims::{ClaimName, VolumeKind},
};

/// A class for which a pod waits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MissingClass {
    pub name: String,
    pub volume: VolumeKind,
}

/// It sends no request unless a pod waits for a volume.
pub(super) async fn find_missing_class(
    context: &Context,
    pods: &[ObservedPod],
    claims: &[Arc<PersistentVolumeClaim>],
) -> Option<MissingClass> {
    // An Event outlasts its cause, and the scheduler's verdict does not.
    let waits =
        |pod: &&ObservedPod| pod.problem.as_ref().is_some_and(|problem| problem.message.contains(UNBOUND_CLAIMS));
    let pod = pods.iter().find(waits)?;
    for claim in claims {
        let Some(ClaimName { kind, .. }) = ClaimName::of(claim).filter(|name| name.pod == pod.name) else { continue };
        let unbound = claim.spec.as_ref().filter(|spec| spec.volume_name.is_none());
        let Some(class) = unbound.and_then(|spec| spec.storage_class_name.as_ref()) else { continue };
        let said = context.refusals.explain_claim(&context.client, context.clock.now(), &claim.metadata).await;
        if said.is_some_and(|said| said.contains(&format!("storageclass.storage.k8s.io \"{class}\" not found"))) {
            return Some(MissingClass { name: class.clone(), volume: kind });
        }
    }
    None
}
