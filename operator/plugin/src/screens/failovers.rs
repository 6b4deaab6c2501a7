//! Past changes of the primary, and an election that is under way.

use serde_json::Value;

use super::{
    layout::{size, wrap},
    style::Style,
};
use crate::{json::Fields, time};

const DAY: i64 = 86_400;
const STAGES: [(&str, &str); 4] =
    [("detected", "detectMs"), ("sealed", "sealMs"), ("promoted", "promoteMs"), ("routed", "routeMs")];

/// The newest comes first.
pub(crate) fn list_all(cluster: &Value) -> impl Iterator<Item = &Value> {
    [cluster.at("status.lastFailover")].into_iter().chain(cluster.items("status.earlierFailovers"))
}

/// Those of the last 24 hours, the newest first.
fn find_recent<'a>(cluster: &'a Value, style: &Style) -> Vec<&'a Value> {
    list_all(cluster).filter(|failover| failover.time("at").is_some_and(|at| time::age(at, &style.now) < DAY)).collect()
}

pub(crate) fn is_planned(cluster: &Value, failover: &Value) -> bool {
    // Older operators tell it only by the reason.
    let reasons = ["switchover requested", cluster.text("status.switchover.reason")];
    failover["planned"].as_bool().unwrap_or_else(|| reasons.contains(&failover.text("reason")))
}

/// The newest unplanned one in a sentence.
pub(super) fn summarise(cluster: &Value, style: &Style) -> Option<String> {
    let mut unplanned = find_recent(cluster, style);
    unplanned.retain(|failover| !is_planned(cluster, failover));
    let newest = unplanned.first()?;
    let at = time::minute(newest.time("at")?, &style.now);
    let mut parts = vec![format!("{at} {}", describe_effect(newest))];
    parts.extend((unplanned.len() > 1).then(|| format!("{} failovers in 24 h", unplanned.len())));
    Some(parts.join(", "))
}

/// Each with its cause; an unplanned one also with its times and candidates.
pub(super) fn draw(cluster: &Value, style: &Style) -> Vec<String> {
    let mut lines = Vec::new();
    for failover in find_recent(cluster, style) {
        let at = failover.time("at").map(|at| time::second(at, &style.now)).unwrap_or_default();
        let (moved, cause) = (describe_move(failover), describe_cause(failover));
        lines.extend(wrap(&format!("{at} {moved}: {cause}"), "", "  ", style.width));
        if let Some(outage) = describe_outage(failover).filter(|_| !is_planned(cluster, failover)) {
            let stages = describe_stages(failover).map(|stages| format!(" ({stages})")).unwrap_or_default();
            let loss = describe_loss(failover).map(|loss| format!(", {loss}")).unwrap_or_default();
            lines.extend(style.indent(&format!("{outage}{stages}{loss}")));
            for candidate in failover.items("candidates") {
                lines.extend(style.indent(&format!("{}  {}", candidate.text("pod"), candidate.text("why"))));
            }
        }
    }
    lines
}

/// Who has answered, and how far each is.
pub(crate) fn draw_election(cluster: &Value, style: &Style) -> Vec<String> {
    let answered = cluster.items("status.election.answered").iter();
    let answered = answered.map(|one| format!("{}  at {}  {}", one.text("pod"), one.text("lsn"), one.text("why")));
    let missing = cluster.items("status.election.missing").iter().filter_map(Value::as_str);
    answered.chain(missing.map(|pod| format!("{pod}  has not answered"))).flat_map(|line| style.indent(&line)).collect()
}

/// One failover in a sentence.
pub(crate) fn describe(failover: &Value) -> String {
    format!("{}: {}", describe_effect(failover), describe_cause(failover))
}

fn describe_effect(failover: &Value) -> String {
    let parts = [Some(describe_move(failover)), describe_outage(failover), describe_loss(failover)];
    parts.into_iter().flatten().collect::<Vec<_>>().join(", ")
}

fn describe_cause(failover: &Value) -> String {
    let cause = failover.given("cause").map(|cause| format!(" ({cause})")).unwrap_or_default();
    format!("{}{cause}", failover.text("reason"))
}

fn describe_move(failover: &Value) -> String {
    let (from, to) = (failover.text("from"), failover.text("to"));
    if from == to { format!("{to} started again") } else { format!("{from} to {to}") }
}

/// The stages add up to the time without writes. They begin with the first sign of a failure, and the rest has passed before that.
fn describe_stages(failover: &Value) -> Option<String> {
    let stages = STAGES.into_iter().map(|(name, field)| Some((name, failover.number(field)?)));
    let stages: Vec<(&str, i64)> = stages.collect::<Option<_>>()?;
    let rest = failover.number("withoutWritesMs").unwrap_or_default() - stages.iter().map(|(_, ms)| ms).sum::<i64>();
    let all = (rest >= 100).then_some(("unnoticed", rest)).into_iter().chain(stages);
    Some(all.map(|(name, ms)| format!("{name} {}", seconds(ms))).collect::<Vec<_>>().join(", "))
}

fn describe_outage(failover: &Value) -> Option<String> {
    // The stages leave out the time before the first sign, and until a replica follows.
    let stages: Option<i64> = STAGES.into_iter().map(|(_, field)| failover.number(field)).sum();
    Some(match failover.number("withoutWritesMs") {
        Some(measured) if failover["withoutWritesAtLeast"] != true => format!("{} s without writes", seconds(measured)),
        lower_bound => format!("at least {} s without writes", seconds(lower_bound.or(stages)?)),
    })
}

fn describe_loss(failover: &Value) -> Option<String> {
    Some(match (failover.number("possibleLossBytes")?, failover.number("divergentBytes")) {
        (_, None | Some(0)) if failover["lossUnknown"] == true => "the loss is unknown".to_owned(),
        (0, _) if failover["forced"] != true => "nothing lost".to_owned(),
        (_, Some(0)) => "nothing lost".to_owned(),
        (_, Some(bytes)) => format!("{} of WAL LOST", size(bytes)),
        (0, None) => "forced, commits MAY BE LOST".to_owned(),
        (bytes, None) => format!("about {} of WAL MAY BE LOST", size(bytes)),
    })
}

fn seconds(milliseconds: i64) -> String {
    format!("{:.1}", milliseconds as f64 / 1e3)
}
