//! The API server is away: may the holder go on without a renewal, and what do the acknowledgements of the others mean to an
//! observer? Counts acknowledgements only; asking, answering and the clocks are the agent's.
//!
//! The safety argument: an election needs R of N voters with R + W > N. While V voters have acknowledged, and so don't seal
//! against the holder's term, R is at most N - V; so with V >= W nobody can be elected. Without a quorum (W = 0) a single
//! member could be promoted, therefore everybody else must have acknowledged.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::{
    agent_api::FailsafeAck,
    cluster::{
        quorum::find_unproven,
        register::{MemberId, Register, Term, VoterSet},
    },
};

/// The answer to a [`crate::agent_api::FailsafeRequest`]: the acknowledgement, and whose it is. (All pods of a cluster show the same
/// certificate, and an address can have passed to another pod.)
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PeerAck {
    /// The pod that acknowledges.
    pub pod: String,
    /// Its acknowledgement.
    #[serde(flatten)]
    pub failsafe_ack: FailsafeAck,
}

/// What the holder knows when it wants to go on.
#[derive(Clone, Copy, Debug)]
pub struct Failsafe<'a> {
    /// The register as last seen.
    pub register: &'a Register,
    /// Every other pod that may have a data directory of the cluster.
    pub others: &'a BTreeSet<String>,
    /// The acknowledgements of this reconcile.
    pub failsafe_acks: &'a [PeerAck],
    /// How long an acknowledgement must last to count, in milliseconds.
    pub at_least_ms: u64,
}

/// Why the holder may not go on, for people.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Shortfall {
    /// A commit waits for nobody, so everybody must acknowledge.
    #[error("without synchronous replicas every other instance must confirm; missing: {}", .missing.join(", "))]
    NotAll {
        /// The pods that did not acknowledge.
        missing: Vec<String>,
    },
    /// Too few voters have acknowledged.
    #[error("{acknowledged} of {needed} voters confirm; missing: {}", .missing.join(", "))]
    TooFew {
        /// How many voters of the set have acknowledged.
        acknowledged: usize,
        /// How many have to.
        needed: usize,
        /// The voters' pods that did not acknowledge.
        missing: Vec<String>,
    },
}

/// The other pods that may have a data directory of the cluster: the ordinals below `instances`, the registered voters
/// and `known` (those with a slot on the holder), without the holder itself.
#[must_use]
pub fn build_others(
    register: &Register,
    cluster: &str,
    instances: u32,
    known: &[String],
    holder_pod: &str,
) -> BTreeSet<String> {
    let ordinals = (0..instances).map(|ordinal| format!("{cluster}-{ordinal}"));
    let voters = register.sets().flat_map(|set| &set.voters).map(|voter| voter.pod.clone());
    ordinals.chain(voters).chain(known.iter().cloned()).filter(|pod| pod != holder_pod).collect()
}

/// Whether the acknowledgements keep everybody else from being elected, so that the holder may go on without a renewal.
///
/// # Errors
/// [`Shortfall`] says who is missing.
pub fn may_go_on(input: &Failsafe<'_>) -> Result<(), Shortfall> {
    let given: Vec<&PeerAck> = input.failsafe_acks.iter().filter(|from| counts(input, from)).collect();
    if !input.register.every_commit_waits() {
        let acknowledged: BTreeSet<&str> = given.iter().map(|from| from.pod.as_str()).collect();
        let missing: Vec<String> =
            input.others.iter().filter(|pod| !acknowledged.contains(pod.as_str())).cloned().collect();
        return if missing.is_empty() { Ok(()) } else { Err(Shortfall::NotAll { missing }) };
    }
    let members: BTreeSet<&MemberId> = given.iter().filter_map(|from| from.failsafe_ack.member.as_ref()).collect();
    input.register.sets().try_for_each(|set| check_set(input.register, set, &members))
}

/// Whether the acknowledgements in force, seen by an observer, make suspecting the holder pointless: nobody could be elected
/// before they run out. `failsafe_acks` are those of the reachable pods except the holder's.
#[must_use]
pub fn is_acknowledged(register: &Register, failsafe_acks: &[FailsafeAck]) -> bool {
    let in_force: Vec<&FailsafeAck> = failsafe_acks
        .iter()
        .filter(|failsafe_ack| failsafe_ack.term == register.term && failsafe_ack.remaining_ms > 0)
        .collect();
    if !register.every_commit_waits() {
        return !in_force.is_empty();
    }
    let members: BTreeSet<&MemberId> =
        in_force.iter().filter_map(|failsafe_ack| failsafe_ack.member.as_ref()).collect();
    !members.is_empty() && find_unproven(register, |voter| !members.contains(&voter.member)).is_some()
}

fn counts(input: &Failsafe<'_>, from: &PeerAck) -> bool {
    let failsafe_ack = &from.failsafe_ack;
    failsafe_ack.term == input.register.term
        && failsafe_ack.term > Term(0)
        && failsafe_ack.remaining_ms >= input.at_least_ms
        && input.others.contains(&from.pod)
}

/// How many of the set can't seal: those that have acknowledged, and the holder, where it is still a voter of the set that
/// elected it.
fn held_of(register: &Register, set: &VoterSet, members: &BTreeSet<&MemberId>) -> usize {
    let distinct: BTreeSet<&MemberId> = set.voters.iter().map(|voter| &voter.member).collect();
    distinct.into_iter().filter(|member| members.contains(member) || register.is_holder(member)).count()
}

/// W voters, or all where there are fewer than W: then commits hang, and nobody may be left who could stand.
fn check_set(register: &Register, set: &VoterSet, members: &BTreeSet<&MemberId>) -> Result<(), Shortfall> {
    let needed = (set.acks as usize).min(set.voters.len());
    let acknowledged = held_of(register, set, members);
    if acknowledged >= needed {
        return Ok(());
    }
    let absent = set.voters.iter().filter(|voter| !members.contains(&voter.member));
    let missing = absent.filter(|voter| !register.is_holder(&voter.member)).map(|voter| voter.pod.clone()).collect();
    Err(Shortfall::TooFew { acknowledged, needed, missing })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::register::{Holder, Voter};

    fn register(quorum: &[u32], acks: u32) -> Register {
        let voter = |n: &u32| Voter { member: MemberId(format!("m{n}")), pod: format!("c-{n}") };
        let member = Some(MemberId("m0".into()));
        Register {
            term: Term(4),
            seal_term: Term(4),
            holder: Some(Holder {
                pod: "c-0".into(),
                pod_uid: "u".into(),
                boot_nonce: "n".into(),
                address: None,
                member,
            }),
            quorum: VoterSet { voters: quorum.iter().map(voter).collect(), acks },
            ..Register::default()
        }
    }

    fn failsafe_ack(n: u32, term: u64, remaining_ms: u64) -> PeerAck {
        let failsafe_ack = FailsafeAck { term: Term(term), member: Some(MemberId(format!("m{n}"))), remaining_ms };
        PeerAck { pod: format!("c-{n}"), failsafe_ack }
    }

    fn check(register: &Register, instances: u32, failsafe_acks: &[PeerAck]) -> Result<(), Shortfall> {
        let others = build_others(register, "c", instances, &[], "c-0");
        may_go_on(&Failsafe { register, others: &others, failsafe_acks, at_least_ms: 10_000 })
    }

    #[test]
    fn with_a_quorum_w_voters_are_enough() {
        let register = register(&[1, 2], 1);
        assert_eq!(check(&register, 3, &[failsafe_ack(2, 4, 10_000)]), Ok(()));
        let missing = vec!["c-1".to_owned(), "c-2".to_owned()];
        assert_eq!(check(&register, 3, &[]), Err(Shortfall::TooFew { acknowledged: 0, needed: 1, missing }));
    }

    #[test]
    fn without_a_quorum_everybody_has_to_acknowledge_also_without_a_data_directory() {
        let register = register(&[1], 0);
        let mut failsafe_acks = vec![failsafe_ack(1, 4, 10_000)];
        assert_eq!(check(&register, 3, &failsafe_acks), Err(Shortfall::NotAll { missing: vec!["c-2".to_owned()] }));
        failsafe_acks.push(PeerAck {
            pod: "c-2".into(),
            failsafe_ack: FailsafeAck { member: None, ..failsafe_ack(2, 4, 10_000).failsafe_ack },
        });
        assert_eq!(check(&register, 3, &failsafe_acks), Ok(()));
        assert_eq!(check(&self::register(&[], 0), 1, &[]), Ok(()), "an only instance needs nobody");
    }

    #[test]
    fn an_ack_for_another_term_or_for_too_short_a_time_does_not_count() {
        let register = register(&[1], 1);
        for bad in [
            failsafe_ack(1, 3, 60_000),
            failsafe_ack(1, 5, 60_000),
            failsafe_ack(1, 4, 9_999),
            failsafe_ack(7, 4, 60_000),
        ] {
            assert!(check(&register, 2, std::slice::from_ref(&bad)).is_err(), "{bad:?}");
        }
    }

    #[test]
    fn both_sets_count_while_the_voters_change() {
        let mut register = register(&[1], 1);
        register.pending = Some(self::register(&[2], 1).quorum);
        assert!(check(&register, 3, &[failsafe_ack(1, 4, 10_000)]).is_err());
        assert_eq!(check(&register, 3, &[failsafe_ack(1, 4, 10_000), failsafe_ack(2, 4, 10_000)]), Ok(()));
        register.pending = Some(VoterSet::default());
        assert_eq!(
            check(&register, 4, &[failsafe_ack(1, 4, 10_000)]).unwrap_err().to_string().matches("c-").count(),
            2
        );
    }

    #[test]
    fn an_observer_looks_away_only_while_the_vouchers_are_needed_for_an_election() {
        let failsafe_ack = |n| failsafe_ack(n, 4, 1).failsafe_ack;
        assert!(is_acknowledged(&register(&[1, 2], 1), &[failsafe_ack(2)]));
        assert!(
            !is_acknowledged(&register(&[1, 2, 3], 2), &[failsafe_ack(2)]),
            "two of three can prove it without c-2"
        );
        assert!(is_acknowledged(&register(&[], 0), &[failsafe_ack(2)]));
        assert!(!is_acknowledged(&register(&[1], 1), &[]));
        assert!(!is_acknowledged(&register(&[1], 1), &[FailsafeAck { remaining_ms: 0, ..failsafe_ack(1) }]));
        assert!(!is_acknowledged(&register(&[1], 1), &[FailsafeAck { term: Term(3), ..failsafe_ack(1) }]));
    }
}
