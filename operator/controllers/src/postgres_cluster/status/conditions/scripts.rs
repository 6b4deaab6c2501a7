//! Whether the scripts of `spec.scripts` have run, as the spec has them now and in the data of this term.

use pgherd_core::{agent_api::Bootstrap, message::join_findings};
use pgherd_crds::{Reason, v1alpha1::conditions::SCRIPTS_CURRENT};

use super::{Draft, StatusInput, Why, recovery_skipped};
use crate::{
    condition::Status,
    context::scripts::{Masking, ScriptsState},
};

/// None if the spec has no scripts.
pub(super) fn scripts_current(input: &StatusInput<'_>) -> Option<Draft> {
    let cluster = input.cluster;
    cluster.scripts.first()?;
    let term = input.observed.register().map(|register| register.term.0);
    let found = input.scripts.filter(|found| found.scripts == cluster.scripts && found.term == term);
    let known = input.published(SCRIPTS_CURRENT).filter(|known| {
        known.status != Status::Unknown
            && known.observed_generation == Some(cluster.generation)
            && cluster.status.term == term
    });
    let unknown = |reason, message: String| Draft::new(SCRIPTS_CURRENT, Status::Unknown, reason, message);
    let waits = "waiting for the primary to run spec.scripts";
    Some(match (found.map(|found| &found.state), known) {
        (Some(ScriptsState::Done { outdated, masking }), _) => judge_done(input, outdated, masking),
        (Some(ScriptsState::Failed(why)), _) => Draft::new(SCRIPTS_CURRENT, Status::False, Reason::ScriptFailed, why),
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

/// All that was due has run. The message names what a reader of the spec might not expect.
fn judge_done(input: &StatusInput<'_>, outdated: &[String], masking: &Masking) -> Draft {
    let is_closed = input.cluster.closure.is_some();
    let is_copy = input.cluster.bootstrap != Bootstrap::Initdb || is_closed;
    let mut missed = if is_copy { masking.unrun.clone() } else { Vec::new() };
    // Whoever applies a copy again with a changed script expects the new text to have run.
    if recovery_skipped(input).is_some() || is_closed {
        missed.extend_from_slice(&masking.changed);
    }
    if !missed.is_empty() {
        let effect = if is_closed { " Clients are refused." } else { "" };
        let message = format!(
            "the data is not masked by {}, because a script with run: EachCopy runs only while a copy is restored.{effect} If this cluster \
             should be a masked copy, delete it and its PersistentVolumeClaims, and apply it again. Otherwise remove spec.bootstrap",
            missed.join(", ")
        );
        return Draft::new(SCRIPTS_CURRENT, Status::False, Reason::CopyNotMasked, message);
    }
    let unerased = masking.unerased.iter().map(|name| {
        format!("an earlier pgherd made this copy, so its statistics, files and backups may hold the values that {name} removes")
    });
    let changed =
        outdated.iter().map(|name| format!("{name} has changed since it ran, and runs again only with run: OnChange"));
    let of_this_copy = masking.changed.iter().map(|name| format!("{name} has changed since it masked this copy"));
    let of_copies =
        masking.unrun.iter().map(|name| format!("{name} runs only while a copy is made with bootstrap.recovery"));
    let staying = input.cluster.scripts.iter().filter_map(|script| {
        let (name, database) = input.scripts?.databases.get_key_value(&script.plan.name)?;
        (*database != script.plan.database).then(|| format!("{name} stays with the database {database}"))
    });
    let remarks: Vec<String> = unerased.chain(changed).chain(of_this_copy).chain(of_copies).chain(staying).collect();
    let reason = if masking.unerased.is_empty() { Reason::Current } else { Reason::OldValuesRemain };
    Draft::new(SCRIPTS_CURRENT, Status::True, reason, join_findings(remarks))
}

/// A cluster is not Ready before its scripts have run. A suspended one would wait for ever.
///
/// Whoever waits for a new masked copy must not get unmasked data from old volumes. But a cluster that was recovered long ago may have a
/// script only for its own copies, so it stays Ready.
pub(super) fn find_unrun(input: &StatusInput<'_>, scripts: Option<&Draft>) -> Option<Why> {
    let scripts = scripts?;
    let waits = scripts.reason == Reason::ScriptsPending && !input.cluster.suspended;
    let is_on_old_volumes = scripts.reason == Reason::CopyNotMasked && recovery_skipped(input).is_some();
    (waits || is_on_old_volumes || scripts.reason == Reason::ScriptFailed).then(|| scripts.why())
}
