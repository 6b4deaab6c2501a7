//! Changes of the primary, before, while and after they happen.

use pgherd_core::{
    agent_api::UnloggedReport,
    cluster::{
        register::{Handover, Term},
        restart::register_restarting,
    },
    postgres::lsn::Lsn,
};
use pgherd_crds::{names::keys, v1alpha1::postgres_cluster::SwitchoverStatus};

use super::*;
use crate::postgres_cluster::observe::pod::Crash;

/// shop-0 is silent for three reconciles, then serves the next term in the pod with this UID.
fn fail_over(setup: &mut StatusSetup, uid: &str) -> PostgresClusterStatus {
    let mut answer = setup.observed.pods[0].answer.take().unwrap();
    (0..3).for_each(|_| drop(setup.next()));
    let register = setup.register();
    let term = Term(register.term.0 + 1);
    (register.term, register.seal_term, answer.term) = (term, term, term);
    register.holder.as_mut().unwrap().pod_uid = uid.into();
    (setup.observed.pods[0].answer, setup.observed.pods[0].uid) = (Some(answer), uid.into());
    let (at, reason) = (at(setup.observed.read_at_ms).wall.to_string(), format!("term {term}"));
    setup.memory.last_failover =
        Some(LastFailover { from: "shop-0".into(), term: term.0, at, reason, ..LastFailover::default() });
    setup.next()
}

#[test]
fn a_failover_has_its_cause_and_its_time_without_writes_and_ten_are_kept() {
    let mut setup = StatusSetup::new(OFF, settled(at(1), "1", 0));
    setup.next();
    let deleted = fail_over(&mut setup, "new").last_failover.unwrap();
    assert_eq!(
        (deleted.cause.as_deref(), deleted.without_writes_ms),
        (Some("its pod was deleted or evicted"), Some(4_000))
    );
    assert_eq!(deleted.without_writes_at_least, None);
    setup.observed.pods[0].last_crash = Some(Crash { at: at(6_000).wall, why: "out of memory".into() });
    let status = fail_over(&mut setup, "new");
    assert_eq!(status.last_failover.as_ref().unwrap().cause.as_deref(), Some("out of memory"));
    assert_eq!(status.earlier_failovers[0].cause, deleted.cause);
    setup.availability = Availability::default();
    assert_eq!(setup.next(), status, "after a restart of the operator");

    (0..20).for_each(|_| drop(fail_over(&mut setup, "new")));
    let status = setup.next();
    assert_eq!(status.last_failover.unwrap().cause, None, "that crash was long before");
    assert_eq!((status.earlier_failovers.len(), status.earlier_failovers[0].reason.as_str()), (9, "term 22"));
}

#[test]
fn an_open_election_names_who_is_ahead_and_who_is_missing() {
    let mut setup = StatusSetup::new(REQUIRED, settled(at(1), "1", 1));
    assert_eq!(setup.next().election, None);
    setup.register().seal_term = Term(2);
    setup.observed.pods[0].answer = None;
    setup.observed.pods[2].answer.as_mut().unwrap().received_lsn = Lsn(0x400_0000);
    assert!(setup.next().election.unwrap().answered.iter().all(|it| it.lsn.is_none()), "they still receive WAL");
    setup.observed.pods[1..].iter_mut().for_each(|pod| pod.answer.as_mut().unwrap().receiver = None);
    let election = setup.next().election.unwrap();
    let answered: Vec<_> = election.answered.iter().map(|it| (it.pod.as_str(), it.lsn.as_deref().unwrap())).collect();
    assert_eq!(answered, [("shop-2", "0/4000000"), ("shop-1", "0/3000000")]);
    assert_eq!(election.missing, ["shop-0"]);
    setup.observed.pods[2].answer.as_mut().unwrap().postgres_up = false;
    let election = setup.next().election.unwrap();
    assert_eq!(
        (election.answered[0].pod.as_str(), election.missing),
        ("shop-1", vec!["shop-0".into(), "shop-2".into()])
    );
}

#[test]
fn a_reconcile_that_is_still_failing_over_does_not_leave_the_cluster_ready() {
    let mut shop = cluster(MINIMAL);
    shop.status = Some(StatusSetup::new(MINIMAL, settled(at(1), "1", 1)).next());
    let status = build_outage_status(&shop, Reason::FailingOver, at(2_000)).unwrap();
    assert_eq!([value(&status, "Ready"), value(&status, "PrimaryAvailable")], [("False", "FailingOver"); 2]);
    assert_eq!(status.ready_instances.as_deref(), Some("0/3"));
    shop.status = Some(status);
    assert_eq!(build_outage_status(&shop, Reason::FailingOver, at(3_000)), None);
}

#[test]
fn a_switchover_raises_no_warning() {
    let mut setup = StatusSetup::new(MINIMAL, settled(at(1), "1", 1));
    let before = setup.next();
    setup.register().handover = Some(Handover { target: None, reason: "drain".into(), demotion: None });
    setup.register().released = true;
    setup.memory.last_failover =
        Some(LastFailover { planned: Some(true), to: "shop-1".into(), ..LastFailover::default() });
    let status = setup.next();
    assert_eq!((value(&status, "Ready").1, status.attention.as_deref()), ("SwitchingOver", None));
    assert_eq!(events(&before, &status), ["SwitchedOver"]);
}

#[test]
fn a_second_refusal_can_be_told_from_the_first() {
    let mut setup = StatusSetup::new(MINIMAL, settled(at(1), "1", 1));
    let mut refuse = |value: &str| {
        setup.plan.changes.switchover =
            Some(SwitchoverStatus { phase: "Refused".into(), ..SwitchoverStatus::default() });
        setup.executed.requests = vec![RequestStatus {
            annotation: keys::SWITCHOVER.into(),
            value: value.into(),
            ..RequestStatus::default()
        }];
        let status = setup.next();
        assert_eq!(status.requests, std::mem::take(&mut setup.executed.requests));
        assert_eq!(setup.next(), status);
        status.switchover.unwrap().at.unwrap()
    };
    assert_eq!([refuse("a"), refuse("b")], [1_001, 3_001].map(|ms| at(ms).wall.to_string()));
}

#[test]
fn an_operator_that_began_to_lead_during_the_outage_counts_it_from_the_first_sign() {
    let mut setup = StatusSetup::new(MINIMAL, settled(at(1), "1", 1));
    let decided_at = at(setup.observed.read_at_ms).wall.to_string();
    setup.memory.last_failover =
        Some(LastFailover { term: 1, at: decided_at, detect_ms: 7_000, seal_ms: 300, ..LastFailover::default() });
    let record = setup.next().last_failover.unwrap();
    assert_eq!((record.without_writes_ms, record.without_writes_at_least), (Some(8_300), Some(true)));
}

#[test]
fn what_a_failover_lost_is_kept_after_the_next_change_of_the_primary() {
    let mut setup = StatusSetup::new(MINIMAL, settled(at(1), "1", 1));
    let lossy =
        LastFailover { term: 1, possible_loss_bytes: 4_096, divergent_bytes: Some(120), ..LastFailover::default() };
    setup.cluster.status.last_failover = Some(lossy);
    let earlier = fail_over(&mut setup, "new").earlier_failovers.remove(0);
    assert_eq!((earlier.possible_loss_bytes, earlier.divergent_bytes), (Some(4_096), Some(120)));
}

#[test]
fn a_container_that_ran_out_of_memory_is_reported_once_although_no_failover_follows() {
    let mut setup = StatusSetup::new(MINIMAL, settled(at(1), "1", 1));
    let mut restart = |at_ms, for_memory| {
        let pod = &mut setup.observed.pods[1];
        pod.last_crash = Some(Crash { at: at(at_ms).wall, why: "its container ended".into() });
        pod.restarted_for_memory = for_memory;
        setup.next()
    };
    let crashed = restart(0, false);
    assert_eq!(crashed.members[1].last_kill, None);
    let killed = restart(1_000, true);
    assert_eq!(events(&crashed, &killed), ["ProcessKilled"]);
    assert_eq!(restart(1_000, true).members, killed.members);
    let killed_again = restart(3_000, true);
    assert_eq!(events(&killed, &killed_again), ["ProcessKilled"]);
    assert_eq!(restart(4_000, false).members, killed_again.members, "another crash does not erase it");
}

#[test]
fn a_failover_reports_all_unlogged_tables_once_and_a_switchover_only_those_that_had_rows() {
    let names = |names: &[&str]| Vec::from_iter(names.iter().map(|name| (*name).to_owned()));
    for (planned, used, emptied) in
        [(None, &[][..], &["a", "b"][..]), (Some(true), &["b"], &["b"]), (Some(true), &[], &[])]
    {
        let mut setup = StatusSetup::new(OFF, settled(at(1), "1", 0));
        let report = UnloggedReport::Found { relations: names(&["a", "b"]), used: names(used) };
        setup.observed.pods[0].answer.as_mut().unwrap().health.unlogged = Some(report);
        let before = setup.next();
        (setup.register().term, setup.register().seal_term) = (Term(2), Term(2));
        setup.observed.pods[0].answer.as_mut().unwrap().term = Term(2);
        setup.memory.last_failover = Some(LastFailover { term: 2, planned, ..LastFailover::default() });
        let [after, later] = [setup.next(), setup.next()];
        assert_eq!(after.last_failover.as_ref().unwrap().emptied, Some(names(emptied)));
        assert_eq!(events(&before, &after).contains(&"UnloggedTablesEmptied"), !emptied.is_empty());
        assert!(!events(&after, &later).contains(&"UnloggedTablesEmptied"));
    }
}

#[test]
fn a_restart_in_place_is_no_unplanned_outage() {
    let mut setup = StatusSetup::new(OFF, settled(at(1), "1", 0));
    let before = setup.next();
    *setup.register() = Register { released: true, ..register_restarting(setup.register()).unwrap() };
    let during = setup.next();
    assert_eq!((value(&during, "PrimaryAvailable").1, during.attention.as_deref()), ("PrimaryRestarting", None));
    assert_eq!(events(&before, &during), [""; 0]);
}
