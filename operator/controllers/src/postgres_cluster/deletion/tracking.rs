//! Removes the tracking keys of GitOps tools from the volume claims. A stored StatefulSet can have them in its claim templates, which can't be changed,
//! and then puts them on each new claim.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::{Resource, ResourceExt, runtime::events::EventType};
use pgherd_crds::PostgresCluster;

use super::RETRY_MS;
use crate::{
    clock::Now,
    context::Context,
    pod::{extras::PodExtras, tracking::plan_untracking},
    telemetry::error_chain,
};

/// By the UID of a claim, when it may be tried again, in milliseconds. A claim is changed only once, so that pgherd never fights with
/// somebody who puts a key back.
pub(super) type Attempts = BTreeMap<String, u64>;

pub(super) async fn untrack_claims(context: &Context, cluster: &PostgresCluster, attempts: &mut Attempts, now: Now) {
    let inherited = PodExtras::of(&cluster.spec).labels;
    for claim in context.stores.claims.of_cluster(&cluster.namespace().unwrap_or_default(), &cluster.name_any()) {
        let uid = claim.uid().unwrap_or_default();
        let is_due = attempts.get(&uid).is_none_or(|due_ms| now.monotonic_ms >= *due_ms);
        if !is_due || plan_untracking(&claim.metadata, &inherited).is_none() {
            continue;
        }
        let outcome = untrack(context, &claim, &inherited).await;
        attempts.insert(uid, if outcome.is_ok() { u64::MAX } else { now.monotonic_ms + RETRY_MS });
        if let Err(error) = outcome {
            let note =
                format!("a GitOps tool could still prune the claim {}: {}", claim.name_any(), error_chain(&error));
            context.recorder.publish(&cluster.object_ref(&()), EventType::Warning, "ClaimPrunable", "Apply", &note);
        }
    }
}

async fn untrack(
    context: &Context,
    claim: &PersistentVolumeClaim,
    inherited: &BTreeMap<String, String>,
) -> kube::Result<()> {
    let (namespace, name) = (claim.namespace().unwrap_or_default(), claim.name_any());
    // The watch does not keep the field managers.
    let fresh = context.client.get::<PersistentVolumeClaim>(&namespace, &name).await?;
    if let Some(patch) = fresh.and_then(|fresh| plan_untracking(&fresh.metadata, inherited)) {
        context.client.merge::<PersistentVolumeClaim>(&namespace, &name, patch).await?;
    }
    Ok(())
}
