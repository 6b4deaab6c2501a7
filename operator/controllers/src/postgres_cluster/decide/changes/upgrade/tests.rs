//! What follows an upgrade that failed, or that was cancelled.

use pgherd_core::cluster::register::{Register, UpgradeEntry};
use pgherd_crds::v1alpha1::postgres_cluster::RolloutStatus;

use super::*;
use crate::postgres_cluster::{
    decide::{changes::Answered, decide},
    effective::hold_back,
    observe::testing::{at, settled, voters},
    test_support::validated,
    validate::ValidatedCluster,
};

const TO_17: UpgradeQuestion = UpgradeQuestion { version: 17, accepted_losses: None };

/// A cluster of version 15 whose upgrade to 17 is in `phase`. Its spec has changed since, and asks for `image` or for no upgrade.
fn cluster(phase: &str, image: Option<&str>) -> ValidatedCluster {
    let mut cluster = validated("{instances: 3, storage: {size: 10Gi}}");
    cluster.generation = 3;
    cluster.upgrade = image.map(|image| PendingUpgrade {
        version: 17,
        goes_back: false,
        image: image.into(),
        image_before: cluster.image.clone(),
        rolled_before: Vec::new(),
    });
    let (status, worked) = (&mut cluster.status, cluster.rolled.clone());
    (status.system_id, status.version) = (Some("7".into()), Some("15.8".into()));
    status.rollout = Some(RolloutStatus { phase: RolloutPhase::Completed, worked, ..RolloutStatus::default() });
    let (phase, image) = (phase.into(), Some("next".to_owned()));
    status.upgrade = Some(UpgradeStatus { version: 17, generation: 2, phase, image, ..UpgradeStatus::default() });
    cluster
}

fn next_phase(cluster: &ValidatedCluster) -> String {
    let plan = decide(cluster, &settled(at(1), "1", 1), &mut Memory::default(), at(1));
    plan.changes.upgrade.or_else(|| cluster.status.upgrade.clone()).unwrap().phase.to_string()
}

#[test]
fn a_failed_upgrade_is_tried_again_only_on_request_or_with_another_image() {
    let mut failed = cluster("Failed", Some("next"));
    assert_eq!(next_phase(&failed), "Failed");
    failed.requests.upgrade = Some("retry".into());
    assert_eq!(next_phase(&failed), "Pending");
    assert_eq!(next_phase(&cluster("Failed", Some("other"))), "Checking");
}

#[test]
fn a_new_default_image_and_another_change_of_the_spec_do_not_add_up_to_a_retry() {
    // An earlier release has noted no image.
    for (noted, steps) in [
        (Some("next"), [(3, "next"), (3, "other")]),
        (Some("next"), [(2, "other"), (3, "other")]),
        (None, [(3, "next"), (4, "next")]),
    ] {
        let mut known = cluster("Failed", None).status.upgrade.unwrap();
        known.image = noted.map(str::to_owned);
        for (generation, image) in steps {
            let mut failed = cluster("Failed", Some(image));
            (failed.generation, failed.status.upgrade) = (generation, Some(known));
            known = decide(&failed, &settled(at(1), "1", 1), &mut Memory::default(), at(1)).changes.upgrade.unwrap();
            assert_eq!(known.phase, UpgradePhase::Failed, "{steps:?}");
        }
    }
}

#[test]
fn an_upgrade_that_the_spec_no_longer_asks_for_is_cancelled() {
    for phase in ["Pending", "Refused", "Failed"] {
        assert_eq!(next_phase(&cluster(phase, None)), "Cancelled");
    }
    assert_eq!(next_phase(&cluster("Cancelled", Some("next"))), "Checking");
}

#[test]
fn a_refusal_stays_during_the_next_check_unless_the_spec_has_changed() {
    let mut refused = cluster("Refused", Some("next"));
    let known = refused.status.upgrade.as_mut().unwrap();
    (known.generation, known.message) = (refused.generation, Some("an extension is missing".to_owned()));
    assert_eq!(next_phase(&refused), "Refused");
    refused.generation += 1;
    assert_eq!(next_phase(&refused), "Checking");
}

#[test]
fn an_upgrade_does_not_begin_while_the_spec_is_invalid() {
    assert_eq!(
        next_phase(&ValidatedCluster { is_last_valid_spec: true, ..cluster("Checking", Some("next")) }),
        "Pending"
    );
}

#[test]
fn a_replica_that_was_left_out_votes_before_an_upgrade_so_that_it_can_keep_the_old_data() {
    let mut seen = settled(at(1), "1", 1);
    seen.pods[0].helper_images = vec!["next".to_owned()];
    seen.pods[1].node = seen.pods[0].node.clone();
    seen.register.as_mut().unwrap().view.register.quorum = voters(&[2], 1);
    let mut memory = Memory::default();
    let question = (seen.pods[0].uid.clone(), TO_17);
    memory.changes.upgrade = Some(Answered { question, answer: UpgradeAnswer::Possible, at_ms: 1 });
    let plan = decide(&cluster("Checking", Some("next")), &seen, &mut memory, at(1));
    let Action::Change { register, .. } = plan.action else { panic!("{plan:?}") };
    assert_eq!((register.pending, register.upgrade), (Some(voters(&[1, 2], 1)), None));
}

#[test]
fn the_primary_does_not_stop_for_a_container_that_has_ended() {
    for (running, phase) in [(vec!["next".to_owned()], "Stopping"), (Vec::new(), "Checking")] {
        let mut seen = settled(at(1), "1", 1);
        seen.pods[0].helper_images = running;
        let answered =
            Answered { question: (seen.pods[0].uid.clone(), TO_17), answer: UpgradeAnswer::Possible, at_ms: 1 };
        let mut memory = Memory::default();
        memory.changes.upgrade = Some(answered);
        assert_eq!(
            decide(&cluster("Checking", Some("next")), &seen, &mut memory, at(1))
                .changes
                .upgrade
                .unwrap()
                .phase
                .to_string(),
            phase
        );
    }
}

#[test]
fn upgraded_data_gets_its_image_although_the_version_was_set_back() {
    let mut cluster = cluster("Starting", None);
    cluster.rolled.insert("/version".into(), 15.into());
    let former_system_id = Some("7".to_owned());
    let entry = UpgradeEntry { version: 17, term: None, former_system_id, kept: None, goes_back: false };
    let register = Register { upgrade: Some(entry), ..Register::default() };
    assert_eq!(hold_back(&cluster, Some(&register)).image, "next");
    cluster.rolled.insert("/version".into(), 17.into());
    assert_eq!(hold_back(&cluster, Some(&register)).image, cluster.image);
}
