//! Volumes with data that can't start, as after a cluster was created again from an earlier manifest (I18). The cluster stalls and changes no
//! data. No rollout runs without a primary, so the pods get a corrected spec here. Pure.

use pgherd_core::agent_api::{Defect, VolumeContent};
use pgherd_crds::{Reason, v1alpha1::postgres_cluster::UpdateStrategy};

use super::{
    Action, Plan, PlanInput, StalledCondition,
    bootstrap::replace_unbound_claims,
    changes::{PlannedAction, PodRestart},
};
use crate::{
    pod::claims::VolumeKind,
    postgres_cluster::{
        observe::{
            Observed, ObservedPod,
            outdated::{Outdated, find_outdated},
        },
        validate::ValidatedCluster,
    },
};

/// Why the data of this pod can't start, if its agent says so.
fn find_defect(pod: &ObservedPod) -> Option<Defect> {
    match pod.status()?.volume_content() {
        VolumeContent::Unusable(defect) => Some(defect),
        _ => None,
    }
}

/// True if nobody serves and a pod lacks the volume with its WAL. That WAL may hold the newest commits, so nothing else is decided then.
pub(super) fn plan_wal_volumes(input: &PlanInput<'_>, plan: &mut Plan) -> bool {
    let PlanInput { cluster, observed, view, .. } = *input;
    let lacking = observed.pods.iter().filter(|pod| find_defect(pod) == Some(Defect::WalNotMounted));
    let claims: Vec<String> = lacking.map(|pod| VolumeKind::Wal.name_claim(&pod.name)).collect();
    if claims.is_empty() || view.primary().is_some() {
        return false;
    }
    let found = format!("the data has its WAL on separate volumes ({})", claims.join(", "));
    if cluster.wal_storage.is_some() {
        plan.note = Some(format!("{found}; waiting for new pods that mount them"));
        plan_new_pods(cluster, observed, plan);
    } else {
        let message =
            format!("{found}, but the spec has no walStorage. Nothing was changed: add spec.walStorage again");
        plan.stalled = Some(StalledCondition::new(Reason::WalVolumeMissing, message));
    }
    true
}

/// The stall for the first pod with a defect that `counts`.
pub(super) fn find_unusable(observed: &Observed, counts: impl Fn(Defect) -> bool) -> Option<StalledCondition> {
    let mut defects = observed.pods.iter().filter_map(|pod| Some((&pod.name, find_defect(pod)?)));
    let (pod, defect) = defects.find(|(_, defect)| counts(*defect))?;
    let remedy = match defect {
        Defect::OtherVersion => "Set spec.version or spec.image to the version of the data".to_owned(),
        Defect::WalLost => format!("Bind the claim {} to its old volume again", VolumeKind::Wal.name_claim(pod)),
        _ => format!("Look at the folders on {}", VolumeKind::Data.name_claim(pod)),
    };
    let message = format!(
        "the data of {pod} can't start, because {defect}. pgherd leaves it as it is. {remedy}. To give this data up instead, delete \
         the PersistentVolumeClaims of {pod} and then the pod"
    );
    Some(StalledCondition::new(Reason::DataUnusable, message))
}

/// Replaces a pod that lacks a volume of the spec, or that can't run with an outdated template. It keeps every claim that has a volume.
pub(super) fn plan_new_pods(cluster: &ValidatedCluster, observed: &Observed, plan: &mut Plan) {
    let action = replace_unbound_claims(observed).or_else(|| replace_pod(cluster, observed));
    plan.action = action.map_or(Action::Nothing, Action::Planned);
}

fn replace_pod(cluster: &ValidatedCluster, observed: &Observed) -> Option<PlannedAction> {
    let template = &observed.template;
    template.revision.as_ref()?;
    let pod = observed.pods.iter().filter(|pod| !pod.terminating).find(|pod| {
        let cannot_look = pod.status().is_some_and(|status| status.volume_content() == VolumeContent::Unknown);
        let cannot_run = pod.problem.is_some() || cannot_look || find_defect(pod).is_some();
        pod.has_other_mounts() || (cannot_run && find_outdated(observed, pod, None) == Some(Outdated::Template))
    })?;
    if !template.gives_wanted_volumes {
        return Some(PlannedAction::ReplaceStatefulSet { uid: template.uid.clone() });
    }
    let restart = PodRestart { pod: pod.name.clone(), uid: pod.uid.clone(), claims: Vec::new() };
    (cluster.updates.strategy != UpdateStrategy::OnDelete).then_some(PlannedAction::Restart(restart))
}

#[cfg(test)]
mod tests {
    use pgherd_core::{agent_api::InstanceStatus, cluster::register::Register};

    use super::*;
    use crate::postgres_cluster::{
        decide::{ChangeKind, Memory, decide},
        observe::testing::{at, empty_agent, observed, pod, replica, settled},
        test_support::{MINIMAL, validated},
    };

    fn holding(ordinal: u32, content: VolumeContent) -> ObservedPod {
        pod(ordinal, None, Some(InstanceStatus { content: Some(content), ..empty_agent(ordinal) }))
    }

    /// The register names nobody.
    fn beside(first: InstanceStatus, second: VolumeContent) -> Observed {
        observed(at(1), &Register::default(), "1", vec![pod(0, None, Some(first)), holding(1, second)])
    }

    fn outcome(seen: &Observed) -> (Action, Option<Reason>) {
        let plan = decide(&validated(MINIMAL), seen, &mut Memory::default(), at(1));
        (plan.action, plan.stalled.map(|stall| stall.reason))
    }

    #[test]
    fn nobody_is_chosen_beside_a_volume_that_may_hold_the_newest_data() {
        for (content, reason) in [
            (VolumeContent::Unknown, None),
            (VolumeContent::Unusable(Defect::AwaitsRestore), None),
            (VolumeContent::Unusable(Defect::WalNotMounted), Some(Reason::WalVolumeMissing)),
            (VolumeContent::Unusable(Defect::WalLost), Some(Reason::DataUnusable)),
            (VolumeContent::Unusable(Defect::Unrecognized), Some(Reason::DataUnusable)),
        ] {
            for first in [empty_agent(0), replica(0)] {
                assert_eq!(outcome(&beside(first, content)), (Action::Nothing, reason), "{content:?}");
            }
        }
    }

    #[test]
    fn superseded_data_prevents_a_new_database_but_no_election() {
        for content in [Defect::MovedAside, Defect::HalfRewound].map(VolumeContent::Unusable) {
            assert_eq!(outcome(&beside(empty_agent(0), content)), (Action::Nothing, Some(Reason::DataUnusable)));
            assert!(matches!(
                outcome(&beside(replica(0), content)).0,
                Action::Change { kind: ChangeKind::Rebuild, .. }
            ));
        }
    }

    #[test]
    fn the_pod_that_has_begun_the_first_data_directory_goes_on_with_it() {
        for (content, chosen) in [(VolumeContent::Empty, "-0"), (VolumeContent::Unfinished, "-1")] {
            let (action, _) = outcome(&beside(InstanceStatus { has_no_data: true, ..empty_agent(0) }, content));
            let Action::Change { register, .. } = action else { panic!("{action:?}") };
            assert!(register.holder.unwrap().pod.ends_with(chosen), "{content:?}");
        }
    }

    #[test]
    fn a_status_without_content_proves_no_empty_volume() {
        let first = InstanceStatus { content: None, ..empty_agent(0) };
        assert_eq!(outcome(&beside(first, VolumeContent::Unfinished)).0, Action::Nothing);
    }

    #[test]
    fn a_pod_whose_image_cannot_read_the_volume_is_replaced_once_the_spec_is_corrected() {
        for content in [VolumeContent::Unusable(Defect::OtherVersion), VolumeContent::Unknown] {
            let mut seen = beside(empty_agent(0), content);
            (seen.template.revision, seen.template.gives_wanted_volumes) = (Some("r1".into()), true);
            assert_eq!(outcome(&seen).0, Action::Nothing);
            seen.template.revision = Some("r2".into());
            let restart = PodRestart { pod: "shop-1".into(), uid: "u1".into(), claims: Vec::new() };
            assert_eq!(outcome(&seen).0, Action::Planned(PlannedAction::Restart(restart)));
        }
    }

    #[test]
    fn the_status_says_why_an_agent_has_not_read_its_volume() {
        let (content, message) = (Some(VolumeContent::Unknown), "Permission denied".into());
        let denied = InstanceStatus { has_no_data: false, content, message, ..empty_agent(0) };
        let plan = decide(&validated(MINIMAL), &beside(denied, VolumeContent::Empty), &mut Memory::default(), at(1));
        assert!(plan.note.unwrap().contains("Missing: shop-0 (Permission denied)."));
    }

    #[test]
    fn no_failover_passes_over_a_primary_whose_wal_volume_is_not_mounted() {
        let mut seen = settled(at(1), "1", 0);
        seen.pods[0] = holding(0, VolumeContent::Unusable(Defect::WalNotMounted));
        assert_eq!(outcome(&seen), (Action::Nothing, Some(Reason::WalVolumeMissing)));
    }
}
