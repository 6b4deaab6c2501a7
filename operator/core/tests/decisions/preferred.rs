//! Mode `Preferred`: which replicas vote, and for how long a successor waits for the fence.

use pgherd_core::{
    agent_api::{AppliedQuorum, Timings},
    cluster::{
        fence::find_fence_wait_ms,
        mode::Mode,
        observation::Observation,
        preferred::{
            Attendance,
            Distance::{self, OtherNode, OtherZone, SameNode},
            MISSING_MS,
            Presence::{self, Confirming, Lagging, Missing, Unfit},
            Replica, choose_voters, register_without_absent_voters,
        },
        quorum::{may_replace_pending, plan_set},
        register::{MemberId, Register, Term, Voter, VoterSet},
        transitions::{register_claimed, register_sealed},
    },
};
use proptest::prelude::*;

use crate::{example, pods::view};

fn voter(ordinal: u32) -> Voter {
    Voter { member: MemberId(format!("m{ordinal}")), pod: format!("c-{ordinal}") }
}

fn set(ordinals: &[u32], acks: u32) -> VoterSet {
    VoterSet { voters: ordinals.iter().copied().map(voter).collect(), acks }
}

/// The voters after the replicas c-1, c-2 and so on have been like this for `ms`.
fn choose(wanted: u32, in_force: &VoterSet, replicas: &[(Distance, Presence)], ms: u64) -> VoterSet {
    let replica = |(ordinal, &(distance, presence))| Replica { voter: voter(ordinal), distance, presence };
    let replicas: Vec<Replica> = (1..).zip(replicas).map(replica).collect();
    let attendance = Attendance::default().update(0, &replicas).update(ms, &replicas);
    choose_voters(wanted, in_force, &replicas, &attendance, ms)
}

#[test]
fn a_replica_that_lags_votes_only_where_no_other_one_can() {
    let both = set(&[1, 2], 1);
    assert_eq!(choose(1, &both, &[(OtherNode, Confirming), (OtherZone, Lagging)], 0), set(&[1], 1));
    assert_eq!(choose(2, &both, &[(OtherNode, Confirming), (OtherNode, Lagging)], 0), set(&[1, 2], 2));
    assert_eq!(choose(1, &both, &[(OtherNode, Unfit), (OtherNode, Lagging)], 0), set(&[2], 1));
    assert_eq!(
        choose(1, &both, &[(SameNode, Confirming), (OtherNode, Lagging)], 0),
        set(&[2], 1),
        "one node is no safety"
    );
}

#[test]
fn a_missing_voter_is_dropped_after_three_seconds_and_an_unfit_one_at_once() {
    let (both, one_missing) = (set(&[1, 2], 2), [(OtherNode, Confirming), (OtherNode, Missing)]);
    assert_eq!(choose(2, &both, &one_missing, MISSING_MS - 1), both, "it may come back");
    assert_eq!(choose(2, &both, &one_missing, MISSING_MS), set(&[1], 1));
    assert_eq!(choose(1, &set(&[1], 1), &[(OtherNode, Missing)], MISSING_MS), set(&[], 0));
    assert_eq!(choose(1, &set(&[1], 1), &[(OtherNode, Unfit)], 0), set(&[], 0));
    assert_eq!(choose(1, &set(&[], 1), &[(OtherNode, Missing)], 0), set(&[], 0), "only a voter is waited for");
    assert_eq!(choose(1, &set(&[], 0), &[(OtherNode, Confirming)], 0), set(&[1], 1));
}

#[test]
fn a_voter_that_has_streamed_in_between_is_waited_for_anew() {
    let replicas = |presence| [Replica { voter: voter(1), distance: OtherNode, presence }];
    let rounds = [(0, Missing), (2_000, Confirming), (3_000, Missing)];
    let seen = rounds.iter().fold(Attendance::default(), |seen, (at, presence)| seen.update(*at, &replicas(*presence)));
    assert_eq!(choose_voters(1, &set(&[1], 1), &replicas(Missing), &seen, 5_999), set(&[1], 1));
}

#[test]
fn a_replica_near_the_primary_votes_only_while_no_further_one_can() {
    for (near, far) in [(SameNode, OtherNode), (SameNode, OtherZone), (OtherNode, OtherZone)] {
        let with_far = |presence, ms| choose(1, &set(&[2], 1), &[(near, Confirming), (far, presence)], ms);
        assert_eq!(with_far(Confirming, 0), set(&[2], 1));
        assert_eq!(with_far(Missing, 0), set(&[1, 2], 1), "commits need not wait for the missing one");
        assert_eq!(with_far(Missing, MISSING_MS), set(&[1], 1));
        assert_eq!(choose(1, &set(&[], 0), &[(near, Confirming); 2], 0), set(&[1, 2], 1));
    }
    let three = [(OtherNode, Confirming), (OtherNode, Confirming), (OtherZone, Confirming)];
    assert_eq!(choose(2, &set(&[2, 3], 2), &three, 0), set(&[2, 3], 2), "a near voter that is needed stays the same");
}

#[test]
fn a_successor_without_a_follower_writes_alone_and_the_former_voters_stay_to_be_proven() {
    let (register, _) = example::cluster();
    let claimed = register_claimed(&register_sealed(&register), "c-1", "u1", &voter(1).member);
    assert_eq!(register_without_absent_voters(claimed.clone(), |_| true), claimed);
    let alone = register_without_absent_voters(claimed, |_| false);
    assert_eq!((alone.quorum, alone.pending), (set(&[1, 2], 1), Some(set(&[], 0))));
}

#[test]
fn a_replica_that_returns_while_w_falls_proves_nothing_before_its_barrier() {
    let register = Register { quorum: set(&[1], 1), pending: Some(set(&[], 0)), ..Register::default() };
    let applied = |acks| AppliedQuorum { voters: vec![voter(1).member], acks, barrier_passed: true };
    assert_eq!([1, 0].map(|acks| may_replace_pending(&register, Some(&applied(acks)))), [false, true]);
    assert_eq!(plan_set(&register, set(&[1], 1)).map(|next| next.quorum), Some(set(&[1], 0)));
}

#[test]
fn a_successor_waits_for_the_fence_unless_the_former_primary_is_known_to_be_down() {
    let (register, mut pods) = example::cluster();
    let sealed = register_sealed(&register);
    let observation = Observation { now_ms: 4_000, ..Observation::default() };
    let wait = |mode, register, pods: &_| {
        find_fence_wait_ms(mode, &view(register, pods), &[], &observation, &Timings::default())
    };
    assert_eq!([Mode::Preferred, Mode::Required].map(|mode| wait(mode, &sealed, &pods)), [5_000, 5_000]);
    let hasty = Timings { allows_stale_reads: true, ..Timings::default() };
    let wait_on_request = |mode| find_fence_wait_ms(mode, &view(&sealed, &pods), &[], &observation, &hasty);
    assert_eq!([Mode::Preferred, Mode::Required].map(wait_on_request), [5_000, 0]);
    let released = Register { released: true, ..sealed.clone() };
    assert_eq!(wait(Mode::Preferred, &released, &pods), 0);
    pods.get_mut("c-0").and_then(|pod| pod.status.as_mut()).expect("its answer").sealed_term = Term(3);
    assert_eq!(wait(Mode::Preferred, &sealed, &pods), 0);
}

proptest! {
    #[test]
    fn commits_wait_for_as_many_replicas_as_are_there_and_as_are_wanted(
        wanted in 0_u32..4,
        force in 0_u32..4,
        replicas in prop::collection::vec(
            (prop::sample::select(&[SameNode, OtherNode, OtherZone][..]), prop::sample::select(&[Confirming, Missing, Unfit][..])),
            0..5,
        ),
        ms in 0_u64..6_000,
    ) {
        let chosen = choose(wanted, &set(&[1, 2, 3], force), &replicas, ms);
        let there = wanted.min(replicas.iter().map(|(_, presence)| u32::from(*presence == Confirming)).sum());
        prop_assert!((there..=wanted).contains(&chosen.acks) && !chosen.lacks_voters());
        prop_assert!(ms < MISSING_MS || chosen.acks == there);
    }
}
