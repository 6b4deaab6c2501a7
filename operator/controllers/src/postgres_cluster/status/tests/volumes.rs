//! What is said of volumes while the cluster serves.

use pgherd_core::agent_api::{Phase, SlowPart, Slowness, VolumeFault};

use super::*;
use crate::postgres_cluster::observe::testing::delete_claim;

#[test]
fn a_volume_that_is_nearly_full_is_named_while_the_cluster_is_ready() {
    let mut setup = StatusSetup::new(MINIMAL, settled(at(1), "1", 1));
    let well = setup.next();
    let fill = |setup: &mut StatusSetup, full: bool| {
        let Some(status) = &mut setup.observed.pods[1].answer else { panic!("it answers") };
        status.volume_nearly_full = full;
    };
    fill(&mut setup, true);
    let status = setup.next();
    assert_eq!((value(&status, "Ready").0, status.attention.as_deref()), ("True", Some("VolumeNearlyFull")));
    let message = &condition(&status, "VolumesHaveRoom").message;
    assert!(message.contains("on shop-1:") && message.contains("spec.storage.size"), "{message}");
    assert_eq!(events(&well, &status), ["VolumeNearlyFull"]);
    let answers = setup.observed.pods[1].clone();
    setup.observed.pods[1] = pod(1, Some("replica"), None);
    assert_eq!(setup.next(), status, "a missed answer changes nothing");
    setup.observed.pods[1] = answers;
    setup.observed.growing.insert("shop-1".to_owned());
    assert!(condition(&setup.next(), "VolumesHaveRoom").message.contains("requested already"));
    fill(&mut setup, false);
    let status = setup.next();
    assert!(status.attention.is_none() && status.conditions.iter().all(|found| found.type_ != "VolumesHaveRoom"));
}

#[test]
fn the_fault_of_a_volume_is_named_instead_of_its_consequences() {
    for (fault, expected) in [(VolumeFault::Full, "VolumeFull"), (VolumeFault::ReadOnly, "VolumeUnwritable")] {
        let mut setup = StatusSetup::new(MINIMAL, settled(at(1), "1", 1));
        let status = setup.observed.pods[1].answer.as_mut().unwrap();
        (status.phase, status.health.volume_fault) = (Phase::Failed, Some(fault));
        status.slowness = Some(Slowness::recovered(SlowPart::Disk));
        assert_eq!(value(&setup.next(), "Stalled"), ("True", expected));
    }
}

#[test]
fn a_claim_that_is_being_deleted_is_named_with_the_way_to_save_its_data() {
    let mut setup = StatusSetup::new(MINIMAL, settled(at(1), "1", 1));
    let well = setup.next();
    delete_claim(&mut setup.observed.pods[1]);
    let of_replica = setup.next();
    assert_eq!(of_replica.attention.as_deref(), Some("ReplicaClaimDeleted"));
    assert_eq!(events(&well, &of_replica), ["ReplicaClaimDeleted"]);
    assert!(condition(&of_replica, "VolumesStay").message.ends_with("pgherd.dev/restart=now"));

    setup.observed.pods.iter_mut().for_each(delete_claim);
    let of_all = setup.next();
    assert_eq!(
        (of_all.attention.as_deref(), events(&of_replica, &of_all)),
        (Some("ClaimDeleted"), vec!["ClaimDeleted"])
    );
    let message = &condition(&of_all, "VolumesStay").message;
    for words in ["data-shop-0, data-shop-1, data-shop-2", "set spec.instances to 4", "kubectl patch pv pv-0", "Retain"]
    {
        assert!(message.contains(words), "{message}");
    }
    assert!(of_all.conditions.iter().all(|said| !said.message.contains("restart=now")), "{:?}", of_all.conditions);
}
