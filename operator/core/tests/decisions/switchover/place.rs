//! The return of the primary to its preferred place.

use jiff::{SignedDuration, Timestamp};
use pgherd_core::cluster::place::{
    Candidate, PlaceRecord, ReturnBlocker, ReturnInput, ReturnVerdict, Streaks, count_confirming_neighbours,
    decide_return,
};

use super::*;

const MINUTE: u64 = 60_000;
const NOW: Timestamp = Timestamp::UNIX_EPOCH;

fn candidate(ordinal: u32, streamed_ms: u64) -> Candidate {
    let (pod, node) = (format!("c-{ordinal}"), format!("n{ordinal}"));
    Candidate { pod, node, failures: 0, wait_ms: 5 * MINUTE, streamed_ms: Some(streamed_ms) }
}

fn decide(scene: &Scene, candidates: &[Candidate], change: impl FnOnce(&mut ReturnInput<'_>)) -> ReturnVerdict {
    let view = view(&scene.register, &scene.pods);
    let mut input = ReturnInput {
        mode: Mode::Required,
        view: &view,
        candidates,
        barred: &scene.barred,
        is_chosen: false,
        is_automatic: true,
        is_busy: false,
        is_time: true,
    };
    change(&mut input);
    decide_return(&input)
}

#[test]
fn the_primary_returns_only_when_nothing_stands_in_the_way() {
    let (scene, ready, early) = (Scene::new(3, 1), candidate(2, 5 * MINUTE), candidate(1, 5 * MINUTE - 1));
    let both = [early.clone(), ready.clone()];
    let waits = |blocker| ReturnVerdict::Wait(ready.clone(), blocker);
    assert_eq!(decide(&scene, &both, |_| ()), ReturnVerdict::Begin(ready.clone()));
    assert_eq!(decide(&scene, &both[..1], |_| ()), ReturnVerdict::Wait(early, ReturnBlocker::Streaming));
    assert_eq!(decide(&scene, &[], |_| ()), ReturnVerdict::NoCandidate);
    assert_eq!(decide(&scene, &both, |it| it.is_chosen = true), ReturnVerdict::Chosen(ready.clone()));
    assert_eq!(decide(&scene, &both, |it| it.is_automatic = false), ReturnVerdict::LeftToUser(ready.clone()));
    assert_eq!(decide(&scene, &both, |it| it.is_busy = true), waits(ReturnBlocker::OtherChange));
    assert_eq!(decide(&scene, &both, |it| it.is_time = false), waits(ReturnBlocker::Window));
}

#[test]
fn a_return_never_risks_a_logical_slot() {
    use SlotState::{Failover, Invalid, Local, PendingCopy, UsableCopy};
    for (of_primary, of_target, returns) in [
        (Some(Failover), Some(UsableCopy), true),
        (Some(Invalid), None, true),
        (Some(Failover), Some(PendingCopy), false),
        (Some(Failover), None, false),
        (Some(Local), Some(UsableCopy), false),
        (None, None, false),
    ] {
        let mut scene = Scene::new(3, 1);
        scene.set_slots([of_primary, None, of_target]);
        let verdict = decide(&scene, &[candidate(2, 600 * MINUTE)], |_| ());
        assert_eq!(matches!(verdict, ReturnVerdict::Begin(_)), returns, "{of_primary:?} {of_target:?}: {verdict:?}");
    }
}

#[test]
fn a_replica_that_would_do_harm_does_not_get_the_role_back() {
    let harms: [fn(&mut InstanceStatus); 4] = [
        |it| it.volume_nearly_full = true,
        |it| it.stale_collations = Some(vec!["app".into()]),
        |it| it.health.checksum_failures = 1,
        |it| it.replayed_lsn = Lsn(HERE - MAX_REPLAY_LAG - 1),
    ];
    for harm in harms {
        let mut scene = Scene::new(3, 1);
        scene.change(2, harm);
        let verdict = decide(&scene, &[candidate(2, 5 * MINUTE)], |_| ());
        assert!(matches!(verdict, ReturnVerdict::Wait(_, ReturnBlocker::Unfit(_))), "{verdict:?}");
    }
}

#[test]
fn the_preference_only_breaks_ties_in_another_switchover() {
    let mut scene = Scene::new(3, 1);
    scene.preferred = vec!["c-2".into()];
    assert_eq!(begins(&scene.need(&NEEDED_UPDATE)), "c-2");
    assert_eq!(begins(&scene.ask(Some("c-1"))), "c-1");
    scene.change(2, |it| it.replayed_lsn = Lsn(HERE - (2 << 20)));
    assert_eq!(begins(&scene.need(&NEEDED_UPDATE)), "c-1");
    scene.lose(2);
    scene.register.quorum.acks = 0;
    assert_eq!(begins(&scene.need(&SwitchoverCause::Drain { node: "n0".into() })), "c-1");
    assert!(candidate(2, 0).wins_ties() && !Candidate { failures: 1, ..candidate(2, 0) }.wins_ties());
}

/// The register after the role has gone from c-0 to c-1 in this way.
fn moved(kind: FailoverKind) -> Register {
    let claimed = register_claimed(&register_sealed(&Scene::new(3, 1).register), "c-1", "u1", &member(1));
    Register { failover: Some(FailoverNote { from: "c-0".into(), kind, ..FailoverNote::default() }), ..claimed }
}

fn record_of_c0(has_request: bool) -> PlaceRecord {
    let mut record = PlaceRecord::default();
    record.follow(&Scene::new(3, 1).register, Some("n0"), has_request, NOW);
    record
}

#[test]
fn only_a_requested_switchover_that_happens_is_the_users_choice() {
    let held = Scene::new(3, 1).register;
    let handing_over = register_handed_over(&held, Some("c-1"), "any reason").expect("a handover");
    for (has_request, between, kind, expected) in [
        (true, &handing_over, FailoverKind::Switchover, (true, 0)),
        (false, &handing_over, FailoverKind::Switchover, (false, 0)),
        (true, &held, FailoverKind::Switchover, (false, 0)),
        (true, &handing_over, FailoverKind::Silent, (false, 1)),
    ] {
        let mut record = record_of_c0(has_request);
        record.follow(between, None, false, NOW);
        for _ in 0..2 {
            record.follow(&moved(kind), Some("n1"), false, NOW);
            assert_eq!((record.is_chosen, record.count_failures("n0")), expected, "{has_request} {kind:?}");
        }
        record.follow(&held, Some("n0"), false, NOW);
        assert!(!record.is_chosen, "the next change of the primary ends the choice");
    }
}

#[test]
fn each_failure_doubles_the_wait_until_a_day_has_passed_without_one() {
    let mut record = record_of_c0(false);
    let mut waits = Vec::new();
    for _ in 0..70 {
        waits.push(record.find_wait_ms("n0", 5 * MINUTE) / MINUTE);
        record.note_failure("n0", NOW);
    }
    assert_eq!((&waits[..4], waits[69], record.find_wait_ms("n1", MINUTE)), (&[5, 10, 20, 40][..], 1_440, MINUTE));
    for (hours, count) in [(23, 70), (24, 0)] {
        record.follow(&Scene::new(3, 1).register, None, false, NOW + SignedDuration::from_hours(hours));
        assert_eq!(record.count_failures("n0"), count);
    }
}

/// Lets c-2 stream for 30 seconds, shows the changed scene at these seconds, and then the healthy one a second later. Returns the number
/// of failures, and for how many seconds c-2 has streamed in the end.
fn interrupt(seconds: &[u64], change: impl FnOnce(&mut Scene)) -> (usize, Option<u64>) {
    let (healthy, mut changed, mut streaks) = (Scene::new(3, 1), Scene::new(3, 1), Streaks::default());
    change(&mut changed);
    let last = seconds.last().map_or(100, |last| last + 1);
    let rounds = [(&healthy, 0), (&healthy, 30)].into_iter().chain(seconds.iter().map(|at| (&changed, *at)));
    let failures = rounds
        .chain([(&healthy, last)])
        .map(|(scene, at)| streaks.update(&view(&scene.register, &scene.pods), &["c-2"], at * 1_000).len())
        .sum();
    (failures, streaks.streamed_ms("c-2").map(|ms| ms / 1_000))
}

#[test]
fn a_break_begins_the_wait_again_and_is_a_failure_only_if_the_replica_is_to_blame() {
    assert_eq!(interrupt(&[31, 32], |it| it.lose(2)), (0, Some(33)), "two missed questions are no break");
    assert_eq!(interrupt(&[31, 36, 40], |it| it.lose(2)), (1, Some(0)));
    assert_eq!(interrupt(&[31], |it| it.change(2, |it| it.receiver = None)), (1, Some(0)));
    assert_eq!(interrupt(&[31], |it| it.change(2, |it| it.boot_nonce = "next".into())), (1, Some(0)));
    assert_eq!(interrupt(&[31, 36], |it| it.lose(0)), (0, Some(0)));
    assert_eq!(interrupt(&[31], |it| it.change(0, |it| it.postgres_up = false)), (0, Some(0)));
    assert_eq!(interrupt(&[31], |it| _ = it.pods.remove("c-2")), (0, Some(0)));
    assert_eq!(interrupt(&[], |_| ()), (0, Some(0)), "nobody has looked for more than a minute");
}

#[test]
fn one_zone_confirms_commits_only_if_it_has_enough_replicas_and_others_exist() {
    for (zones, acks, expected) in [
        (&["a", "b"][..], 1, Some(1)),
        (&["a", "b"], 2, None),
        (&["a", "b"], 0, None),
        (&["b", "c"], 1, None),
        (&["a", "a"], 1, None),
        (&["a", "a", "b"], 2, Some(2)),
    ] {
        assert_eq!(count_confirming_neighbours("a", zones, acks), expected, "{zones:?} {acks}");
    }
}
