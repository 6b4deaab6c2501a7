//! Restoring in place: each step from the register and from what answers.

use pgherd_core::{
    agent_api::{Phase, RecoveryTarget, RestoreAnswer, RestoreQuestion},
    cluster::{
        in_place::{InPlacePhase, InPlaceStep},
        observation::Observation,
        register::{MemberId, Register, RestoreEntry, Term},
        restore::{RETURN_MS, RestoreInput, RestoreRequest, decide_restore},
        rollback::{FAILING_MS, Milestone, register_committed, register_failed_attempts},
        transitions::register_observed,
    },
    postgres::{lsn::Lsn, timeline::TimelineId},
};

use crate::{
    example,
    pods::{Pods, view},
};

const TAKE_OVER_MS: u64 = 12_000;
const RUNNING: InPlaceStep = InPlaceStep::RUNNING;

struct Scene {
    register: Register,
    pods: Pods,
    request: Option<RestoreRequest>,
    answer: Option<RestoreAnswer>,
    unchanged_ms: u64,
    is_forced: bool,
}

impl Scene {
    /// A restore is asked for.
    fn new() -> Self {
        let (register, pods) = example::cluster();
        Self { register, pods, request: Some(request("one")), answer: None, unchanged_ms: 0, is_forced: false }
    }

    fn decide(&self) -> InPlaceStep {
        let view = view(&self.register, &self.pods);
        let mut observation = Observation::update(None, 1_000_000, 0, "1", &view);
        observation.lease_since_ms -= self.unchanged_ms;
        decide_restore(&RestoreInput {
            request: self.request.as_ref(),
            view: &view,
            observation: &observation,
            answer: self.answer.as_ref(),
            take_over_ms: TAKE_OVER_MS,
            is_forced: self.is_forced,
        })
    }

    fn write(&mut self) -> &Register {
        match self.decide() {
            InPlaceStep::Write { register, .. } => self.register = *register,
            other => panic!("nothing is written: {other:?}"),
        }
        &self.register
    }

    fn lose(&mut self, pod: &str) {
        self.pods.get_mut(pod).expect("the pod").status = None;
    }

    /// Up to where c-0 is to restore in term 3.
    fn begun() -> Self {
        let mut scene = Self::new();
        scene.answer = Some(possible());
        scene.write();
        scene.register.released = true;
        scene.write();
        scene
    }

    /// The same without a rollback: the restored data may serve, or the agent is of an earlier release.
    fn committed() -> Self {
        let scene = Self::begun();
        Self { register: register_committed(&scene.register).expect("a rollback"), ..scene }
    }

    fn fail(&mut self, at_ms: u64) {
        self.register =
            register_failed_attempts(&self.register, |it| it.note_failure("no key", at_ms)).expect("a rollback");
    }

    fn advance(&mut self, reached: Milestone) {
        self.register =
            register_failed_attempts(&self.register, |it| it.note_progress("c-0", reached)).expect("a rollback");
    }

    /// Commits wait for no replica, and the restore is rolled back while the former primary does not answer.
    fn rolled_back_without_its_primary(shutdown_lsn: Lsn) -> Self {
        let mut scene = Self::new();
        (scene.register.quorum.acks, scene.answer) = (0, Some(possible()));
        scene.write();
        (scene.register.released, scene.register.shutdown_lsn) = (true, Some(shutdown_lsn));
        scene.write();
        scene.lose("c-0");
        scene.request = None;
        assert!(scene.write().released);
        scene
    }
}

fn request(id: &str) -> RestoreRequest {
    let question =
        RestoreQuestion { backup_id: None, target: RecoveryTarget::Latest, timeline: None, wants_shortage: true };
    RestoreRequest { id: id.into(), question }
}

fn possible() -> RestoreAnswer {
    RestoreAnswer::Possible { backup_id: "b".into(), timeline: TimelineId(3), stop: None }
}

#[test]
fn the_cluster_serves_until_an_instance_has_found_that_it_can_be_done() {
    let mut scene = Scene::new();
    assert_eq!(scene.decide(), InPlaceStep::Check { pod: "c-0".into() });
    scene.lose("c-0");
    assert_eq!(scene.decide(), InPlaceStep::Check { pod: "c-1".into() });
    scene.answer = Some(RestoreAnswer::Refused("no backup".into()));
    assert_eq!(scene.decide(), InPlaceStep::Refused { why: "no backup".into() });
    assert!(!scene.decide().takes_over());
    scene.request = None;
    assert_eq!(scene.decide(), InPlaceStep::Nothing);
}

#[test]
fn the_holder_stops_first_and_the_next_term_has_no_voter_of_before() {
    let mut scene = Scene::new();
    scene.answer = Some(possible());
    let requested = scene.write().clone();
    assert!(requested.awaits_restore() && requested.handover.is_some() && requested.term == Term(2));
    assert_eq!(scene.decide(), InPlaceStep::STOPPING);
    // The holder is left to stop, whatever stands in the spec meanwhile.
    for request in [None, Some(request("two")), Some(request("one"))] {
        scene.request = request;
        assert_eq!(scene.decide(), InPlaceStep::STOPPING);
    }
    scene.register.released = true;
    let begun = scene.write();
    assert_eq!((begun.term, begun.seal_term, begun.released), (Term(3), Term(3), false));
    assert!(begun.quorum.voters.is_empty() && begun.quorum.acks == 1 && begun.pending.is_none());
    assert_eq!(begun.restore_of_term().map(|checked| checked.backup_id.as_str()), Some("b"));
    assert!(begun.handover.is_none() && begun.holder.as_ref().is_some_and(|holder| holder.member.is_none()));
    assert_eq!(
        begun.promotions.last().map(|promotion| (promotion.term, promotion.parent_term)),
        Some((Term(3), Term(2)))
    );
    scene.request = Some(request("one"));
    assert_eq!(scene.decide(), RUNNING);
}

#[test]
fn a_holder_that_is_gone_before_or_while_it_restores_is_replaced_once_it_must_be_fenced() {
    let mut scene = Scene::begun();
    scene.lose("c-0");
    scene.unchanged_ms = TAKE_OVER_MS - 1;
    assert_eq!(scene.decide(), RUNNING);
    scene.unchanged_ms = TAKE_OVER_MS;
    let next = scene.write();
    assert_eq!(next.holder.as_ref().map(|holder| holder.pod.as_str()), Some("c-1"));
    assert_eq!((next.term, next.restore_of_term().is_some()), (Term(4), true));
}

#[test]
fn what_was_carried_out_is_never_carried_out_again() {
    let mut scene = Scene::committed();
    let mut primary = example::status(0);
    (primary.term, primary.member) = (Term(3), Some(MemberId("new".into())));
    scene.register = register_observed(&scene.register, &primary).expect("a record");
    assert_eq!(scene.decide(), InPlaceStep::Nothing);
    scene.register.term = Term(9);
    assert_eq!(scene.decide(), InPlaceStep::Nothing, "terms later");
    scene.request = Some(request("two"));
    assert!(matches!(scene.decide(), InPlaceStep::Write { phase: InPlacePhase::Stopping, .. }), "but another one is");
}

#[test]
fn an_id_from_before_the_register_is_ignored() {
    let mut scene = Scene::new();
    scene.answer = Some(possible());
    scene.register.restore = Some(RestoreEntry { id: "one".into(), checked: None, rollback: None });
    assert_eq!(scene.decide(), InPlaceStep::Nothing);
}

#[test]
fn a_restore_without_a_rollback_yields_to_another() {
    let mut scene = Scene::committed();
    (scene.request, scene.answer) = (Some(request("two")), None);
    assert_eq!(scene.decide(), InPlaceStep::Await { phase: InPlacePhase::Running, ask: Some("c-0".into()) });
    scene.answer = Some(RestoreAnswer::Refused("no".into()));
    assert_eq!(scene.decide(), RUNNING, "the first one goes on");
    scene.answer = Some(possible());
    let next = scene.write();
    assert_eq!(next.restore.as_ref().map(|mark| mark.id.as_str()), Some("two"));
    assert_eq!(next.term, Term(4));
}

#[test]
fn a_role_that_is_moving_comes_first() {
    let mut scene = Scene::new();
    scene.answer = Some(possible());
    scene.register.seal_term = Term(3);
    assert!(matches!(scene.decide(), InPlaceStep::Wait { .. }));
}

#[test]
fn the_position_that_the_check_found_is_requested_instead_of_the_time() {
    let mut scene = Scene::new();
    let stop = RecoveryTarget::Lsn(Lsn(7));
    scene.answer =
        Some(RestoreAnswer::Possible { backup_id: "b".into(), timeline: TimelineId(3), stop: Some(stop.clone()) });
    assert_eq!(scene.write().restore.clone().and_then(|mark| mark.checked).map(|checked| checked.target), Some(stop));
}

#[test]
fn a_restore_that_is_removed_or_replaced_gives_the_former_primary_and_its_voters_the_next_term() {
    let before = Scene::new().register;
    for request in [None, Some(request("two"))] {
        let mut scene = Scene::begun();
        scene.request = request;
        let after = scene.write().clone();
        assert_eq!((after.term, after.seal_term, after.released), (Term(4), Term(4), false));
        assert_eq!((&after.quorum, &after.pending), (&before.quorum, &before.pending));
        assert_eq!(
            after.holder.as_ref().map(|it| (&it.pod, &it.member)),
            before.holder.as_ref().map(|it| (&it.pod, &it.member))
        );
        assert_eq!(after.promotions.last().map(|promotion| promotion.parent_term), Some(before.term));
        assert!(after.restore_of_term().is_none() && !after.awaits_restore() && !scene.decide().takes_over());
        scene.register.timeline = Some(TimelineId(4));
        let is_requested = matches!(scene.decide(), InPlaceStep::Write { phase: InPlacePhase::Stopping, .. });
        assert_eq!(is_requested, scene.request.is_some(), "the new request follows once the former data serves");
    }
}

#[test]
fn a_restore_that_is_removed_while_the_primary_stops_never_begins() {
    let mut scene = Scene::new();
    scene.answer = Some(possible());
    scene.write();
    (scene.request, scene.register.released) = (None, true);
    let after = scene.write();
    assert!(after.is_rolling_back() && after.handover.is_none() && after.term == Term(3));
}

#[test]
fn a_restore_is_given_up_after_three_failures_that_span_a_minute_and_is_not_begun_again() {
    let mut scene = Scene::begun();
    for at_ms in [5_000, 6_000, 8_000, 4_999 + FAILING_MS] {
        scene.fail(at_ms);
        assert_eq!(scene.decide(), RUNNING, "at {at_ms} ms");
    }
    scene.fail(5_000 + FAILING_MS);
    assert!(scene.write().is_rolling_back());
    assert_eq!(scene.decide(), InPlaceStep::Nothing);
}

#[test]
fn a_restore_is_given_up_when_its_pod_has_ended_three_times() {
    let mut scene = Scene::begun();
    for is_given_up in [false, false, true] {
        scene.register.released = true;
        assert_eq!(scene.write().is_rolling_back(), is_given_up);
    }
    assert_eq!(scene.register.quorum, Scene::new().register.quorum);
}

#[test]
fn restored_data_that_may_serve_is_never_rolled_back() {
    let mut scene = Scene::committed();
    scene.request = None;
    assert_eq!(scene.decide(), RUNNING);
    scene.register.released = true;
    assert!(scene.write().rollback().is_none());
}

#[test]
fn a_rollback_waits_for_the_former_primary_rather_than_electing_a_replica_that_lacks_commits() {
    let mut scene = Scene::rolled_back_without_its_primary(Lsn(u64::MAX));
    let waits = scene.decide();
    assert!(
        matches!(waits.phase(), Some(InPlacePhase::GivenUp(why)) if why.ends_with("force-promote=POD@4")),
        "{waits:?}"
    );
    scene.is_forced = true;
    assert_eq!(scene.decide(), InPlaceStep::Nothing);
    (scene.is_forced, scene.pods) = (false, Scene::new().pods);
    let regranted = scene.write();
    assert!(regranted.is_rolling_back() && !regranted.released && regranted.term == Term(5));
    assert_eq!(regranted.promotions.last().map(|promotion| promotion.parent_term), Some(Term(2)));
}

#[test]
fn a_rollback_leaves_it_to_the_failover_where_a_replica_has_everything() {
    let mut scene = Scene::rolled_back_without_its_primary(Lsn(40));
    scene.pods.get_mut("c-2").and_then(|pod| pod.status.as_mut()).expect("a replica").received_lsn = Lsn(41);
    assert_eq!(scene.decide(), InPlaceStep::Nothing);
}

#[test]
fn a_holder_that_restores_goes_on_for_five_minutes_without_its_lease() {
    let mut scene = Scene::begun();
    scene.pods.get_mut("c-0").and_then(|pod| pod.status.as_mut()).expect("a status").phase = Phase::Restoring;
    scene.unchanged_ms = 299_999;
    assert_eq!(scene.decide(), RUNNING);
    scene.unchanged_ms = 300_000;
    assert_eq!(scene.write().term, Term(4));
}

#[test]
fn only_failed_attempts_without_progress_end_a_restore() {
    let mut scene = Scene::begun();
    scene.unchanged_ms = TAKE_OVER_MS;
    for round in 0..10 {
        scene.advance(if round < 5 { Milestone::Downloaded(100 + round) } else { Milestone::Replayed(round) });
        scene.fail(round * 100_000);
        assert!(!scene.write().is_rolling_back(), "round {round}");
    }
    for is_given_up in [false, true] {
        scene.advance(Milestone::Replayed(9));
        assert_eq!(scene.write().is_rolling_back(), is_given_up);
    }
}

#[test]
fn a_restore_waits_a_while_for_the_pod_that_has_its_unfinished_work() {
    let interrupted = |unchanged_ms| {
        let mut scene = Scene::begun();
        scene.advance(Milestone::Downloaded(1));
        scene.lose("c-0");
        Scene { unchanged_ms, ..scene }
    };
    let holder = |mut scene: Scene| scene.write().holder.clone().expect("a holder").pod;
    assert_eq!(interrupted(RETURN_MS - 1).decide(), RUNNING);
    assert_eq!(holder(Scene { pods: Scene::new().pods, ..interrupted(RETURN_MS - 1) }), "c-0");
    assert_eq!(holder(interrupted(RETURN_MS)), "c-1");
    assert!(Scene { request: None, ..interrupted(TAKE_OVER_MS) }.write().is_rolling_back());
}
