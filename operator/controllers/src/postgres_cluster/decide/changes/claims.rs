//! Volume claims that are being deleted. Kubernetes keeps such a claim until its pod ends, so ending that pod deletes data. This file asks
//! the guard about what was observed, so that plans and the status wait. [`crate::postgres_cluster::guard`] asks again with
//! fresh reads right before a pod is ended. Pure.

use pgherd_core::cluster::{
    rebuild::RebuildRequest,
    removal::{
        RemovalError,
        volumes::{UnarchivedWal, VolumeRemoval, decide_volume_removal},
    },
};
use pgherd_crds::names::keys;

use crate::postgres_cluster::{
    observe::{Observed, ObservedPod},
    validate::ValidatedCluster,
};

/// How unarchived WAL counts where pgherd acts by itself.
#[must_use]
pub fn wal_rule(cluster: &ValidatedCluster) -> UnarchivedWal {
    if cluster.store.is_some() { UnarchivedWal::MustBeRuledOut } else { UnarchivedWal::Ignored }
}

/// Why the volumes of this instance must not go now.
#[must_use]
pub fn find_kept(cluster: &ValidatedCluster, observed: &Observed, pod: &str) -> Option<RemovalError> {
    let Some(view) = observed.view() else { return Some(RemovalError::NoPrimary) };
    let primary_is_deleted = find_deleted_primary(observed).is_some();
    let is_requested = observed.pod(pod).is_some_and(ObservedPod::has_deleted_claim);
    decide_volume_removal(&VolumeRemoval { view: &view, pod, primary_is_deleted, wal: wal_rule(cluster), is_requested })
        .err()
}

/// Why this pod must not end now.
#[must_use]
pub fn find_unsafe_to_delete(
    cluster: &ValidatedCluster,
    observed: &Observed,
    pod: &ObservedPod,
) -> Option<RemovalError> {
    find_kept(cluster, observed, &pod.name).filter(|_| pod.has_deleted_claim())
}

/// The primary's pod, while one of its claims is being deleted.
#[must_use]
pub fn find_deleted_primary(observed: &Observed) -> Option<&ObservedPod> {
    observed.holder_pod().filter(|pod| pod.has_deleted_claim())
}

/// Whether no pod may be evicted, because one of them holds data that no lasting volume has.
#[must_use]
pub fn blocks_evictions(cluster: &ValidatedCluster, observed: &Observed) -> bool {
    observed.pods.iter().any(|pod| !pod.terminating && find_unsafe_to_delete(cluster, observed, pod).is_some())
}

/// Why a hibernation or a scale-down must wait, and how many instances run. It would delete needed data, or stop the only lasting copies.
pub fn find_claim_in_the_way(cluster: &ValidatedCluster, observed: &Observed) -> Option<(u32, String)> {
    let running = count_running(observed);
    let mut ending = list_ending(observed, cluster.instances).filter(|pod| pod.ordinal < running).peekable();
    ending.peek()?;
    let why = match find_deleted_primary(observed) {
        Some(primary) => format!("a volume claim of {}, the primary, is being deleted", primary.name),
        None => ending.find_map(|pod| {
            let why = find_unsafe_to_delete(cluster, observed, pod)?;
            Some(format!("a volume claim of {} is being deleted, and {why}", pod.name))
        })?,
    };
    Some((running, format!("spec.instances is {}, but no instance is stopped yet: {why}", cluster.instances)))
}

/// The pods that a StatefulSet with so many replicas would end.
pub fn list_ending(observed: &Observed, replicas: u32) -> impl Iterator<Item = &ObservedPod> {
    observed.pods.iter().filter(move |pod| pod.ordinal >= replicas && !pod.terminating)
}

/// The StatefulSet's replicas. While it is being replaced, the pods that it left behind count.
#[must_use]
pub fn count_running(observed: &Observed) -> u32 {
    let orphans = list_ending(observed, 0).filter(|_| observed.template.uid.is_empty());
    orphans.map(|pod| pod.ordinal + 1).fold(observed.template.replicas, u32::max)
}

/// What a user can do about a refusal of the guard, as a sentence that follows it; empty where waiting is enough.
#[must_use]
pub fn name_way_out(pod: &str, why: &RemovalError) -> String {
    let discard = format!("annotate {}={}", keys::REBUILD, RebuildRequest::render_discarding_wal(pod));
    match why {
        RemovalError::Unarchived => format!(
            ". Repair what the condition Archiving names, and {pod} uploads this WAL by itself. To give it up, and with it every restore \
             to a time between its first segment and the next backup, {discard}"
        ),
        RemovalError::Uncounted => format!(
            ". It reports that within seconds once it runs. If it does not come back, {discard}, and take a new backup"
        ),
        RemovalError::OtherDatabase
        | RemovalError::KeptFolder(_)
        | RemovalError::Unsaved
        | RemovalError::Uncompared => {
            format!(". To give that data up, annotate {}={pod}:delete-volumes", keys::REBUILD)
        }
        RemovalError::AgentOutdated => {
            ". Take the change of the volumes back, and restart the cluster first".to_owned()
        }
        RemovalError::PrimaryDeleted(_) => ". The condition VolumesStay says how to save the data".to_owned(),
        _ => String::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::postgres_cluster::{
        observe::testing::{at, delete_claim, settled},
        test_support::validated,
    };

    /// How many of three instances stay when so many are asked for and the claims of these are being deleted; shop-0 is the primary.
    fn kept(asked: u32, deleted: &[usize], has_stateful_set: bool) -> (u32, bool) {
        let mut seen = settled(at(1), "1", 0);
        if has_stateful_set {
            (seen.template.replicas, seen.template.uid) = (3, "set".to_owned());
        }
        deleted.iter().for_each(|ordinal| delete_claim(&mut seen.pods[*ordinal]));
        let cluster = validated(&format!("{{instances: {asked}, storage: {{size: 1Gi}}}}"));
        (
            crate::postgres_cluster::effective::keep_instances(&cluster, &seen).instances,
            blocks_evictions(&cluster, &seen),
        )
    }

    #[test]
    fn hibernation_scale_down_and_evictions_wait_until_the_primary_has_a_lasting_volume() {
        for has_stateful_set in [true, false] {
            for asked in [0, 1, 2] {
                assert_eq!(kept(asked, &[], has_stateful_set), (asked, false));
                assert_eq!(kept(asked, &[1, 2], has_stateful_set), (asked, false));
                assert_eq!(kept(asked, &[0], has_stateful_set), (3, true));
            }
            assert_eq!(kept(4, &[0, 1, 2], has_stateful_set), (4, true), "an instance can be added");
        }
    }
}
