//! Checks that a healthy cluster comes to rest: no status has a failure count, no Job runs or is due, and only Leases are written.

use std::time::Duration;

use jiff::Timestamp;
use kube::Client;
use serde_json::Value;

use crate::{
    Result,
    cluster::TIMEOUT,
    kubectl::kubectl,
    requests::{self, Counters},
    wait::{Polled, until},
};

/// How long nothing but Leases may be written. It covers a renewal, and three reconciles of an operator that has something to do.
const SILENCE: Duration = Duration::from_secs(3);

/// Waits until everything of pgherd in a namespace rests. At least one of its clusters must have a primary.
///
/// A slow machine only delays the silence, so it can't fail this check. The timeout leaves room for a Job's third retry.
///
/// # Errors
/// There was no rest in time. The text says what was still going on.
pub async fn wait_rest(client: &Client, namespace: &str) -> Result<()> {
    requests::start_counting(namespace).await?;
    until(&format!("the namespace {namespace} to come to rest"), TIMEOUT * 2, async || {
        let before = Counters::observe(client).await?.of(namespace)?;
        // A span to watch, not a wait for something.
        tokio::time::sleep(SILENCE).await;
        let mut unrest = observe_unrest(namespace).await?;
        let after = Counters::observe(client).await?.of(namespace)?;
        if after.writes != before.writes {
            let writes = after.writes.abs_diff(before.writes);
            unrest.push(format!("pgherd sent {writes} writes besides those of Leases within {SILENCE:?}"));
        }
        if after.renewals == before.renewals {
            unrest.push("the API server counted no renewal of a Lease, so it may have missed other writes".to_owned());
        }
        Ok(if unrest.is_empty() { Polled::Done(()) } else { Polled::NotYet(unrest.join("; ")) })
    })
    .await
}

/// The objects of these kinds, which are separated by commas.
///
/// # Errors
/// kubectl failed.
pub async fn observe_objects(namespace: &str, kinds: &str) -> Result<Vec<Value>> {
    let mut list: Value = serde_json::from_str(&kubectl(namespace, &["get", kinds, "-o", "json"]).await?)?;
    Ok(serde_json::from_value(list["items"].take())?)
}

/// The kind and the name of an object, for messages.
#[must_use]
pub fn name_object(object: &Value) -> String {
    let (kind, name) = (&object["kind"], &object["metadata"]["name"]);
    format!("the {} {}", kind.as_str().unwrap_or_default(), name.as_str().unwrap_or_default())
}

/// One sentence for each failure count, and for each Job that runs or is due.
///
/// # Errors
/// kubectl failed.
pub async fn observe_unrest(namespace: &str) -> Result<Vec<String>> {
    let objects = observe_objects(namespace, "pgc,pgbs,pgb,jobs").await?;
    Ok(objects.iter().flat_map(|object| list_unrest(object, Timestamp::now())).collect())
}

fn list_unrest(object: &Value, now: Timestamp) -> Vec<String> {
    let (name, status) = (name_object(object), &object["status"]);
    let is_end = |it: &Value| it["status"] == "True" && (it["type"] == "Complete" || it["type"] == "Failed");
    let has_ended = match object["kind"].as_str() {
        Some("Job") => status["conditions"].as_array().is_some_and(|conditions| conditions.iter().any(is_end)),
        Some("Backup") => status["phase"] == "Completed" || status["phase"] == "Failed",
        _ => {
            return list_open_fields("status", status, now).iter().map(|field| format!("{name} has {field}")).collect();
        }
    };
    if has_ended { Vec::new() } else { vec![format!("{name} has not ended")] }
}

/// Fields are found by their names at any depth, so that the status of a new kind of Job is checked too.
fn list_open_fields(path: &str, value: &Value, now: Timestamp) -> Vec<String> {
    let mut found = Vec::new();
    for (key, value) in value.as_object().into_iter().flatten() {
        let path = format!("{path}.{key}");
        let has_passed = || value.as_str().and_then(|text| text.parse::<Timestamp>().ok()).is_none_or(|due| due <= now);
        match key.as_str() {
            "failures" | "attempts" => found.push(format!("{path}: {value}")),
            "nextRunTime" | "nextScheduleTime" if has_passed() => found.push(format!("{path}: {value}, which is due")),
            _ => found.extend(list_open_fields(&path, value, now)),
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn judge(kind: &str, status: &Value) -> Vec<String> {
        let object = json!({"kind": kind, "metadata": {"name": "x"}, "status": status});
        list_unrest(&object, "2027-01-01T12:00:00Z".parse().unwrap())
    }

    #[test]
    fn a_failure_count_is_found_at_any_depth() {
        let dump = judge("BackupSchedule", &json!({"dump": {"failures": 1}}));
        assert_eq!(dump, ["the BackupSchedule x has status.dump.failures: 1"]);
        assert_eq!(judge("PostgresCluster", &json!({"backup": {"mirror": {"failures": 2}}})).len(), 1);
    }

    #[test]
    fn only_a_time_that_has_passed_is_due() {
        let at = |time| json!({"nextScheduleTime": time, "retention": {"nextRunTime": time, "lastRunTime": time}});
        assert_eq!(judge("BackupSchedule", &at("2027-01-01T11:59:59Z")).len(), 2);
        assert!(judge("BackupSchedule", &at("2027-01-01T12:00:01Z")).is_empty());
    }

    #[test]
    fn a_job_or_a_backup_rests_once_it_has_ended_in_either_way() {
        for (type_, unrest) in [("Complete", 0), ("Failed", 0), ("FailureTarget", 1)] {
            assert_eq!(judge("Job", &json!({"conditions": [{"type": type_, "status": "True"}]})).len(), unrest);
        }
        for (phase, unrest) in [("Completed", 0), ("Failed", 0), ("Running", 1)] {
            assert_eq!(judge("Backup", &json!({"phase": phase})).len(), unrest);
        }
        assert_eq!([judge("Job", &Value::Null).len(), judge("Backup", &Value::Null).len()], [1, 1]);
    }
}
