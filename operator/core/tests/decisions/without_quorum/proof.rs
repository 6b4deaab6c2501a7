//! The same failovers in mode `Preferred`, which promotes no replica without a proof (I1). The control is mode `Off`.

use pgherd_core::{
    cluster::{
        election::ElectionBlocker,
        failover::Step,
        former_primary::CERTAIN_LOSS_WAIT_MS,
        mark::WalMark,
        mode::Mode,
        promotions::register_promoted,
        register::{MemberId, Promotion, Register, Term, VoterSet},
        transitions::{register_claimed, register_sealed},
    },
    postgres::{content::WalPoint, lsn::Lsn, timeline::TimelineId},
};

use super::{BEHIND, COMPLETE, Case, END, pod};

fn preferred(mut case: Case) -> Case {
    case.rules.mode = Mode::Preferred;
    case
}

/// The winner with the loss that is reported, or the blocker.
fn outcome(step: Step) -> Result<(String, Option<u64>), ElectionBlocker> {
    match step {
        Step::Claim { pod, possible_loss_bytes, .. } => Ok((pod, possible_loss_bytes)),
        Step::Blocked { blocker, .. } | Step::Stranded { blocker, .. } => Err(blocker),
        step => panic!("{step:?}"),
    }
}

fn proven(winner: &str) -> Result<(String, Option<u64>), ElectionBlocker> {
    Ok((winner.to_owned(), Some(0)))
}

#[test]
fn a_replica_that_has_all_that_the_lease_knows_is_not_proven_by_that() {
    assert_eq!(Case::silent().winner(&[(1, COMPLETE)]), pod(1));
    let case = preferred(Case::silent());
    assert_eq!(outcome(case.elect(&[(1, COMPLETE), (2, COMPLETE)])), Err(ElectionBlocker::QuorumMissing));
    assert_eq!(
        outcome(case.decide(&case.register, None)),
        Err(ElectionBlocker::QuorumMissing),
        "nobody is sealed in vain"
    );
}

#[test]
fn the_voters_prove_nothing_once_a_w_of_zero_is_pending() {
    let mut case = preferred(Case::silent());
    case.register.quorum.acks = 1;
    assert_eq!(outcome(case.elect(&[(1, END), (2, BEHIND)])), proven("c-1"));
    case.register.pending = Some(VoterSet::default());
    assert_eq!(outcome(case.elect(&[(1, END), (2, BEHIND)])), Err(ElectionBlocker::QuorumMissing));
}

#[test]
fn a_clean_stop_or_the_former_primary_proves_a_successor() {
    let (stopped, crashed) = (preferred(Case::stopped_cleanly()), preferred(Case::crashed()));
    assert_eq!(outcome(stopped.elect(&[(1, BEHIND), (2, COMPLETE)])), proven("c-2"));
    assert_eq!(outcome(crashed.elect(&[(0, COMPLETE), (1, BEHIND)])), proven("c-0"));
    assert_eq!(outcome(crashed.elect(&[(0, COMPLETE), (1, COMPLETE)])), proven("c-1"));
}

#[test]
fn the_wait_for_the_former_primary_has_no_deadline_but_asks_for_a_person_after_five_minutes() {
    let after = |waited_ms| outcome(Case { waited_ms, ..preferred(Case::stopped_cleanly()) }.elect(&[(1, BEHIND)]));
    assert_eq!(after(CERTAIN_LOSS_WAIT_MS - 1), Err(ElectionBlocker::FormerPrimaryAwaited));
    assert_eq!(after(u64::MAX), Err(ElectionBlocker::QuorumMissing));
}

#[test]
fn a_winner_that_has_never_begun_its_term_is_replaced_by_a_member_with_as_much_wal() {
    let mut case = preferred(Case::silent());
    let claimed = register_claimed(&register_sealed(&case.register), "c-2", "u2", &MemberId("m2".into()));
    let (timeline, term) = (TimelineId(3), claimed.term);
    let mark = Some(WalMark { term, flushed: Some(WalPoint { timeline, lsn: Lsn(END) }), ..WalMark::default() });
    let promotion = Promotion { term, parent_term: Term(2), parent_timeline: timeline };
    case.register = register_promoted(Register { mark, ..claimed }, promotion);
    assert_eq!(outcome(case.elect(&[(1, END)])), proven("c-1"));
    assert!(outcome(case.elect(&[(1, BEHIND)])).is_err());
    "n".clone_into(&mut case.register.holder.as_mut().expect("the holder").boot_nonce);
    assert!(outcome(case.elect(&[(1, END)])).is_err(), "it may have written alone");
}
