//! Scripts in the status.

use super::*;
use crate::context::scripts::ScriptsState;

const SEED: &str =
    "{instances: 3, storage: {size: 10Gi}, scripts: [{name: seed, configMapKeyRef: {name: sql, key: a}}]}";

fn answered(state: ScriptsState) -> Round {
    let mut round = Round::new(SEED, settled(at(1), "1", 0));
    let (scripts, term) = (round.cluster.scripts.clone(), round.next().term);
    round.scripts = Some(ScriptsVerdict { scripts, term, state });
    round.next();
    round
}

#[test]
fn a_cluster_is_ready_when_its_scripts_have_run_or_wait_for_a_migration() {
    for (state, ready, reason) in [
        (ScriptsState::Waiting("no answer".into()), "False", "ScriptsPending"),
        (ScriptsState::Running("seed".into()), "False", "ScriptsPending"),
        (ScriptsState::Failed("line 2".into()), "False", "ScriptFailed"),
        (ScriptsState::Postponed, "True", "ScriptsPostponed"),
        (ScriptsState::Done { outdated: Vec::new() }, "True", "Current"),
    ] {
        let status = answered(state).next();
        assert_eq!((value(&status, "Ready").0, value(&status, "ScriptsCurrent").1), (ready, reason));
    }
}

#[test]
fn a_result_outlasts_a_new_operator_but_not_a_new_term() {
    let mut round = answered(ScriptsState::Done { outdated: Vec::new() });
    round.scripts = None;
    assert_eq!(value(&round.next(), "Ready").0, "True");
    round.cluster.status.term = Some(0);
    assert_eq!(value(&round.next(), "Ready"), ("False", "ScriptsPending"));
}
