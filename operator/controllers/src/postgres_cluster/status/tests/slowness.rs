//! What is planned and said while the primary is slow.

use pgherd_core::{
    agent_api::{SlowPart, Slowness},
    cluster::{register::PrimaryStall, slowness::StallVerdict},
};

use super::*;
use crate::postgres_cluster::decide::{Action, ChangeKind, decide};

fn slow_down(setup: &mut StatusSetup, ordinal: usize, part: SlowPart, stalled_ms: u64) {
    let answer = setup.observed.pods[ordinal].answer.as_mut().unwrap();
    answer.slowness = Some(Slowness { part, silent_ms: 20_000, stalled_ms });
    answer.postgres_up = part == SlowPart::Disk;
}

/// The disk of shop-0 has stood still for 20 seconds.
fn stalled(spec: &str) -> StatusSetup {
    let mut setup = StatusSetup::new(spec, settled(at(1), "1", 1));
    slow_down(&mut setup, 0, SlowPart::Disk, 20_000);
    setup.register().stall = Some(PrimaryStall { part: SlowPart::Disk, ms: 20_000, is_confirmed: false });
    setup
}

fn plan(setup: &mut StatusSetup) {
    setup.plan = decide(&setup.cluster, &setup.observed, &mut setup.memory, at(setup.observed.read_at_ms));
}

#[test]
fn a_primary_that_commits_is_available_although_it_does_not_answer_its_agent() {
    let mut setup = StatusSetup::new(REQUIRED, settled(at(1), "1", 1));
    slow_down(&mut setup, 0, SlowPart::Postgres, 0);
    let status = setup.next();
    assert_eq!(value(&status, "PrimaryAvailable"), ("True", "Serving"));
    assert_eq!(
        condition(&status, "Responsive").message,
        "shop-0 is slow: its PostgreSQL does not answer queries or new connections"
    );
    assert_eq!(status.attention.as_deref().and_then(|words| words.split(',').next()), Some("SlowPostgres"));
}

#[test]
fn a_stalled_primary_is_kept_while_a_voter_is_slow_too_and_the_status_says_why() {
    let mut setup = stalled(REQUIRED);
    slow_down(&mut setup, 1, SlowPart::Disk, 20_000);
    plan(&mut setup);
    assert_eq!(setup.plan.action, Action::Nothing);
    let status = setup.next();
    assert_eq!(value(&status, "PrimaryAvailable"), ("False", "PrimaryStalled"));
    assert_eq!(
        condition(&status, "PrimaryAvailable").message,
        "shop-0 is stalled: its disk does not complete writes. It is kept, because no healthy replica could take over"
    );
    assert_eq!(value(&status, "Responsive"), ("False", "SlowDisk"));
}

#[test]
fn a_stall_is_confirmed_for_healthy_replicas_once_the_users_timeout_is_over() {
    let mut setup = stalled(REQUIRED);
    plan(&mut setup);
    let Action::Change { register, kind: ChangeKind::Stall } = &setup.plan.action else { panic!("{:?}", setup.plan) };
    assert!(register.confirmed_stall().is_some());

    let mut tolerant =
        stalled(&REQUIRED.replace("instances: 3", "instances: 3, failover: {stallTimeout: 1m, delay: 5s}"));
    plan(&mut tolerant);
    assert_eq!(tolerant.plan.action, Action::Nothing);
    assert_eq!(tolerant.plan.stall_verdict, Some(StallVerdict::Tolerate { left_ms: 45_000 }));
}
