//! Mode `Preferred`: tells `pgherd_core` how each replica is and where it runs, so that it can choose the voters. Pure.

use pgherd_core::{
    agent_api::{InstanceStatus, Phase, SlowPart},
    cluster::{
        preferred::{Distance, Presence, Replica, choose_voters, register_without_absent_voters},
        register::{Register, Voter, VoterSet},
    },
};
use pgherd_crds::names;

use super::{Memory, PlanInput, changes::find_rebuilt_pod};
use crate::postgres_cluster::{
    observe::{Observed, ObservedPod},
    validate::ValidatedCluster,
};

/// The voters that the primary should have now. None in the other modes, where every replica that streams becomes a voter.
pub(super) fn decide_voters(input: &PlanInput<'_>, memory: &mut Memory) -> Option<VoterSet> {
    if !input.cluster.may_write_alone() {
        return None;
    }
    let replicas = observe_replicas(input);
    // The absence of a replica counts only while it has a primary to stream from.
    memory.attendance = memory.attendance.update(input.now.monotonic_ms, replicas.as_deref().unwrap_or_default());
    let in_force = input.view.register.quorum_to_apply();
    Some(replicas.map_or_else(|| in_force.clone(), |replicas| choose(input, memory, &replicas)))
}

/// The same as if all replicas were equally far from the primary. None while no primary serves.
pub(super) fn decide_voters_anywhere(input: &PlanInput<'_>, memory: &Memory) -> Option<VoterSet> {
    let replicas = observe_replicas(input)?.into_iter().map(|it| Replica { distance: Distance::OtherNode, ..it });
    Some(choose(input, memory, &Vec::from_iter(replicas)))
}

/// Fits the register that begins a term to the replicas that can follow its holder at once. A former primary is not among them.
#[must_use]
pub fn fit_to_followers(cluster: &ValidatedCluster, observed: &Observed, next: Register) -> Register {
    if !cluster.may_write_alone() {
        return next;
    }
    let former = observed.register().and_then(Register::holder_as_voter);
    register_without_absent_voters(next, |voter| {
        let pod = observed.pod(&voter.pod).filter(|pod| !is_ending(pod));
        let answers = pod.and_then(ObservedPod::status).is_some_and(|it| it.member.as_ref() == Some(&voter.member));
        answers && former.as_ref() != Some(voter)
    })
}

fn choose(input: &PlanInput<'_>, memory: &Memory, replicas: &[Replica]) -> VoterSet {
    let in_force = input.view.register.quorum_to_apply();
    choose_voters(input.cluster.acks, in_force, replicas, &memory.attendance, input.now.monotonic_ms)
}

/// The replicas that answer, and the voters that don't. None unless a primary serves and stays: one that ends would leave commits behind
/// that no replica has, if it wrote alone for its last moments.
fn observe_replicas(input: &PlanInput<'_>) -> Option<Vec<Replica>> {
    let home = input.observed.holder_pod().filter(|pod| !is_ending(pod))?;
    let primary = input.view.primary()?;
    let answering =
        input.view.others().filter_map(|it| Some(Voter { member: it.member.clone()?, pod: it.pod.clone() }));
    let mut known: Vec<Voter> = answering.chain(input.view.register.quorum_to_apply().voters.iter().cloned()).collect();
    known.sort();
    known.dedup();
    let describe = |voter: Voter| {
        let pod = input.observed.pod(&voter.pod);
        let distance = pod.map_or(Distance::OtherNode, |pod| find_distance(input.observed, home, pod));
        let presence = pod.map_or(Presence::Unfit, |pod| find_presence(input, primary, &voter, pod));
        Replica { voter, distance, presence }
    };
    let mut replicas: Vec<Replica> = known.into_iter().map(describe).collect();
    note_lagging(input, &mut replicas);
    Some(replicas)
}

/// Compares the replay of the replicas that confirm commits.
fn note_lagging(input: &PlanInput<'_>, replicas: &mut [Replica]) {
    let find_lag_ms = |replica: &Replica| {
        let status = input.observed.pod(&replica.voter.pod)?.status()?;
        status.health.lag.filter(|_| replica.presence == Presence::Confirming).map(|lag| lag.ms)
    };
    let Some(best_ms) = replicas.iter().filter_map(find_lag_ms).min() else { return };
    for replica in replicas {
        if let Some(lag_ms) = find_lag_ms(replica) {
            let votes = input.view.register.quorum_to_apply().voters.contains(&replica.voter);
            replica.presence = Presence::of_replay(lag_ms - best_ms, votes);
        }
    }
}

fn find_distance(observed: &Observed, primary: &ObservedPod, replica: &ObservedPod) -> Distance {
    let zone = |pod| observed.places.of(pod)?.zone.as_ref();
    match zone(primary).zip(zone(replica)) {
        _ if primary.node.is_some() && primary.node == replica.node => Distance::SameNode,
        Some((own, other)) if own != other => Distance::OtherZone,
        _ => Distance::OtherNode,
    }
}

fn find_presence(input: &PlanInput<'_>, primary: &InstanceStatus, voter: &Voter, pod: &ObservedPod) -> Presence {
    let cluster = input.cluster;
    let is_removed = names::ordinal(&cluster.name, &pod.name).is_none_or(|ordinal| ordinal >= cluster.instances);
    if is_removed || is_ending(pod) || find_rebuilt_pod(input) == Some(pod.name.as_str()) {
        return Presence::Unfit;
    }
    let is_late = primary.health.late_replicas.contains(&voter.member);
    let Some(status) = pod.status() else { return if is_late { Presence::Unfit } else { Presence::Missing } };
    let has_slow_disk = status.slowness.is_some_and(|slowness| slowness.part == SlowPart::Disk);
    if status.member.as_ref() != Some(&voter.member) || status.phase == Phase::Stopped {
        return Presence::Unfit;
    }
    // A slow primary may be the reason why a healthy voter gets no WAL, and only a voter could replace that primary.
    if primary.slowness.is_some() && !has_slow_disk && input.view.register.quorum_to_apply().voters.contains(voter) {
        return Presence::Confirming;
    }
    match input.view.streams(status) {
        _ if is_late || has_slow_disk => Presence::Unfit,
        true => Presence::Confirming,
        false => Presence::Missing,
    }
}

fn is_ending(pod: &ObservedPod) -> bool {
    pod.terminating || pod.status().is_some_and(|status| status.is_ending)
}

#[cfg(test)]
mod tests {
    use pgherd_core::agent_api::ReplicaLag;

    use super::*;
    use crate::postgres_cluster::{
        decide::{Action, Plan, changes::PlannedAction, decide},
        observe::testing::{at, held_by_0, observed, pod, primary, replica, settled, voters},
        test_support::{MINIMAL, validated},
    };

    const PAIR: &str = "{instances: 2, storage: {size: 10Gi}}";

    fn plan(cluster: &ValidatedCluster, seen: &Observed) -> Plan {
        decide(cluster, seen, &mut Memory::default(), at(1))
    }

    /// Two instances that serve with these voters.
    fn pair(quorum: &VoterSet) -> Observed {
        let pods =
            vec![pod(0, Some("primary"), Some(primary(0, &[1], quorum))), pod(1, Some("replica"), Some(replica(1)))];
        observed(at(1), &held_by_0(quorum.clone()), "1", pods)
    }

    #[test]
    fn a_replica_on_the_node_of_the_primary_votes_only_if_all_of_them_run_there() {
        let (cluster, mut seen) = (validated(MINIMAL), settled(at(1), "1", 1));
        seen.pods[1].node = seen.pods[0].node.clone();
        assert_eq!(plan(&cluster, &seen).voters, Some(voters(&[2], 1)));
        seen.pods[2].node = seen.pods[0].node.clone();
        assert_eq!(plan(&cluster, &seen).voters, Some(voters(&[1, 2], 1)));
    }

    #[test]
    fn a_replica_whose_replay_lags_behind_another_loses_its_vote_but_a_burst_changes_nothing() {
        let choose = |lags_ms: [u64; 2], in_force: &[u32]| {
            let (cluster, mut seen) = (validated(MINIMAL), settled(at(1), "1", 1));
            seen.register.as_mut().unwrap().view.register.quorum = voters(in_force, 1);
            for (pod, ms) in seen.pods[1..].iter_mut().zip(lags_ms) {
                pod.answer.as_mut().unwrap().health.lag = Some(ReplicaLag { ms, ..ReplicaLag::default() });
            }
            plan(&cluster, &seen).voters.unwrap()
        };
        assert_eq!(choose([0, 20_000], &[1, 2]), voters(&[1], 1));
        assert_eq!(choose([55_000, 60_000], &[1, 2]), voters(&[1, 2], 1));
        assert_eq!(choose([0, 5_000], &[1]), voters(&[1], 1), "it has not caught up yet");
        assert_eq!(choose([0, 1_000], &[1]), voters(&[1, 2], 1));
    }

    #[test]
    fn commits_go_on_without_a_pod_that_ends_unless_the_primary_ends_too() {
        let (cluster, mut seen) = (validated(PAIR), pair(&voters(&[1], 1)));
        seen.pods[1].terminating = true;
        assert_eq!(plan(&cluster, &seen).voters, Some(voters(&[], 0)));
        seen.pods[0].terminating = true;
        assert_eq!(plan(&cluster, &seen).voters, Some(voters(&[1], 1)));
    }

    #[test]
    fn the_only_replica_is_rebuilt_once_commits_do_without_it() {
        let mut cluster = validated(PAIR);
        cluster.requests.rebuild = Some("shop-1".to_owned());
        let first = plan(&cluster, &pair(&voters(&[1], 1)));
        let Action::Change { register, .. } = first.action else { panic!("{first:?}") };
        assert_eq!((register.pending, first.changes.answers), (Some(voters(&[], 0)), Vec::new()));
        let second = plan(&cluster, &pair(&voters(&[], 0)));
        assert!(matches!(second.action, Action::Planned(PlannedAction::Rebuild(_))), "{second:?}");
    }
}
