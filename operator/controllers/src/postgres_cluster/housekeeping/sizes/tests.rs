use serde_json::json;

use super::*;

const GI: u64 = 1 << 30;

/// A claim that asks for `asked` Gi and has `has`.
fn claim(name: &str, asked: u64, has: u64) -> PersistentVolumeClaim {
    serde_json::from_value(json!({
        "metadata": {"name": name},
        "spec": {"resources": {"requests": {"storage": format!("{asked}Gi")}}},
        "status": {"phase": "Bound", "capacity": {"storage": format!("{has}Gi")}},
    }))
    .unwrap()
}

fn plan(asked: u64, has: u64, wanted: u64) -> (bool, Option<String>) {
    let SizePlan { ask, larger } = plan_sizes([&claim("a", asked, has)], wanted * GI);
    (!ask.is_empty(), larger.map(|(_, size)| size))
}

#[test]
fn volumes_grow_and_what_they_have_is_left_alone() {
    assert_eq!(plan(1, 1, 2), (true, None));
    assert_eq!(plan(2, 2, 2), (false, None));
    assert_eq!(plan(2, 1, 2), (false, None), "it is growing");
    assert_eq!(plan(1, 10, 1), (false, None), "some classes give more than is asked for");
}

#[test]
fn a_growth_that_did_not_come_can_be_taken_back_as_far_as_kubernetes_lets_it() {
    assert_eq!(plan(1, 1, 1), (false, None), "it was refused: the claim is as it was");
    assert_eq!(plan(5, 1, 3), (true, None));
    assert_eq!(plan(5, 1, 1), (false, None), "the API server takes no request for just what is there");
}

#[test]
fn a_volume_that_has_more_is_named() {
    assert_eq!(plan(2, 2, 1), (false, Some("2Gi".to_owned())));
}

#[test]
fn a_claim_without_a_volume_is_left_alone() {
    let mut pending = claim("a", 1, 1);
    pending.status.as_mut().unwrap().phase = Some("Pending".into());
    assert_eq!(plan_sizes([&pending], 5 * GI), SizePlan::default());
}

#[test]
fn volumes_grow_by_a_quarter_once_one_is_used_to_four_fifths_and_stop_at_the_limit() {
    let storage = |limit: Option<u64>| ValidatedStorage {
        size: "10Gi".to_owned(),
        bytes: 10 * GI,
        max_bytes: limit.map(|limit| limit * GI),
        class: None,
        claims: Default::default(),
    };
    // A small XFS has only 84 % of its volume.
    let room = |size: u64, used: u64| Settled {
        capacity: size * GI,
        room: VolumeRoom { size: size * GI / 100 * 84, free: (size * GI / 100 * 84) * (100 - used) / 100, reserved: 0 },
    };
    let grow = |asked: [u64; 2], room: Settled, limit: Option<u64>| {
        let claims = asked.map(|asked| claim("a", asked, asked));
        grow(&claims, [room], &storage(limit), None) / GI
    };
    assert_eq!(grow([10, 10], room(10, 99), None), 10);
    assert_eq!(grow([10, 10], room(10, 79), Some(100)), 10);
    assert_eq!(grow([20, 10], room(20, 79), Some(100)), 20, "a new replica gets as much");
    assert_eq!(grow([20, 20], room(20, 81), Some(100)), 25);
    assert_eq!(grow([25, 20], room(20, 81), Some(100)), 25, "it is growing");
    assert_eq!(grow([25, 25], room(25, 99), Some(30)), 30);
    assert_eq!(grow([40, 40], room(40, 99), Some(30)), 30, "the limit was lowered");
}

#[test]
fn four_changes_in_a_day_make_a_volume_ten_times_as_large() {
    let storage = ValidatedStorage {
        size: "8Gi".to_owned(),
        bytes: 8 * GI,
        max_bytes: Some(200 * GI),
        class: None,
        claims: Default::default(),
    };
    let (mut size, mut recent) = (8, None);
    for expected in [10, 20, 40, 80] {
        // The second reconcile sees the same claim: the watch is behind.
        for _ in 0..2 {
            let full = Settled { capacity: size * GI, room: VolumeRoom { size: size * GI, free: 0, reserved: 0 } };
            recent = Some(grow([&claim("a", size, size)], [full], &storage, recent));
            assert_eq!(recent, Some(expected * GI));
        }
        size = expected;
    }
}

#[test]
fn a_growth_that_the_driver_refuses_is_told_in_its_words() {
    let with = |type_: &str| {
        let mut claim = claim("a", 2, 1);
        let conditions = json!([{"type": type_, "status": "True", "message": "modification rate exceeded"}]);
        claim.status.as_mut().unwrap().conditions = serde_json::from_value(conditions).unwrap();
        find_failed_growth(&claim).map(|problem| problem.message)
    };
    assert_eq!(with("Resizing"), None);
    let expected = "the volume a does not grow: modification rate exceeded; the Events of its claim say more";
    assert_eq!(with("ControllerResizeError").as_deref(), Some(expected));
    assert!(with("NodeResizeError").unwrap().starts_with("the volume a has grown, but its file system has not"));
}

#[test]
fn a_growth_is_over_once_both_the_claim_and_the_instance_show_it_in_either_order() {
    for halfway in [(20, 20, 9), (20, 10, 19)] {
        let mut memory = Asked::default();
        let seen = [(10, 10, 9), (20, 10, 9), halfway, (20, 20, 19)].map(|(asked, has, size)| {
            memory.find_settled(&claim("a", asked, has), VolumeRoom { size: size * GI, free: 0, reserved: 0 }).is_some()
        });
        assert_eq!(seen, [true, false, false, true], "{halfway:?}");
    }
}
