//! `Ready` and `Stalled` are neither ahead of the cluster nor behind it.

use pgherd_crds::v1alpha1::postgres_cluster::{RestoreStatus, UpgradeStatus};

use super::*;
use crate::postgres_cluster::observe::pod::Crash;

fn next_reason(setup: &mut StatusSetup) -> String {
    condition(&setup.next(), "Ready").reason.clone()
}

#[test]
fn a_first_primary_that_has_no_label_yet_is_no_outage() {
    let mut setup = StatusSetup::new(MINIMAL, settled(at(1), "1", 1));
    let system_id = setup.register().system_id.take();
    setup.observed.pods[0].role = None;
    setup.next();
    setup.register().system_id = system_id;
    assert_eq!(next_reason(&mut setup), "Bootstrapping");
    setup.observed.pods.clear();
    assert_eq!(next_reason(&mut setup), "PrimaryUnavailable");
}

#[test]
fn ready_waits_until_the_nodes_know_the_primary() {
    let mut setup = StatusSetup::new(MINIMAL, settled(at(1), "1", 1));
    setup.observed.pods[0].ready = false;
    assert_eq!([(); 3].map(|()| next_reason(&mut setup)), ["Routing"; 3]);
    setup.observed.pods[0].ready = true;
    assert_eq!([(); 3].map(|()| next_reason(&mut setup)), ["Routing", "Routing", "Ready"]);
    setup.availability = Availability::default();
    assert_eq!(next_reason(&mut setup), "Ready", "after a restart of the operator");
}

#[test]
fn ready_waits_for_the_pooler_and_a_later_failure_needs_attention() {
    let mut setup = StatusSetup::new("{instances: 3, storage: {size: 10Gi}, pooler: {}}", settled(at(1), "1", 1));
    assert_eq!(next_reason(&mut setup), "PoolerStarting");
    setup.pooler().problem = Some("exceeded quota".into());
    assert_eq!(condition(&setup.next(), "Ready").message, "Deployment shop-pooler: exceeded quota");
    (setup.pooler().serves, setup.pooler().problem) = (true, None);
    assert_eq!(next_reason(&mut setup), "Ready");
    setup.pooler().serves = false;
    let status = setup.next();
    assert_eq!((value(&status, "Ready").0, status.attention.as_deref()), ("True", Some("PoolerFailing")));
}

#[test]
fn an_upgrade_that_is_checked_is_not_done_and_one_that_waits_is_shown() {
    let mut setup = StatusSetup::new(MINIMAL, settled(at(1), "1", 1));
    for (phase, ready, reconciling) in [
        ("Pending", ("True", "UpdatePending"), "False"),
        ("Checking", ("False", "Checking"), "True"),
        ("Refused", ("True", "Ready"), "False"),
    ] {
        setup.plan.changes.upgrade = Some(UpgradeStatus { phase: phase.into(), ..UpgradeStatus::default() });
        let status = setup.next();
        assert_eq!((value(&status, "Ready"), value(&status, "Reconciling").0), (ready, reconciling));
    }
}

#[test]
fn a_refused_restore_does_not_erase_the_last_completed_one() {
    let mut setup = StatusSetup::new(MINIMAL, settled(at(1), "1", 1));
    let restore =
        |id: &str, phase: &str| Some(RestoreStatus { id: id.into(), phase: phase.into(), ..RestoreStatus::default() });
    setup.cluster.status.restore = restore("a", "Completed");
    setup.plan.changes.restore = restore("b", "Checking");
    assert_eq!(next_reason(&mut setup), "Checking");
    setup.plan.changes.restore = restore("b", "Refused");
    assert_eq!(setup.next().earlier_restore, restore("a", "Completed"));
    setup.plan.changes.restore = None;
    let status = setup.next();
    assert_eq!((status.restore, status.earlier_restore), (restore("a", "Completed"), None));
}

#[test]
fn a_stall_lasts_while_the_kubelet_tries_again() {
    for (back_off, between) in
        [(Reason::ImagePullBackOff, Some(Reason::ErrImagePull)), (Reason::CrashLoopBackOff, None)]
    {
        let mut setup = StatusSetup::new(MINIMAL, settled(at(1), "1", 1));
        let answer = setup.observed.pods[2].answer.take();
        setup.observed.pods[2].last_crash = Some(Crash { at: at(0).wall, why: String::new() });
        for reason in [Some(back_off), between, Some(back_off)] {
            setup.observed.pods[2].problem = reason.map(|reason| PodProblem { reason, message: "why".into() });
            assert_eq!(value(&setup.next(), "Stalled"), ("True", back_off.as_str()));
        }
        (setup.observed.pods[2].answer, setup.observed.pods[2].problem) = (answer, None);
        assert_eq!(value(&setup.next(), "Stalled").0, "False");
    }
}

#[test]
fn an_invalid_spec_does_not_hide_an_outage() {
    let mut setup = StatusSetup::new(MINIMAL, settled(at(1), "1", 1));
    setup.observed.pods.clear();
    let status = build_stalled_status(&cluster(MINIMAL), Some(setup.next()), Reason::InvalidSpec, "why", at(2_000));
    assert_eq!(value(&status, "Ready"), ("False", "PrimaryUnavailable"));
    assert_eq!(status.attention.as_deref(), Some("InvalidSpec,PrimaryUnavailable"));
}

#[test]
fn a_hibernated_cluster_remembers_how_many_instances_it_had() {
    let mut setup = StatusSetup::new(MINIMAL, settled(at(1), "1", 1));
    for (instances, remembered) in [(3, None), (0, Some(3)), (0, Some(3)), (2, None)] {
        setup.cluster.instances = instances;
        assert_eq!(setup.next().hibernated_instances, remembered);
    }
}

#[test]
fn the_time_without_a_backup_counts_from_the_first_status_with_a_store() {
    for (spec, since) in [(MINIMAL, None), (FULL, Some(at(1_001).wall.as_second()))] {
        let mut setup = StatusSetup::new(spec, settled(at(1), "1", 1));
        let [_, status] = [setup.next(), setup.next()];
        assert_eq!(sample::build_sample(setup.input(&setup.observed), &status).without_backup_since, since);
    }
}

#[test]
fn a_pgbouncer_with_the_known_flaw_is_named_only_in_mode_transaction_and_the_cluster_stays_ready() {
    for (mode, version, is_named) in
        [("Transaction", "1.26.1", true), ("Transaction", "1.26.2", false), ("Session", "1.26.1", false)]
    {
        let spec = format!("{{instances: 3, storage: {{size: 10Gi}}, pooler: {{mode: {mode}}}}}");
        let mut setup = StatusSetup::new(&spec, settled(at(1), "1", 1));
        setup.observed.exemption.has_stateful_set = true;
        setup.observed.exemption.pooling_transactions = [PoolerTarget::Primary].into();
        *setup.pooler() =
            ObservedPooler { serves: true, versions: [version.to_owned()].into(), ..ObservedPooler::default() };
        setup.next();
        let status = setup.next();
        assert_eq!((status.condition("PoolerSecure").is_some(), value(&status, "Ready").0), (is_named, "True"));
    }
}

#[test]
fn a_full_pool_is_a_hint_that_outlasts_a_restart_of_the_operator() {
    let mut setup = StatusSetup::new("{instances: 3, storage: {size: 10Gi}, pooler: {}}", settled(at(1), "1", 1));
    let pool = pgherd_core::agent_api::PoolName { database: "wiki".to_owned(), role: "app".to_owned() };
    for (full_pools, is_named) in [(None, false), (Some([pool].into()), true), (None, true), (Some([].into()), false)] {
        *setup.pooler() = ObservedPooler { serves: true, full_pools, ..ObservedPooler::default() };
        setup.next();
        let status = setup.next();
        let named = status.condition("PoolsHaveRoom").map(|it| it.message.contains("role app in database wiki"));
        assert_eq!((named, value(&status, "Ready").0, &status.attention), (is_named.then_some(true), "True", &None));
    }
}

#[test]
fn alt_names_beside_a_given_certificate_are_reported_as_ignored() {
    for (tls, attention) in [("", None), (", secretRef: {name: own}", Some("AltNamesIgnored"))] {
        let spec = format!("{{instances: 3, storage: {{size: 10Gi}}, tls: {{altNames: [db.example.org]{tls}}}}}");
        let status = StatusSetup::new(&spec, settled(at(1), "1", 1)).next();
        assert_eq!(status.condition("SpecFollowed").map(|it| it.reason.as_str()), attention);
    }
}

#[test]
fn a_node_without_its_relay_is_named_but_only_a_relay_without_any_pod_delays_ready() {
    for (ready, missing, expected) in
        [(0, 3, ("False", Some("RelayNotReady"))), (2, 1, ("True", Some("RelayNotReady"))), (3, 0, ("True", None))]
    {
        let mut setup = StatusSetup::new("{instances: 3, storage: {size: 10Gi}, relay: {}}", settled(at(1), "1", 1));
        setup.observed.relay = crate::kubernetes::relay::RelayCoverage { ready, missing };
        let status = setup.next();
        assert_eq!((value(&status, "Ready").0, status.attention.as_deref()), expected);
    }
}
