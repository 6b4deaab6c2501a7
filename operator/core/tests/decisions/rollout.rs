//! Rollouts, by example and by a property: clusters of any size end up current, with one instance away at a time.

use std::collections::BTreeMap;

use pgherd_core::cluster::rollout::{
    Instance,
    InstanceState::{self, Broken, Busy, Held, Settled},
    RolloutInput, RolloutStep, decide_rollout,
};
use proptest::prelude::*;

type Instances = BTreeMap<String, Instance>;

fn instances(list: &[(InstanceState, bool)]) -> Instances {
    let named = list.iter().enumerate();
    named
        .map(|(ordinal, (state, is_outdated))| {
            (format!("c-{ordinal}"), Instance { state: *state, is_outdated: *is_outdated })
        })
        .collect()
}

fn decide(list: &[(InstanceState, bool)], primary: Option<&str>) -> RolloutStep {
    decide_rollout(&RolloutInput { instances: &instances(list), primary, lowest_first: false })
}

fn restart(pod: &str, is_broken: bool) -> RolloutStep {
    RolloutStep::Restart { pod: pod.to_owned(), is_broken }
}

#[test]
fn replicas_go_from_the_highest_down_and_the_primary_last() {
    let primary = Some("c-1");
    assert_eq!(decide(&[(Settled, true), (Settled, true), (Settled, true)], primary), restart("c-2", false));
    assert_eq!(
        decide(&[(Settled, true), (Settled, true), (Busy, false)], primary),
        RolloutStep::Wait { pods: vec!["c-2".into()] }
    );
    assert_eq!(decide(&[(Settled, true), (Settled, true), (Settled, false)], primary), restart("c-0", false));
    assert_eq!(decide(&[(Settled, false), (Settled, true), (Settled, false)], primary), RolloutStep::MovePrimary);
    assert_eq!(decide(&[(Settled, false), (Settled, false), (Settled, false)], primary), RolloutStep::Done);
}

#[test]
fn a_broken_instance_goes_first_and_one_that_has_the_change_holds_the_others_up() {
    let primary = Some("c-0");
    assert_eq!(decide(&[(Settled, true), (Broken, true), (Settled, true)], primary), restart("c-1", true));
    assert_eq!(
        decide(&[(Settled, true), (Settled, true), (Broken, false)], primary),
        RolloutStep::Wait { pods: vec!["c-2".into()] }
    );
    assert_eq!(decide(&[(Broken, true)], None), restart("c-0", true), "nobody serves who could be disturbed");
}

#[test]
fn a_single_instance_restarts_and_nobody_restarts_while_nobody_serves() {
    assert_eq!(decide(&[(Settled, true)], Some("c-0")), restart("c-0", false));
    assert_eq!(decide(&[(Settled, true), (Settled, true)], None), RolloutStep::Wait { pods: vec![] });
}

#[test]
fn instances_get_other_volumes_from_the_lowest_up_and_nobody_waits_for_what_comes_after() {
    let decide = |list: &[(InstanceState, bool)], primary| {
        decide_rollout(&RolloutInput { instances: &instances(list), primary, lowest_first: true })
    };
    assert_eq!(decide(&[(Settled, true), (Settled, true), (Settled, true)], Some("c-0")), RolloutStep::MovePrimary);
    assert_eq!(decide(&[(Settled, true), (Settled, true), (Settled, true)], Some("c-1")), restart("c-0", false));
    assert_eq!(decide(&[(Settled, true), (Settled, true), (Held, false)], Some("c-1")), restart("c-0", false));
    assert_eq!(decide(&[(Settled, true), (Settled, true), (Broken, true)], Some("c-1")), restart("c-0", false));
    assert_eq!(decide(&[(Broken, true), (Settled, true)], Some("c-1")), restart("c-0", true));
    let waits = RolloutStep::Wait { pods: vec!["c-0".into()] };
    assert_eq!(decide(&[(Busy, false), (Settled, true), (Held, false)], Some("c-1")), waits);
}

proptest! {
    #[test]
    fn every_cluster_gets_there_and_misses_one_instance_at_most(outdated in prop::collection::vec(any::<bool>(), 1..8), first in 0_usize..8, lowest_first: bool) {
        let mut seen = instances(&outdated.iter().map(|outdated| (Settled, *outdated)).collect::<Vec<_>>());
        let mut primary = format!("c-{}", first % outdated.len());
        let (mut moves, mut restarts) = (0, 0);
        for _ in 0..40 {
            let away = seen.values().filter(|instance| instance.state != Settled).count();
            prop_assert!(away <= 1);
            match decide_rollout(&RolloutInput { instances: &seen, primary: Some(&primary), lowest_first }) {
                RolloutStep::Done => {
                    prop_assert!(seen.values().all(|instance| !instance.is_outdated));
                    prop_assert_eq!(restarts, outdated.iter().filter(|outdated| **outdated).count());
                    let most = if lowest_first { 2 } else { 1 };
                    prop_assert!(moves <= most);
                    return Ok(());
                }
                RolloutStep::Restart { pod, .. } => {
                    prop_assert!(away == 0 && (pod != primary || seen.len() == 1));
                    restarts += 1;
                    seen.insert(pod, Instance { state: Busy, is_outdated: false });
                }
                RolloutStep::MovePrimary => {
                    moves += 1;
                    // From the lowest on the first move may lead to one that is outdated as well.
                    let next = seen.iter().find(|(pod, instance)| **pod != primary && (lowest_first || !instance.is_outdated));
                    primary = next.map(|(pod, _)| pod.clone()).ok_or_else(|| TestCaseError::fail("nobody could take over"))?;
                }
                RolloutStep::Wait { pods } => {
                    prop_assert_eq!(pods.len(), 1);
                    for pod in pods {
                        seen.insert(pod, Instance { state: Settled, is_outdated: false });
                    }
                }
            }
        }
        prop_assert!(false, "it does not end");
    }
}
