//! Planned changes of a primary that has unlogged rows. The simulation plays whole restarts in place.

use pgherd_core::{
    agent_api::{Phase, UnloggedReport},
    cluster::register::{CandidateVerdict, FailoverNote, Register},
    postgres::lsn::Lsn,
};

use super::{super::super::SwitchoverStep, *};
use crate::postgres_cluster::decide::ChangeKind;

fn report(used: &[&str]) -> Option<UnloggedReport> {
    let used = used.iter().map(|name| (*name).to_owned()).collect();
    Some(UnloggedReport::Found { relations: vec!["cache".to_owned()], used })
}

impl Cluster {
    fn agent(&mut self, ordinal: usize) -> &mut InstanceStatus {
        self.seen.pods[ordinal].answer.as_mut().expect("an answer")
    }

    /// A cluster with an unlogged table, whose replicas have a new image already.
    fn before_primary(more: &str, of_primary: Option<UnloggedReport>) -> Self {
        let mut cluster = Self::new("");
        cluster.change(&format!(", image: new{more}"), "r2");
        cluster.agent(0).health.unlogged = of_primary;
        for ordinal in [1, 2] {
            cluster.agent(ordinal).health.unlogged = report(&[]);
            cluster.seen.pods[ordinal].revision = Some("r2".to_owned());
        }
        cluster
    }

    fn next_action(&mut self) -> Action {
        (0..20).map(|_| self.reconciles(1).action).find(|action| *action != Action::Nothing).unwrap_or_default()
    }

    /// The next reconcile, so many seconds later, over this register.
    fn reconcile_over(&mut self, register: &Register, seconds: u64) -> Plan {
        self.now_ms += seconds * 1_000;
        self.seen.read_at_ms = self.now_ms;
        self.seen.register.as_mut().expect("a register").view.register = register.clone();
        decide(&self.validated(), &self.seen, &mut self.memory, at(self.now_ms))
    }
}

#[track_caller]
fn written(action: Action) -> Register {
    match action {
        Action::Planned(PlannedAction::RestartInPlace(change)) => *change.register,
        Action::Planned(PlannedAction::HandOver(SwitchoverStep::Begin { register, .. })) => *register,
        action => panic!("{action:?}"),
    }
}

#[test]
fn the_primary_restarts_in_place_only_for_rows_that_the_user_wants_to_keep() {
    let quick = ", updates: {primaryMethod: Switchover}";
    for (more, used, is_in_place) in [("", &["cache"][..], true), ("", &[], false), (quick, &["cache"], false)] {
        let action = Cluster::before_primary(more, report(used)).next_action();
        assert_eq!(written(action).awaits_restart(), is_in_place, "{more} {used:?}");
    }
}

#[test]
fn a_drain_moves_the_role_although_a_restart_in_place_is_due() {
    let mut cluster = Cluster::before_primary("", report(&["cache"]));
    cluster.reconciles(3);
    cluster.seen.draining = Some(["node-0".to_owned()].into());
    assert!(!written(cluster.reconciles(10).action).awaits_restart());
}

#[test]
fn a_supervised_rollout_names_the_annotation_that_keeps_the_rows() {
    let mut cluster = Cluster::before_primary(", updates: {strategy: Supervised}", report(&["cache"]));
    assert_eq!(cluster.next_action(), Action::Nothing);
    let message = cluster.rollout().message.clone().expect("a message");
    assert!(message.ends_with("restart=now, because a switchover could empty the unlogged tables cache"), "{message}");
}

#[test]
fn the_stopped_primary_gets_a_new_pod_and_a_replica_takes_over_only_after_a_minute_without_progress() {
    for returns in [true, false] {
        let mut cluster = Cluster::before_primary("", report(&["cache"]));
        let stopped = Register { released: true, shutdown_lsn: Some(Lsn(9)), ..written(cluster.next_action()) };
        let agent = cluster.agent(0);
        (agent.phase, agent.postgres_up, agent.is_primary) = (Phase::Waiting, false, false);
        let action = cluster.reconcile_over(&stopped, 1).action;
        assert!(matches!(&action, Action::Planned(PlannedAction::Restart(it)) if it.pod == "shop-0"), "{action:?}");
        let mut pod = cluster.seen.pods.remove(0);
        assert_eq!(
            [50, 59].map(|seconds| cluster.reconcile_over(&stopped, seconds).action),
            [Action::Nothing, Action::Nothing]
        );
        if returns {
            (pod.uid, pod.revision) = ("new".to_owned(), Some("r2".to_owned()));
            cluster.seen.pods.insert(0, pod);
            "new".clone_into(&mut cluster.agent(0).pod_uid);
            let Action::Change { register, kind: ChangeKind::Regrant } = cluster.reconcile_over(&stopped, 1).action
            else {
                panic!("the primary does not go on")
            };
            assert_eq!((register.timeline, register.holder.unwrap().pod_uid), (stopped.timeline, "new".to_owned()));
        } else {
            let given_up = written(cluster.reconcile_over(&stopped, 1).action);
            assert!(matches!(cluster.reconcile_over(&given_up, 1).action, Action::Failover(_)));
        }
    }
}

#[test]
fn an_agent_of_the_last_release_is_not_asked_to_hand_over_before_its_pod_ends() {
    let mut cluster = Cluster::before_primary("", None);
    cluster.reconciles(3);
    let (held, pod) = (cluster.seen.register().expect("a register").clone(), cluster.seen.pods[0].clone());
    assert!(matches!(cluster.next_action(), Action::Planned(PlannedAction::Restart(it)) if it.pod == "shop-0"));
    cluster.seen.pods[0] = ObservedPod { terminating: true, ..pod };
    assert_eq!(cluster.reconcile_over(&held, 1).action, Action::Nothing);
    cluster.agent(0).is_ending = true;
    assert!(written(cluster.reconcile_over(&held, 1).action).awaits_restart());
}

#[test]
fn the_switchover_of_a_rollout_is_withdrawn_if_rows_arrive_during_its_checkpoint() {
    let mut cluster = Cluster::before_primary("", report(&[]));
    let asked = written(cluster.next_action());
    let is_withdrawn =
        |plan: Plan| matches!(plan.action, Action::Planned(PlannedAction::HandOver(SwitchoverStep::Withdraw { .. })));
    assert!(!is_withdrawn(cluster.reconcile_over(&asked, 1)));
    cluster.agent(0).health.unlogged = report(&["cache"]);
    assert!(is_withdrawn(cluster.reconcile_over(&asked, 1)));
}

#[test]
fn a_primary_that_was_elected_with_damage_is_left_once_a_sound_replica_has_caught_up() {
    let mut cluster = Cluster::new("");
    let winner =
        CandidateVerdict { pod: "shop-0".into(), timeline: None, lsn: None, is_damaged: true, why: String::new() };
    let failover = Some(FailoverNote { candidates: vec![winner], ..FailoverNote::default() });
    let elected = Register { failover, ..cluster.seen.register().expect("a register").clone() };
    for ordinal in [0, 1] {
        cluster.agent(ordinal).health.checksum_failures = 1;
    }
    let level = std::mem::take(&mut cluster.agent(2).replayed_lsn);
    assert_eq!(cluster.reconcile_over(&elected, 1).action, Action::Nothing);
    cluster.agent(2).replayed_lsn = level;
    let handover = written(cluster.reconcile_over(&elected, 1).action).handover.expect("a handover");
    assert_eq!(handover.target.as_deref(), Some("shop-2"));
}
