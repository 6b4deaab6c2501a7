//! Whether instances have room to write, and whether their volumes stay.

use pgherd_core::message::render_command;
use pgherd_crds::{
    Reason,
    names::keys,
    v1alpha1::conditions::{VOLUMES_HAVE_ROOM, VOLUMES_STAY},
};

use super::{Draft, StatusInput};
use crate::{
    condition::Status,
    postgres_cluster::{
        decide::changes::claims::{find_unsafe_to_delete, name_way_out},
        observe::ObservedPod,
    },
};

const RAISE: &str = "Raise spec.storage.size or spec.walStorage.size (with autoGrow, its maxSize), or delete data";
const GROWING: &str = "A larger volume is requested already, and the Events of its claim show how far it is";

/// Clients see errors long before PostgreSQL stops for lack of room. Only there while it is so.
pub(super) fn volumes_have_room(input: &StatusInput<'_>) -> Option<Draft> {
    let is_full = |pod: &&ObservedPod| match pod.status() {
        Some(status) => status.volume_nearly_full,
        // A missed answer changes nothing.
        None => input.published_member(&pod.name).is_some_and(|member| member.volume_nearly_full),
    };
    let names: Vec<&str> = input.observed.pods.iter().filter(is_full).map(|pod| pod.name.as_str()).collect();
    (!names.is_empty()).then(|| {
        let fix = if names.iter().all(|pod| input.observed.growing.contains(*pod)) { GROWING } else { RAISE };
        let message =
            format!("the volume is nearly full on {}: writes fail when no space is left. {fix}", names.join(", "));
        Draft::new(VOLUMES_HAVE_ROOM, Status::False, Reason::VolumeNearlyFull, message)
    })
}

/// A claim that is being deleted looks harmless until its pod ends. Only there while it is so.
pub(super) fn volumes_stay(input: &StatusInput<'_>) -> Option<Draft> {
    // A rollout deletes the claims of a replica right after its pod.
    let is_at_risk = |pod: &&ObservedPod| pod.has_deleted_claim() && !pod.terminating;
    let pods: Vec<&ObservedPod> = input.observed.pods.iter().filter(is_at_risk).collect();
    let claims: Vec<&str> = pods.iter().flat_map(|pod| pod.deleted_claims()).map(|claim| claim.name.as_str()).collect();
    let fact = match claims.as_slice() {
        [] => return None,
        [claim] => format!("the volume claim {claim} is being deleted, and its volume goes as soon as its pod ends"),
        _ => format!(
            "the volume claims {} are being deleted, and each volume goes as soon as its pod ends",
            claims.join(", ")
        ),
    };
    let reason = name_deletion(input);
    let advice = match input.observed.holder_pod().filter(is_at_risk) {
        Some(primary) => advise_on_primary(input, primary),
        None => advise_on_replicas(input, &pods),
    };
    Some(Draft::new(VOLUMES_STAY, Status::False, reason, format!("{fact}. {advice}")))
}

/// Whether the primary's data is at risk, or only that of replicas.
pub(super) fn name_deletion(input: &StatusInput<'_>) -> Reason {
    match input.observed.holder_pod().is_some_and(ObservedPod::has_deleted_claim) {
        true => Reason::ClaimDeleted,
        false => Reason::ReplicaClaimDeleted,
    }
}

fn advise_on_primary(input: &StatusInput<'_>, primary: &ObservedPod) -> String {
    let lasting = input.observed.pods.iter().find(|pod| !pod.has_deleted_claim());
    let remedy = match lasting {
        Some(pod) => format!(
            "The primary role moves to an instance whose claims stay, such as {}, once that has caught up",
            pod.name
        ),
        None => format!(
            "To save the data, set spec.instances to {}: the new instance takes over once it has a copy",
            input.cluster.instances + 1
        ),
    };
    let volumes: Vec<&str> = primary.deleted_claims().iter().map(|claim| claim.volume.as_str()).collect();
    let retain = r#"{"spec":{"persistentVolumeReclaimPolicy":"Retain"}}"#;
    format!(
        "Do not delete the pod {}. Restarts, hibernation and evictions wait. {remedy}. To keep the volume whatever happens to the pod, \
         patch its reclaim policy{}",
        primary.name,
        render_command(format!("kubectl patch pv {} -p '{retain}'", volumes.join(" ")))
    )
}

fn advise_on_replicas(input: &StatusInput<'_>, pods: &[&ObservedPod]) -> String {
    let needed =
        pods.iter().find_map(|pod| Some((&pod.name, find_unsafe_to_delete(input.cluster, input.observed, pod)?)));
    match needed {
        Some((pod, why)) => format!(
            "Do not delete the pod {pod}: {why}. Its restart, hibernation and evictions wait{}",
            name_way_out(pod, &why)
        ),
        None => format!(
            "The primary has all data on volumes that stay. To rebuild on new volumes, annotate {}=now",
            keys::RESTART
        ),
    }
}
