//! The words of the alert `PostgresNeedsYou`, for the `attention` that the operator writes.

use jiff::{SignedDuration, Timestamp};
use pgherd_crds::{
    PostgresClusterStatus, Reason,
    reasons::Urgency,
    v1alpha1::conditions::{CHANGES_PROCEED, FAILOVER_BLOCKED, PRIMARY_AVAILABLE, READY, SCHEDULES_HEALTHY, STALLED},
};
use serde_json::{Value, from_value, json};

use crate::postgres_cluster::status::attention::build_attention;

const SINCE: Timestamp = Timestamp::UNIX_EPOCH;

fn with(type_: &str, holds: &str, reason: Reason) -> PostgresClusterStatus {
    let condition =
        json!({"type": type_, "status": holds, "reason": reason.as_str(), "message": "", "lastTransitionTime": SINCE});
    let conditions = vec![from_value(condition).unwrap()];
    let (attention, system_id) = (build_attention(&conditions), Some("7441".to_owned()));
    PostgresClusterStatus { attention, conditions, system_id, ..PostgresClusterStatus::default() }
}

#[test]
fn every_word_that_needs_the_user_is_listed_and_no_other_word() {
    let places =
        [(SCHEDULES_HEALTHY, "False"), (READY, "False"), (PRIMARY_AVAILABLE, "False"), (FAILOVER_BLOCKED, "True")];
    for &reason in Reason::ALL {
        let expected = Vec::from_iter((reason.help().urgency == Urgency::NeedsYou).then(|| reason.to_string()));
        for (type_, holds) in places {
            assert_eq!(with(type_, holds, reason).list_needs(SINCE), expected, "{type_}");
        }
        assert_eq!(with(STALLED, "True", reason).list_needs(SINCE), [reason.to_string()], "a stall always does");
    }
}

#[test]
fn the_chart_has_an_alert_for_every_listed_word() {
    let chart: Value = yaml_serde::from_str(include_str!("../../../../../../charts/pgherd/files/alerts.yaml")).unwrap();
    let rules = chart["groups"][0]["rules"].as_array().unwrap();
    let general = rules.iter().find(|rule| rule["alert"] == "PostgresNeedsYou").unwrap()["expr"].as_str().unwrap();
    let (all, except) = general.split_once("unless").unwrap();
    assert_eq!(all.trim(), "max by (namespace, cluster, reason) (pgherd_cluster_needs_user) == 1");
    for word in except.split('"').nth(1).unwrap().split('|') {
        let own = format!("(pgherd_cluster_attention{{reason=\"{word}\"}}) == 1");
        assert!(rules.iter().any(|rule| rule["expr"].as_str().unwrap().ends_with(&own)), "{word} would be silent");
    }
}

#[test]
fn a_passing_trouble_needs_the_user_once_it_lasts_unless_the_cluster_is_hibernated() {
    let mut waiting = with(CHANGES_PROCEED, "False", Reason::RolloutWaiting);
    let after = |minutes| SINCE + SignedDuration::from_mins(minutes);
    assert!(waiting.list_needs(after(14)).is_empty());
    assert_eq!(waiting.list_needs(after(15)), ["RolloutWaiting"]);
    waiting.wanted_instances = Some(0);
    assert!(waiting.list_needs(after(15)).is_empty());
}

#[test]
fn a_cluster_that_is_still_being_created_needs_no_backup() {
    let new = PostgresClusterStatus { system_id: None, ..with(SCHEDULES_HEALTHY, "False", Reason::NoBackup) };
    assert!(new.list_needs(SINCE).is_empty());
}
