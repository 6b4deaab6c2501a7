//! What is written down while the holder serves: what it is, and who may vote. One change a reconcile.

use pgherd_core::{
    agent_api::{InstanceStatus, Phase},
    cluster::{
        quorum::{Membership, Quorums, commit_pending, may_replace_pending, plan_set, plan_voters},
        register::{Register, Voter},
        transitions::{register_observed, register_with_voters},
        view::ClusterView,
    },
};
use pgherd_crds::{Reason, names};

use super::{Action, ChangeKind, Plan, PlanInput, StalledCondition, changes::restore::list_used};

/// Fills in the change, if there is one.
pub fn decide_settle(input: &PlanInput<'_>, plan: &mut Plan) {
    let register = input.view.register;
    if let Some(stall) = foreign_system(input.view) {
        plan.stalled = Some(stall);
        return;
    }
    let Some(primary) = input.view.primary().filter(|_| register.handover.is_none()) else { return };
    if let Some(next) = register_observed(register, primary).or_else(|| recall_restores(input, primary)) {
        plan.action = Action::Change { register: Box::new(next), kind: ChangeKind::Record };
        return;
    }
    decide_voter_change(input, plan);
}

/// Fills in the end of a change of the voters, or the beginning of the next one.
pub(super) fn decide_voter_change(input: &PlanInput<'_>, plan: &mut Plan) {
    let register = input.view.register;
    let Some(primary) = input.view.primary().filter(|_| register.handover.is_none()) else { return };
    let applied = primary.applied_quorum.as_ref();
    let next = || match plan.voters.clone() {
        _ if !may_replace_pending(register, applied) => None,
        Some(chosen) => plan_set(register, chosen),
        None => plan_all_replicas(input),
    };
    if let Some(quorums) = applied.and_then(|applied| commit_pending(register, applied)).or_else(next) {
        let register = Box::new(register_with_voters(register, quorums));
        plan.action = Action::Change { register, kind: ChangeKind::Voters };
    }
}

/// Writes wait only for the register to name a promoted standby's data, or for replicas that have their data to become voters. Each of
/// those steps needs a reconcile.
pub fn is_about_to_serve(input: &PlanInput<'_>) -> bool {
    let register = input.view.register;
    let is_joining = |status: &InstanceStatus| matches!(status.phase, Phase::Replica | Phase::Starting);
    let set = register.quorum_to_apply();
    let awaits_voters = set.voters.len() < set.acks as usize
        && input.view.primary().is_some()
        && list_answers(input.view).any(is_joining);
    awaits_voters || (input.cluster.standby.is_some() && register.system_id.is_none())
}

/// The register with the ids of restores that only a volume or the status knows, so that every volume gets them.
fn recall_restores(input: &PlanInput<'_>, primary: &InstanceStatus) -> Option<Register> {
    // Only a primary that reports its own list is known to keep them in the register.
    primary.used_restores.as_ref()?;
    let (register, used_restores) = (input.view.register, list_used(input.cluster, input.view));
    (used_restores != register.list_used_restores()).then(|| Register { used_restores, ..register.clone() })
}

fn plan_all_replicas(input: &PlanInput<'_>) -> Option<Quorums> {
    let present: Vec<Voter> = list_answers(input.view).filter_map(voter).collect();
    let (streaming, removed_pods) = (list_streaming(input.view), removed_pods(input));
    let members = Membership { streaming: &streaming, present: &present, removed_pods: &removed_pods };
    plan_voters(input.view.register, &members, input.cluster.acks)
}

fn list_answers<'a>(view: &ClusterView<'a>) -> impl Iterator<Item = &'a InstanceStatus> {
    view.pods.values().filter_map(|pod| pod.status)
}

fn list_streaming(view: &ClusterView<'_>) -> Vec<Voter> {
    list_answers(view).filter(|status| view.streams(status)).filter_map(voter).collect()
}

fn voter(status: &InstanceStatus) -> Option<Voter> {
    Some(Voter { member: status.member.clone()?, pod: status.pod.clone() })
}

/// Pods above the number of instances, whether they still exist or are only voters.
fn removed_pods(input: &PlanInput<'_>) -> Vec<String> {
    let cluster = input.cluster;
    let voters = input.view.register.sets().flat_map(|set| &set.voters).map(|voter| voter.pod.as_str());
    let all = voters.chain(input.view.pods.keys().copied());
    let mut removed: Vec<String> = all
        .filter(|pod| names::ordinal(&cluster.name, pod).is_none_or(|ordinal| ordinal >= cluster.instances))
        .map(str::to_owned)
        .collect();
    removed.sort();
    removed.dedup();
    removed
}

fn foreign_system(view: &ClusterView<'_>) -> Option<StalledCondition> {
    let ours = view.register.system_id.as_ref()?;
    let status = view.holder_pod()?.status?;
    let theirs = status.system_id.as_ref().filter(|id| *id != ours)?;
    let message = format!(
        "{} holds data of another cluster (system identifier {theirs}, expected {ours}); it gets no clients: give it its own volume back",
        status.pod
    );
    Some(StalledCondition::new(Reason::ForeignData, message))
}
