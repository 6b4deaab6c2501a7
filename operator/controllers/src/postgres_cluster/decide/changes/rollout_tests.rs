//! Whole rollouts, one reconcile at a time over published statuses.

#[path = "rollout_tests/unreplicated.rs"]
mod unreplicated;

use pgherd_core::agent_api::{Lockout, UnloggedReport};
use pgherd_crds::{PostgresClusterStatus, Reason};

use super::*;
use crate::postgres_cluster::{
    build::config_map::build_instance_config,
    decide::{Memory, decide},
    observe::{
        Observed, PodProblem,
        testing::{at, make_outdated, settled},
        volumes::VolumeChange,
    },
    test_support::{cluster, validated},
    validate::{ValidatedCluster, rolled::find_rolled_fields},
};

const SPEC: &str = "instances: 3, storage: {size: 10Gi}";

/// Instances that serve all the time; what restarts is there again in the next reconcile.
struct Cluster {
    spec: String,
    generation: i64,
    published: PostgresClusterStatus,
    memory: Memory,
    seen: Observed,
    now_ms: u64,
    restarted: Vec<String>,
    is_put_back: bool,
}

impl Cluster {
    /// One that has served for a while with this spec.
    fn new(more: &str) -> Self {
        let mut new = Self {
            spec: format!("{{{SPEC}{more}}}"),
            generation: 1,
            published: PostgresClusterStatus { system_id: Some("7".to_owned()), ..PostgresClusterStatus::default() },
            memory: Memory::default(),
            seen: settled(at(1), "1", 1),
            now_ms: 1,
            restarted: Vec::new(),
            is_put_back: false,
        };
        new.seen.template.revision = Some("r1".to_owned());
        new.seen.template.gives_wanted_volumes = true;
        new.reconciles(1);
        assert_eq!(new.rollout().phase, RolloutPhase::Completed);
        new
    }

    fn rollout(&self) -> &RolloutStatus {
        self.published.rollout.as_ref().expect("a status")
    }

    /// Another spec, whose template the StatefulSet has already.
    fn change(&mut self, more: &str, revision: &str) {
        self.spec = format!("{{{SPEC}{more}}}");
        self.generation += 1;
        self.seen.template.revision = Some(revision.to_owned());
    }

    fn validated(&self) -> ValidatedCluster {
        let status = self.published.clone();
        ValidatedCluster { status, generation: self.generation, is_put_back: self.is_put_back, ..validated(&self.spec) }
    }

    fn reconcile(&mut self, annotate: impl Fn(&mut ValidatedCluster)) -> Plan {
        self.now_ms += 1_000;
        let mut cluster = self.validated();
        annotate(&mut cluster);
        let config = build_instance_config(&cluster, 3).revision;
        self.seen.template.config = Some(config.clone());
        self.seen.read_at_ms = self.now_ms;
        self.seen.register = settled(at(self.now_ms), &self.now_ms.to_string(), 1).register;
        for pod in &mut self.seen.pods {
            if let Some(status) = &mut pod.answer {
                status.config = Some(config.clone());
                status.stale_collations =
                    status.health.lockout.is_none().then(|| status.stale_collations.take().unwrap_or_default());
            }
        }
        let plan = decide(&cluster, &self.seen, &mut self.memory, at(self.now_ms));
        if let Some(rollout) = &plan.changes.rollout {
            self.published.rollout = Some(rollout.clone());
            // Another annotation is another template.
            let template = &mut self.seen.template;
            if template.restarted_at != rollout.restarted_at {
                template.restarted_at.clone_from(&rollout.restarted_at);
                template.revision = rollout.restarted_at.clone();
            }
        }
        if let Action::Planned(PlannedAction::Restart(PodRestart { pod, .. })) = &plan.action {
            let revision = self.seen.template.revision.clone();
            let seen = self.seen.pods.iter_mut().find(|seen| seen.name == *pod).expect("it exists");
            (seen.revision, seen.uid) = (revision, format!("{}x", seen.uid));
            if let Some(status) = &mut seen.answer {
                status.pod_uid.clone_from(&seen.uid);
                // A new pod has the present agent.
                status.health.unlogged.get_or_insert(UnloggedReport::NOTHING);
            }
            self.restarted.push(pod.clone());
        }
        plan
    }

    fn reconciles(&mut self, number: usize) -> Plan {
        (0..number).map(|_| self.reconcile(|_| ())).last().unwrap_or_default()
    }
}

#[test]
fn another_image_reaches_the_replicas_then_the_role_moves() {
    let mut cluster = Cluster::new("");
    cluster.change(", image: new", "r2");
    let plan = cluster.reconciles(1);
    assert_eq!(
        (plan.action, cluster.rollout().phase.clone()),
        (Action::Nothing, RolloutPhase::Running),
        "it is on record before it acts"
    );
    let plan = cluster.reconciles(20);
    assert_eq!(cluster.restarted, ["shop-2", "shop-1"]);
    let Action::Planned(PlannedAction::HandOver(super::super::SwitchoverStep::Begin { status, .. })) = &plan.action
    else {
        panic!("{:?}", plan.action)
    };
    assert_eq!(status.reason, "the instances restart, and the primary is the last");
    assert!(cluster.rollout().started_at.is_some());
}

#[test]
fn parameters_that_need_no_restart_are_complete_once_all_have_read_them() {
    let mut cluster = Cluster::new("");
    cluster.change(", postgresql: {parameters: {work_mem: 8MB}}", "r1");
    assert_eq!(cluster.reconciles(4).changes.rollout.expect("a status").phase, RolloutPhase::Running);
    cluster.reconciles(4);
    assert_eq!((cluster.rollout().phase.clone(), cluster.rollout().generation), (RolloutPhase::Completed, 2));
    assert!(cluster.restarted.is_empty());
}

#[test]
fn a_new_operator_restarts_nobody_before_somebody_asks() {
    let mut cluster = Cluster::new("");
    cluster.seen.template.revision = Some("r2".to_owned());
    cluster.reconciles(20);
    assert!(cluster.restarted.is_empty());
    // Also where nothing else has changed.
    cluster.seen.pods.iter_mut().for_each(|pod| pod.revision = Some("r2".to_owned()));
    let plan = cluster.reconcile(|cluster| cluster.requests.restart = Some("now".to_owned()));
    assert!(plan.changes.answers.iter().all(|answer| answer.refused.is_none()) && plan.changes.answers.len() == 1);
    cluster.reconciles(20);
    assert_eq!(cluster.restarted, ["shop-2", "shop-1"]);
}

#[test]
fn a_change_that_is_taken_back_at_once_is_taken_back_everywhere() {
    let mut cluster = Cluster::new("");
    cluster.change(", image: new", "r2");
    while cluster.restarted.is_empty() {
        cluster.reconciles(1);
    }
    cluster.change("", "r1");
    cluster.reconciles(20);
    assert_eq!(cluster.restarted, ["shop-2", "shop-2"]);
    assert_eq!(cluster.rollout().phase, RolloutPhase::Completed);
}

#[test]
fn whoever_wants_to_choose_the_moment_does() {
    let image = ", image: new";
    let mut cluster = Cluster::new("");
    cluster.change(&format!("{image}, updates: {{strategy: OnDelete}}"), "r2");
    cluster.reconciles(20);
    assert_eq!((cluster.restarted.len(), cluster.rollout().phase.clone()), (0, RolloutPhase::Pending));

    let mut cluster = Cluster::new("");
    cluster.change(&format!("{image}, updates: {{strategy: Supervised}}"), "r2");
    cluster.reconciles(20);
    assert_eq!((cluster.restarted.len(), cluster.rollout().phase.clone()), (2, RolloutPhase::Pending));
    assert!(cluster.rollout().message.as_ref().expect("a message").ends_with("pgherd.dev/switchover=any"));

    // The clock of the tests stands at 2023-11-14T22:13:20Z, a Tuesday.
    for (opens, restarted) in [("0 22 * * 2", 2), ("0 23 * * 2", 0)] {
        let mut cluster = Cluster::new("");
        cluster.change(&format!("{image}, updates: {{windows: [{{schedule: '{opens}', duration: 30m}}]}}"), "r2");
        cluster.reconciles(20);
        assert_eq!(cluster.restarted.len(), restarted, "{opens}");
        if restarted == 0 {
            let message = cluster.rollout().message.clone().expect("a message");
            assert!(message.ends_with("2023-11-14T23:00:00Z"), "{message}");
        }
    }
}

#[test]
fn a_node_that_takes_no_pods_is_waited_for() {
    let mut cluster = Cluster::new("");
    cluster.change(", image: new", "r2");
    cluster.seen.draining = Some(["node-2".to_owned()].into());
    cluster.reconciles(20);
    assert_eq!((cluster.restarted.len(), cluster.rollout().phase.clone()), (0, RolloutPhase::Pending));
    cluster.seen.draining = Some([].into());
    cluster.reconciles(20);
    assert_eq!(cluster.restarted.len(), 2);
}

#[test]
fn replicas_that_admit_no_session_delay_a_rollout_and_hold_it_only_for_another_image() {
    let mut cluster = Cluster::new("");
    cluster.change(", image: new", "r2");
    for (restarted, ordinal) in [(1, 2), (2, 1)] {
        assert!((0..40).any(|_| matches!(cluster.reconciles(1).action, Action::Planned(PlannedAction::Restart(_)))));
        let pod = &mut cluster.seen.pods[ordinal];
        pod.images = vec![Some("new".to_owned())];
        let status = pod.answer.as_mut().expect("an answer");
        (status.health.lockout, status.refuses_clients) = (Some(Lockout::Subtransactions), true);
        assert_eq!(cluster.reconciles(20).changes.updates_primary, None);
        assert_eq!(cluster.restarted.len(), restarted);
        assert!(cluster.rollout().message.as_ref().expect("a message").contains("64 subtransactions"));
    }
    cluster.seen.pods[0].images = vec![Some("new".to_owned())];
    assert_eq!(cluster.reconciles(1).changes.updates_primary, Some(PrimaryUpdate::Switchover { is_optional: true }));
}

#[test]
fn an_image_that_sorts_text_otherwise_waits_for_somebody() {
    let mut cluster = Cluster::new("");
    cluster.change(", image: new", "r2");
    if let Some(status) = &mut cluster.seen.pods[1].answer {
        status.stale_collations = Some(vec!["app (made with 2.36, now 2.41)".to_owned()]);
    }
    let plan = cluster.reconciles(20);
    assert_eq!((plan.action, cluster.rollout().phase.clone()), (Action::Nothing, RolloutPhase::Pending));
    assert!(cluster.rollout().message.as_ref().expect("a message").contains("app (made with 2.36, now 2.41)"));
}

#[test]
fn an_instance_that_does_not_come_up_ends_it_and_the_others_are_spared() {
    let mut cluster = Cluster::new("");
    cluster.change(", image: bad", "r2");
    while cluster.restarted.is_empty() {
        cluster.reconciles(1);
    }
    let stuck = cluster.seen.pods[2].answer.take();
    cluster.seen.pods[2].problem =
        Some(PodProblem { reason: Reason::ImagePullBackOff, message: "image bad: not found".to_owned() });
    // For a moment nobody answers as primary: that is no outage.
    let primary = cluster.seen.pods[0].answer.take();
    cluster.reconciles(30);
    cluster.seen.pods[0].answer = primary;
    cluster.reconciles(565);
    assert_eq!(cluster.rollout().phase, RolloutPhase::Running);
    cluster.reconciles(10);
    let rollout = cluster.rollout().clone();
    assert_eq!((rollout.phase.clone(), cluster.restarted.len()), (RolloutPhase::Stopped, 1));
    assert!(rollout.message.as_ref().expect("a message").contains("shop-2 did not come up"), "{rollout:?}");
    assert_eq!(rollout.refused["/image"], "bad");
    assert_eq!(rollout.worked, find_rolled_fields(&self::cluster(&format!("{{{SPEC}}}"))));

    // The earlier spec is in force again; the pod that never ran is made anew from it. Another change changes nothing about that.
    (cluster.spec, cluster.is_put_back) = (format!("{{{SPEC}}}"), true);
    cluster.generation += 1;
    (cluster.seen.template.revision, cluster.seen.pods[2].revision) = (Some("r1".to_owned()), Some("r1".to_owned()));
    (cluster.seen.pods[2].answer, cluster.seen.pods[2].problem) = (stuck, None);
    cluster.reconciles(20);
    assert_eq!((cluster.rollout().phase.clone(), cluster.restarted.len()), (RolloutPhase::Stopped, 1));
    cluster.is_put_back = false;
    cluster.change(", image: good", "r3");
    cluster.reconciles(20);
    assert_eq!(cluster.restarted.len(), 3);
}

/// These instances have a volume of the former class, and don't answer.
fn restarted_for_volumes(silent: &[usize], problem: Option<Reason>) -> Vec<String> {
    let mut cluster = Cluster::new("");
    cluster.spec = "{instances: 3, storage: {size: 10Gi, storageClassName: fast}}".to_owned();
    for (ordinal, pod) in cluster.seen.pods.iter_mut().enumerate() {
        let claim = VolumeClaim { name: format!("data-{}", pod.name), uid: "u".to_owned(), unbound_at: None };
        if silent.contains(&ordinal) {
            pod.volume_change = Some(VolumeChange { replaced: vec![claim], ..VolumeChange::default() });
            pod.problem = problem.map(|reason| PodProblem { reason, message: String::new() });
            pod.answer = None;
        }
    }
    cluster.reconciles(700);
    cluster.restarted.dedup();
    cluster.restarted
}

#[test]
fn a_volume_is_replaced_only_while_another_instance_serves_and_never_for_want_of_a_node() {
    for problem in [Some(Reason::Unschedulable), Some(Reason::CrashLoopBackOff), None] {
        assert_eq!(restarted_for_volumes(&[0, 1, 2], problem), [""; 0], "{problem:?}");
    }
    assert_eq!(restarted_for_volumes(&[1], Some(Reason::Unschedulable)), [""; 0]);
    assert_eq!(restarted_for_volumes(&[1], Some(Reason::CrashLoopBackOff)), ["shop-1"]);
}

#[test]
fn outdated_agents_restart_on_request_and_keep_their_volumes() {
    let mut cluster = Cluster::new("");
    cluster.seen.pods.iter_mut().for_each(make_outdated);
    cluster.seen.template.revision = Some("r2".to_owned());
    cluster.reconciles(20);
    assert_eq!(cluster.restarted, [""; 0]);
    cluster.reconcile(|cluster| cluster.requests.restart = Some("now".to_owned()));
    let actions = Vec::from_iter((0..30).map(|_| cluster.reconciles(1).action));
    assert_eq!(cluster.restarted, ["shop-2", "shop-1"]);
    assert!(matches!(actions.last(), Some(Action::Planned(PlannedAction::HandOver(_)))), "{actions:?}");
    let deletes = |it: &Action| matches!(it, Action::Planned(PlannedAction::Restart(it)) if !it.claims.is_empty());
    assert!(!actions.iter().any(deletes));
}

#[test]
fn a_second_pod_that_fails_with_a_change_ends_it_within_seconds_of_an_outage() {
    let mut cluster = Cluster::new("");
    cluster.change(", image: bad, postgresql: {parameters: {max_connections: '200'}}", "r2");
    let fail = |pod: &mut ObservedPod| {
        (pod.revision, pod.answer) = (Some("r2".to_owned()), None);
        pod.problem = Some(PodProblem { reason: Reason::ImagePullBackOff, message: "not found".to_owned() });
    };
    fail(&mut cluster.seen.pods[2]);
    cluster.reconciles(10);
    let message = cluster.rollout().message.as_deref();
    assert_eq!(message, Some("0 of 3 instances have the new image, max_connections; waiting for shop-2"));
    fail(&mut cluster.seen.pods[0]);
    cluster.reconciles(5);
    assert_eq!(cluster.rollout().phase, RolloutPhase::Stopped);
}

#[test]
fn a_change_whose_pods_are_refused_is_put_back_after_a_minute_without_a_primary() {
    for (change, phase) in
        [(", resources: {limits: {memory: 2Gi}}", RolloutPhase::Stopped), (", image: new", RolloutPhase::Running)]
    {
        let mut cluster = Cluster::new("");
        cluster.change(change, "r2");
        (cluster.seen.pods, cluster.seen.refusal) = (Vec::new(), Some("exceeded quota: team".to_owned()));
        cluster.reconciles(65);
        let RolloutStatus { phase: found, message, .. } = cluster.rollout();
        assert_eq!(
            (found, message.iter().any(|said| said.contains("exceeded quota"))),
            (&phase, phase == RolloutPhase::Stopped)
        );
    }
}
