//! What the screens say about a migration.

use std::str::Lines;

use pgherd_crds::v1alpha1::postgres_cluster::{MigrationMove, MigrationPhase, MigrationStatus, WritesGo};
use serde_json::{Value, json};

use super::{
    layout::{clean, size, wrap},
    style::Style,
};
use crate::objects::{Cluster, Text};

/// `status` shows so many remarks, and `explain` shows all.
const MAX_REMARKS: usize = 3;

/// The status of a migration that has not ended.
pub(super) fn find_running(cluster: &Cluster) -> Option<&MigrationStatus> {
    cluster.status.migration.as_ref().filter(|status| !status.phase.is_over())
}

/// The differences that block nothing.
pub(crate) fn list_remarks(status: &MigrationStatus) -> impl Iterator<Item = &String> {
    status.differences.iter().filter(|difference| !status.obstacles.contains(difference))
}

pub(crate) fn describe_move(it: &MigrationMove) -> String {
    let place = if it.to == WritesGo::Here { "here" } else { "back to the source" };
    let pause = it.pause_milliseconds.map(|time| format!(", {:.1} s without writes", f64::from(time) / 1e3));
    let missing = it.missing.as_ref().map(|missing| format!(", BY FORCE: {missing}"));
    format!("the writes moved {place}{}{}", pause.unwrap_or_default(), missing.unwrap_or_default())
}

/// The sentence in place of "All is well", for a cluster without troubles.
pub(super) fn find_verdict(cluster: &Cluster) -> Option<&'static str> {
    let status = find_running(cluster)?;
    match status.phase {
        MigrationPhase::Leading => None,
        MigrationPhase::Pending => Some("Its migration is being prepared."),
        _ if !status.phase.is_begun() => Some("Its migration has not begun."),
        _ if !status.obstacles.is_empty() => Some("The writes can't move yet."),
        MigrationPhase::Following if status.message.is_none() => Some("The writes can move."),
        _ => Some("Its migration is not ready yet."),
    }
}

/// The lines of `status`, as labels and facts.
pub(super) fn list_facts(cluster: &Cluster) -> Vec<(&'static str, String)> {
    let Some(status) = find_running(cluster) else { return Vec::new() };
    let is_leading = status.phase == MigrationPhase::Leading;
    let tables = status.tables.filter(|_| !is_leading);
    let tables = tables.map(|it| format!(", {} of {} tables copied, {} compared", it.copied, it.total, it.compared));
    // A trouble shows the message already.
    let message = status.message.given().filter(|_| !status.failing && status.phase != MigrationPhase::Refused);
    let message = message.map(|message| format!(": {message}")).unwrap_or_default();
    let mut facts = vec![("migration", format!("{}{}{message}", status.phase, tables.unwrap_or_default()))];
    let has_follower = status.phase.is_begun() && !(is_leading && status.has_way_back == Some(false));
    let lag = status.lag_bytes.map_or_else(|| "unknown".to_owned(), |bytes| format!("{} of WAL", size(bytes)));
    facts.extend(has_follower.then_some(("lag", lag)));
    facts.extend(status.has_way_back.map(|has| ("way back", if has { "yes" } else { "none" }.to_owned())));
    let blockers = status.obstacles.iter().map(|blocker| split_blocker(blocker));
    let commands: usize = blockers.clone().map(|(_, commands)| commands.count()).sum();
    // A refusal is a trouble, which quotes its blockers already.
    let is_refused = status.phase == MigrationPhase::Refused;
    facts.extend(blockers.filter(|_| !is_refused).map(|(message, _)| ("blocker", message.to_owned())));
    if commands > 0 || is_refused && !status.obstacles.is_empty() {
        facts.push(("blockers", format!("{}, commands: {commands}; explain shows them all", status.obstacles.len())));
    }
    facts.extend(list_remarks(status).take(MAX_REMARKS).map(|remark| ("remark", remark.clone())));
    let more = list_remarks(status).skip(MAX_REMARKS).count();
    facts.extend((more > 0).then(|| ("remark", format!("explain shows {more} more"))));
    facts
}

/// The message of a blocker, and its commands.
fn split_blocker(blocker: &str) -> (&str, Lines<'_>) {
    let mut lines = blocker.lines();
    (lines.next().unwrap_or_default(), lines)
}

/// The blockers for `explain`. A command is never wrapped, so that it can be pasted.
pub(super) fn draw_blockers(cluster: &Cluster, style: &Style) -> Vec<String> {
    let mut lines = Vec::new();
    for (message, commands) in
        find_running(cluster).iter().flat_map(|status| &status.obstacles).map(|it| split_blocker(it))
    {
        lines.extend(wrap(message, "blocker: ", "  ", style.width));
        lines.extend(commands.map(|command| format!("    {}", clean(command))));
    }
    lines
}

pub(super) fn draw_remarks(cluster: &Cluster, style: &Style) -> Vec<String> {
    let remarks = find_running(cluster).into_iter().flat_map(list_remarks);
    remarks.flat_map(|remark| wrap(remark, "remark: ", "  ", style.width)).collect()
}

/// The command for the next step of a migration that is at rest.
pub(super) fn find_next(cluster: &Cluster) -> Option<String> {
    let status = find_running(cluster).filter(|status| status.message.is_none() && cluster.spec.migration.is_some())?;
    let flag = match status.phase {
        MigrationPhase::Following => "--dry-run",
        MigrationPhase::Leading => "--finish",
        _ => return None,
    };
    Some(format!("kubectl pgherd move-writes {} {flag}", cluster.name()))
}

/// `status.migration`, and its blockers and remarks as lists that are always there.
pub(super) fn summarise(cluster: &Cluster) -> Value {
    let Some(status) = &cluster.status.migration else { return Value::Null };
    let mut record = cluster.records.migration.as_object().cloned().unwrap_or_default();
    record.insert("obstacles".to_owned(), json!(status.obstacles));
    record.insert("remarks".to_owned(), json!(Vec::from_iter(list_remarks(status))));
    record.into()
}
