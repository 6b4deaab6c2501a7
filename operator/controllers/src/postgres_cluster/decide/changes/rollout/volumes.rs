//! What a rollout must mind where instances get other volumes: which claims have to stay, and what is never put back.

use pgherd_core::cluster::{
    removal::RemovalError,
    rollout::{InstanceState, RolloutStep},
};
use serde_json::{Map, Value};

use super::RolloutPlanner;
use crate::{
    pod::claims::{ClaimName, VolumeKind},
    postgres_cluster::{
        decide::{
            changes::claims::{find_deleted_primary, find_kept, find_unsafe_to_delete, name_way_out},
            holder_name,
        },
        observe::{
            ObservedPod,
            outdated::{Outdated, find_outdated},
        },
    },
};

impl RolloutPlanner<'_> {
    /// Why the instance of this step can't give its volumes up now.
    pub(super) fn find_needed_volume(&self, step: &RolloutStep) -> Option<String> {
        let (cluster, observed) = (self.input.cluster, self.input.observed);
        let pod = match step {
            RolloutStep::Restart { pod, .. } => observed.pod(pod).filter(|pod| pod.loses_volume())?,
            RolloutStep::MovePrimary => find_deleted_primary(observed)?,
            RolloutStep::Done | RolloutStep::Wait { .. } => return None,
        };
        let (name, why) = (&pod.name, find_kept(cluster, observed, &pod.name)?);
        Some(match why {
            RemovalError::Primary if pod.has_deleted_claim() => format!(
                "{name} does not restart while it is the primary, because its volume claim is being deleted: see the condition VolumesStay"
            ),
            _ if self.instances.len() == 1 => format!(
                "{name} would be built anew on a volume of another class, and nobody else has its data: set spec.instances to 2 until that is done"
            ),
            why => format!("{name} keeps its volume for now: {why}{}", name_way_out(name, &why)),
        })
    }

    /// A replica that gets its new volumes before the primary role moves, although its turn comes later. One whose claim is being deleted
    /// can't take the role. And while the archive fails, the primary keeps its old volumes after the move, which would hold up all others.
    pub(super) fn find_replica_to_prepare(&self) -> Option<&ObservedPod> {
        let (cluster, observed) = (self.input.cluster, self.input.observed);
        let archive_fails = self.input.view.primary().is_some_and(|primary| primary.archive.last_error.is_some());
        let is_free_order = !observed.pods.iter().any(ObservedPod::has_other_mounts);
        let holder = holder_name(self.input.view.register);
        let goes_first = |pod: &&ObservedPod| {
            let is_urgent = pod.has_deleted_claim() || (archive_fails && is_free_order && pod.loses_volume());
            is_urgent && pod.name != holder && self.instances.contains_key(&pod.name)
        };
        observed.pods.iter().filter(goes_first).min_by_key(|pod| find_kept(cluster, observed, &pod.name).is_some())
    }

    /// A pod that restarts out of turn and keeps its claims, because the rollout may be waiting for it: it can't run with its template, or
    /// it keeps the StatefulSet from making a pod that clients wait for.
    pub(super) fn find_blocker(&self) -> Option<&ObservedPod> {
        let observed = self.input.observed;
        if !self.changes_volumes() {
            return None;
        }
        let is_broken = |pod: &&ObservedPod| {
            let state = self.instances.get(&pod.name).map(|instance| instance.state);
            state == Some(InstanceState::Broken) && find_outdated(observed, pod, None) == Some(Outdated::Template)
        };
        // A failover that can be decided without that pod comes first.
        let is_stuck = self.memory.away_ms(self.input.now.monotonic_ms) >= self.input.cluster.timings.take_over_ms;
        let is_held = is_stuck && self.has_held_instance();
        let in_the_way = || observed.pods.iter().find(|pod| is_held && pod.has_other_mounts());
        let may_end = |pod: &&ObservedPod| find_unsafe_to_delete(self.input.cluster, observed, pod).is_none();
        observed.pods.iter().find(is_broken).or_else(in_the_way).filter(|pod| !pod.terminating).filter(may_end)
    }

    /// An instance gets no pod before those below it have restarted.
    pub(super) fn has_held_instance(&self) -> bool {
        self.instances.values().any(|instance| instance.state == InstanceState::Held)
    }

    /// Corrects what a stopped rollout goes back to by the volumes that exist.
    pub(super) fn keep_volumes(&self, worked: &mut Map<String, Value>, refused: &Map<String, Value>) {
        let volumes = &self.input.observed.volumes;
        // WAL may have moved there, and data without its WAL does not start.
        let is_of_wal = |claim: &str| ClaimName::parse(claim).is_some_and(|name| name.kind == VolumeKind::Wal);
        let of_wal = volumes.iter().find(|(claim, _)| is_of_wal(claim)).map(|(_, class)| class);
        if let (Some(_), Some(asked)) = (of_wal, refused.get("/walStorage")) {
            worked.insert("/walStorage".to_owned(), asked.clone());
        }
        // Without a name every class is right, also the one that gives no volume.
        let of_data = volumes.get(&VolumeKind::Data.name_claim(&holder_name(self.input.view.register)));
        for (field, class) in [("/storage/storageClassName", of_data), ("/walStorage/storageClassName", of_wal)] {
            if let Some(Some(class)) = class.filter(|_| refused.contains_key(field)) {
                worked.entry(field).or_insert_with(|| class.as_str().into());
            }
        }
    }
}
