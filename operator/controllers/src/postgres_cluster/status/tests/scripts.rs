//! Scripts in the status.

mod copies;

use super::*;
use crate::context::scripts::{Masking, ScriptsState};

const SEED: &str =
    "{instances: 3, storage: {size: 10Gi}, scripts: [{name: seed, configMapKeyRef: {name: sql, key: a}}]}";

fn done(masking: Masking) -> ScriptsState {
    ScriptsState::Done { outdated: Vec::new(), masking }
}

fn answered(state: ScriptsState) -> StatusSetup {
    let mut setup = StatusSetup::new(SEED, settled(at(1), "1", 1));
    let (scripts, term) = (setup.cluster.scripts.clone(), setup.next().term);
    setup.scripts = Some(ScriptsVerdict { scripts, term, state, databases: [("seed".into(), "wiki".into())].into() });
    setup.next();
    setup
}

#[test]
fn a_cluster_is_ready_when_its_scripts_have_run_or_wait_for_a_migration() {
    for (state, ready, reason) in [
        (ScriptsState::Waiting("no answer".into()), "False", "ScriptsPending"),
        (ScriptsState::Running("seed".into()), "False", "ScriptsPending"),
        (ScriptsState::Failed("line 2".into()), "False", "ScriptFailed"),
        (ScriptsState::Postponed, "True", "ScriptsPostponed"),
        (done(Masking::default()), "True", "Current"),
    ] {
        let status = answered(state).next();
        assert_eq!((value(&status, "Ready").0, value(&status, "ScriptsCurrent").1), (ready, reason));
    }
}

#[test]
fn a_result_outlasts_a_new_operator_but_not_a_new_term() {
    let mut setup = answered(done(Masking::default()));
    setup.scripts = None;
    assert_eq!(value(&setup.next(), "Ready").0, "True");
    setup.cluster.status.term = Some(0);
    assert_eq!(value(&setup.next(), "Ready"), ("False", "ScriptsPending"));
}

#[test]
fn the_database_of_a_script_outlasts_a_new_operator() {
    let mut setup = answered(done(Masking::default()));
    assert_eq!(condition(&setup.next(), "ScriptsCurrent").message, "seed stays with the database wiki");
    setup.scripts = None;
    assert_eq!(setup.next().scripts[0].database, "wiki");
    setup.cluster.scripts.clear();
    assert_eq!(setup.next().scripts, []);
}

#[test]
fn a_copy_that_was_not_masked_says_so_and_is_not_ready_on_old_volumes() {
    let mut setup = answered(done(Masking { unrun: vec!["mask".into()], ..Masking::default() }));
    assert_eq!(value(&setup.next(), "ScriptsCurrent"), ("True", "Current"), "it is no copy");
    let from =
        "{cluster: shop, objectStore: {endpoint: 'https://s3', bucket: old, credentialsSecretRef: {name: keys}}}";
    let copy = format!("{{instances: 3, storage: {{size: 10Gi}}, bootstrap: {{recovery: {{from: {from}}}}}}}");
    setup.cluster.bootstrap = StatusSetup::new(&copy, settled(at(1), "1", 1)).cluster.bootstrap;
    let status = setup.next();
    assert_eq!((value(&status, "ScriptsCurrent"), value(&status, "Ready").0), (("False", "CopyNotMasked"), "True"));
    assert!(condition(&status, "ScriptsCurrent").message.contains("not masked by mask"));
    assert!(status.attention.unwrap().contains("CopyNotMasked"));
    setup.cluster.kept_claims = vec!["data-shop-0".into()];
    assert_eq!(value(&setup.next(), "Ready"), ("False", "CopyNotMasked"));
    setup.scripts.as_mut().unwrap().state = done(Masking { changed: vec!["mask".into()], ..Masking::default() });
    assert_eq!(value(&setup.next(), "Ready"), ("False", "CopyNotMasked"));
}

#[test]
fn a_copy_that_an_earlier_release_masked_stays_ready_with_a_warning() {
    let status = answered(done(Masking { unerased: vec!["mask".into()], ..Masking::default() })).next();
    assert_eq!((value(&status, "ScriptsCurrent"), value(&status, "Ready").0), (("True", "OldValuesRemain"), "True"));
    assert!(status.attention.unwrap().contains("OldValuesRemain"));
}
