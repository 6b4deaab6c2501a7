//! The restart in place of a primary that has replicas.

use pgherd_core::{
    agent_api::{InstanceStatus, Phase},
    cluster::{
        demotion::register_demoting,
        promotions::may_be_namesake,
        register::{MemberId, Register, Term},
        restart::{PodStage, RestartInput, RestartStep, STALL_TIMEOUT_MS, decide_restart, register_restarting},
        transitions::{register_continued, register_handed_over, register_sealed},
    },
    postgres::{lsn::Lsn, timeline::TimelineId},
};

use crate::{
    example::cluster,
    pods::{Pods, view},
};

/// The primary has stopped cleanly for its restart, and its agent answers in this phase.
fn stopped(phase: Option<Phase>) -> (Register, Pods) {
    let (register, mut pods) = cluster();
    let asked = register_restarting(&register).expect("the role is held");
    let pod = pods.get_mut("c-0").expect("the pod");
    let status = pod.status.take().zip(phase);
    pod.status = status.map(|(it, phase)| InstanceStatus { phase, postgres_up: false, is_primary: false, ..it });
    (Register { released: true, shutdown_lsn: Some(Lsn(0x100)), ..asked }, pods)
}

fn decide((register, pods): &(Register, Pods), pod: PodStage, idle_ms: u64) -> Option<RestartStep> {
    decide_restart(&RestartInput { view: &view(register, pods), pod, idle_ms, is_forced: false })
}

fn gives_up(step: Option<RestartStep>) -> bool {
    matches!(step, Some(RestartStep::GiveUp { .. }))
}

#[test]
fn no_other_handover_counts_as_a_restart_and_its_stop_is_never_cut_short() {
    let (register, _) = cluster();
    let asked = register_restarting(&register).unwrap();
    assert!(asked.awaits_restart() && register.can_spare_holder(true) && !asked.can_spare_holder(true));
    for other in [register_handed_over(&register, Some("c-1"), ""), register_demoting(&register)].map(Option::unwrap) {
        assert!(!other.awaits_restart());
        assert_eq!(register_restarting(&other), None);
    }
    assert_eq!(register_restarting(&register_sealed(&register)), None);
}

#[test]
fn the_primary_goes_on_once_its_data_answers_in_a_pod_that_has_the_change() {
    let goes_on = Some(RestartStep::Continue { pod_uid: "u0".into() });
    for (phase, pod, expected) in [
        (Some(Phase::Stopped), PodStage::Current, goes_on.clone()),
        (Some(Phase::Waiting), PodStage::Current, goes_on),
        (Some(Phase::Waiting), PodStage::Outdated, Some(RestartStep::ReplacePod)),
        (Some(Phase::Waiting), PodStage::Ending, Some(RestartStep::Wait)),
        (Some(Phase::HandingOver), PodStage::Current, Some(RestartStep::Wait)),
        (None, PodStage::Missing, Some(RestartStep::Wait)),
    ] {
        assert_eq!(decide(&stopped(phase), pod, STALL_TIMEOUT_MS - 1), expected, "{phase:?} {pod:?}");
    }
    let mut other = stopped(Some(Phase::Waiting));
    other.1.get_mut("c-0").unwrap().status.as_mut().unwrap().member = Some(MemberId("other".into()));
    assert_eq!(decide(&other, PodStage::Current, 0), Some(RestartStep::Wait), "that is another data directory");
}

#[test]
fn a_failover_follows_after_a_minute_without_progress_or_at_once_if_nothing_is_left_to_keep() {
    assert!(gives_up(decide(&stopped(None), PodStage::Missing, STALL_TIMEOUT_MS)));
    assert!(gives_up(decide(&stopped(Some(Phase::Starting)), PodStage::Current, 0)));
    let (register, mut pods) = stopped(None);
    assert!(gives_up(decide(
        &(Register { shutdown_lsn: None, ..register.clone() }, pods.clone()),
        PodStage::Ending,
        0
    )));
    let forced = RestartInput { view: &view(&register, &pods), pod: PodStage::Missing, idle_ms: 0, is_forced: true };
    assert!(gives_up(decide_restart(&forced)));
    pods.values_mut().for_each(|pod| pod.status = None);
    assert_eq!(decide(&(register, pods), PodStage::Missing, STALL_TIMEOUT_MS), None, "nobody could take over");
}

#[test]
fn an_election_that_has_begun_ends_the_restart() {
    let (register, pods) = stopped(Some(Phase::Waiting));
    let sealed = register_sealed(&register);
    assert!(!sealed.can_continue());
    assert_eq!(decide(&(sealed, pods), PodStage::Current, 0), None);
}

#[test]
fn the_next_term_keeps_the_timeline_and_the_voters_and_only_replicas_of_that_timeline_follow_unchecked() {
    let (register, _) = stopped(None);
    let next = register_continued(&register, "c-0", "new");
    assert_eq!((next.term, next.timeline, &next.quorum), (Term(3), register.timeline, &register.quorum));
    assert!(!next.awaits_restart() && !next.released);
    let is_doubted = |timeline, term| may_be_namesake(&next, TimelineId(timeline), Term(term));
    assert_eq!([is_doubted(3, 2), is_doubted(3, 1), is_doubted(4, 2)], [false, true, true]);
}
