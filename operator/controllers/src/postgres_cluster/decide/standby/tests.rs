//! The reconciles of a standby, and of a source that is demoted.

use pgherd_core::{
    agent_api::{FollowerStatus, Phase, PromotionVerdict, Trouble, TroubleKind},
    cluster::{
        demotion::{register_demoted, register_demoting},
        register::Term,
    },
    postgres::{
        demotion_token::{DemotionToken, MAX_TOKEN_BYTES},
        lsn::Lsn,
    },
};
use pgherd_crds::v1alpha1::postgres_cluster::{MigrationPhase, MigrationStatus, StandbyStatus, WritesGo};

use super::*;
use crate::postgres_cluster::{
    decide::{changes::PlannedAction, decide},
    effective::keep_instances,
    observe::testing::{
        SYSTEM, at, claim, empty_agent, follower, held_by_0, observed, pod, primary, replica, settled, voters,
    },
    test_support::{MINIMAL, standby, validated},
};

const PROMOTE: &str = "{promote: {reached: '2026-12-26T14:03:10Z'}}";

fn plan(cluster: &ValidatedCluster, seen: &Observed, memory: &mut Memory) -> Plan {
    decide(&keep_instances(cluster, seen), seen, memory, at(seen.read_at_ms))
}

fn own(cluster: &ValidatedCluster, mut seen: Observed) -> Observed {
    seen.register.as_mut().unwrap().lease.metadata.owner_references = Some(vec![cluster.owner.clone()]);
    seen
}

/// A follower at this position that has given this answer to the cluster's promotion target.
fn answering(cluster: &ValidatedCluster, ordinal: u32, lsn: u64, verdict: PromotionVerdict) -> ObservedPod {
    let mut status = follower(ordinal, lsn);
    status.follower.as_mut().unwrap().answer = cluster.standby.clone().unwrap().promote.map(|target| (target, verdict));
    pod(ordinal, Some("replica"), Some(status))
}

fn written(plan: &Plan) -> Option<&Register> {
    match &plan.action {
        Action::Change { register, .. } => Some(register),
        _ => None,
    }
}

#[test]
fn without_promote_no_mix_of_old_volumes_and_leases_yields_a_primary() {
    let (cluster, quorum) = (validated(&standby("{}")), voters(&[1], 0));
    let left = held_by_0(quorum.clone());
    let emptied = Register { system_id: Some(SYSTEM.into()), ..Register::default() };
    let registers = [Register::default(), emptied, Register { released: true, ..left.clone() }, left];
    let states = |ordinal| {
        [
            None,
            Some(empty_agent(ordinal)),
            Some(follower(ordinal, 9)),
            Some(replica(ordinal)),
            Some(primary(ordinal, &[], &quorum)),
        ]
    };
    for (register, is_own) in registers.iter().flat_map(|register| [(register, false), (register, true)]) {
        for (first, second) in states(0).into_iter().flat_map(|first| states(1).map(|second| (first.clone(), second))) {
            let mut memory = Memory::default();
            for ms in (1..40_000).step_by(4_000) {
                let pods = vec![pod(0, Some("primary"), first.clone()), pod(1, None, second.clone())];
                let mut seen = observed(at(ms), register, "same", pods);
                seen.claims = [(0, claim(-5)), (1, claim(-5)), (2, claim(-5))].into();
                let seen = if is_own { own(&cluster, seen) } else { seen };
                let plan = plan(&cluster, &seen, &mut memory);
                assert_eq!(plan.action, Action::Nothing, "{register:?} {first:?} {second:?}");
                assert!(plan.roles.iter().all(|change| change.role != Some(ROLE_PRIMARY)));
                assert!(plan.roles.iter().any(|change| change.pod == "shop-0"), "the label of the old primary goes");
                let stall = plan.stalled.map(|stall| stall.reason);
                assert_eq!(stall, register.holder.as_ref().map(|_| Reason::LeaseLeftOver));
            }
        }
    }
}

#[test]
fn a_cluster_that_is_no_standby_does_not_begin_over_the_volumes_of_one() {
    let seen = observed(at(1), &Register::default(), "v", vec![pod(0, None, Some(follower(0, 9)))]);
    let plan = plan(&validated(MINIMAL), &seen, &mut Memory::default());
    assert_eq!((plan.action, plan.stalled.unwrap().reason), (Action::Nothing, Reason::StandbyData));
}

#[test]
fn a_silent_follower_is_waited_for_before_another_is_promoted() {
    let (cluster, mut memory) = (validated(&standby(PROMOTE)), Memory::default());
    let mut reconcile = |ms, second| {
        let pods = vec![answering(&cluster, 0, 5, PromotionVerdict::Met), second];
        let plan = plan(&cluster, &observed(at(ms), &Register::default(), "v", pods), &mut memory);
        written(&plan).map(|register| register.holder.clone().unwrap().pod)
    };
    assert_eq!(reconcile(1, pod(1, None, None)), None);
    assert_eq!(reconcile(2, answering(&cluster, 1, 9, PromotionVerdict::Met)).as_deref(), Some("shop-1"));
    assert_eq!(reconcile(1 + TIMEOUT_MS, pod(1, None, None)).as_deref(), Some("shop-0"));
}

#[test]
fn a_promotion_target_that_is_not_met_promotes_nobody_and_says_why() {
    let cluster = validated(&standby(PROMOTE));
    let reconcile = |verdict| {
        let seen = observed(at(1), &Register::default(), "v", vec![answering(&cluster, 0, 5, verdict)]);
        plan(&cluster, &seen, &mut Memory::default())
    };
    let (pending, refused) = (
        reconcile(PromotionVerdict::Pending("too early".into())),
        reconcile(PromotionVerdict::Refused("stale".into())),
    );
    assert_eq!((pending.action, pending.note.as_deref()), (Action::Nothing, Some("too early")));
    assert_eq!(
        (refused.action, refused.stalled),
        (Action::Nothing, Some(StalledCondition::new(Reason::PromotionRefused, "stale")))
    );
}

#[test]
fn a_holder_that_is_lost_before_it_has_data_is_given_up() {
    let (cluster, mut memory) = (validated(&standby(PROMOTE)), Memory::default());
    let chosen = register_taken_over(&Register::default(), &follower(0, 9), Term(0), 0);
    let mut reconcile = |ms| {
        let pods = vec![pod(0, None, None), answering(&cluster, 1, 9, PromotionVerdict::Met)];
        written(&plan(&cluster, &own(&cluster, observed(at(ms), &chosen, "same", pods)), &mut memory)).cloned()
    };
    assert_eq!([1, 5_000, 10_000].map(&mut reconcile), [None, None, None]);
    assert_eq!(reconcile(12_001), Some(register_given_up(&chosen)));
}

#[test]
fn the_volumes_that_this_promotion_target_has_promoted_serve_again() {
    let promoted = Some(FollowerStatus { stage: FollowerStage::Promoted, ..FollowerStatus::default() });
    let pods = [0, 1]
        .map(|ordinal| pod(ordinal, None, Some(InstanceStatus { follower: promoted.clone(), ..replica(ordinal) })));
    let seen = observed(at(1), &Register::default(), "v", pods.into());
    let action = |value| plan(&validated(&standby(value)), &seen, &mut Memory::default()).action;
    assert!(matches!(action(PROMOTE), Action::Change { kind: ChangeKind::Rebuild, .. }));
    assert_eq!(action("{}"), Action::Nothing);
}

#[test]
fn outdated_followers_restart_one_at_a_time() {
    let restarted = |second: InstanceStatus| {
        let pods = vec![pod(0, Some("replica"), Some(follower(0, 9))), pod(1, Some("replica"), Some(second))];
        let mut seen = observed(at(1), &Register::default(), "v", pods);
        seen.template.revision = Some("r2".to_owned());
        match plan(&validated(&standby("{}")), &seen, &mut Memory::default()).action {
            Action::Planned(PlannedAction::Restart(restart)) => Some(restart.pod),
            _ => None,
        }
    };
    assert_eq!(restarted(follower(1, 9)).as_deref(), Some("shop-1"));
    assert_eq!(restarted(InstanceStatus { phase: Phase::Starting, ..follower(1, 9) }), None);
    assert_eq!(restarted(InstanceStatus { phase: Phase::Failed, ..follower(1, 9) }).as_deref(), Some("shop-1"));
}

fn demoted() -> ValidatedCluster {
    let store = "{objectStore: {endpoint: 'https://s3.example.org', bucket: south}}";
    let mut cluster = validated(&format!("{{instances: 0, retired: true, storage: {{size: 10Gi}}, backup: {store}}}"));
    cluster.status.system_id = Some(SYSTEM.into());
    cluster
}

fn serving(change: impl FnOnce(&mut InstanceStatus)) -> Observed {
    let mut seen = settled(at(1), "v", 1);
    seen.template.replicas = 3;
    change(seen.pods[0].answer.as_mut().unwrap());
    seen
}

#[test]
fn a_demoted_cluster_serves_until_its_archive_has_caught_up() {
    let mut memory = Memory::default();
    let failing = plan(&demoted(), &serving(|status| status.archive.last_error = Some("down".into())), &mut memory);
    assert_eq!(
        (failing.replicas, failing.action, failing.stalled.unwrap().reason),
        (3, Action::Nothing, Reason::RetirementBlocked)
    );
    assert_eq!(plan(&demoted(), &serving(|_| ()), &mut memory).action, Action::Planned(PlannedAction::ArchiveNow));
    assert_eq!(plan(&demoted(), &serving(|_| ()), &mut memory).action, Action::Nothing);
    let level =
        plan(&demoted(), &serving(|status| status.archive.last_archived_lsn = Some(Lsn(0x400_0000))), &mut memory);
    assert!(written(&level).unwrap().demotion().is_some());
}

#[test]
fn a_demotion_does_not_begin_while_the_spec_is_invalid() {
    let begins = |is_last_valid_spec| {
        let cluster = ValidatedCluster { is_last_valid_spec, ..demoted() };
        plan(&cluster, &serving(|_| ()), &mut Memory::default()).action != Action::Nothing
    };
    assert_eq!([false, true].map(begins), [true, false]);
}

#[test]
fn a_demotion_that_is_taken_back_in_time_is_withdrawn() {
    let mut seen = serving(|_| ());
    let register = &mut seen.register.as_mut().unwrap().view.register;
    *register = register_demoting(register).unwrap();
    assert_eq!(written(&plan(&validated(MINIMAL), &seen, &mut Memory::default())).unwrap().handover, None);
}

#[test]
fn a_cluster_that_has_shown_a_token_or_was_applied_as_demoted_runs_no_instance() {
    let mut shown = ValidatedCluster { instances: 3, ..demoted() };
    shown.status.handover = Some("token".to_owned());
    let applied_again = ValidatedCluster { status: Default::default(), ..demoted() };
    for cluster in [shown, applied_again] {
        let plan = plan(&cluster, &serving(|_| ()), &mut Memory::default());
        assert_eq!((plan.replicas, plan.action), (0, Action::Nothing));
    }
}

#[test]
fn replicas_replay_the_last_wal_before_they_are_stopped() {
    // The beginning of a segment at 0/1000000, with one record of 114 bytes.
    let mut head = [0; MAX_TOKEN_BYTES];
    (head[4], head[11], head[40]) = (1, 1, 114);
    let token = DemotionToken::of_segment(&head).unwrap();
    let (behind, end) = (Lsn(0x80_0000), token.end());
    for (received, replayed, is_streaming, is_blocked, kept) in [
        (end, behind, false, false, 3),
        (end, end, false, false, 0),
        (behind, behind, false, false, 0),
        (end, behind, false, true, 0),
        // This status is older than the primary's stop, so the replica may have received the last WAL since then.
        (behind, behind, true, false, 3),
    ] {
        let mut seen = serving(|status| status.postgres_up = false);
        let register = &mut seen.register.as_mut().unwrap().view.register;
        let stopped =
            Register { released: true, shutdown_lsn: Some(token.begin()), ..register_demoting(register).unwrap() };
        *register = register_demoted(&stopped, stopped.term, &token).unwrap();
        let status = seen.pods[1].answer.as_mut().unwrap();
        (status.received_lsn, status.replayed_lsn) = (received, replayed);
        status.receiver.take_if(|_| !is_streaming);
        status.health.replay_blocker = is_blocked.then(Default::default);
        let plan = plan(&demoted(), &seen, &mut Memory::default());
        let case = format!("{received} {replayed} {is_streaming} {is_blocked}");
        assert_eq!((plan.replicas, plan.action), (kept, Action::Nothing), "{case}");
    }
}

#[test]
fn a_demotion_behind_a_migration_is_blocked_until_the_user_ends_that() {
    let mut cluster = demoted();
    cluster.status.migration = Some(MigrationStatus { phase: MigrationPhase::Leading, ..MigrationStatus::default() });
    for (migration, stall) in [(Some(WritesGo::Here), Some(Reason::RetirementBlocked)), (None, None)] {
        cluster.migration = migration;
        let plan = plan(&cluster, &serving(|_| ()), &mut Memory::default());
        assert_eq!((plan.replicas, plan.action, plan.stalled.map(|it| it.reason)), (3, Action::Nothing, stall));
    }
}

#[test]
fn a_waiting_promotion_starts_no_pods_for_leftover_claims() {
    let mut cluster = validated(&standby(PROMOTE));
    cluster.status.standby =
        Some(StandbyStatus { reached_time: Some("2026-12-26T14:00:00Z".into()), ..StandbyStatus::default() });
    let mut seen = observed(
        at(1),
        &Register::default(),
        "v",
        vec![answering(&cluster, 0, 5, PromotionVerdict::Pending("too early".into()))],
    );
    seen.claims = [(0, claim(-5)), (4, claim(-5))].into();
    assert_eq!(plan(&cluster, &seen, &mut Memory::default()).replicas, 2);
}

#[test]
fn a_standby_over_promoted_data_stalls_and_promotes_no_other_instance() {
    let trouble = Some(Trouble { kind: TroubleKind::PromotedData, message: "it was promoted".into() });
    let promoted =
        InstanceStatus { follower: Some(FollowerStatus { trouble, ..FollowerStatus::default() }), ..replica(0) };
    for cluster in ["{}", PROMOTE].map(|value| validated(&standby(value))) {
        let pods = vec![pod(0, None, Some(promoted.clone())), answering(&cluster, 1, 5, PromotionVerdict::Met)];
        let plan = plan(&cluster, &observed(at(1), &Register::default(), "v", pods), &mut Memory::default());
        assert_eq!((plan.action, plan.stalled.map(|it| it.reason)), (Action::Nothing, Some(Reason::PromotedData)));
    }
}
