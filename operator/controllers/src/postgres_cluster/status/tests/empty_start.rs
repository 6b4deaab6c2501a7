//! A new cluster that must not start empty.

use kube::ResourceExt;
use pgherd_core::agent_api::{Bootstrap, EmptyStartRefusal, FoundBackups, InstanceStatus, ResumeStatus};
use pgherd_crds::names::keys;
use serde_json::{Value, json};

use super::*;
use crate::postgres_cluster::{
    build::config_map::build_instance_config,
    test_support::images,
    validate::{References, validate_cluster},
};

fn with_store(backup: &str, more: &str) -> String {
    let store = "objectStore: {endpoint: 'https://s3', bucket: backups}";
    format!("{{instances: 3, storage: {{size: 10Gi}}, backup: {{{store}, {backup}}}, {more}}}")
}

fn refusing(refusal: EmptyStartRefusal, phase: Phase) -> StatusSetup {
    let mut setup = StatusSetup::new(&with_store("", ""), settled(at(1), "1", 1));
    setup.register().system_id = None;
    let resume = Some(ResumeStatus { refusal: Some(refusal), ..ResumeStatus::default() });
    setup.observed.pods[0].answer = Some(Box::new(InstanceStatus { phase, resume, ..empty_agent(0) }));
    setup
}

fn found() -> StatusSetup {
    let found = FoundBackups { system_id: "42".to_owned(), last_backup: None, other_version: Some(16) };
    refusing(EmptyStartRefusal::BackupsFound(found), Phase::Failed)
}

fn is_guarded(spec: &str, command: &str) -> bool {
    let mut object = cluster(spec);
    object.annotations_mut().insert(keys::START_EMPTY.to_owned(), command.to_owned());
    build_instance_config(&validate_cluster(&object, &References::default(), &images()).unwrap(), 3).guards_empty_start
}

#[test]
fn the_printed_command_opens_only_this_object() {
    let status = found().next();
    assert_eq!([value(&status, "Stalled").1, value(&status, "Ready").1], ["BackupsFound"; 2]);
    assert_eq!(value(&status, "BackupHealthy").0, "Unknown", "it must not say that there is no backup");
    let message = &condition(&status, "Stalled").message;
    let command = message.lines().find_map(|line| line.split_once("start-empty=")).unwrap().1;
    for (answer, expected) in [(command, false), ("99999999-2222-3333-4444-555555555555", true), ("true", true)] {
        assert_eq!(is_guarded(&with_store("", ""), answer), expected, "{answer}");
    }
}

#[test]
fn the_printed_restore_reads_the_old_prefix_and_writes_to_a_new_one() {
    let status = found().next();
    let patch: Value =
        serde_json::from_str(condition(&status, "Stalled").message.split('\'').rev().nth(1).unwrap()).unwrap();
    let mut spec = patch["spec"].clone();
    spec["backup"]["objectStore"]["endpoint"] = json!("https://s3");
    spec["backup"]["objectStore"]["bucket"] = json!("backups");
    (spec["instances"], spec["storage"]) = (json!(3), json!({"size": "1Gi"}));
    let patched = validate_cluster(&cluster(&spec.to_string()), &References::default(), &images()).unwrap();
    let Bootstrap::Recovery { from, .. } = patched.bootstrap else { panic!("{spec}") };
    assert_eq!((from.cluster.root().as_str(), patched.image.as_str()), ("web/shop/42", "registry/pg:16"));
    assert_eq!(patched.store.unwrap().config.prefix, "web-restored");
}

#[test]
fn the_printed_restore_does_not_mask_the_lost_database() {
    let script = |name, run| format!("{{name: {name}, run: {run}, configMapKeyRef: {{name: sql, key: a}}}}");
    for (second, expected) in [("EachCopy", json!(["seed"])), ("OnChange", Value::Null)] {
        let mut setup = found();
        setup.cluster =
            validated(&with_store("", &format!("scripts: [{}, {}]", script("seed", "Once"), script("mask", second))));
        let status = setup.next();
        let patch: Value =
            serde_json::from_str(condition(&status, "Stalled").message.split('\'').rev().nth(1).unwrap()).unwrap();
        let names = patch["spec"]["scripts"].as_array().map(|all| Vec::from_iter(all.iter().map(|it| &it["name"])));
        assert_eq!(json!(names), expected);
    }
}

#[test]
fn a_migration_that_stays_in_the_manifest_does_not_turn_the_guard_off_and_the_printed_restore_removes_it() {
    let spec = with_store("", "migration: {from: {clusterRef: {name: old}}}");
    assert!(is_guarded(&spec, ""));
    let mut setup = found();
    setup.cluster = validated(&spec);
    let status = setup.next();
    assert!(condition(&status, "Stalled").message.contains(r#""migration":null"#));
}

#[test]
fn a_throwaway_cluster_needs_no_request() {
    for spec in
        [with_store("restoreOnCreate: Never", ""), with_store("restoreOnCreate: IfFound", ""), MINIMAL.to_owned()]
    {
        assert!(!is_guarded(&spec, ""), "{spec}");
    }
    assert_eq!(
        StatusSetup::new(&with_store("restoreOnCreate: Never", ""), settled(at(1), "1", 1)).cluster.resume,
        None
    );
}

#[test]
fn a_store_that_fails_is_named_at_once_and_stalls_the_cluster_only_if_that_lasts() {
    let mut setup = refusing(EmptyStartRefusal::StoreFails("https://s3: refused".to_owned()), Phase::Waiting);
    let status = setup.next();
    assert_eq!((value(&status, "Ready"), value(&status, "Stalled").0), (("False", "WaitingForStore"), "False"));
    assert!(condition(&status, "Ready").message.contains("https://s3: refused"));
    setup.observed.pods[0].answer.as_mut().unwrap().health.repeated_error = Some("refused".to_owned());
    assert_eq!(value(&setup.next(), "Stalled"), ("True", "WaitingForStore"));
}
