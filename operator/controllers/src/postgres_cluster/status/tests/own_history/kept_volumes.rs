//! A recovery over volumes that hold a database: when that database serves, and when the cluster stays closed.

use pgherd_core::cluster::register::Term;
use pgherd_crds::PostgresCluster;

use super::*;
use crate::postgres_cluster::{
    build::config_map::build_instance_config,
    test_support::images,
    validate::{References, describe_recovery, validate_cluster},
};

fn recover(bucket: &str, more: &str) -> PostgresCluster {
    let store = format!("{{endpoint: 'https://s3.example.org', bucket: {bucket}}}");
    let recovery = format!("{{from: {{cluster: live, objectStore: {store}}}, {more}}}");
    cluster(&format!("{{instances: 3, storage: {{size: 10Gi}}, bootstrap: {{recovery: {recovery}}}}}"))
}

/// Old claims, whose data has come from the recovery of that earlier object.
fn kept(earlier: Option<PostgresCluster>) -> References {
    let note = earlier.and_then(|earlier| describe_recovery(&earlier)).map(|note| note.to_string());
    References {
        kept_claims: vec!["data-shop-0".into()],
        recovery_notes: Vec::from_iter(note),
        ..References::default()
    }
}

fn new_setup() -> StatusSetup {
    StatusSetup::new(MINIMAL, settled(at(1), "1", 1))
}

/// Runs three reconciles. Returns for each whether the instances refuse clients, and whether the cluster is Ready.
fn follow(object: &mut PostgresCluster, references: &References, setup: &mut StatusSetup) -> [(bool, bool); 3] {
    [(); 3].map(|()| {
        setup.cluster = validate_cluster(object, references, &images()).unwrap();
        let is_closed = build_instance_config(&setup.cluster, 3).awaits_masking;
        (is_closed, object.status.insert(setup.next()).is_true("Ready"))
    })
}

const CLOSED: [(bool, bool); 3] = [(true, false); 3];
const SERVING: [(bool, bool); 3] = [(false, true); 3];

#[test]
fn data_from_another_recovery_or_from_none_is_not_served_until_the_recovery_is_removed() {
    for earlier in [None, Some(recover("other", "")), Some(recover("old", "target: {immediate: true}"))] {
        let (mut object, references, mut setup) = (recover("old", ""), kept(earlier), new_setup());
        assert_eq!(follow(&mut object, &references, &mut setup), CLOSED);
        assert_eq!(value(object.status.as_ref().unwrap(), "Stalled"), ("True", "RecoverySkipped"));
        object.spec.bootstrap = None;
        assert_eq!(follow(&mut object, &references, &mut setup), SERVING);
    }
}

#[test]
fn data_from_the_same_recovery_serves_from_the_first_reconcile_on() {
    let references = kept(Some(recover("old", "letPostgresTry: true")));
    assert_eq!(follow(&mut recover("old", ""), &references, &mut new_setup()), SERVING);
}

#[test]
fn a_recovery_into_old_but_empty_claims_serves_once_it_is_done() {
    let mut setup = new_setup();
    let source = SourceReport { source: DataSource::Recovery, from: "b1".into(), ..SourceReport::default() };
    setup.observed.pods[0].answer.as_mut().unwrap().source = Some(source);
    let [_, rest @ ..] = follow(&mut recover("old", ""), &kept(None), &mut setup);
    assert_eq!(rest, [(false, true); 2]);
}

#[test]
fn old_volumes_behind_new_claims_are_not_served_either() {
    let mut setup = new_setup();
    setup.register().seal_term = Term(4);
    let [first, rest @ ..] = follow(&mut recover("old", ""), &References::default(), &mut setup);
    assert_eq!((first.1, rest), (false, [(true, false); 2]));
}

#[test]
fn a_cluster_that_serves_already_is_not_closed() {
    let (mut object, mut setup) = (recover("old", ""), new_setup());
    follow(&mut object, &kept(Some(recover("old", ""))), &mut setup);
    assert_eq!(follow(&mut object, &kept(None), &mut setup), SERVING);
}
