//! When an instance counts as slow, and when a stalled primary is given up.

use pgherd_core::{
    agent_api::{InstanceStatus, SlowPart, Slowness},
    cluster::{
        election::ElectionRules,
        mark::WalMark,
        register::{Holder, MemberId, Position, PrimaryStall, Register, Voter, VoterSet},
        slowness::{LASTING_MS, Silences, StallInput, StallVerdict, decide_stall, find_slowness, find_stall, is_hung},
        view::{ClusterView, PodView},
    },
    postgres::{
        content::WalPoint,
        lsn::Lsn,
        timeline::{TimelineHistory, TimelineId},
    },
};
use serde_json::json;

#[test]
fn a_primary_that_still_writes_wal_is_slow_but_not_stalled() {
    let busy = find_slowness(&Silences { postgres_ms: 600_000, wal_ms: 900, ..Silences::default() });
    assert_eq!(busy, Some(Slowness { part: SlowPart::Postgres, silent_ms: 600_000, stalled_ms: 900 }));
    assert_eq!(find_stall(busy), None);
    assert!(!is_hung(busy, 10_000));
    assert_eq!(
        find_slowness(&Silences { disk_ms: 2_999, postgres_ms: 2_999, wal_ms: 60_000, ..Silences::default() }),
        None
    );
}

#[test]
fn a_postmaster_that_accepts_no_connection_is_stalled_unless_the_whole_server_is_busy() {
    let hung = Silences { connection_ms: 4_000, wal_ms: 0, ..Silences::default() };
    let stall = PrimaryStall { part: SlowPart::Postgres, ms: 4_000, is_confirmed: false };
    assert_eq!(find_stall(find_slowness(&hung)), Some(stall), "although open sessions write WAL");
    assert_eq!(find_stall(find_slowness(&Silences { postgres_ms: 4_000, ..hung })), None);
    assert_eq!(find_slowness(&Silences { connection_ms: 2_999, ..hung }), None);
}

#[test]
fn only_a_server_that_has_answered_before_and_has_a_healthy_disk_is_restarted() {
    let silent = Silences { disk_ms: 0, postgres_ms: 300_000, wal_ms: 300_000, ..Silences::default() };
    assert!(is_hung(find_slowness(&silent), 10_000));
    assert!(!is_hung(find_slowness(&silent), 600_000), "the user tolerates longer stalls");
    for spared in [
        Silences { postgres_ms: 299_999, ..silent },
        Silences { disk_ms: 300_000, ..silent },
        Silences { is_starting: true, ..silent },
    ] {
        assert!(!is_hung(find_slowness(&spared), 10_000), "{spared:?}");
    }
}

/// A primary `c-0` whose disk has stood still for ten seconds, and its replicas.
#[derive(Clone)]
struct Case {
    acks: u32,
    stall: PrimaryStall,
    replicas: Vec<InstanceStatus>,
    rules: ElectionRules,
}

impl Case {
    fn new(replicas: u32, acks: u32) -> Self {
        let replica = |ordinal| {
            let status = json!({"pod": format!("c-{ordinal}"), "podUid": "u", "bootNonce": "n", "member": format!("m{ordinal}"),
                "phase": "Replica", "postgresUp": true, "isPrimary": false, "term": 1, "sealedTerm": 1, "receivedLsn": "0/100"});
            serde_json::from_value(status).expect("a status")
        };
        let stall = PrimaryStall { part: SlowPart::Disk, ms: 9_000, is_confirmed: false };
        Self { acks, stall, replicas: (1..=replicas).map(replica).collect(), rules: ElectionRules::default() }
    }

    fn decide(&self) -> Option<StallVerdict> {
        let voter = |status: &InstanceStatus| Voter {
            member: status.member.clone().expect("a member"),
            pod: status.pod.clone(),
        };
        let register = Register {
            holder: Some(Holder { pod: "c-0".into(), member: Some(MemberId("m0".into())), ..Holder::default() }),
            quorum: VoterSet { voters: self.replicas.iter().map(voter).collect(), acks: self.acks },
            stall: Some(self.stall),
            ..Register::default()
        };
        let pods = self.replicas.iter().map(|status| (status.pod.as_str(), PodView { uid: "u", status: Some(status) }));
        let view = ClusterView { register: &register, pods: pods.collect() };
        let (required_acks, rules) = (self.acks, self.rules);
        decide_stall(&StallInput { view: &view, lease_age_ms: 1_000, timeout_ms: 10_000, required_acks, rules })
    }
}

#[test]
fn a_stall_is_tolerated_until_the_timeout() {
    let mut case = Case::new(2, 1);
    assert_eq!(case.decide(), Some(StallVerdict::GiveUp));
    case.stall.ms = 8_999;
    assert_eq!(case.decide(), Some(StallVerdict::Tolerate { left_ms: 1 }));
}

#[test]
fn a_replica_that_is_slow_or_has_only_just_recovered_is_no_successor() {
    assert_eq!(Case::new(0, 0).decide(), Some(StallVerdict::NoSuccessor));
    assert_eq!(Case::new(0, 1).decide(), Some(StallVerdict::NoSuccessor));
    for (replicas, acks) in [(1, 0), (2, 1)] {
        let mut case = Case::new(replicas, acks);
        assert_eq!(case.decide(), Some(StallVerdict::GiveUp));
        case.replicas[0].slowness = Some(Slowness::recovered(SlowPart::Disk));
        assert_eq!(case.decide(), Some(StallVerdict::NoSuccessor), "{replicas} replicas");
    }
}

#[test]
fn a_replica_beyond_max_lag_is_no_successor() {
    let rules =
        |max_lag| ElectionRules { last: Position::end(Lsn(0x200)), max_lag: Some(max_lag), ..ElectionRules::default() };
    assert_eq!(Case { rules: rules(0x100), ..Case::new(1, 0) }.decide(), Some(StallVerdict::GiveUp));
    assert_eq!(Case { rules: rules(0xFF), ..Case::new(1, 0) }.decide(), Some(StallVerdict::NoSuccessor));
}

#[test]
fn a_replica_that_was_not_streaming_is_no_successor() {
    let decide = |streamed| {
        let mut case = Case::new(1, 0);
        case.replicas[0].history = Some(TimelineHistory::root(TimelineId(1)));
        let streamed = Some(WalPoint { timeline: TimelineId(1), lsn: Lsn(streamed) });
        case.rules.last.mark = Some(WalMark { streamed, ..WalMark::default() });
        case.decide()
    };
    assert_eq!([0x100, 0x101].map(decide), [Some(StallVerdict::GiveUp), Some(StallVerdict::NoSuccessor)]);
}

#[test]
fn a_successor_whose_commits_would_wait_for_the_stalled_disk_takes_over_only_after_minutes() {
    let case = Case::new(1, 1);
    assert_eq!(case.decide(), Some(StallVerdict::SuccessorCouldNotCommit));
    for stall in
        [PrimaryStall { ms: LASTING_MS, ..case.stall }, PrimaryStall { part: SlowPart::Postgres, ..case.stall }]
    {
        assert_eq!(Case { stall, ..case.clone() }.decide(), Some(StallVerdict::GiveUp), "{stall:?}");
    }
}
