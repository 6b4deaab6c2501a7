//! A failover accepts a replica that lags, but not one that was absent while the primary went on.

use pgherd_core::{
    agent_api::{InstanceStatus, Phase, Replayed, SlowPart, VolumeRoom},
    cluster::{
        election::ElectionBlocker,
        failover::Step,
        mark::WalMark,
        register::{PrimaryStall, Promotion, Term, VoterSet},
        transitions::register_regranted,
    },
    postgres::{content::WalPoint, lsn::Lsn, timeline::TimelineId},
};

use super::{BEHIND, COMPLETE, Case, END, WAITS, pod};
use crate::example;

/// A replica that was streaming has this position, although it lags.
const STREAMED: u64 = BEHIND;
/// A replica that has streamed within the last minute has this position.
const OVERDUE: u64 = STREAMED - 1_000;
const BLOCKED: Result<String, ElectionBlocker> = Err(ElectionBlocker::OldData);

fn point(timeline: u32, lsn: u64) -> WalPoint {
    WalPoint { timeline: TimelineId(timeline), lsn: Lsn(lsn) }
}

/// Gives the Lease a mark, and lets c-1 be the only replica.
fn marked(mut case: Case) -> Case {
    let [flushed, streamed, overdue] = [END, STREAMED, OVERDUE].map(|lsn| Some(point(3, lsn)));
    case.rules.last.mark = Some(WalMark { term: Term(2), flushed, streamed, overdue, ..WalMark::default() });
    case.pods.remove("c-2");
    case
}

fn answering(edit: impl FnOnce(&mut InstanceStatus)) -> Case {
    let mut case = marked(Case::crashed());
    edit(case.pods.get_mut("c-0").and_then(|pod| pod.status.as_mut()).expect("a status"));
    case
}

fn full() -> Case {
    answering(|status| status.volume = Some(VolumeRoom { size: 1 << 30, free: 8_192, reserved: 0 }))
}

/// Former primaries that answer with their data, but can't start.
fn list_stuck() -> [Case; 3] {
    let mut stalled = marked(Case::crashed());
    stalled.register.stall = Some(PrimaryStall { part: SlowPart::Disk, ms: 10_000, is_confirmed: true });
    [full(), answering(|status| status.phase = Phase::Failed), stalled]
}

/// Former primaries whose data is out of reach.
fn list_gone() -> [Case; 3] {
    let mut deleted = marked(Case::stopped_cleanly());
    deleted.pods.remove("c-0");
    deleted.waited_ms = u64::MAX;
    [marked(Case::silent()), answering(|status| (status.member, status.has_no_data) = (None, true)), deleted]
}

#[test]
fn a_replica_that_was_streaming_is_promoted_at_once_unless_it_exceeds_max_lag() {
    for mut case in list_stuck().into_iter().chain(list_gone()) {
        assert_eq!(case.winner(&[(1, STREAMED)]), pod(1));
        case.rules.max_lag = Some(END - STREAMED - 1);
        assert_eq!(case.winner(&[(1, STREAMED)]), Err(ElectionBlocker::QuorumMissing));
    }
}

#[test]
fn a_replica_that_was_absent_for_long_is_not_promoted_whatever_became_of_the_primary() {
    for mut case in list_stuck().into_iter().chain(list_gone()) {
        (case.waited_ms, case.rules.max_lag) = (u64::MAX, Some(END));
        assert_eq!(case.winner(&[(1, OVERDUE - 1)]), BLOCKED);
    }
}

#[test]
fn a_replica_that_was_absent_briefly_waits_only_while_newer_data_answers() {
    for mut case in list_stuck() {
        case.waited_ms = u64::MAX;
        assert_eq!(case.winner(&[(1, OVERDUE)]), BLOCKED);
    }
    for mut case in list_gone() {
        assert_eq!(case.winner(&[(1, OVERDUE)]), pod(1));
        let mut other = Case::silent().pods.remove("c-2").expect("the pod");
        other.status = Some(InstanceStatus { received_lsn: Lsn(STREAMED), ..example::status(2) });
        case.pods.insert("c-2".into(), other);
        assert_eq!(case.winner(&[(1, OVERDUE)]), BLOCKED, "c-2 was streaming, but it can't seal");
    }
}

#[test]
fn a_member_that_has_missed_a_term_waits_until_the_full_primary_has_room() {
    let mut case = full();
    case.register.timeline = Some(TimelineId(4));
    // A stored mark can have no more than this.
    case.rules.last.mark = Some(WalMark { term: Term(2), flushed: Some(point(4, END)), ..WalMark::default() });
    let Step::Blocked { blocker, why, missing, .. } = case.elect(&[(1, COMPLETE)]) else { panic!("it is promoted") };
    assert_eq!((blocker, missing[0].pod.as_str()), (ElectionBlocker::OldData, "c-0"));
    assert_eq!(
        why,
        "c-1 takes no writes, because it has missed a whole term of another primary. The failover waits until c-0, whose volume is \
         full, has room to start, or until the WAL archive supplies the newer commits. To accept the loss, force a switchover\n\
         kubectl pgherd switchover c c-1 --force\n"
    );
}

#[test]
fn a_timeline_of_another_promotion_with_the_same_number_is_a_missed_term() {
    let mut case = marked(Case::silent());
    let promotion = |term| Promotion { term: Term(term), parent_term: Term(0), parent_timeline: TimelineId(2) };
    case.register.promotions = vec![promotion(1), promotion(2)];
    assert_eq!(case.winner(&[(1, COMPLETE)]), pod(1));
    case.pods.get_mut("c-1").expect("the pod").status = Some(InstanceStatus { term: Term(1), ..example::status(1) });
    assert_eq!(case.winner(&[(1, COMPLETE)]), BLOCKED);
}

#[test]
fn nobody_has_to_act_while_the_primary_of_a_stale_replica_restarts() {
    let case = marked(Case::crashed());
    assert_eq!(case.winner(&[(1, OVERDUE - 1)]), WAITS);
    assert_eq!(case.winner(&[(1, OVERDUE - 1), (0, COMPLETE)]), pod(0));
}

#[test]
fn a_holder_that_has_failed_to_serve_gets_another_try_instead_of_a_stale_replica() {
    let mut case = marked(Case::crashed());
    case.register.mark = case.rules.last.mark;
    case.register = register_regranted(&case.register, "c-0", "u0");
    case.register.holder.as_mut().expect("a holder").boot_nonce = "n".into();
    assert_eq!(case.winner(&[(0, COMPLETE), (1, STREAMED)]), pod(1));
    assert_eq!(case.winner(&[(0, COMPLETE), (1, OVERDUE - 1)]), pod(0));
}

#[test]
fn the_rule_holds_from_the_moment_at_which_mode_preferred_stops_waiting_for_replicas() {
    let mut case = full();
    case.register.quorum.acks = 1;
    let stale = [(1, OVERDUE - 1), (2, OVERDUE - 1)];
    case.pods.insert("c-2".into(), Case::silent().pods.remove("c-2").expect("the pod"));
    assert_eq!(case.winner(&stale), pod(1), "the voters have every acknowledged commit");
    case.register.pending = Some(VoterSet { acks: 0, ..case.register.quorum.clone() });
    assert_eq!(case.winner(&stale), BLOCKED);
}

/// No commit follows the position at which the replica has left.
fn idle(mut case: Case) -> Case {
    let (committed, is_final) = (Some(point(3, OVERDUE - 1)), case.register.shutdown_lsn.is_some());
    case.rules.last.mark = case.rules.last.mark.map(|mark| WalMark { committed, is_final, ..mark });
    case
}

#[test]
fn a_replica_that_has_missed_no_commit_is_promoted_however_much_other_wal_it_lacks() {
    for mut case in list_stuck().into_iter().chain(list_gone()).map(idle) {
        case.rules.max_lag = Some(0);
        assert_eq!(case.winner(&[(1, OVERDUE - 1)]), pod(1));
        case.rules.max_lag = None;
        assert_eq!(case.winner(&[(1, OVERDUE - 2)]), BLOCKED);
    }
}

#[test]
fn the_mark_of_an_earlier_timeline_does_not_prove_that_the_last_primary_was_idle() {
    let mut case = idle(full());
    case.register.timeline = Some(TimelineId(4));
    assert_eq!(case.winner(&[(1, OVERDUE - 1)]), BLOCKED);
}

#[test]
fn a_blocked_failover_says_what_would_be_lost_and_names_no_archive_without_a_store() {
    let mut case = marked(Case::silent());
    case.rules.last.mark = case.rules.last.mark.map(|mark| WalMark { next_xid: Some(812), ..mark });
    case.rules.lacks_store = true;
    let replica = case.pods.get_mut("c-1").and_then(|pod| pod.status.as_mut()).expect("a status");
    replica.health.replayed = Some(Replayed { next_xid: 800, time: "2026-12-01T03:00:00Z".parse().expect("a time") });
    let Step::Blocked { why, .. } = case.elect(&[(1, OVERDUE - 1)]) else { panic!("it is promoted") };
    assert!(why.contains("about 12 transactions from the time after 2026-12-01T03:00:00Z"), "{why}");
    assert!(!why.contains("archive"), "{why}");
}
