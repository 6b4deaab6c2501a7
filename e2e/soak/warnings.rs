//! Finds what would worry a user: a word in a status that is not harmless, a new Event of the type Warning, or a restarted container.

use jiff::Timestamp;
use pgherd_crds::{Reason, reasons::Urgency};
use pgherd_e2e::{
    Result,
    cluster::OPERATOR_NAMESPACE,
    rest::{name_object, observe_objects},
};
use serde_json::Value;

use crate::scene::{NAMESPACES, Scene};

/// Only Events from `since` on count, because the events of the soak rightly caused earlier ones.
pub(crate) async fn observe(scene: &Scene, since: Timestamp) -> Result<Vec<String>> {
    let mut objects = observe_objects(OPERATOR_NAMESPACE, "pods").await?;
    for namespace in NAMESPACES {
        objects.extend(observe_objects(namespace, "pgc,pgbs,pods,events").await?);
    }
    let begun = scene.history.borrow().begun;
    Ok(objects.iter().flat_map(|object| judge(object, begun, since)).collect())
}

/// Restarts count from `begun` on, and Events from `since` on.
fn judge(object: &Value, begun: Timestamp, since: Timestamp) -> Vec<String> {
    let (name, status) = (name_object(object), &object["status"]);
    let list = |key: &str| status[key].as_array().into_iter().flatten();
    let is_from = |time: &Value, from| time.as_str().and_then(|text| text.parse::<Timestamp>().ok()) >= Some(from);
    match object["kind"].as_str() {
        Some("Event") => {
            let is_own = object["reportingComponent"].as_str().is_some_and(|by| by.contains("pgherd"));
            let is_new = is_from(&object["eventTime"], since) || is_from(&object["series"]["lastObservedTime"], since);
            let warns = is_own && is_new && object["type"] == "Warning";
            Vec::from_iter(warns.then(|| format!("{name} warns of {}: {}", object["reason"], object["message"])))
        }
        Some("Pod") => list("containerStatuses")
            .map(|container| &container["lastState"]["terminated"])
            .filter(|end| is_from(&end["finishedAt"], begun))
            .map(|end| format!("a container of {name} was restarted: {end}"))
            .collect(),
        _ => list("conditions")
            .filter(|condition| !is_harmless(&condition["reason"]))
            .map(|it| format!("{name} has the condition {} with {}: {}", it["type"], it["reason"], it["message"]))
            .chain(status["attention"].as_str().map(|words| format!("{name} asks for attention: {words}")))
            .collect(),
    }
}

fn is_harmless(word: &Value) -> bool {
    let urgency = word.as_str().and_then(Reason::parse).map(|reason| reason.help().urgency);
    matches!(urgency, Some(Urgency::Fine | Urgency::Notice))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const EARLY: &str = "2027-01-01T09:00:00Z";
    const MIDDLE: &str = "2027-01-01T10:20:00Z";
    const LATE: &str = "2027-01-01T10:45:00.5Z";

    fn count(object: &Value) -> usize {
        judge(object, "2027-01-01T10:00:00Z".parse().unwrap(), "2027-01-01T10:40:00Z".parse().unwrap()).len()
    }

    #[test]
    fn only_harmless_words_may_stay_in_a_status() {
        for (reason, warnings) in [("Pruned", 0), ("NotConfigured", 0), ("DumpFailed", 1), ("NoSuchWord", 1)] {
            let status = json!({"conditions": [{"reason": reason}]});
            assert_eq!(count(&json!({"kind": "BackupSchedule", "status": status})), warnings, "{reason}");
        }
        assert_eq!(count(&json!({"kind": "PostgresCluster", "status": {"attention": "SlotsAtRisk"}})), 1);
    }

    #[test]
    fn a_warning_counts_if_it_came_or_was_repeated_in_the_last_quiet_period() {
        let event = |type_, first, last| {
            count(&json!({"kind": "Event", "type": type_, "reportingComponent": "pgherd", "eventTime": first,
                "series": {"lastObservedTime": last}}))
        };
        assert_eq!([event("Warning", LATE, None), event("Warning", MIDDLE, Some(LATE))], [1, 1]);
        assert_eq!([event("Warning", MIDDLE, None), event("Normal", LATE, None)], [0, 0]);
    }

    #[test]
    fn a_restart_counts_if_it_happened_during_the_soak() {
        let pod = |at| {
            let containers = json!([{"lastState": {"terminated": {"finishedAt": at}}}, {"lastState": {}}]);
            count(&json!({"kind": "Pod", "status": {"containerStatuses": containers}}))
        };
        assert_eq!([pod(EARLY), pod(MIDDLE)], [0, 1]);
    }
}
