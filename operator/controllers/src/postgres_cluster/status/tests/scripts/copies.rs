//! Copies whose agent or whose PostgresCluster is not the one that has recovered them.

use pgherd_core::{
    agent_api::DataSource,
    postgres::{lsn::Lsn, timeline::TimelineHistory},
};

use super::*;
use crate::{
    context::scripts::{Masking, ScriptsState},
    postgres_cluster::{
        build::config_map::build_instance_config,
        test_support::images,
        validate::{References, describe_recovery, validate_cluster},
    },
};

const COPY: &str = "{instances: 3, storage: {size: 10Gi}, \
    bootstrap: {recovery: {from: {cluster: live, objectStore: {endpoint: 'https://s3.example.org', bucket: old}}}}, \
    scripts: [{name: mask, run: EachCopy, configMapKeyRef: {name: sql, key: a}}]}";

#[test]
fn a_recovery_that_is_reported_after_a_restart_names_its_own_end() {
    let mut setup = StatusSetup::new(COPY, settled(at(1), "1", 1));
    let holder = setup.observed.pods[0].answer.as_mut().unwrap();
    holder.history = Some(TimelineHistory::root(TimelineId(1)).fork(Lsn(5), TimelineId(2)).fork(Lsn(9), TimelineId(3)));
    holder.source = Some(SourceReport { source: DataSource::Recovery, ..SourceReport::default() });
    holder.first_timeline = Some(TimelineId(2));
    let recovery = setup.next().recovery.unwrap();
    assert_eq!((recovery.source_timeline, recovery.timeline, recovery.lsn.as_deref()), (Some(1), Some(2), Some("0/5")));
}

#[test]
fn a_copy_on_old_volumes_admits_clients_only_while_it_is_proven_to_be_masked() {
    let (mut object, mut setup) = (cluster(COPY), StatusSetup::new(COPY, settled(at(1), "1", 1)));
    let mut of_earlier_cluster = build_instance_config(&setup.cluster, 3);
    assert!(!of_earlier_cluster.awaits_masking, "new volumes are masked while they are restored");
    of_earlier_cluster.uid = "earlier".into();
    let mut references = References {
        kept_claims: vec!["data-shop-0".into()],
        recovery_notes: vec![describe_recovery(&object).unwrap().to_string()],
        live_config: Some(of_earlier_cluster),
        ..References::default()
    };
    let done = |unrun: &[String]| ScriptsState::Done {
        outdated: Vec::new(),
        masking: Masking { unrun: unrun.to_vec(), ..Masking::default() },
    };
    let (unknown, unmasked) = (ScriptsState::Running("seed".into()), done(&["mask".into()]));
    for (state, is_closed) in [
        (&unknown, true),
        (&unmasked, true),
        (&unknown, true),
        (&done(&[]), false),
        (&unknown, false),
        (&unmasked, true),
    ] {
        let (scripts, term) = (setup.cluster.scripts.clone(), Some(setup.register().term.0));
        setup.scripts = Some(ScriptsVerdict { scripts, term, state: state.clone(), databases: Default::default() });
        // The configuration follows the status in the next reconcile.
        for _ in 0..2 {
            setup.cluster = validate_cluster(&object, &references, &images()).unwrap();
            let config = references.live_config.insert(build_instance_config(&setup.cluster, 3));
            assert!(!(object.status.insert(setup.next()).is_true("Ready") && config.awaits_masking), "{state:?}");
        }
        assert_eq!(references.live_config.as_ref().unwrap().awaits_masking, is_closed, "{state:?}");
    }
    object.spec.bootstrap = None;
    assert_eq!(validate_cluster(&object, &references, &images()).unwrap().closure, None);
}
