//! Whether the scripts of `spec.scripts` have run, as the spec has them now and in the data of this term.

use pgherd_core::agent_api::Bootstrap;
use pgherd_crds::{Reason, v1alpha1::conditions::SCRIPTS_CURRENT};

use super::{Draft, StatusInput, Why};
use crate::context::scripts::ScriptsState;

/// None if the spec has no scripts.
pub(super) fn scripts_current(input: &StatusInput<'_>) -> Option<Draft> {
    let cluster = input.cluster;
    cluster.scripts.first()?;
    let term = input.observed.register().map(|register| register.term.0);
    let found = input.scripts.filter(|found| found.scripts == cluster.scripts && found.term == term);
    let known = input.published(SCRIPTS_CURRENT).filter(|known| {
        known.status != "Unknown"
            && known.observed_generation == Some(cluster.generation)
            && cluster.status.term == term
    });
    let unknown = |reason, message: String| Draft::new(SCRIPTS_CURRENT, "Unknown", reason, message);
    let waits = "waiting for the primary to run spec.scripts";
    Some(match (found.map(|found| &found.state), known) {
        (Some(ScriptsState::Done { outdated }), _) => {
            Draft::new(SCRIPTS_CURRENT, "True", Reason::Current, describe_skipped(input, outdated))
        }
        (Some(ScriptsState::Failed(why)), _) => Draft::new(SCRIPTS_CURRENT, "False", Reason::ScriptFailed, why),
        (Some(ScriptsState::Running(script)), _) => unknown(Reason::ScriptsPending, format!("{script} is running")),
        (Some(ScriptsState::Postponed), _) => {
            unknown(Reason::ScriptsPostponed, "spec.scripts waits until the migration has ended".to_owned())
        }
        // A result outlasts a restart of the operator, and a primary that does not answer.
        (_, Some(known)) => Draft::kept(known),
        (Some(ScriptsState::Waiting(why)), None) => unknown(Reason::ScriptsPending, format!("{waits}: {why}")),
        (None, None) => unknown(Reason::ScriptsPending, waits.to_owned()),
    })
}

/// Names the scripts that do not run although a reader of the spec might expect it.
fn describe_skipped(input: &StatusInput<'_>, outdated: &[String]) -> String {
    let changed =
        outdated.iter().map(|name| format!("{name} has changed since it ran, and runs again only with run: OnChange"));
    let is_original = input.cluster.bootstrap == Bootstrap::Initdb;
    let of_copies = input.cluster.scripts.iter().filter(|script| is_original && script.is_for_copies());
    let of_copies =
        of_copies.map(|script| format!("{} runs only while a copy is made with bootstrap.recovery", script.plan.name));
    changed.chain(of_copies).collect::<Vec<_>>().join("; ")
}

/// A cluster is not Ready before its scripts have run. A suspended one would wait for ever.
pub(super) fn find_unrun(input: &StatusInput<'_>, scripts: Option<&Draft>) -> Option<Why> {
    let scripts = scripts?;
    let waits = scripts.reason == Reason::ScriptsPending && !input.cluster.suspended;
    (waits || scripts.reason == Reason::ScriptFailed).then(|| scripts.why())
}
