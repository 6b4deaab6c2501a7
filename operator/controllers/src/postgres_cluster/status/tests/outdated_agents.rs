//! Clusters whose agents are older than the previous release.

use pgherd_core::cluster::{failover::Step, removal::RemovalError};
use pgherd_crds::v1alpha1::postgres_cluster::SynchronousMode;

use super::*;
use crate::postgres_cluster::{
    decide::{Action, changes::claims::find_kept, decide, decide_failover_step},
    effective::fit_to_cluster,
    observe::testing::{make_outdated, sealed},
};

/// An asynchronous cluster whose spec names no mode, just after the operator's upgrade.
fn upgraded(outdated: &[usize]) -> StatusSetup {
    let mut setup = StatusSetup::new(OFF, settled(at(1), "1", 0));
    setup.next();
    setup.observed.template.revision = Some("r2".to_owned());
    for pod in &mut setup.observed.pods {
        pod.answer.as_mut().unwrap().agent_version = Some("0.12.0".to_owned());
    }
    outdated.iter().for_each(|ordinal| make_outdated(&mut setup.observed.pods[*ordinal]));
    setup
}

/// One reconcile with the default mode.
fn follow(setup: &mut StatusSetup) -> PostgresClusterStatus {
    let wanted = ValidatedCluster { status: setup.cluster.status.clone(), ..validated(MINIMAL) };
    setup.cluster = fit_to_cluster(&wanted, &setup.observed).into_owned();
    setup.plan = decide(&setup.cluster, &setup.observed, &mut setup.memory, at(setup.observed.read_at_ms));
    setup.next()
}

fn find_mode(status: &PostgresClusterStatus) -> SynchronousMode {
    status.effective.as_ref().unwrap().synchronous_mode
}

#[test]
fn outdated_agents_are_named_and_keep_their_mode_until_the_last_one_has_restarted() {
    let mut setup = upgraded(&[0, 2]);
    let status = follow(&mut setup);
    assert_eq!(value(&status, "Ready"), ("True", "Ready"));
    assert!(condition(&status, "AgentsSupported").message.starts_with("the agent of shop-0, shop-2 is too old"));
    assert_eq!(status.list_needs(at(1).wall), ["AgentsOutdated"]);
    assert_eq!((find_mode(&status), &setup.plan.action), (SynchronousMode::Off, &Action::Nothing));

    setup.observed.pods[0] = settled(at(1), "1", 0).pods.remove(0);
    setup.observed.pods[2].answer = None;
    let status = follow(&mut setup);
    assert!(status.calls_attention_to("AgentsOutdated"), "a missed answer changes nothing");
    assert_eq!(find_mode(&status), SynchronousMode::Off);

    setup.observed.pods[2].revision = Some("r2".to_owned());
    let status = follow(&mut setup);
    assert!(!status.calls_attention_to("AgentsOutdated"));
    assert_eq!(find_mode(&status), SynchronousMode::Preferred);
}

#[test]
fn agents_of_the_previous_release_raise_no_alarm_and_get_the_default_mode() {
    let mut setup = upgraded(&[]);
    let status = follow(&mut setup);
    assert_eq!((status.attention.as_deref(), status.list_needs(at(1).wall).len()), (Some("RestartNeeded"), 0));
    assert_eq!((find_mode(&status), &setup.plan.voters), (SynchronousMode::Preferred, &Some(voters(&[1, 2], 1))));
}

#[test]
fn the_mode_stays_while_the_agents_have_not_answered_yet() {
    let mut setup = upgraded(&[]);
    setup.observed.pods.iter_mut().for_each(|pod| pod.answer = None);
    let status = follow(&mut setup);
    assert_eq!((find_mode(&status), status.calls_attention_to("AgentsOutdated")), (SynchronousMode::Off, false));
}

#[test]
fn a_synchronous_cluster_stays_synchronous_beside_an_outdated_agent() {
    let mut setup = StatusSetup::new(MINIMAL, settled(at(1), "1", 1));
    setup.next();
    make_outdated(&mut setup.observed.pods[1]);
    assert_eq!(find_mode(&follow(&mut setup)), SynchronousMode::Preferred);
    let asked = ValidatedCluster { status: upgraded(&[]).cluster.status, ..validated(REQUIRED) };
    assert_eq!(fit_to_cluster(&asked, &setup.observed).synchronous_mode, SynchronousMode::Required);
}

#[test]
fn the_volume_of_an_outdated_agent_stays() {
    let setup = upgraded(&[1]);
    let kept = |pod| find_kept(&setup.cluster, &setup.observed, pod);
    assert_eq!((kept("shop-1"), kept("shop-2")), (Some(RemovalError::AgentOutdated), None));
}

#[test]
fn outdated_agents_fail_over_in_their_present_mode() {
    let mut setup = upgraded(&[0, 1, 2]);
    follow(&mut setup);
    setup.observed.pods[0].answer = None;
    for status in setup.observed.pods.iter_mut().filter_map(|pod| pod.answer.as_mut()) {
        status.receiver = None;
    }
    let cluster = ValidatedCluster { status: setup.cluster.status.clone(), ..validated(MINIMAL) };
    let (cluster, mut memory) = (fit_to_cluster(&cluster, &setup.observed).into_owned(), Memory::default());
    let mut decide_at = |ms, seen: &Observed| {
        decide(&cluster, &Observed { read_at_ms: ms, ..seen.clone() }, &mut memory, at(ms)).action
    };
    let actions = Vec::from_iter((0..=12).map(|second| decide_at(second * 1_000 + 1, &setup.observed)));
    let Some(Action::Failover(Step::Seal { term, .. })) = actions.last() else { panic!("{actions:?}") };
    setup.register().seal_term = *term;
    decide_at(13_000, &setup.observed);
    let (lease, seals) =
        (&setup.observed.register.as_ref().unwrap().view, [sealed(1, 0x300_0000), sealed(2, 0x300_0100)]);
    let step = decide_failover_step(&cluster, lease, &setup.observed, &memory, Some(&seals));
    assert!(matches!(&step, Step::Claim { pod, .. } if pod == "shop-2"), "{step:?}");
}
