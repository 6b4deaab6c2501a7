//! Upgrading in place: each step from the register and from what answers.

use pgherd_core::{
    agent_api::{InstanceStatus, Phase, RecoveryTarget, UpgradeAnswer, UpgradeReport},
    cluster::{
        in_place::{InPlacePhase, InPlaceStep},
        observation::Observation,
        register::{CheckedRestore, MemberId, Register, Term, VoterSet},
        transitions::register_restoring,
        upgrade::{UpgradeInput, decide_upgrade},
    },
    postgres::timeline::TimelineId,
};

use crate::{
    example,
    pods::{Pods, view},
};

const TAKE_OVER_MS: u64 = 12_000;

struct Scene {
    register: Register,
    pods: Pods,
    wanted: u32,
    answer: Option<UpgradeAnswer>,
    unchanged_ms: u64,
}

impl Scene {
    /// Version 17 is asked for.
    fn new() -> Self {
        let (register, pods) = example::cluster();
        Self { register, pods, wanted: 17, answer: None, unchanged_ms: 0 }
    }

    fn decide(&self) -> InPlaceStep {
        let view = view(&self.register, &self.pods);
        let mut observation = Observation::update(None, 100_000, 0, "1", &view);
        observation.lease_since_ms -= self.unchanged_ms;
        decide_upgrade(&UpgradeInput {
            wanted: Some(self.wanted).filter(|version| self.register.upgraded_to() != Some(*version)),
            is_cancelled: self.wanted == 15,
            goes_back: self.wanted == 15,
            view: &view,
            observation: &observation,
            answer: self.answer.as_ref(),
            take_over_ms: TAKE_OVER_MS,
        })
    }

    fn write(&mut self) {
        match self.decide() {
            InPlaceStep::Write { register, .. } => self.register = *register,
            other => panic!("nothing is written: {other:?}"),
        }
    }

    fn holder(&mut self) -> &mut InstanceStatus {
        self.pods.get_mut("c-0").and_then(|pod| pod.status.as_mut()).expect("an answer")
    }

    /// Another pod of the holder's name finds upgraded data on the volume.
    fn come_back_upgraded(&mut self) {
        self.pods.get_mut("c-0").expect("a pod").uid = "next".into();
        let holder = self.holder();
        (holder.system_id, holder.member, holder.term) = (Some("8".into()), Some(MemberId("new".into())), Term(3));
        holder.pod_uid = "next".into();
        holder.upgraded =
            Some(UpgradeReport { former_system_id: "7".into(), version: 17, failure: None, warnings: Vec::new() });
    }

    /// Up to where the former primary upgrades its data.
    fn upgrading() -> Self {
        let mut scene = Self { answer: Some(UpgradeAnswer::Possible), ..Self::new() };
        scene.write();
        assert!(scene.register.handover.is_some() && scene.register.awaits_upgrade());
        assert_eq!(scene.decide(), InPlaceStep::STOPPING);
        scene.register.released = true;
        scene.holder().phase = Phase::Stopped;
        scene.write();
        assert_eq!((scene.register.term, scene.register.released), (Term(3), false));
        assert!(scene.register.upgrade_of_term().is_some_and(|mark| mark.version == 17));
        assert_eq!(scene.decide(), InPlaceStep::RUNNING);
        scene
    }
}

#[test]
fn the_cluster_serves_until_the_primary_has_found_that_it_can_be_done() {
    let mut scene = Scene::new();
    assert_eq!(scene.decide(), InPlaceStep::Check { pod: "c-0".into() });
    scene.answer = Some(UpgradeAnswer::Refused("aclitem".into()));
    assert_eq!(scene.decide(), InPlaceStep::Refused { why: "aclitem".into() });
    assert!(!scene.decide().takes_over());
}

#[test]
fn once_the_data_is_upgraded_nobody_else_has_the_clusters_data() {
    let mut scene = Scene::upgrading();
    assert_eq!(scene.register.quorum.voters.len(), 2, "until then the replicas have all of it");
    let holder = scene.holder();
    (holder.system_id, holder.member, holder.term) = (Some("8".into()), Some(MemberId("new".into())), Term(3));
    scene.write();
    let register = &scene.register;
    assert_eq!((register.system_id.as_deref(), register.upgraded_to()), (Some("8"), Some(17)));
    assert!(register.released, "its pod has the image of before");
    assert!(register.is_former("7") && register.is_holder(&MemberId("new".into())));
    assert_eq!(register.quorum, VoterSet { voters: Vec::new(), acks: 1 }, "commits wait for replicas of the new data");
    assert_eq!(scene.decide(), InPlaceStep::Nothing);
}

#[test]
fn what_fails_leaves_the_term_to_the_data_as_it_was_and_its_voters() {
    let mut scene = Scene::upgrading();
    scene.holder().phase = Phase::Failed;
    scene.write();
    assert!(scene.register.upgrade.is_none() && scene.register.quorum.voters.len() == 2);
    assert!(scene.register.is_holder(&MemberId("m0".into())));

    let mut scene = Scene::upgrading();
    scene.pods.get_mut("c-0").expect("a pod").status = None;
    assert_eq!(scene.decide(), InPlaceStep::RUNNING);
    scene.unchanged_ms = TAKE_OVER_MS;
    assert!(matches!(scene.decide(), InPlaceStep::Write { phase: InPlacePhase::GivenUp(_), .. }));
}

#[test]
fn a_primary_that_is_gone_before_it_has_stopped_is_replaced_as_ever() {
    let mut scene = Scene { answer: Some(UpgradeAnswer::Possible), ..Scene::new() };
    scene.write();
    scene.pods.get_mut("c-0").expect("a pod").status = None;
    scene.unchanged_ms = TAKE_OVER_MS;
    scene.write();
    assert!(scene.register.upgrade.is_none() && scene.register.handover.is_none());
}

#[test]
fn until_it_is_accepted_a_replica_keeps_the_data_of_before_and_can_be_gone_back_to() {
    let mut scene = Scene::upgrading();
    let holder = scene.holder();
    (holder.system_id, holder.member, holder.term) = (Some("8".into()), Some(MemberId("new".into())), Term(3));
    scene.write();
    assert_eq!(scene.register.kept().map(|kept| kept.pod.as_str()), Some("c-2"));
    assert!(scene.register.accepted().kept().is_none());
    // Once the upgraded data serves.
    scene.register.released = false;
    scene.wanted = 18;
    assert!(matches!(scene.decide(), InPlaceStep::Wait { why } if why.contains("c-2")));
    scene.wanted = 15;
    scene.write();
    assert!(scene.register.awaits_upgrade() && scene.register.handover.is_some());
    assert_eq!(scene.decide(), InPlaceStep::STOPPING);
    scene.register.released = true;
    scene.write();
    let register = &scene.register;
    assert_eq!((register.system_id.as_deref(), register.upgraded_to()), (Some("7"), Some(15)));
    assert!(register.is_former("8") && register.released && register.kept().is_none());
    assert_eq!(register.quorum.voters.iter().map(|voter| voter.pod.as_str()).collect::<Vec<_>>(), ["c-2"]);
    assert_eq!(scene.decide(), InPlaceStep::Nothing);
}

#[test]
fn upgraded_data_counts_in_another_pod_and_after_the_upgrade_was_given_up() {
    for (is_given_up, seal_term) in [(false, 3), (true, 3), (true, 4)] {
        let mut scene = Scene::upgrading();
        if is_given_up {
            scene.holder().phase = Phase::Failed;
            scene.write();
        }
        scene.register.seal_term = Term(seal_term);
        scene.come_back_upgraded();
        scene.write();
        let register = &scene.register;
        assert_eq!((register.system_id.as_deref(), register.upgraded_to()), (Some("8"), Some(17)));
        assert!(register.released && !register.is_sealing() && register.term >= Term(seal_term));
        assert_eq!(scene.decide(), InPlaceStep::Nothing);
    }
}

#[test]
fn upgraded_data_does_not_count_once_another_instance_was_elected() {
    let mut scene = Scene::upgrading();
    scene.holder().phase = Phase::Failed;
    scene.write();
    scene.register.holder.as_mut().expect("a holder").pod = "c-1".into();
    scene.come_back_upgraded();
    assert!(!scene.decide().takes_over());
}

#[test]
fn an_upgrade_that_fails_or_is_cancelled_late_is_completed_only_without_replicas() {
    for (wanted, failure) in [(15, None), (17, Some("no space left".to_owned()))] {
        let mut scene = Scene { wanted, ..Scene::upgrading() };
        scene.come_back_upgraded();
        scene.holder().upgraded.as_mut().expect("a report").failure = failure;
        scene.write();
        assert!(scene.register.upgrade.is_none() && !scene.decide().takes_over());
        scene.pods.retain(|name, _| name == "c-0");
        scene.write();
        assert_eq!(scene.register.upgraded_to(), Some(17));
    }
}

#[test]
fn an_upgrade_whose_agent_was_restarted_is_given_up() {
    let mut scene = Scene { unchanged_ms: TAKE_OVER_MS, ..Scene::upgrading() };
    assert_eq!(scene.decide(), InPlaceStep::RUNNING);
    scene.register.released = true;
    assert!(matches!(scene.decide(), InPlaceStep::Write { phase: InPlacePhase::GivenUp(_), .. }));
}

#[test]
fn a_replica_that_sorts_differently_is_found_without_a_collation_version() {
    let mut primary = Scene::new().holder().clone();
    let mut replica = primary.clone();
    replica.sort_orders.insert("app".into(), "sample 1f".into());
    assert_eq!(replica.find_other_order(&primary), None, "the primary has not said how it sorts");
    primary.sort_orders.insert("app".into(), "byte order".into());
    assert_eq!(replica.find_other_order(&primary).as_deref(), Some("app (made with byte order, now sample 1f)"));
    assert_eq!(replica.find_other_order(&replica), None);
}

/// The register after the holder has completed a restore in place.
fn restored(register: &Register, timeline: u32) -> Register {
    let (target, timeline) = (RecoveryTarget::Latest, TimelineId(timeline));
    let checked = CheckedRestore { backup_id: "b".into(), target, timeline, term: None };
    Register { holder: register.holder.clone(), ..register_restoring(register, "r", &checked, "c-0", "u0") }
}

#[test]
fn a_restore_of_the_upgraded_data_does_not_bar_the_kept_replica_after_a_rollback() {
    let mut scene = Scene::upgrading();
    scene.come_back_upgraded();
    scene.write();
    scene.register = Register { released: true, ..restored(&scene.register, 1) };
    scene.wanted = 15;
    scene.write();
    assert_eq!(scene.register.upgraded_to(), Some(15));
    assert_eq!(scene.register.find_restore_missed_by(&example::status(2)), None);
    assert_eq!(scene.register.restore.map(|mark| mark.id).as_deref(), Some("r"), "the restore must not run again");
}

#[test]
fn the_timeline_of_a_restore_before_an_upgrade_bars_no_member_of_the_upgraded_data() {
    let mut scene = Scene::upgrading();
    let restore = restored(&Register { term: Term(1), seal_term: Term(1), ..scene.register.clone() }, 3).restore;
    scene.register.restore.clone_from(&restore);
    scene.come_back_upgraded();
    scene.write();
    // An operator up to 0.5.0 has left the whole mark in the register.
    for restore in [scene.register.restore.clone(), restore] {
        let later = Register { timeline: Some(TimelineId(4)), restore, ..scene.register.clone() };
        assert_eq!(later.find_missed_restore(&MemberId("replica".into()), Term(6), Some(TimelineId(3))), None);
    }
}
