//! Draws a diagnosis as lines or as JSON. Pure.

mod explain;
pub(crate) mod failovers;
pub(crate) mod layout;
pub(crate) mod members;
pub(crate) mod migration;
mod moving_in;
mod status;
mod style;
#[cfg(test)]
pub(crate) mod tests;

use pgherd_crds::Reason;
use serde_json::{Value, json};

use self::style::mark;
pub(crate) use self::{
    explain::explain,
    status::{describe_progress, status},
    style::Style,
};
use crate::{
    diagnosis::{Diagnosis, State, Trouble, find_waits},
    objects::{Cluster, Text},
    time,
};

/// Sorts those first that need a person most.
pub(crate) fn sort(clusters: &mut [Diagnosis<'_>]) {
    clusters.sort_by_key(|one| (-one.exit_code(), one.is_well(), one.state));
}

/// A line for each cluster.
pub(crate) fn list(clusters: &[Diagnosis<'_>], with_namespace: bool, style: &Style) -> Vec<String> {
    let row = |cells: [&str; 5]| cells.into_iter().skip(usize::from(!with_namespace)).map(String::from).collect();
    let mut rows = vec![row(["NAMESPACE", "NAME", "STATE", "READY", "WHAT"])];
    for Diagnosis { cluster, state, troubles, .. } in clusters {
        let state = match state {
            State::NoWrites => "NO WRITES",
            State::CommitsWait => "COMMITS WAIT",
            State::New => "new",
            State::Writes => "writes",
            State::Follows => "following",
            State::Moved => "moved",
            State::Standby => "standby",
            State::Stopped => "stopped",
        };
        let mut what: Vec<String> =
            troubles.iter().map(|trouble| format!("{}{}", mark(trouble), trouble.reason)).collect();
        what.extend(find_waits(cluster).map(|wait| format!("~{}", wait.reason)));
        let ready = cluster.status.ready_instances.given().unwrap_or("-");
        rows.push(row([cluster.namespace(), cluster.name(), state, ready, &what.join(" ")]));
    }
    let mut lines = layout::table(&rows, style.width);
    for (line, diagnosis) in lines.iter_mut().skip(1).zip(clusters) {
        *line = style.paint(line, diagnosis.exit_code());
    }
    lines
}

/// A trouble's message. That of a restore in place begins with its target.
fn describe(cluster: &Cluster, trouble: &Trouble, style: &Style) -> String {
    let has_ended = cluster.status.restore.as_ref().is_some_and(|restore| restore.completed_at.is_some());
    let target = cluster.spec.restore.as_ref().and_then(|restore| restore.target.as_ref()?.time.time());
    match target.filter(|_| trouble.reason == Reason::Restoring && !has_ended) {
        Some(target) => format!("to {}, {}", time::second(target, &style.now), trouble.message),
        None => style.complete(&trouble.message),
    }
}

/// What `-o json` prints. Fields are only ever added.
pub(crate) fn summary(diagnosis: &Diagnosis<'_>, style: &Style) -> Value {
    let state = match diagnosis.state {
        State::NoWrites => "noWrites",
        State::CommitsWait => "commitsWait",
        State::New => "new",
        State::Writes => "writes",
        State::Follows => "following",
        State::Moved => "moved",
        State::Standby => "standby",
        State::Stopped => "stopped",
    };
    let render = |advice: &String| style.split_advice(advice).concat();
    let trouble = |trouble: &Trouble| {
        let advice = trouble.advice.as_ref().map(render);
        let mut entry = json!({
            "reason": trouble.reason,
            "message": trouble.message,
            "since": trouble.since.map(|since| since.to_string()),
            "needsYou": trouble.needs_you(),
            "do": advice,
        });
        if let Some((advice, loss)) = advice.zip(trouble.last_resort.as_ref()) {
            let action = render(&loss.action);
            // `do` has all advice, because a script may show nothing else.
            entry["do"] = format!("{advice}. {} {action}", explain::introduce(loss)).into();
            entry["lastResort"] = json!({"do": action, "loses": loss.loses});
        }
        entry
    };
    json!({
        "cluster": diagnosis.cluster.name(),
        "namespace": diagnosis.cluster.metadata.namespace,
        "primary": diagnosis.cluster.status.primary,
        "version": diagnosis.cluster.status.version,
        "synchronous": diagnosis.cluster.records.synchronous,
        "lastBackup": diagnosis.cluster.records.last_backup,
        "instances": diagnosis.cluster.records.members,
        "migration": migration::summarise(diagnosis.cluster),
        "state": state,
        "needsYou": diagnosis.needs_you(),
        "troubles": diagnosis.troubles.iter().map(trouble).collect::<Vec<_>>(),
        "hints": diagnosis.hints.iter().map(trouble).collect::<Vec<_>>(),
    })
}
