//! What an election does with members whose data may have gone back in time (I20).

use pgherd_core::{
    agent_api::{ArchiveFinding, SealReport, Timings},
    cluster::{
        election::{ElectionBlocker, ElectionRules},
        failover::{FailoverInput, Step, decide_step},
        mark::WalMark,
        observation::Observation,
        register::{Holder, MemberId, Position, Register, Term},
        transitions::register_sealed,
    },
    postgres::{
        content::{Content, WalPoint},
        lsn::Lsn,
        timeline::{TimelineHistory, TimelineId},
    },
};

use crate::{
    example,
    pods::{Pods, view},
};

/// What the primary had flushed at its last renewal, and what a voter had flushed by then.
const FLUSHED: u64 = 0x900;
const ACKNOWLEDGED: u64 = 0x800;
const OLD: u64 = 0x100;

/// The primary c-0 has released the Lease.
struct Case {
    register: Register,
    pods: Pods,
    mark: Option<WalMark>,
}

impl Case {
    fn with_acks(acks: u32) -> Self {
        let (mut register, pods) = example::cluster();
        (register.quorum.acks, register.released) = (acks, true);
        let point = |lsn| Some(WalPoint { timeline: TimelineId(3), lsn: Lsn(lsn) });
        let mark =
            WalMark { term: Term(2), flushed: point(FLUSHED), acknowledged: point(ACKNOWLEDGED), ..WalMark::default() };
        Self { register, pods, mark: Some(mark) }
    }

    /// The register was made from the volumes of c-1 and c-2.
    fn rebuilt() -> Self {
        let mut case = Self { mark: None, ..Self::with_acks(1) };
        (case.register.holder, case.register.timeline) =
            (Some(Holder { pod: "c-2".into(), ..Holder::default() }), None);
        case
    }

    fn decide(&self, register: &Register, seals: Option<&[SealReport]>) -> Step {
        decide_step(&FailoverInput {
            view: &view(register, &self.pods),
            observation: &Observation::default(),
            seals,
            timings: &Timings::default(),
            delay_ms: 0,
            rules: ElectionRules {
                last: Position { mark: self.mark, ..Position::end(Lsn(FLUSHED)) },
                ..ElectionRules::default()
            },
            waited_ms: u64::MAX,
        })
    }

    fn elect(&self, reports: &[SealReport]) -> Step {
        self.decide(&register_sealed(&self.register), Some(reports))
    }

    /// The winner's pod and what it may lack.
    #[track_caller]
    fn winner(&self, reports: &[SealReport]) -> Result<(String, Option<u64>), ElectionBlocker> {
        match self.elect(reports) {
            Step::Claim { pod, possible_loss_bytes, .. } => Ok((pod, possible_loss_bytes)),
            Step::Blocked { blocker, .. } => Err(blocker),
            other => panic!("{other:?}"),
        }
    }
}

fn report(ordinal: u32, lsn: u64) -> SealReport {
    SealReport {
        member: MemberId(format!("m{ordinal}")),
        pod: format!("c-{ordinal}"),
        sealed_term: Term(3),
        term: Term(2),
        history: TimelineHistory::root(TimelineId(3)),
        received_lsn: Lsn(lsn),
        replayed_lsn: Lsn(lsn),
        archive: ArchiveFinding::NotAsked,
        origin: None,
        is_damaged: false,
    }
}

fn found(archive: ArchiveFinding, report: SealReport) -> SealReport {
    SealReport { archive, ..report }
}

fn archive_at(lsn: u64) -> ArchiveFinding {
    ArchiveFinding::Further(Content { history: TimelineHistory::root(TimelineId(3)), lsn: Lsn(lsn) })
}

fn wins(ordinal: u32, loss: Option<u64>) -> Result<(String, Option<u64>), ElectionBlocker> {
    Ok((format!("c-{ordinal}"), loss))
}

#[test]
fn a_holder_that_is_behind_the_lease_does_not_stand_in_for_a_quorum() {
    let case = Case::with_acks(1);
    assert_eq!(case.winner(&[report(0, FLUSHED)]), wins(0, Some(0)));
    assert_eq!(case.winner(&[report(0, OLD), report(1, ACKNOWLEDGED), report(2, OLD)]), wins(1, Some(0)));
    let Step::Blocked { blocker: ElectionBlocker::OldData, why, .. } = case.elect(&[report(0, OLD)]) else {
        panic!("it is open")
    };
    assert_eq!(
        why,
        "c-0 takes no writes, because it has old data: its data ends at 0/100 on timeline 3, but the Lease knows WAL up to 0/900 on \
         timeline 3. Bring back the newer data, or restore a backup into a new cluster. To accept the loss, force a switchover\n\
         kubectl pgherd switchover c c-0 --force\n"
    );
}

#[test]
fn a_holder_that_had_gone_back_proves_nothing_unless_it_has_the_last_commit_of_a_clean_stop() {
    let mut case = Case::with_acks(1);
    let replayed = [found(ArchiveFinding::Replayed, report(0, FLUSHED))];
    assert_eq!(case.winner(&replayed), Err(ElectionBlocker::QuorumMissing));
    case.mark = case.mark.map(|mark| WalMark { is_final: true, ..mark });
    assert_eq!(case.winner(&replayed), wins(0, Some(0)));
}

#[test]
fn a_quorum_of_voters_that_have_forgotten_what_they_acknowledged_elects_nobody() {
    assert_eq!(Case::with_acks(1).winner(&[report(1, OLD), report(2, OLD)]), Err(ElectionBlocker::OldData));
}

#[test]
fn an_asynchronous_failover_accepts_a_replica_that_lags_but_not_a_cluster_that_has_gone_back() {
    let case = Case::with_acks(0);
    assert!(matches!(case.winner(&[report(1, OLD)]), Ok((_, Some(1..)))));
    assert!(matches!(case.winner(&[report(0, OLD), report(1, ACKNOWLEDGED)]), Ok((pod, Some(1..))) if pod == "c-1"));
    assert_eq!(case.winner(&[report(0, OLD), report(1, OLD)]), Err(ElectionBlocker::OldData));
}

#[test]
fn beside_a_holder_with_old_data_a_replica_that_is_one_commit_newer_stays_closed() {
    let snapshots = [report(0, OLD), report(1, OLD + 0x40)];
    let mut case = Case::with_acks(0);
    let mark = case.mark.expect("a mark");
    for mark in [WalMark { is_final: true, ..mark }, WalMark { streamed: mark.acknowledged, ..mark }] {
        case.mark = Some(mark);
        assert_eq!(case.winner(&snapshots), Err(ElectionBlocker::OldData), "{mark:?}");
        assert!(matches!(case.winner(&[report(0, OLD), report(1, FLUSHED)]), Ok((pod, _)) if pod == "c-1"));
    }
}

#[test]
fn what_one_member_has_found_in_the_archive_counts_for_all() {
    let reports = [found(archive_at(0xA00), report(1, OLD)), found(ArchiveFinding::Unreachable, report(2, FLUSHED))];
    assert_eq!(Case::rebuilt().winner(&reports), Err(ElectionBlocker::OldData));
}

#[test]
fn a_loss_is_unknown_without_the_former_register_or_without_an_answer_from_the_store() {
    assert_eq!(Case::rebuilt().winner(&[report(1, FLUSHED), report(2, OLD)]), wins(1, None));
    let unasked = found(ArchiveFinding::Unreachable, report(1, FLUSHED));
    assert_eq!(Case::with_acks(1).winner(&[unasked, report(2, OLD)]), wins(1, None));
}

#[test]
fn the_volume_of_a_displaced_cluster_never_wins_by_its_higher_term() {
    let history = TimelineHistory::root(TimelineId(3)).fork(Lsn(OLD), TimelineId(4));
    let owner = SealReport { term: Term(1), history, origin: Some("new".into()), ..report(1, ACKNOWLEDGED) };
    let displaced = found(ArchiveFinding::Displaced("db/c".into()), report(2, FLUSHED));
    assert_eq!(Case::rebuilt().winner(&[owner.clone(), displaced]), wins(1, None));
    let undecided = [owner, report(2, FLUSHED)].map(|report| found(ArchiveFinding::Unreachable, report));
    assert_eq!(Case::rebuilt().winner(&undecided), Err(ElectionBlocker::OldData), "only the archive knows its owner");
}

#[test]
fn a_replica_that_gave_up_on_the_store_waits_for_one_that_still_replays_it() {
    let mut case = Case::with_acks(0);
    case.pods.get_mut("c-2").and_then(|pod| pod.status.as_mut()).expect("a status").health.is_catching_up = true;
    assert!(matches!(case.elect(&[found(ArchiveFinding::Interrupted, report(1, OLD))]), Step::Wait { .. }));
    assert!(matches!(case.elect(&[report(1, FLUSHED)]), Step::Claim { .. }));
}

#[test]
fn a_holder_that_did_not_pass_the_gate_gets_an_election_even_when_it_is_alone() {
    let mut case = Case::with_acks(0);
    case.pods.retain(|pod, _| pod == "c-0");
    assert!(matches!(case.decide(&case.register, None), Step::Regrant { .. }));
    let doubted = Register { is_doubted: true, ..case.register.clone() };
    assert!(matches!(case.decide(&doubted, None), Step::Seal { .. }));
}
