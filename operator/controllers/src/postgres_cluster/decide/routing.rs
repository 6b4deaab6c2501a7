//! Which pod carries which role label. Whoever serves behind `<cluster>-rw` is the holder (I10).

use pgherd_core::agent_api::Phase;
use pgherd_crds::names::{ROLE_PRIMARY, ROLE_REPLICA};

use crate::postgres_cluster::observe::{Observed, ObservedPod};

/// A label to change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RoleChange {
    pub pod: String,
    /// Its UID: a pod made again under the same name is left alone.
    pub uid: String,
    /// The new value; none removes the label.
    pub role: Option<&'static str>,
}

/// The changes of this reconcile; none when every pod has the label that it should have.
#[must_use]
pub fn decide_roles(observed: &Observed) -> Vec<RoleChange> {
    let changes = observed.pods.iter().filter_map(|pod| {
        let role = decide_role(observed, pod);
        (role != pod.role.as_deref()).then(|| RoleChange { pod: pod.name.clone(), uid: pod.uid.clone(), role })
    });
    let mut changes: Vec<RoleChange> = changes.collect();
    // Removals first: at no moment two pods are called primary, but for one that ends.
    changes.sort_by_key(|change| change.role == Some(ROLE_PRIMARY));
    changes
}

/// What keeps anybody from being led to a primary that is given up. The holder's own label goes whether it was seen or not: a
/// reconcile may just have set it, or the watch may be late.
#[must_use]
pub fn decide_unrouted(observed: &Observed, holder: Option<&str>) -> Vec<RoleChange> {
    let leads = |pod: &&ObservedPod| pod.role.as_deref() == Some(ROLE_PRIMARY) || Some(pod.name.as_str()) == holder;
    let routed = observed.pods.iter().filter(leads).filter(|pod| !ends_as_primary(observed, pod));
    routed.map(|pod| RoleChange { pod: pod.name.clone(), uid: pod.uid.clone(), role: None }).collect()
}

/// A pod that ends and whose PostgreSQL is known to be down keeps its label until its successor is routed to. Services lead
/// to a pod that ends only while no other is ready, and a change of their endpoints that is made for nothing holds up the one
/// that leads to the successor: a node's kube-proxy changes its rules once a second by default (`minSyncPeriod`).
fn ends_as_primary(observed: &Observed, pod: &ObservedPod) -> bool {
    let holder = observed.holder_pod();
    let holds = holder.is_some_and(|holder| holder.uid == pod.uid);
    let released = observed.register().is_some_and(|register| register.released);
    let succeeded = holder.is_some_and(|holder| !holds && holder.role.as_deref() == Some(ROLE_PRIMARY));
    pod.terminating && pod.role.as_deref() == Some(ROLE_PRIMARY) && (released || !holds) && !succeeded
}

/// It says that its PostgreSQL is down until a successor serves. Then its label stays as long: a connection there is refused at once, and one that leads
/// to nobody gets no answer for a second (docs/developers/decisions.md, no. 6). Where commits wait for nobody it is asked to come back at once, since it may be the only one with the last of them.
#[must_use]
pub fn awaits_successor(observed: &Observed, pod: &ObservedPod) -> bool {
    let has_released = observed
        .register()
        .is_some_and(|register| register.released && (register.quorum.acks > 0 || register.handover.is_some()));
    let holds = observed.holder_pod().is_some_and(|holder| holder.uid == pod.uid);
    let is_down = pod.status().is_some_and(|status| status.phase == Phase::HandingOver && !status.postgres_up);
    pod.role.as_deref() == Some(ROLE_PRIMARY) && has_released && holds && is_down
}

/// A silent primary keeps its label during the reconcile that seals, if a quorum can elect its successor in that reconcile. Removing the label
/// first would use up the second in which kube-proxy could lead to the successor. The seal keeps it from acknowledging commits meanwhile.
#[must_use]
pub fn is_replaced_at_once(observed: &Observed, pod: &ObservedPod) -> bool {
    pod.status().is_none()
        && observed.register().is_some_and(|register| register.every_commit_waits() && !register.released)
}

fn decide_role(observed: &Observed, pod: &ObservedPod) -> Option<&'static str> {
    if ends_as_primary(observed, pod) || awaits_successor(observed, pod) {
        return Some(ROLE_PRIMARY);
    }
    let register = observed.register();
    let holds = observed.holder_pod().is_some_and(|holder| holder.uid == pod.uid);
    if holds {
        // An agent that does not answer the operator is no reason to unroute: its Lease says whether it serves.
        let in_force = register.is_some_and(|register| !register.state().is_term_over());
        let serves = observed.admitting_primary().is_some();
        let keeps = (pod.role.as_deref() == Some(ROLE_PRIMARY) || observed.is_routed_to(pod)) && in_force;
        return (serves || keeps).then_some(ROLE_PRIMARY);
    }
    // While the Service selects a replica by name, the labels of the others may be out of date.
    let was_replica =
        observed.pins.replica.as_ref().map_or(pod.role.as_deref() == Some(ROLE_REPLICA), |name| *name == pod.name);
    let as_before = was_replica.then_some(ROLE_REPLICA);
    match pod.status() {
        Some(status) if status.phase == Phase::Replica && status.postgres_up && !status.is_primary => {
            Some(ROLE_REPLICA)
        }
        // It can be read from also while it is not known who is primary next.
        Some(status) if status.phase == Phase::Sealed && status.postgres_up => as_before,
        Some(_) => None,
        None => as_before,
    }
}
