//! `spec.deletionPolicy`: what goes with a PostgresCluster has an owner reference to it, so that Kubernetes deletes it, and what stays has none. Here
//! is the rule, and the volume claims; the Secrets are kept by [`crate::roles`]. Nothing is deleted here.

mod former;
mod register;
mod tracking;

use futures::future::join_all;
use k8s_openapi::{
    api::core::v1::PersistentVolumeClaim,
    apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference},
};
use kube::{Resource, ResourceExt, runtime::events::EventType};
use pgherd_crds::{PostgresCluster, Reason, v1alpha1::postgres_cluster::ClusterDeletionPolicy};
use serde_json::{Value, json};

pub(super) use self::{former::await_discarded_cluster, register::take_over_register};
use super::{observe::claim_ordinal, problem::ApplyProblem};
use crate::{
    clock::Now,
    context::Context,
    kubernetes::{
        answers::is_gone_or_changed,
        owner::{controller_reference, is_controlled_by, is_orphan_of},
    },
    telemetry::error_chain,
};

/// Before a change that was refused is tried again, in milliseconds.
const RETRY_MS: u64 = 60_000;
/// How long the watch may show claims as they were before a change, in milliseconds.
const WATCH_LAG_MS: u64 = 2_000;

/// What was tried last.
#[derive(Debug, Default)]
pub struct DeletionMemory {
    tried: Option<Tried>,
    /// When an owner for the Lease was last refused.
    lease_refused_ms: Option<u64>,
    untracking: tracking::Attempts,
}

#[derive(Clone, Copy, Debug)]
struct Tried {
    /// The generation of the spec.
    generation: Option<i64>,
    at_ms: u64,
    refused: bool,
}

impl Tried {
    /// Nothing is to be done for now.
    fn is_recent(&self, generation: Option<i64>, now_ms: u64) -> bool {
        let pause = if self.refused { RETRY_MS } else { WATCH_LAG_MS };
        self.generation == generation && now_ms.saturating_sub(self.at_ms) < pause
    }
}

/// True if pgherd made the object for the cluster `name` with this UID: the cluster controls it; or nobody does and it has pgherd's labels, as has
/// what an earlier cluster of the name left.
#[must_use]
pub fn is_of_cluster(meta: &ObjectMeta, name: &str, uid: &str) -> bool {
    is_controlled_by(meta, uid) || is_orphan_of(meta, name)
}

/// The patch that makes `owner` the only one of pgherd's kinds that the object goes with; none: it goes with none of them. Others' references
/// stay. None if it is so already.
#[must_use]
pub fn plan_owner(meta: &ObjectMeta, owner: Option<&OwnerReference>) -> Option<Value> {
    let (ours, mut owners): (Vec<_>, Vec<_>) =
        meta.owner_references.iter().flatten().partition(|known| is_pgherds(known));
    if ours.iter().map(|known| &known.uid).eq(owner.iter().map(|owner| &owner.uid)) {
        return None;
    }
    owners.extend(owner);
    // The version keeps what somebody else has changed meanwhile.
    Some(json!({"metadata": {"ownerReferences": owners, "resourceVersion": meta.resource_version}}))
}

fn is_pgherds(owner: &OwnerReference) -> bool {
    owner.api_version.split_once('/').is_some_and(|(group, _)| group == PostgresCluster::group(&()))
}

/// Has the claims go with the cluster or stay, as its spec says now, be the rest of it valid or not. Returns what would hold if it were deleted at
/// this moment. The admission policy goes by that, so it is published before the first claim is given an owner.
pub(super) async fn keep_claims(
    context: &Context,
    cluster: &PostgresCluster,
    memory: &mut DeletionMemory,
    now: Now,
) -> ClusterDeletionPolicy {
    tracking::untrack_claims(context, cluster, &mut memory.untracking, now).await;
    let wanted = cluster.spec.deletion_policy.unwrap_or_default();
    let published = cluster.status.as_ref().and_then(|status| Some(status.effective.as_ref()?.deletion_policy));
    let goes = wanted == ClusterDeletionPolicy::Delete;
    let Some(owner) = controller_reference(cluster).filter(|_| !goes || published == Some(wanted)) else {
        return wanted;
    };
    // It controls no claim: the StatefulSet's controller may want to.
    let owner = OwnerReference { controller: None, ..owner };
    let (name, namespace) = (cluster.name_any(), cluster.namespace().unwrap_or_default());
    let claims = context.stores.claims.of_cluster(&namespace, &name);
    let changes: Vec<(String, Value)> = claims
        .iter()
        .filter(|claim| claim_ordinal(&name, claim).is_some() && find_former(&claim.metadata, &owner.uid).is_none())
        .filter_map(|claim| Some((claim.name_any(), plan_owner(&claim.metadata, goes.then_some(&owner))?)))
        .collect();
    if changes.is_empty() {
        memory.tried = None;
        return wanted;
    }
    let (generation, at_ms) = (cluster.metadata.generation, now.monotonic_ms);
    if let Some(tried) = memory.tried.filter(|tried| tried.is_recent(generation, at_ms)) {
        return if tried.refused { ClusterDeletionPolicy::Delete } else { wanted };
    }
    let patches = changes
        .iter()
        .map(|(name, patch)| context.client.merge::<PersistentVolumeClaim>(&namespace, name, patch.clone()));
    match join_all(patches).await.into_iter().find_map(Result::err) {
        None => {
            memory.tried = Some(Tried { generation, at_ms, refused: false });
            return wanted;
        }
        // Somebody else has changed the claim: the watch is about to show it.
        Some(kube::Error::Api(status)) if is_gone_or_changed(&status) => {}
        Some(error) => {
            memory.tried = Some(Tried { generation, at_ms, refused: true });
            let note = format!("the volume claims do not follow spec.deletionPolicy yet: {}", error_chain(&error));
            tracing::warn!("{note}");
            let about = cluster.object_ref(&());
            context.recorder.publish(&about, EventType::Warning, "DeletionPolicyRefused", "Apply", &note);
        }
    }
    ClusterDeletionPolicy::Delete
}

/// The former PostgresCluster of the name that this object goes with: Kubernetes is about to delete it.
fn find_former<'a>(meta: &'a ObjectMeta, uid: &str) -> Option<&'a OwnerReference> {
    let owners = meta.owner_references.iter().flatten();
    owners.into_iter().find(|owner| is_pgherds(owner) && owner.uid != uid)
}

/// Why no instance may begin yet: it would write to a volume that is about to go.
pub(super) fn await_former<'a>(
    claims: impl IntoIterator<Item = &'a PersistentVolumeClaim>,
    name: &str,
    uid: &str,
) -> Option<ApplyProblem> {
    let mut claims = claims.into_iter().filter(|claim| claim_ordinal(name, claim).is_some());
    let going = claims.find(|claim| find_former(&claim.metadata, uid).is_some())?.name_any();
    let message = format!(
        "the PersistentVolumeClaim {going} goes with the former PostgresCluster {name}, which had deletionPolicy: Delete; the new one begins without it"
    );
    Some(ApplyProblem::new(Reason::VolumesGoing, message))
}

#[cfg(test)]
mod tests {
    use super::*;

    const UID: &str = "u2";

    /// A claim of `shop` with these owners: kind, UID, and whether it controls the claim.
    fn claim(owners: &[(&str, &str, bool)]) -> PersistentVolumeClaim {
        let owner = |(kind, uid, controls): &(&str, &str, bool)| {
            let group = if *kind == "PostgresCluster" { "pgherd.dev/v1alpha1" } else { "example.org/v1" };
            json!({"apiVersion": group, "kind": kind, "name": "shop", "uid": uid, "controller": controls})
        };
        let owners: Vec<Value> = owners.iter().map(owner).collect();
        serde_json::from_value(
            json!({"metadata": {"name": "data-shop-0", "resourceVersion": "7", "ownerReferences": owners,
            "labels": {"app.kubernetes.io/managed-by": "pgherd", "pgherd.dev/cluster": "shop"}}}),
        )
        .unwrap()
    }

    fn owner() -> OwnerReference {
        claim(&[("PostgresCluster", UID, false)]).metadata.owner_references.unwrap().remove(0)
    }

    #[test]
    fn an_object_gets_and_loses_its_owner_and_keeps_those_of_others() {
        let (owner, copy) = (owner(), ("Copy", "c", true));
        let (free, owned) = (claim(&[copy]).metadata, claim(&[copy, ("PostgresCluster", UID, false)]).metadata);
        assert_eq!(plan_owner(&free, None), None);
        assert_eq!(plan_owner(&owned, Some(&owner)), None);
        let given = plan_owner(&free, Some(&owner)).unwrap();
        assert_eq!(given["metadata"]["ownerReferences"], json!(owned.owner_references));
        assert_eq!(given["metadata"]["resourceVersion"], "7");
        let taken = plan_owner(&owned, None).unwrap();
        assert_eq!(taken["metadata"]["ownerReferences"], json!(free.owner_references));
    }

    #[test]
    fn what_an_earlier_cluster_left_is_taken_up_and_what_goes_with_it_or_is_not_pgherds_is_not() {
        let is_ours = |meta: &ObjectMeta| is_of_cluster(meta, "shop", UID);
        assert!(is_ours(&claim(&[]).metadata));
        assert!(is_ours(&claim(&[("PostgresCluster", UID, true)]).metadata));
        assert!(!is_ours(&claim(&[("PostgresCluster", "u1", true)]).metadata));
        assert!(!is_ours(&claim(&[("Copy", "c", true)]).metadata));
        assert!(!is_of_cluster(&claim(&[]).metadata, "other", UID));
        assert!(!is_ours(&ObjectMeta { labels: None, ..claim(&[]).metadata }));
    }

    #[test]
    fn a_change_is_not_repeated_before_the_watch_shows_it_nor_soon_after_it_was_refused() {
        let tried = |refused| Tried { generation: Some(3), at_ms: 1_000, refused };
        assert!(tried(false).is_recent(Some(3), 2_000) && !tried(false).is_recent(Some(3), 4_000));
        assert!(tried(true).is_recent(Some(3), 4_000) && !tried(true).is_recent(Some(3), 90_000));
        assert!(!tried(true).is_recent(Some(4), 1_001), "another policy may be no problem");
    }

    #[test]
    fn nothing_begins_on_a_volume_that_goes_with_a_former_cluster() {
        let (kept, going) = (claim(&[]), claim(&[("PostgresCluster", "u1", false)]));
        assert_eq!(await_former([&kept, &claim(&[("PostgresCluster", UID, false)])], "shop", UID), None);
        assert!(await_former([&kept, &going], "shop", UID).unwrap().message.contains("data-shop-0"));
    }
}
