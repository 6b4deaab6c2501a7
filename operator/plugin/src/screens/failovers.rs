//! Past changes of the primary, and an election that is under way.

use pgherd_crds::v1alpha1::postgres_cluster::{EarlierFailover, LastFailover};
use serde_json::Value;

use super::{
    layout::{size, wrap},
    style::Style,
};
use crate::{
    objects::{Cluster, Text},
    time,
};

const DAY: i64 = 86_400;

/// A past change of the primary.
pub(crate) struct Failover<'a> {
    pub record: &'a EarlierFailover,
    /// Only the last one has its stages and its candidates.
    details: Option<&'a LastFailover>,
    pub is_planned: bool,
    /// As the status has it.
    pub json: &'a Value,
}

/// The newest comes first.
pub(crate) fn list_all(cluster: &Cluster) -> impl Iterator<Item = Failover<'_>> {
    let (status, records) = (&cluster.status, &cluster.records);
    let last = cluster.words.last_failover.iter().map(|it| (it, status.last_failover.as_ref(), &records.last_failover));
    let earlier = status.earlier_failovers.iter().zip(&records.earlier_failovers).map(|(it, json)| (it, None, json));
    // A stored record may lack `planned`. Then its reason tells.
    let reasons = ["switchover requested", status.switchover.as_ref().map_or("", |switchover| &switchover.reason)];
    last.chain(earlier).map(move |(record, details, json)| {
        let is_planned = record.planned.unwrap_or_else(|| reasons.contains(&record.reason.as_str()));
        Failover { record, details, is_planned, json }
    })
}

/// Those of the last 24 hours, the newest first.
fn find_recent<'a>(cluster: &'a Cluster, style: &Style) -> Vec<Failover<'a>> {
    list_all(cluster).filter(|it| it.record.at.time().is_some_and(|at| time::age(at, &style.now) < DAY)).collect()
}

/// The newest unplanned one in a sentence.
pub(super) fn summarise(cluster: &Cluster, style: &Style) -> Option<String> {
    let mut unplanned = find_recent(cluster, style);
    unplanned.retain(|failover| !failover.is_planned);
    let newest = unplanned.first()?;
    let at = time::minute(newest.record.at.time()?, &style.now);
    let mut parts = vec![format!("{at} {}", describe_effect(newest))];
    parts.extend((unplanned.len() > 1).then(|| format!("{} failovers in 24 h", unplanned.len())));
    Some(parts.join(", "))
}

/// Each with its cause; an unplanned one also with its times and candidates.
pub(super) fn draw(cluster: &Cluster, style: &Style) -> Vec<String> {
    let mut lines = Vec::new();
    for failover in &find_recent(cluster, style) {
        let at = failover.record.at.time().map(|at| time::second(at, &style.now)).unwrap_or_default();
        let (moved, cause) = (describe_move(failover), describe_cause(failover));
        lines.extend(wrap(&format!("{at} {moved}: {cause}"), "", "  ", style.width));
        if let Some(outage) = describe_outage(failover).filter(|_| !failover.is_planned) {
            let stages = describe_stages(failover).map(|stages| format!(" ({stages})")).unwrap_or_default();
            let loss = describe_loss(failover).map(|loss| format!(", {loss}")).unwrap_or_default();
            lines.extend(style.indent(&format!("{outage}{stages}{loss}")));
            for candidate in failover.details.iter().flat_map(|details| &details.candidates) {
                lines.extend(style.indent(&format!("{}  {}", candidate.pod, candidate.why)));
            }
        }
    }
    lines
}

/// Who has answered, and how far each is.
pub(crate) fn draw_election(cluster: &Cluster, style: &Style) -> Vec<String> {
    let Some(election) = &cluster.status.election else { return Vec::new() };
    let answered = election.answered.iter().map(|one| format!("{}  at {}  {}", one.pod, one.lsn.text(), one.why));
    let missing = election.missing.iter().map(|pod| format!("{pod}  has not answered"));
    answered.chain(missing).flat_map(|line| style.indent(&line)).collect()
}

/// One failover in a sentence.
pub(crate) fn describe(failover: &Failover<'_>) -> String {
    format!("{}: {}", describe_effect(failover), describe_cause(failover))
}

fn describe_effect(failover: &Failover<'_>) -> String {
    let parts = [Some(describe_move(failover)), describe_outage(failover), describe_loss(failover)];
    parts.into_iter().flatten().collect::<Vec<_>>().join(", ")
}

fn describe_cause(failover: &Failover<'_>) -> String {
    let cause = failover.record.cause.given().map(|cause| format!(" ({cause})")).unwrap_or_default();
    format!("{}{cause}", failover.record.reason)
}

fn describe_move(failover: &Failover<'_>) -> String {
    let (from, to) = (&failover.record.from, &failover.record.to);
    if from == to { format!("{to} started again") } else { format!("{from} to {to}") }
}

fn list_stages(last: &LastFailover) -> [(&'static str, i64); 4] {
    [("detected", last.detect_ms), ("sealed", last.seal_ms), ("promoted", last.promote_ms), ("routed", last.route_ms)]
}

/// The stages add up to the time without writes. They begin with the first sign of a failure, and the rest has passed before that.
fn describe_stages(failover: &Failover<'_>) -> Option<String> {
    let stages = list_stages(failover.details?);
    let rest = failover.record.without_writes_ms.unwrap_or_default() - stages.iter().map(|(_, ms)| ms).sum::<i64>();
    let all = (rest >= 100).then_some(("unnoticed", rest)).into_iter().chain(stages);
    Some(all.map(|(name, ms)| format!("{name} {}", seconds(ms))).collect::<Vec<_>>().join(", "))
}

fn describe_outage(failover: &Failover<'_>) -> Option<String> {
    // The stages leave out the time before the first sign, and until a replica follows.
    let stages: Option<i64> = failover.details.map(|details| list_stages(details).iter().map(|(_, ms)| ms).sum());
    Some(match failover.record.without_writes_ms {
        Some(measured) if failover.record.without_writes_at_least != Some(true) => {
            format!("{} s without writes", seconds(measured))
        }
        lower_bound => format!("at least {} s without writes", seconds(lower_bound.or(stages)?)),
    })
}

fn describe_loss(failover: &Failover<'_>) -> Option<String> {
    Some(match (failover.record.possible_loss_bytes?, failover.record.divergent_bytes) {
        (_, None | Some(0)) if failover.record.loss_unknown == Some(true) => "the loss is unknown".to_owned(),
        (0, _) if failover.record.forced != Some(true) => "nothing lost".to_owned(),
        (_, Some(0)) => "nothing lost".to_owned(),
        (_, Some(bytes)) => format!("{} of WAL LOST", size(bytes)),
        (0, None) => "forced, commits MAY BE LOST".to_owned(),
        (bytes, None) => format!("about {} of WAL MAY BE LOST", size(bytes)),
    })
}

fn seconds(milliseconds: i64) -> String {
    format!("{:.1}", milliseconds as f64 / 1e3)
}
