//! Which switchovers keep the data that only the primary has, and the one that leaves a damaged primary.

use pgherd_core::cluster::{
    register::CandidateVerdict, switchover::should_leave_damaged_primary, unreplicated::find_unavoidable_loss,
};

use super::*;

fn found(relations: &[&str], used: &[&str]) -> Option<UnloggedReport> {
    let names = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
    Some(UnloggedReport::Found { relations: names(relations), used: names(used) })
}

fn find_loss(scene: &Scene) -> Option<String> {
    find_unavoidable_loss(&view(&scene.register, &scene.pods), &scene.barred)
}

#[test]
fn only_a_switchover_that_pgherd_prefers_waits_for_unlogged_rows() {
    let mut scene = Scene::new(3, 1);
    scene.change(0, |primary| primary.health.unlogged = found(&["app.public.cache"], &["app.public.cache"]));
    let node = || "n".to_owned();
    let why = "a switchover could empty the unlogged tables app.public.cache".to_owned();
    for cause in [SwitchoverCause::Update { is_optional: true }, SwitchoverCause::Damage] {
        assert_eq!(scene.need(&cause), SwitchoverVerdict::Wait { why: why.clone() }, "{cause}");
    }
    assert_eq!(scene.need(&SwitchoverCause::Preference { node: node() }), SwitchoverVerdict::Wait { why });
    let (drain, scale_down) = (SwitchoverCause::Drain { node: node() }, SwitchoverCause::ScaleDown { instances: 2 });
    for cause in [SwitchoverCause::Requested, drain, SwitchoverCause::ClaimDeleted, scale_down, NEEDED_UPDATE] {
        assert_eq!(begins(&scene.need(&cause)), "c-1", "{cause}");
    }
}

#[test]
fn what_the_primary_does_not_say_counts_as_a_loss_unless_its_replica_has_no_unlogged_table() {
    let (unknown, table) = (Some(UnloggedReport::Unknown), found(&["t"], &[]));
    for (of_primary, of_replica, is_loss) in [
        (table.clone(), table.clone(), false),
        (table.clone(), None, false),
        (found(&["t"], &["t"]), found(&[], &[]), true),
        (None, found(&[], &[]), false),
        (None, table.clone(), true),
        (None, None, true),
        (None, unknown.clone(), true),
        (unknown.clone(), found(&[], &[]), false),
        (unknown, table, true),
    ] {
        let mut scene = Scene::new(2, 1);
        scene.change(0, |status| status.health.unlogged = of_primary.clone());
        scene.change(1, |status| status.health.unlogged = of_replica.clone());
        assert_eq!(find_loss(&scene).is_some(), is_loss, "{of_primary:?} {of_replica:?}");
    }
}

#[test]
fn one_eligible_replica_with_a_usable_copy_of_each_slot_is_enough() {
    use SlotState::{Failover, PendingCopy, UsableCopy};
    let mut scene = Scene::new(3, 1);
    scene.set_slots([Some(Failover), Some(PendingCopy), Some(UsableCopy)]);
    assert_eq!(find_loss(&scene), None);
    assert_eq!(begins(&scene.need(&SwitchoverCause::Update { is_optional: true })), "c-2");
    scene.change(2, |status| status.health.checksum_failures = 1);
    let loss = Some("a switchover could lose the logical replication slots feed".to_owned());
    assert_eq!(find_loss(&scene), loss);
    scene.lose(1);
    assert_eq!(find_loss(&scene), loss, "without a replica, no slot has a copy");
}

#[test]
fn only_a_primary_that_was_elected_with_its_damage_is_left_and_only_for_a_sound_replica() {
    for (was_damaged, failures, expected) in
        [(true, [1, 0], true), (false, [1, 0], false), (true, [0, 0], false), (true, [1, 1], false)]
    {
        let mut scene = Scene::new(2, 1);
        let winner = CandidateVerdict {
            pod: "c-0".into(),
            timeline: None,
            lsn: None,
            is_damaged: was_damaged,
            why: String::new(),
        };
        scene.register.failover = Some(FailoverNote { candidates: vec![winner], ..FailoverNote::default() });
        for (ordinal, count) in (0..).zip(failures) {
            scene.change(ordinal, |status| status.health.checksum_failures = count);
        }
        let leaves = should_leave_damaged_primary(&view(&scene.register, &scene.pods));
        assert_eq!(leaves, expected, "{was_damaged} {failures:?}");
    }
}
