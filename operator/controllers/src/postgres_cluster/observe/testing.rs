//! A cluster `shop` made by hand, as a reconcile would see it: a register, pods and what their agents say.

use jiff::Timestamp;
use pgherd_core::{
    agent_api::{
        AppliedQuorum, ArchiveFinding, FollowerStage, FollowerStatus, Health, InstanceStatus, Phase, Reached, Receiver,
        SealReport, Standby, UnloggedReport, VolumeContent, Work, WorkKind,
    },
    cluster::register::{Holder, MemberId, Register, Term, Voter, VoterSet},
    postgres::{
        lsn::Lsn,
        timeline::{TimelineHistory, TimelineId},
    },
};

use super::{
    Observed, ObservedClaim, ObservedPod,
    volumes::{DeletedClaim, VolumeChange, VolumeClaim},
};
use crate::{clock::Now, kubernetes::register::stored_for_test};

pub(crate) const SYSTEM: &str = "7300000000000000001";

/// `ms` after the start of the clock.
pub(crate) fn at(ms: u64) -> Now {
    Now { wall: Timestamp::from_millisecond(1_700_000_000_000 + ms as i64).unwrap(), monotonic_ms: ms }
}

pub(crate) fn pod_name(ordinal: u32) -> String {
    format!("shop-{ordinal}")
}

pub(crate) fn voter(ordinal: u32) -> Voter {
    Voter { member: MemberId(format!("m{ordinal}")), pod: pod_name(ordinal) }
}

pub(crate) fn voters(ordinals: &[u32], acks: u32) -> VoterSet {
    VoterSet { voters: ordinals.iter().map(|ordinal| voter(*ordinal)).collect(), acks }
}

/// The register of term 1 held by shop-0, with these voters.
pub(crate) fn held_by_0(quorum: VoterSet) -> Register {
    let holder = Holder {
        pod: pod_name(0),
        pod_uid: "u0".into(),
        boot_nonce: String::new(),
        address: None,
        member: Some(MemberId("m0".into())),
    };
    Register {
        term: Term(1),
        seal_term: Term(1),
        holder: Some(holder),
        timeline: Some(TimelineId(1)),
        system_id: Some(SYSTEM.into()),
        quorum,
        ..Register::default()
    }
}

/// An agent that has found its volume empty.
pub(crate) fn empty_agent(ordinal: u32) -> InstanceStatus {
    InstanceStatus {
        slowness: None,
        refuses_clients: false,
        is_ending: false,
        pod: pod_name(ordinal),
        pod_uid: format!("u{ordinal}"),
        boot_nonce: "n".into(),
        member: None,
        has_no_data: true,
        content: Some(VolumeContent::Empty),
        kept_folder: None,
        used_restores: None,
        config: None,
        phase: Phase::Waiting,
        message: String::new(),
        system_id: None,
        server_version: None,
        postgres_up: false,
        is_primary: false,
        term: Term(0),
        sealed_term: Term(0),
        history: None,
        received_lsn: Lsn::ZERO,
        replayed_lsn: Lsn::ZERO,
        receiver: None,
        standbys: Vec::new(),
        applied_quorum: None,
        source: None,
        progress: None,
        work: None,
        archive: Default::default(),
        health: Health { unlogged: Some(UnloggedReport::NOTHING), ..Health::default() },
        failsafe_ack: None,
        admits_clients: false,
        cancelled_waits: 0,
        pending_restart: Vec::new(),
        raised_parameters: Vec::new(),
        refused_parameters: Vec::new(),
        stale_collations: None,
        sort_orders: Default::default(),
        upgraded: None,
        weak_commits: None,
        closed_databases: None,
        closed_roles: None,
        altered_parameters: Vec::new(),
        volume_nearly_full: false,
        volume: None,
        wal_volume: None,
        logical_slots: Vec::new(),
        plain_refusals: Default::default(),
        secrets_changed_at_ms: None,
        silence: None,
        divergent: None,
        earlier_divergent: Vec::new(),
        follower: None,
        agent_version: Some(env!("CARGO_PKG_VERSION").to_owned()),
        resume: Some(pgherd_core::agent_api::ResumeStatus::default()),
        first_timeline: None,
        token_state: None,
        awaits_masking: false,
        digest: None,
    }
}

/// An instance of a standby that serves reads at this position.
pub(crate) fn follower(ordinal: u32, lsn: u64) -> InstanceStatus {
    let reached = Some(Reached { timeline: TimelineId(1), lsn: Lsn(lsn), time: at(lsn).wall });
    InstanceStatus {
        phase: Phase::Replica,
        system_id: Some(SYSTEM.into()),
        server_version: Some(170_011),
        postgres_up: true,
        follower: Some(FollowerStatus { stage: FollowerStage::Following, reached, ..FollowerStatus::default() }),
        has_no_data: false,
        content: Some(VolumeContent::Data),
        ..empty_agent(ordinal)
    }
}

/// A replica that streams.
pub(crate) fn replica(ordinal: u32) -> InstanceStatus {
    InstanceStatus {
        member: Some(MemberId(format!("m{ordinal}"))),
        phase: Phase::Replica,
        system_id: Some(SYSTEM.into()),
        server_version: Some(170_011),
        postgres_up: true,
        term: Term(1),
        history: Some(TimelineHistory::root(TimelineId(1))),
        received_lsn: Lsn(0x300_0000),
        replayed_lsn: Lsn(0x300_0000),
        receiver: Some(Receiver { streaming: true, silent_ms: 10, upstream: pod_name(0) }),
        has_no_data: false,
        content: Some(VolumeContent::Data),
        ..empty_agent(ordinal)
    }
}

/// The primary of term 1, which streams to these members and runs with this quorum.
pub(crate) fn primary(ordinal: u32, standbys: &[u32], quorum: &VoterSet) -> InstanceStatus {
    let standby = |ordinal: &u32| Standby {
        member: MemberId(format!("m{ordinal}")),
        term: Some(Term(1)),
        state: "streaming".into(),
        flush_lsn: Lsn(0x300_0000),
        replay_lsn: Lsn(0x300_0000),
    };
    InstanceStatus {
        phase: Phase::Primary,
        is_primary: true,
        admits_clients: true,
        receiver: None,
        standbys: standbys.iter().map(standby).collect(),
        applied_quorum: Some(AppliedQuorum {
            voters: quorum.voters.iter().map(|voter| voter.member.clone()).collect(),
            acks: quorum.acks,
            barrier_passed: true,
        }),
        ..replica(ordinal)
    }
}

/// A pod whose agent says this; None for an agent that does not answer.
pub(crate) fn pod(ordinal: u32, role: Option<&str>, status: Option<InstanceStatus>) -> ObservedPod {
    ObservedPod {
        account: None,
        name: pod_name(ordinal),
        uid: format!("u{ordinal}"),
        ordinal,
        node: Some(format!("node-{ordinal}")),
        role: role.map(str::to_owned),
        ip: Some([10, 0, 0, ordinal as u8].into()),
        ready: status.is_some(),
        is_started: true,
        terminating: false,
        problem: None,
        failed_mount: None,
        last_crash: None,
        restarted_for_memory: false,
        starts_out_of_memory: false,
        lacks_metadata: false,
        revision: Some("r1".to_owned()),
        resources: None,
        runs_with: None,
        resize_refused: false,
        images: Vec::new(),
        helper_images: Vec::new(),
        volume_change: None,
        answer: status.map(Box::new),
        unreachable_why: None,
    }
}

/// Gives the pod an agent that sends only the fields of the first releases.
pub(crate) fn make_outdated(pod: &mut ObservedPod) {
    let first = "pod podUid bootNonce member hasNoData phase message systemId serverVersion postgresUp isPrimary term sealedTerm \
        history receivedLsn replayedLsn receiver standbys appliedQuorum admitsClients";
    let mut sent = serde_json::to_value(pod.status().unwrap()).unwrap();
    sent.as_object_mut().unwrap().retain(|field, _| first.split(' ').any(|known| known == field));
    pod.answer = Some(serde_json::from_value(sent).unwrap());
}

/// A reconcile at `now` that read this register at this version.
pub(crate) fn observed(now: Now, register: &Register, version: &str, pods: Vec<ObservedPod>) -> Observed {
    let stored = stored_for_test(register, version, Lsn(0x300_0000), at(0).wall);
    Observed { register: Some(stored), read_at_ms: now.monotonic_ms, pods, ..Observed::default() }
}

/// shop-0 is the primary, shop-1 and shop-2 stream, all are routed and vote.
pub(crate) fn settled(now: Now, version: &str, acks: u32) -> Observed {
    let quorum = voters(&[1, 2], acks);
    let pods = vec![
        pod(0, Some("primary"), Some(primary(0, &[1, 2], &quorum))),
        pod(1, Some("replica"), Some(replica(1))),
        pod(2, Some("replica"), Some(replica(2))),
    ];
    observed(now, &held_by_0(quorum), version, pods)
}

/// A claim made this many milliseconds after the Lease.
pub(crate) fn claim(after_ms: i64) -> ObservedClaim {
    let created = Timestamp::from_millisecond(at(0).wall.as_millisecond() + after_ms).unwrap();
    ObservedClaim { created_at: Some(created), may_be_used: false }
}

/// What a sealed replica reports for term 2.
pub(crate) fn sealed(ordinal: u32, lsn: u64) -> SealReport {
    SealReport {
        member: MemberId(format!("m{ordinal}")),
        pod: pod_name(ordinal),
        sealed_term: Term(2),
        term: Term(1),
        history: TimelineHistory::root(TimelineId(1)),
        received_lsn: Lsn(lsn),
        replayed_lsn: Lsn(lsn),
        archive: ArchiveFinding::NotAsked,
        origin: None,
        is_damaged: false,
    }
}

/// Somebody has deleted the pod's data claim.
pub(crate) fn delete_claim(pod: &mut ObservedPod) {
    let name = format!("data-{}", pod.name);
    let replaced = vec![VolumeClaim { name: name.clone(), uid: "c".into(), unbound_at: None }];
    let deleted = vec![DeletedClaim { name, volume: format!("pv-{}", pod.ordinal) }];
    pod.volume_change = Some(VolumeChange { replaced, deleted, ..VolumeChange::default() });
}

/// Work that has not advanced for `idle_ms`.
pub(crate) fn at_work(kind: WorkKind, idle_ms: u64) -> Work {
    Work { kind, advances: 1, idle_ms, replayed_lsn: None, written_bytes: None }
}
