//! The condition `Stalled`: what a person has to change.

use pgherd_core::{
    agent_api::{DivergentTail, Phase, SlowPart, VolumeContent, VolumeFault},
    cluster::removal::commits::TailStorage,
};
use pgherd_crds::{
    Reason,
    v1alpha1::{conditions::STALLED, postgres_cluster::RolloutPhase},
};

use super::{StatusInput, Why, empty_start::find_lasting_refusal, resume::find_blocker, said, why};
use crate::postgres_cluster::observe::{ObservedPod, storage_class::MissingClass};

/// Reasons of pods that don't pass by themselves.
const PERMANENT: [Reason; 5] = [
    Reason::ImagePullBackOff,
    Reason::InvalidImageName,
    Reason::ErrImageNeverPull,
    Reason::CreateContainerConfigError,
    Reason::CrashLoopBackOff,
];

/// What the reconcile found, then what could not be applied, then the instances.
pub(super) fn find_stall(input: &StatusInput<'_>) -> Option<Why> {
    if let Some(stall) = &input.plan.stalled {
        return Some(why(stall.reason, &stall.message));
    }
    if let Some(problem) = input.applied.problems.first() {
        return Some(why(problem.reason, &problem.message));
    }
    if let Some(rollout) =
        input.rollout().filter(|rollout| rollout.phase == RolloutPhase::Stopped && input.cluster.instances > 0)
    {
        return Some(why(Reason::UpdateStopped, rollout.message.clone().unwrap_or_default()));
    }
    if let Some(blocker) = find_blocker(input).or_else(|| find_lasting_refusal(input)) {
        return Some(blocker);
    }
    if let Some(fault) = find_fault_of_single_instance(input).or_else(|| find_volume_fault(input)) {
        return Some(fault);
    }
    if let Some(refusal) = &input.observed.refusal {
        return Some(why(Reason::PodRefused, format!("Kubernetes refuses the pod of an instance: {refusal}")));
    }
    if let Some(MissingClass { name, volume }) = &input.observed.missing_class {
        let field = volume.field();
        let message = format!(
            "{field}.storageClassName: the StorageClass {name} does not exist: correct the name, or create the class"
        );
        return Some(why(Reason::StorageClassMissing, message));
    }
    input.observed.pods.iter().find_map(|pod| {
        let failed = pod.status().filter(|status| status.phase == Phase::Failed);
        let of_pod = pod.problem.as_ref().filter(|problem| PERMANENT.contains(&problem.reason));
        match (failed, of_pod) {
            (Some(status), _) => {
                let is_held = |tail: &DivergentTail| {
                    tail.is_only_on_volume() && tail.stored_in == Some(TailStorage::DataDirectory)
                };
                let reason = if has_foreign_data(input, pod) {
                    Reason::ForeignData
                } else if status.divergent_tails().any(is_held)
                    && !status.receiver.as_ref().is_some_and(|it| it.streaming)
                {
                    Reason::NoRoomToRejoin
                } else {
                    Reason::InstanceFailed
                };
                Some(why(reason, format!("{}: {}", pod.name, said(&status.message))))
            }
            (None, Some(problem)) => Some(why(problem.reason, format!("{}: {}", pod.name, problem.message))),
            (None, None) => find_repeated_error(input, pod).or_else(|| keep_between_back_offs(input, pod)),
        }
    })
}

/// A failover ends these faults in a larger cluster.
fn find_fault_of_single_instance(input: &StatusInput<'_>) -> Option<Why> {
    let [pod] = input.observed.pods.as_slice() else { return None };
    if input.cluster.instances != 1 || input.primary_available() {
        return None;
    }
    let down = pod.node.as_ref().filter(|node| input.observed.down_nodes.contains(*node));
    match (pod.status(), down) {
        (None, Some(node)) => Some(why(Reason::NodeDown, format!("{}: its node {node} does not answer", pod.name))),
        (Some(status), _) if status.health.is_wal_destroyed => Some(why(
            Reason::WalDestroyed,
            format!("{}: PostgreSQL could not locate a valid checkpoint record", pod.name),
        )),
        _ => None,
    }
}

/// Around an upgrade, the data of both major versions is this cluster's own.
fn has_foreign_data(input: &StatusInput<'_>, pod: &ObservedPod) -> bool {
    let theirs = pod.status().and_then(|status| status.system_id.as_ref());
    input.observed.register().zip(theirs).is_some_and(|(register, theirs)| {
        register.system_id.as_ref().is_some_and(|ours| ours != theirs)
            && register.upgrade.is_none()
            && !register.is_former(theirs)
    })
}

/// It comes before the errors that it causes. The holder's comes first, because that instance has the newest commits.
fn find_volume_fault(input: &StatusInput<'_>) -> Option<Why> {
    let holder = input.observed.register().and_then(|register| input.observed.pod(&register.holder.as_ref()?.pod));
    holder.into_iter().chain(&input.observed.pods).filter_map(ObservedPod::status).find_map(|status| {
        let lasts = status.slowness.is_some_and(|slowness| slowness.part == SlowPart::Disk);
        match status.health.volume_fault? {
            // An instance that can't even store its seal has not failed to start, but it blocks the election.
            VolumeFault::Full => (status.phase == Phase::Failed || input.plan.blocked.is_some()).then(|| {
                let usage =
                    status.health.volume_usage.as_ref().map(|usage| format!(". It has {usage}")).unwrap_or_default();
                why(Reason::VolumeFull, format!("{}: {}{usage}", status.pod, said(&status.message)))
            }),
            fault => lasts.then(|| why(Reason::VolumeUnwritable, format!("{}: {fault}", status.pod))),
        }
    })
}

/// While there is no primary, the other instances' errors are only a consequence of that, unless they can't read their volumes.
fn find_repeated_error(input: &StatusInput<'_>, pod: &ObservedPod) -> Option<Why> {
    let error = pod.status()?.health.repeated_error.as_ref()?;
    let is_holder = input.observed.holder_pod().is_some_and(|holder| holder.uid == pod.uid);
    let is_unread = pod.status()?.content == Some(VolumeContent::Unknown);
    (is_holder || is_unread || input.primary_available()).then(|| {
        why(Reason::ErrorRepeats, format!("{}: every attempt for over a minute has failed: {error}", pod.name))
    })
}

/// The kubelet tries again between two back-offs. The stall lasts until a try succeeds.
fn keep_between_back_offs(input: &StatusInput<'_>, pod: &ObservedPod) -> Option<Why> {
    let known = input.published(STALLED)?;
    let reason = Reason::parse(&known.reason)?;
    let lasts = match reason {
        Reason::ImagePullBackOff => pod.problem.as_ref().is_some_and(|problem| problem.reason == Reason::ErrImagePull),
        Reason::CrashLoopBackOff => pod.last_crash.is_some() && pod.status().is_none(),
        _ => false,
    };
    lasts.then(|| why(reason, &known.message))
}
