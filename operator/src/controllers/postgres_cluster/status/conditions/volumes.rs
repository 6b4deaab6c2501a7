//! Whether instances have room to write.

use pgherd_crds::{Reason, v1alpha1::conditions::VOLUMES_HAVE_ROOM};

use super::{Draft, StatusInput};
use crate::controllers::postgres_cluster::observe::ObservedPod;

const RAISE: &str = "Raise spec.storage.size or spec.walStorage.size (with autoGrow, its maxSize), or delete data";
const GROWING: &str = "A larger volume is requested already; kubectl describe pvc shows how far it is";

/// Clients see errors long before PostgreSQL stops for lack of room. Only there while it is so.
pub(super) fn volumes_have_room(input: &StatusInput<'_>) -> Option<Draft> {
    let published = input.published(VOLUMES_HAVE_ROOM);
    let is_full = |pod: &&ObservedPod| match pod.status() {
        Some(status) => status.volume_nearly_full,
        // A missed answer changes nothing.
        None => published.is_some_and(|known| known.message.split([' ', ',', ':']).any(|word| word == pod.name)),
    };
    let names: Vec<&str> = input.observed.pods.iter().filter(is_full).map(|pod| pod.name.as_str()).collect();
    (!names.is_empty()).then(|| {
        let fix = if names.iter().all(|pod| input.observed.growing.contains(*pod)) { GROWING } else { RAISE };
        let message =
            format!("the volume is nearly full on {}: writes fail when no space is left. {fix}", names.join(", "));
        Draft::new(VOLUMES_HAVE_ROOM, "False", Reason::VolumeNearlyFull, message)
    })
}
