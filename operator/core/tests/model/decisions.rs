//! The questions to the real decisions of `pgherd_core`, and their answers, in the model's small types. What was asked before
//! is remembered: the decisions are pure.

use std::{cell::RefCell, collections::HashMap};

use pgherd_core::{
    agent_api::{AppliedQuorum, ArchiveFinding, InstanceStatus, Phase, SealReport, Timings},
    cluster::{
        election::ElectionRules,
        failover::{FailoverInput, Step, decide_step},
        mode::Mode,
        observation::Observation,
        preferred::{Attendance, Distance, Presence, Replica, choose_voters, register_without_absent_voters},
        promotions::{may_be_namesake, register_promoted},
        quorum::{Membership, commit_pending, may_replace_pending, plan_set, plan_voters},
        register::{Holder, MemberId, Promotion, Register, Term, Voter, VoterSet},
        restart::{
            PodStage, RestartInput, RestartStep, decide_restart, register_restart_given_up, register_restarting,
        },
        transitions::{
            register_claimed, register_continued, register_observed, register_regranted, register_sealed,
            register_with_voters,
        },
    },
    postgres::timeline::{TimelineHistory, TimelineId},
};

use super::{
    pods::{Pod, Pods, view},
    state::{Answer, COPIES, Id, PODS, Reg, Set, TERMS, pod_of},
    wal::{RECORD_BYTES, lsn_at},
};

/// One question, complete: equal questions have equal answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Question {
    /// The Lease has run out, early or not, and these members answer.
    Suspected { register: Reg, answering: [Option<Id>; PODS], mode: Mode },
    /// Sealing has begun and these reports came back. The election is held over the first register, which only a switched
    /// off rule makes another one than the second.
    Sealed { elected_over: Reg, register: Reg, reports: [Option<Answer>; PODS], mode: Mode },
    /// The holder is to restart in place.
    Restarting { register: Reg },
    /// It may have stopped for that, and these members run.
    Stopped { register: Reg, answering: [Option<Id>; PODS], is_overdue: bool, mode: Mode },
    /// The holder serves on this timeline.
    Serving { register: Reg, timeline: u8 },
    /// The holder applies this set.
    Applied { register: Reg, applied: Set, passed: bool },
    /// The holder applies this set, these members stream, these do so with a late replay, and these are there.
    Members { register: Reg, applied: Set, streaming: u16, lagging: u16, present: u16, desired: u8, is_preferred: bool },
}

thread_local! {
    static KNOWN: RefCell<HashMap<Question, Option<Reg>>> = RefCell::default();
}

/// The register to write; None when there is nothing to write, or when the failover is blocked.
pub(crate) fn decide(question: Question) -> Option<Reg> {
    KNOWN.with_borrow_mut(|known| *known.entry(question).or_insert_with(|| ask(question)))
}

fn ask(question: Question) -> Option<Reg> {
    let next = match question {
        Question::Suspected { register, answering, mode } => suspected(&from(register), answering, mode)?,
        Question::Sealed { elected_over, register, reports, mode } => {
            let Step::Claim { pod, pod_uid, member, promotion, .. } = elected(&from(elected_over), reports, mode)
            else {
                return None;
            };
            let claimed = register_promoted(register_claimed(&from(register), &pod, &pod_uid, &member), promotion);
            let others = reports.iter().flatten().map(|answer| answer.id).filter(|id| *id != register.holder);
            fit_to_followers(claimed, &Vec::from_iter(others), mode)
        }
        Question::Restarting { register } => register_restarting(&from(register))?,
        Question::Stopped { register, answering, is_overdue, mode } => {
            end_restart(register, &Vec::from_iter(answering.into_iter().flatten()), is_overdue, mode)?
        }
        Question::Serving { register, timeline } => register_observed(&from(register), &serving(register, timeline))?,
        Question::Applied { register, applied, passed } => {
            let register = from(register);
            register_with_voters(&register, commit_pending(&register, &report_applied(applied, passed))?)
        }
        Question::Members { register, applied, streaming, lagging, present, desired, is_preferred } => {
            let (streaming, present): (Vec<_>, Vec<_>) = (voters(streaming).collect(), voters(present).collect());
            let members = Membership { streaming: &streaming, present: &present, removed_pods: &[] };
            let (register, desired) = (from(register), u32::from(desired));
            let planned = match is_preferred {
                true => plan_set(&register, choose(&register, &streaming, lagging, desired)),
                false => plan_voters(&register, &members, desired),
            };
            let may_replace = may_replace_pending(&register, Some(&report_applied(applied, false)));
            register_with_voters(&register, planned.filter(|_| may_replace)?)
        }
    };
    Some(into(&next))
}

fn report_applied(set: Set, barrier_passed: bool) -> AppliedQuorum {
    let voters = voters(set.voters).map(|voter| voter.member).collect();
    AppliedQuorum { voters, acks: u32::from(set.acks), barrier_passed }
}

/// Any time may have passed, so a missing voter is dropped at once.
fn choose(register: &Register, fit: &[Voter], lagging: u16, wanted: u32) -> VoterSet {
    let fit = fit.iter().map(|voter| (voter.clone(), Presence::Confirming));
    let all = fit.chain(voters(lagging).map(|voter| (voter, Presence::Lagging)));
    let replicas =
        Vec::from_iter(all.map(|(voter, presence)| Replica { voter, distance: Distance::OtherNode, presence }));
    choose_voters(wanted, register.quorum_to_apply(), &replicas, &Attendance::default(), 0)
}

/// The holder's answer may be old, so it always says that PostgreSQL is down.
fn end_restart(reg: Reg, followers: &[Id], is_overdue: bool, mode: Mode) -> Option<Register> {
    let (register, pod) = (from(reg), pod_of(reg.holder));
    let answer = InstanceStatus { phase: Phase::Stopped, ..status(reg.holder, register.term, false) };
    let pods: Pods = [(pod_name(pod), Pod { uid: uid(pod), status: Some(answer) })].into();
    let (stage, idle_ms) = if is_overdue { (PodStage::Ending, u64::MAX) } else { (PodStage::Current, 0) };
    match decide_restart(&RestartInput { view: &view(&register, &pods), pod: stage, idle_ms, is_forced: false })? {
        RestartStep::Continue { pod_uid } => {
            Some(fit_to_followers(register_continued(&register, &pod_name(pod), &pod_uid), followers, mode))
        }
        RestartStep::GiveUp { .. } => Some(register_restart_given_up(&register)),
        RestartStep::ReplacePod | RestartStep::Wait => None,
    }
}

/// Whether a member that has followed `term` may be on another timeline of this number than the holder.
pub(crate) fn is_doubted(register: Reg, timeline: u8, term: u8) -> bool {
    may_be_namesake(&from(register), TimelineId(u32::from(timeline)), Term(u64::from(term)))
}

fn fit_to_followers(register: Register, followers: &[Id], mode: Mode) -> Register {
    let can_follow = |voter: &Voter| followers.contains(&id_of(&voter.member));
    if mode == Mode::Preferred { register_without_absent_voters(register, can_follow) } else { register }
}

fn suspected(register: &Register, answering: [Option<Id>; PODS], mode: Mode) -> Option<Register> {
    let pod = |(pod, id): (usize, &Option<Id>)| {
        (pod_name(pod), Pod { uid: uid(pod), status: id.map(|id| status(id, register.term, false)) })
    };
    let pods: Pods = answering.iter().enumerate().map(pod).collect();
    match step(register, &pods, None, mode) {
        Step::Seal { term, .. } => {
            let sealed = register_sealed(register);
            assert_eq!(sealed.seal_term, term, "the step and the register agree");
            Some(sealed)
        }
        Step::Regrant { pod, pod_uid, .. } => {
            Some(fit_to_followers(register_regranted(register, &pod, &pod_uid), &[], mode))
        }
        _ => None,
    }
}

fn elected(register: &Register, reports: [Option<Answer>; PODS], mode: Mode) -> Step {
    let pods = (0..PODS).map(|pod| (pod_name(pod), Pod { uid: uid(pod), status: None })).collect();
    let reports: Vec<SealReport> = reports.iter().flatten().map(|answer| report(answer, register.seal_term)).collect();
    step(register, &pods, Some(&reports), mode)
}

fn step(register: &Register, pods: &Pods, seals: Option<&[SealReport]>, mode: Mode) -> Step {
    // Any time may have passed: safety must not rest on it.
    let long = 1_000_000;
    let unreachable_since_ms = pods.keys().map(|pod| (pod.clone(), 0)).collect();
    let observation = Observation {
        now_ms: long,
        read_ms: 0,
        asked_ms: 0,
        lease_version: "v".to_owned(),
        lease_since_ms: 0,
        unreachable_since_ms,
    };
    decide_step(&FailoverInput {
        view: &view(register, pods),
        observation: &observation,
        seals,
        timings: &Timings::default(),
        delay_ms: 0,
        rules: ElectionRules { mode, ..ElectionRules::default() },
        waited_ms: u64::MAX,
    })
}

fn report(answer: &Answer, sealed_term: Term) -> SealReport {
    let position = lsn_at(answer.wal.len());
    SealReport {
        member: member(answer.id),
        pod: pod_name(pod_of(answer.id)),
        sealed_term,
        term: Term(u64::from(answer.term)),
        history: answer.wal.history(),
        received_lsn: position,
        replayed_lsn: position,
        archive: ArchiveFinding::NotAsked,
        origin: None,
        is_damaged: false,
    }
}

fn serving(register: Reg, timeline: u8) -> InstanceStatus {
    let history = Some(TimelineHistory::root(TimelineId(u32::from(timeline))));
    InstanceStatus { history, ..status(register.holder, Term(u64::from(register.term)), true) }
}

fn status(id: Id, term: Term, primary: bool) -> InstanceStatus {
    let (pod, phase) = (pod_of(id), if primary { "Primary" } else { "Replica" });
    let text = format!(
        r#"{{"pod":"{}","podUid":"{}","bootNonce":"n","member":"{}","phase":"{phase}","systemId":"7","postgresUp":true,
            "isPrimary":{primary},"term":{term},"sealedTerm":0}}"#,
        pod_name(pod),
        uid(pod),
        member(id)
    );
    serde_json::from_str(&text).expect("a status")
}

fn member(id: Id) -> MemberId {
    MemberId(format!("m{id:02}"))
}

fn id_of(member: &MemberId) -> Id {
    member.0[1..].parse().expect("a member of the model")
}

fn pod_name(pod: usize) -> String {
    format!("c-{pod}")
}

fn uid(pod: usize) -> String {
    format!("u{pod}")
}

fn voters(mask: u16) -> impl Iterator<Item = Voter> {
    let ids = 0..COPIES * u8::try_from(PODS).expect("few pods");
    ids.filter(move |id| mask & 1 << id != 0).map(|id| Voter { member: member(id), pod: pod_name(pod_of(id)) })
}

fn from(reg: Reg) -> Register {
    let set = |set: Set| VoterSet { voters: voters(set.voters).collect(), acks: u32::from(set.acks) };
    let pod = pod_of(reg.holder);
    let holder = Holder {
        pod: pod_name(pod),
        pod_uid: uid(pod),
        boot_nonce: if reg.taken_up { "n".to_owned() } else { String::new() },
        address: None,
        member: Some(member(reg.holder)),
    };
    let register = Register {
        term: Term(u64::from(reg.term)),
        seal_term: Term(u64::from(reg.seal)),
        holder: Some(holder),
        released: reg.released,
        shutdown_lsn: reg.shutdown.map(lsn_at),
        timeline: reg.timeline.map(|timeline| TimelineId(u32::from(timeline))),
        system_id: Some("7".to_owned()),
        quorum: set(reg.quorum),
        pending: reg.pending.map(set),
        predecessor: reg.predecessor.and_then(|id| voters(1 << id).next()),
        promotions: promotions(reg.promotions),
        ..Register::default()
    };
    // The request was written before any seal.
    let asked = register_restarting(&Register { seal_term: register.term, ..register.clone() });
    Register { handover: asked.filter(|_| reg.restarts).and_then(|asked| asked.handover), ..register }
}

fn promotions(known: [(u8, u8); TERMS]) -> Vec<Promotion> {
    let claimed = (0_u64..).zip(known).filter(|(_, promotion)| *promotion != (0, 0));
    let promotion = |(term, (parent_term, parent_timeline))| Promotion {
        term: Term(term),
        parent_term: Term(u64::from(parent_term)),
        parent_timeline: TimelineId(u32::from(parent_timeline)),
    };
    claimed.map(promotion).collect()
}

fn into(register: &Register) -> Reg {
    let small = |number: u64| u8::try_from(number).expect("small bounds");
    let set = |set: &VoterSet| Set {
        voters: set.voters.iter().fold(0, |mask, voter| mask | 1 << id_of(&voter.member)),
        acks: small(u64::from(set.acks)),
    };
    let holder = register.holder.as_ref().and_then(|holder| holder.member.as_ref()).expect("a holder");
    let mut promotions = [(0, 0); TERMS];
    for promotion in &register.promotions {
        promotions[usize::from(small(promotion.term.0))] =
            (small(promotion.parent_term.0), small(u64::from(promotion.parent_timeline.0)));
    }
    Reg {
        term: small(register.term.0),
        seal: small(register.seal_term.0),
        holder: id_of(holder),
        released: register.released,
        restarts: register.awaits_restart(),
        shutdown: register.shutdown_lsn.map(|lsn| small(lsn.0 / RECORD_BYTES)),
        taken_up: register.holder.as_ref().is_some_and(|holder| !holder.boot_nonce.is_empty()),
        timeline: register.timeline.map(|timeline| small(u64::from(timeline.0))),
        quorum: set(&register.quorum),
        pending: register.pending.as_ref().map(set),
        predecessor: register.predecessor.as_ref().map(|former| id_of(&former.member)),
        promotions,
    }
}
