//! What a failover keeps while commits wait for no replica (I15 and I16). Each rule is shown beside its control, which is the same
//! failover without the fact that the rule rests on.

mod absence;
mod proof;

use pgherd_core::{
    agent_api::{ArchiveFinding, InstanceStatus, Phase, RecoveryTarget, SealReport, SlowPart, Timings, VolumeRoom},
    cluster::{
        election::{ElectionBlocker, ElectionRules},
        failover::{FailoverInput, Step, decide_step},
        former_primary::{CERTAIN_LOSS_WAIT_MS, POSSIBLE_LOSS_WAIT_MS},
        observation::Observation,
        register::{
            CheckedRestore, FailoverNote, MemberId, Position, PrimaryStall, Register, RestoreEntry, Term, VoterSet,
        },
        transitions::{register_regranted, register_restore_requested, register_sealed},
    },
    postgres::{
        lsn::Lsn,
        timeline::{TimelineHistory, TimelineId},
    },
};

use crate::{
    example,
    pods::{Pods, view},
};

/// Where the former primary's last record begins.
const END: u64 = 5_000;
/// A member with this position has that record.
const COMPLETE: u64 = END + 120;
const BEHIND: u64 = END - 1_000;

/// The primary c-0 is down, and its Lease has expired.
struct Case {
    register: Register,
    pods: Pods,
    waited_ms: u64,
    rules: ElectionRules,
}

impl Case {
    /// Its node is lost.
    fn silent() -> Self {
        let (mut register, pods) = example::cluster();
        register.quorum.acks = 0;
        let rules = ElectionRules { last: Position::end(Lsn(END)), ..ElectionRules::default() };
        let mut case = Self { register, pods, waited_ms: 0, rules };
        case.answer(None);
        case
    }

    fn crashed() -> Self {
        let mut case = Self::silent();
        case.register.released = true;
        case.answer(Some(InstanceStatus { is_primary: false, phase: Phase::Starting, ..example::status(0) }));
        case
    }

    fn stopped_cleanly() -> Self {
        let mut case = Self::silent();
        (case.register.released, case.register.shutdown_lsn) = (true, Some(Lsn(END)));
        case
    }

    fn answer(&mut self, status: Option<InstanceStatus>) {
        self.pods.get_mut("c-0").expect("the pod").status = status;
    }

    fn replace_pod(&mut self) {
        "another".clone_into(&mut self.pods.get_mut("c-0").expect("the pod").uid);
    }

    fn decide(&self, register: &Register, seals: Option<&[SealReport]>) -> Step {
        decide_step(&FailoverInput {
            view: &view(register, &self.pods),
            observation: &Observation { now_ms: 20_000, ..Observation::default() },
            seals,
            timings: &Timings::default(),
            delay_ms: 0,
            rules: self.rules,
            waited_ms: self.waited_ms,
        })
    }

    /// The step after these ordinals have reported these positions.
    fn elect(&self, positions: &[(u32, u64)]) -> Step {
        let register = register_sealed(&self.register);
        let report = |&(ordinal, lsn): &(u32, u64)| SealReport {
            member: MemberId(format!("m{ordinal}")),
            pod: format!("c-{ordinal}"),
            sealed_term: register.seal_term,
            term: self.pods[&format!("c-{ordinal}")].status.as_ref().map_or(Term(2), |status| status.term),
            history: TimelineHistory::root(TimelineId(3)),
            received_lsn: Lsn(lsn),
            replayed_lsn: Lsn(lsn),
            archive: ArchiveFinding::NotAsked,
            origin: None,
            is_damaged: false,
        };
        self.decide(&register, Some(&positions.iter().map(report).collect::<Vec<_>>()))
    }

    #[track_caller]
    fn winner(&self, positions: &[(u32, u64)]) -> Result<String, ElectionBlocker> {
        match self.elect(positions) {
            Step::Claim { pod, .. } => Ok(pod),
            Step::Blocked { blocker, .. } => Err(blocker),
            other => panic!("{other:?}"),
        }
    }
}

fn pod(ordinal: u32) -> Result<String, ElectionBlocker> {
    Ok(format!("c-{ordinal}"))
}

const WAITS: Result<String, ElectionBlocker> = Err(ElectionBlocker::FormerPrimaryAwaited);

#[test]
fn after_a_clean_stop_a_replica_that_is_behind_waits_for_five_minutes() {
    let mut case = Case::stopped_cleanly();
    assert_eq!(case.winner(&[(1, BEHIND), (2, COMPLETE)]), pod(2));
    assert_eq!(case.winner(&[(1, BEHIND), (0, COMPLETE)]), pod(0));
    case.waited_ms = CERTAIN_LOSS_WAIT_MS - 1;
    case.register.failover = Some(FailoverNote { began_at_ms: 1_800_000_000_123, ..FailoverNote::default() });
    let Step::Blocked { why, missing, .. } = case.elect(&[(1, BEHIND)]) else { panic!("it does not wait") };
    assert_eq!(
        why,
        "the failover waits until 2027-01-15T08:05:00Z for the former primary c-0, because c-1 lacks its newest commits. To give \
         those commits up, force a failover with the annotation pgherd.dev/force-promote=c-1@2"
    );
    assert_eq!(missing[0].pod, "c-0");
    case.waited_ms = CERTAIN_LOSS_WAIT_MS;
    assert_eq!(case.winner(&[(1, BEHIND)]), pod(1));
}

#[test]
fn after_a_crash_the_election_waits_for_the_recovery_of_the_former_primary() {
    let mut case = Case::crashed();
    assert_eq!(case.winner(&[(1, COMPLETE)]), WAITS);
    assert_eq!(case.winner(&[(1, COMPLETE), (0, COMPLETE + 1)]), pod(0));
    let level = case.elect(&[(1, COMPLETE), (0, COMPLETE)]);
    assert!(matches!(&level, Step::Claim { pod, possible_loss_bytes: Some(0), .. } if pod == "c-1"), "{level:?}");
    case.waited_ms = POSSIBLE_LOSS_WAIT_MS;
    assert_eq!(case.winner(&[(1, COMPLETE)]), pod(1));
}

#[test]
fn a_primary_whose_node_is_lost_is_not_waited_for_but_one_whose_pod_was_deleted_is() {
    let mut case = Case::silent();
    assert_eq!(case.winner(&[(1, BEHIND)]), pod(1));
    case.replace_pod();
    assert_eq!(case.winner(&[(1, BEHIND)]), WAITS);
    assert_eq!(case.winner(&[(1, END)]), pod(1), "a user may have deleted the pod of a lost node");
}

#[test]
fn a_primary_whose_container_has_ended_is_awaited_like_one_that_has_crashed() {
    let mut case = Case::silent();
    case.register.failover = Some(FailoverNote { is_restarting: true, ..FailoverNote::default() });
    assert_eq!(case.winner(&[(1, COMPLETE)]), WAITS);
    case.replace_pod();
    assert_eq!(case.winner(&[(1, COMPLETE)]), WAITS, "the operator may have replaced the pod to free its memory");
    case.waited_ms = POSSIBLE_LOSS_WAIT_MS;
    assert_eq!((case.winner(&[(1, COMPLETE)]), case.winner(&[(1, BEHIND)])), (pod(1), WAITS));
}

#[test]
fn a_streaming_replica_does_not_wait_for_a_former_primary_that_cannot_bring_its_data_back() {
    let status = Case::crashed().pods["c-0"].status.clone().expect("a status");
    for useless in [
        InstanceStatus { member: None, has_no_data: true, ..status.clone() },
        InstanceStatus { member: Some(MemberId("new".into())), ..status.clone() },
        InstanceStatus { phase: Phase::Failed, ..status.clone() },
        InstanceStatus { volume: Some(VolumeRoom { size: 1 << 30, free: 8_192, reserved: 0 }), ..status.clone() },
    ] {
        let mut case = Case::crashed();
        case.answer(Some(useless));
        assert_eq!(case.winner(&[(1, BEHIND)]), pod(1));
    }
    for (part, expected) in [(SlowPart::Disk, pod(1)), (SlowPart::Recovery, pod(1)), (SlowPart::Postgres, WAITS)] {
        let mut case = Case::crashed();
        case.register.stall = Some(PrimaryStall { part, ms: 10_000, is_confirmed: true });
        assert_eq!(case.winner(&[(1, BEHIND)]), expected, "{part:?}");
    }
}

#[test]
fn a_pod_that_is_ending_does_not_get_the_role_again() {
    let mut case = Case::crashed();
    case.pods.retain(|pod, _| pod == "c-0");
    assert!(matches!(case.decide(&case.register, None), Step::Regrant { .. }));
    case.answer(Some(InstanceStatus { is_ending: true, is_primary: false, ..example::status(0) }));
    assert!(matches!(case.decide(&case.register, None), Step::Stranded { .. }));
}

#[test]
fn a_holder_with_more_wal_is_passed_over_only_after_it_has_tried_and_failed() {
    let regranted = || {
        let mut case = Case::crashed();
        case.register = register_regranted(&case.register, "c-0", "u0");
        case
    };
    let both = [(0, COMPLETE), (1, BEHIND)];
    let first_chance = regranted().elect(&both);
    assert!(
        matches!(&first_chance, Step::Claim { pod, possible_loss_bytes: Some(0), .. } if pod == "c-0"),
        "{first_chance:?}"
    );

    let mut twice = regranted();
    twice.register.failover = Some(FailoverNote { again: true, ..FailoverNote::default() });
    assert_eq!(twice.winner(&both), pod(1));

    let mut tried = regranted();
    tried.register.holder.as_mut().expect("a holder").boot_nonce = "n".into();
    let Step::Claim { pod: winner, candidates, .. } = tried.elect(&both) else { panic!("nobody won") };
    assert_eq!((winner.as_str(), candidates[0].why.as_str()), ("c-1", "the most advanced of those that can be chosen"));
    tried.replace_pod();
    assert_eq!(tried.winner(&both), pod(0), "a pod that was deleted has not failed");
}

#[test]
fn the_rules_hold_from_the_moment_at_which_mode_preferred_stops_waiting_for_replicas() {
    let mut case = Case::crashed();
    case.register.quorum.acks = 1;
    let all = [(0, COMPLETE), (1, BEHIND), (2, BEHIND)];
    assert_eq!(
        (case.winner(&all), case.winner(&all[1..])),
        (pod(1), pod(1)),
        "the voters have every acknowledged commit"
    );
    case.register.pending = Some(VoterSet { acks: 0, ..case.register.quorum.clone() });
    assert_eq!((case.winner(&all), case.winner(&all[1..])), (pod(0), WAITS));
}

fn checked(term: Option<Term>) -> CheckedRestore {
    CheckedRestore { backup_id: "b".into(), target: RecoveryTarget::Latest, timeline: TimelineId(2), term }
}

/// Term 2 began with the restore `mistake`. c-1 has missed it, and c-2 is away.
fn restored() -> Case {
    let mut case = Case::silent();
    case.register.restore =
        Some(RestoreEntry { id: "mistake".into(), checked: Some(checked(Some(Term(2)))), rollback: None });
    case.pods.remove("c-2");
    case.pods.get_mut("c-1").expect("the pod").status = Some(InstanceStatus { term: Term(1), ..example::status(1) });
    case.waited_ms = u64::MAX;
    case
}

#[test]
fn a_member_that_missed_a_restore_is_never_promoted() {
    let mut case = restored();
    let Step::Stranded { blocker, why, .. } = case.decide(&case.register, None) else { panic!("a failover begins") };
    assert_eq!(blocker, ElectionBlocker::RestoreWouldBeUndone);
    assert!(why.contains("the restore mistake") && why.contains("waits for c-0"), "{why}");
    assert_eq!(case.winner(&[(1, COMPLETE)]), Err(ElectionBlocker::RestoreWouldBeUndone));
    assert_eq!(case.winner(&[(1, COMPLETE), (0, BEHIND)]), pod(0));

    case.pods.get_mut("c-1").expect("the pod").status = Some(example::status(1));
    assert_eq!(case.winner(&[(1, BEHIND)]), pod(1), "it has followed the restored primary");
}

#[test]
fn a_restore_still_counts_after_a_later_one_was_rolled_back() {
    let mut case = restored();
    let requested = register_restore_requested(&case.register, "later", &checked(None)).expect("a register");
    let given_up =
        Register { restore: Some(RestoreEntry { id: "later".into(), checked: None, rollback: None }), ..requested };
    case.register = register_regranted(&given_up, "c-0", "u0");
    assert_eq!(case.winner(&[(1, COMPLETE)]), Err(ElectionBlocker::RestoreWouldBeUndone));
    case.register.earlier_restore = None;
    assert_eq!(case.winner(&[(1, COMPLETE)]), pod(1));
}

#[test]
fn a_new_copy_and_a_replica_that_has_stored_the_restores_term_are_judged_by_their_timeline() {
    let mut register = restored().register;
    let has_missed = |register: &Register, term, timeline| {
        register.find_missed_restore(&MemberId("other".into()), Term(term), Some(TimelineId(timeline))).is_some()
    };
    for term in [0, 2] {
        assert_eq!((has_missed(&register, term, 2), has_missed(&register, term, 3)), (true, false));
    }
    register.timeline = Some(TimelineId(1));
    assert!(!has_missed(&register, 2, 1), "a major upgrade has begun the timelines again");
}
