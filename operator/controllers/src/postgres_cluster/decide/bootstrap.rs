//! The register names no holder: either the cluster is new, or the register was lost. A new cluster is initialised once;
//! where data may exist nothing is ever initialised over it, but the register is made again from what the instances
//! hold.

use pgherd_core::{
    agent_api::{Defect, InstanceStatus, VolumeContent},
    cluster::{
        register::{Holder, Register, Term, Voter, VoterSet},
        transitions::register_bootstrapped,
        view::ClusterView,
    },
};
use pgherd_crds::{Reason, names};

use super::{
    Action, ChangeKind, Plan, StalledCondition,
    changes::{
        PlannedAction, PodRestart,
        restore::{ignored, list_used},
    },
    unusable::{find_unusable, plan_new_pods},
};
use crate::postgres_cluster::{
    observe::{Observed, ObservedPod},
    validate::ValidatedCluster,
};

/// Fills in who begins.
pub fn decide_bootstrap(cluster: &ValidatedCluster, observed: &Observed, plan: &mut Plan) {
    let Some(register) = observed.register() else { return };
    let known_system = register.system_id.as_ref().or(cluster.status.system_id.as_ref());
    let with_data: Vec<&InstanceStatus> =
        observed.pods.iter().filter_map(|pod| pod.status()).filter(|status| status.member.is_some()).collect();
    let old_claims = old_claims(observed);
    let all_vacant =
        observed.pods.iter().filter_map(ObservedPod::status).all(|status| status.volume_content().is_vacant());
    let unseen = list_unseen_volumes(cluster, observed);
    if all_vacant && old_claims.is_empty() && unseen.is_empty() && known_system.is_none() {
        plan_first_holder(cluster, observed, register, plan);
        return;
    }
    let silent = silent_pods(cluster, observed, &[old_claims, unseen].concat());
    let has_no_member = with_data.is_empty() && silent.is_empty();
    plan.stalled =
        find_unusable(observed, |defect| defect != Defect::AwaitsRestore && (has_no_member || !defect.is_superseded()));
    plan.note = (!silent.is_empty()).then(|| explain_wait(observed, &silent));
    if plan.stalled.is_some() || !silent.is_empty() {
        plan_new_pods(cluster, observed, plan);
        return;
    }
    match (with_data.is_empty(), known_system) {
        (true, None) => plan_first_holder(cluster, observed, register, plan),
        (true, Some(system)) => {
            plan.stalled = Some(StalledCondition::new(
                Reason::DataLost,
                format!(
                    "no instance holds the data of this cluster (system identifier {system}) any more, and pgherd does not begin with \
                     an empty database: {}",
                    cluster.advise_after_loss()
                ),
            ));
        }
        (false, _) => plan_rebuild(cluster, &observed.view_over(register), known_system, &with_data, plan),
    }
}

/// The pod that has begun the first data directory, or else the lowest ordinal that answers, makes it. Those that don't answer have none:
/// their volumes were made for claims that are younger than the register.
fn plan_first_holder(cluster: &ValidatedCluster, observed: &Observed, register: &Register, plan: &mut Plan) {
    if let Some(pod) = observed.pods.iter().find(|pod| pod.has_followed_data()) {
        let message = format!(
            "the volume of {} holds the data of a standby, which only promote makes writable. Set \
             spec.bootstrap.recovery.target.standby, or delete this PostgresCluster and its PersistentVolumeClaims",
            pod.name
        );
        plan.stalled = Some(StalledCondition::new(Reason::StandbyData, message));
        return;
    }
    let answering = observed
        .pods
        .iter()
        .filter(|pod| !pod.terminating && pod.status().is_some() && pod.ordinal < cluster.instances);
    let has_begun = |pod: &ObservedPod| pod.status().is_some_and(|it| it.volume_content() == VolumeContent::Unfinished);
    match answering.min_by_key(|pod| (!has_begun(pod), pod.ordinal)) {
        Some(pod) if cluster.resume.is_some() && !knows_of_resume(pod) => {
            plan.note = Some(format!("waiting for {} to learn of spec.backup.restoreOnCreate", pod.name));
        }
        Some(pod) => {
            let first = register_bootstrapped(register, &pod.name, &pod.uid, cluster.first_acks());
            let register = Box::new(Register { restore: ignored(cluster), ..first });
            plan.action = Action::Change { register, kind: ChangeKind::Bootstrap };
        }
        None => {
            plan.note = Some("waiting for the first instance to start".to_owned());
            plan.action = replace_unbound_claims(observed).map_or(Action::Nothing, Action::Planned);
        }
    }
}

/// Any other agent would run initdb without a look at the object store.
fn knows_of_resume(pod: &ObservedPod) -> bool {
    pod.status().and_then(|status| status.resume.as_ref()).is_some_and(|resume| resume.is_configured)
}

/// No rollout runs before there is a primary. So claims that never got a volume are replaced here, once the spec names another class.
pub(super) fn replace_unbound_claims(observed: &Observed) -> Option<PlannedAction> {
    let template = &observed.template;
    template.revision.as_ref()?;
    let restart = observed.pods.iter().filter(|pod| pod.is_unschedulable() && !pod.terminating).find_map(|pod| {
        let claims = pod.volume_change.as_ref()?.replaced.clone();
        (!claims.is_empty() && !pod.loses_volume()).then(|| PodRestart {
            pod: pod.name.clone(),
            uid: pod.uid.clone(),
            claims,
        })
    })?;
    Some(match template.gives_wanted_volumes {
        true => PlannedAction::Restart(restart),
        false => PlannedAction::ReplaceStatefulSet { uid: template.uid.clone() },
    })
}

/// Ordinals whose claim is older than the register: they may hold data, also beyond the number of instances, of which there may have been more. A
/// claim of unknown age counts as old, and so does every claim beside a register that was emptied.
pub(super) fn old_claims(observed: &Observed) -> Vec<u32> {
    let new = observed.register.as_ref().filter(|stored| stored.view.register.system_id.is_none());
    let made = new.and_then(|stored| stored.created_at);
    let old = |created: Option<jiff::Timestamp>| created.is_none_or(|created| made.is_none_or(|made| created < made));
    observed.claims.iter().filter(|(_, claim)| old(claim.created_at)).map(|(ordinal, _)| *ordinal).collect()
}

/// Ordinals whose claim has got a volume that may have been used before, and whose pod has not said what that volume holds.
fn list_unseen_volumes(cluster: &ValidatedCluster, observed: &Observed) -> Vec<u32> {
    let is_seen = |ordinal: u32| observed.pod(&names::pod(&cluster.name, ordinal)).is_some_and(has_reported);
    let used = observed.claims.iter().filter(|(_, claim)| claim.may_be_used).map(|(ordinal, _)| *ordinal);
    used.filter(|ordinal| *ordinal < cluster.instances && !is_seen(*ordinal)).collect()
}

fn silent_pods(cluster: &ValidatedCluster, observed: &Observed, old_claims: &[u32]) -> Vec<String> {
    let expected = old_claims.iter().map(|ordinal| names::pod(&cluster.name, *ordinal));
    let existing = observed.pods.iter().map(|pod| pod.name.clone());
    let mut silent: Vec<String> =
        expected.chain(existing).filter(|name| observed.pod(name).is_none_or(|pod| !has_reported(pod))).collect();
    silent.sort();
    silent.dedup();
    silent
}

fn explain_wait(observed: &Observed, silent: &[String]) -> String {
    let describe = |name: &String| {
        let pod = observed.pod(name);
        let said = pod.and_then(ObservedPod::status).map(|status| &status.message).filter(|said| !said.is_empty());
        let why = said.or_else(|| Some(&pod?.blocker()?.message));
        why.map_or_else(|| name.clone(), |why| format!("{name} ({why})"))
    };
    let is_explained = silent.iter().filter_map(|name| observed.pod(name)).any(|pod| pod.failed_mount.is_some());
    let advice = match is_explained {
        true => "Repair the mount, and keep the claim",
        false => {
            "A pod's Events show what keeps it. Delete a PersistentVolumeClaim only if its volume is lost for good, because \
             that deletes its data"
        }
    };
    format!(
        "the register names no primary; waiting until every instance has said what its volume holds. Missing: {}. {advice}",
        silent.iter().map(describe).collect::<Vec<_>>().join(", ")
    )
}

/// The pod has said what its volume holds, and that is not about to change. A pod that ends may belong to a deleted cluster, and its
/// successor may get other volumes or another image.
fn has_reported(pod: &ObservedPod) -> bool {
    let content = pod.status().map_or(VolumeContent::Unknown, InstanceStatus::volume_content);
    !pod.terminating && !matches!(content, VolumeContent::Unknown | VolumeContent::Unusable(Defect::AwaitsRestore))
}

/// A register that begins with an election in which every data directory has to take part: one acknowledgement among all
/// of them as voters means that all must seal (R + W > N), and then the furthest wins if it passes the gate. It names no pod by UID, so that
/// nobody takes itself for the holder meanwhile.
fn plan_rebuild(
    cluster: &ValidatedCluster,
    view: &ClusterView<'_>,
    known_system: Option<&String>,
    members: &[&InstanceStatus],
    plan: &mut Plan,
) {
    let mut systems: Vec<&String> =
        members.iter().filter_map(|status| status.system_id.as_ref()).chain(known_system).collect();
    systems.sort();
    systems.dedup();
    let [system] = systems[..] else {
        let message = if systems.is_empty() {
            "the register is lost, and no instance can say which database system it holds".to_owned()
        } else {
            format!(
                "the register is lost, and the volumes hold data of different clusters (system identifiers {systems:?}): remove the foreign volumes"
            )
        };
        plan.stalled = Some(StalledCondition::new(Reason::RegisterLost, message));
        return;
    };
    let term = members
        .iter()
        .map(|status| status.term.max(status.sealed_term))
        .max()
        .unwrap_or_default()
        .max(view.register.seal_term);
    let furthest =
        members.iter().max_by_key(|status| (status.term, status.received_lsn)).map(|status| status.pod.clone());
    let rebuilt = Register {
        term,
        seal_term: Term(term.0 + 1),
        holder: Some(Holder {
            pod: furthest.unwrap_or_default(),
            pod_uid: String::new(),
            boot_nonce: String::new(),
            address: None,
            member: None,
        }),
        released: true,
        is_doubted: true,
        system_id: Some(system.clone()),
        quorum: VoterSet { voters: list_voters(members, term.next()), acks: 1 },
        restore: ignored(cluster),
        used_restores: list_used(cluster, view),
        ..Register::default()
    };
    plan.note = Some("the register was lost and is made again from what the instances hold".to_owned());
    plan.action = Action::Change { register: Box::new(rebuilt), kind: ChangeKind::Rebuild };
}

/// Volumes that were made from one snapshot have the same id. All but the first get a new one, which their agents take from the register.
fn list_voters(members: &[&InstanceStatus], seal_term: Term) -> Vec<Voter> {
    let mut voters: Vec<Voter> = Vec::new();
    for (pod, member) in members.iter().filter_map(|status| Some((&status.pod, status.member.as_ref()?))) {
        let is_copy = voters.iter().any(|voter| voter.member == *member);
        voters.push(Voter {
            member: if is_copy { member.of_copy(pod, seal_term) } else { member.clone() },
            pod: pod.clone(),
        });
    }
    voters.sort();
    voters
}
