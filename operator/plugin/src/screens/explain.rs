//! The screen of `explain`: every trouble in full, what to type, and the failovers of the last day.

use pgherd_crds::{Reason, v1alpha1::conditions::PRIMARY_AVAILABLE};

use super::{
    describe, failovers,
    layout::{clean, wrap},
    migration,
    status::draw_verdict,
    style::{Style, mark},
};
use crate::{
    diagnosis::{Diagnosis, Loss, State, describe_waits},
    time,
};

pub(crate) fn explain(diagnosis: &Diagnosis<'_>, style: &Style) -> Vec<String> {
    let cluster = diagnosis.cluster;
    let mut lines = Vec::new();
    if let Some(stopped) = cluster.condition(PRIMARY_AVAILABLE, "False").filter(|_| diagnosis.state == State::Stopped) {
        lines.extend(wrap(&stopped.message, "", "", style.width));
    }
    let mut blockers = migration::draw_blockers(cluster, style);
    for trouble in &diagnosis.troubles {
        let title = format!("{} {}{}", mark(trouble), trouble.reason, time::since(trouble.since, &style.now));
        lines.push(style.paint_trouble(&clean(&title), trouble));
        if trouble.reason == Reason::MigrationRefused && !blockers.is_empty() {
            // The message is only their summary.
            lines.append(&mut blockers);
        } else {
            lines.extend(style.indent(&describe(cluster, trouble, style)));
        }
        if trouble.reason == Reason::FailoverBlocked || trouble.reason == Reason::FailingOver {
            lines.extend(failovers::draw_election(cluster, style));
        }
        lines.extend(trouble.advice.iter().flat_map(|advice| draw_advice(advice, style)));
    }
    for loss in diagnosis.troubles.iter().filter_map(|trouble| trouble.last_resort.as_ref()) {
        lines.extend(wrap(&introduce(loss), "", "  ", style.width));
        lines.extend(draw_advice(&loss.action, style));
    }
    // What slows the clients down now comes before a failover that is over.
    let mut past = failovers::draw(cluster, style);
    if describe_waits(cluster).is_none() {
        lines.append(&mut past);
    }
    if lines.is_empty() {
        lines = draw_verdict(diagnosis, style);
    }
    lines.extend(blockers.into_iter().chain(migration::draw_remarks(cluster, style)));
    for hint in &diagnosis.hints {
        lines.push(clean(&format!("hint: {}{}", hint.reason, time::since(hint.since, &style.now))));
        lines.extend(style.indent(&hint.message));
        lines.extend(hint.advice.iter().flat_map(|advice| draw_advice(advice, style)));
    }
    lines.extend(past);
    lines
}

pub(super) fn introduce(loss: &Loss) -> String {
    format!("Last resort, which LOSES {}:", loss.loses)
}

/// A command is never wrapped: its first half, pasted, would run without `--context`.
fn draw_advice(advice: &str, style: &Style) -> Vec<String> {
    const FIRST: &str = "  do: ";
    const REST: &str = "      ";
    let parts = style.split_advice(advice);
    let whole = wrap(&parts.concat(), FIRST, REST, style.width);
    if whole.len() == 1 {
        return whole;
    }
    let mut lines = Vec::new();
    for part in parts.iter().map(|part| part.trim_start_matches([';', ',', ' '])).filter(|part| !part.is_empty()) {
        let width = style.width.filter(|_| !part.starts_with("kubectl "));
        lines.extend(wrap(part, if lines.is_empty() { FIRST } else { REST }, REST, width));
    }
    lines
}
