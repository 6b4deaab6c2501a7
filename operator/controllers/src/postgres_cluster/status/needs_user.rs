//! The words of a status for which `kubectl pgherd status` says "Needs you". The alert `PostgresNeedsYou` fires for each of them.

use jiff::{SignedDuration, Timestamp};
use pgherd_crds::{
    PostgresClusterStatus, Reason,
    reasons::Urgency,
    v1alpha1::{
        conditions::{
            FAILOVER_BLOCKED, PRIMARY_AVAILABLE, READY, RECONCILING, RECOVERY_SKIPPED, REPLICAS_READY, STALLED,
        },
        postgres_cluster::RestorePhase,
        shared::Condition,
    },
};

use crate::condition::Status;

/// A trouble that should pass by itself needs the user after this time.
const PASSES_WITHIN: SignedDuration = SignedDuration::from_mins(15);

/// Each word once, in alphabetical order.
#[must_use]
pub fn list_needs(status: &PostgresClusterStatus, now: Timestamp) -> Vec<String> {
    let of_conditions = status.conditions.iter().filter(|condition| needs_user(status, condition, now));
    let mut words: Vec<String> = of_conditions.map(|condition| condition.reason.clone()).collect();
    if status.restore.as_ref().is_some_and(|restore| restore.phase == RestorePhase::Refused) {
        words.push(Reason::RestoreRefused.to_string());
    }
    words.sort_unstable();
    words.dedup();
    words
}

fn needs_user(status: &PostgresClusterStatus, condition: &Condition, now: Timestamp) -> bool {
    let reason = Reason::parse(&condition.reason);
    // Neither can be otherwise before there is a database.
    if status.system_id.is_none() && matches!(reason, Some(Reason::NoBackup | Reason::PoolerFailing)) {
        return false;
    }
    let urgency = reason.map_or(Urgency::NeedsYou, |reason| reason.help().urgency);
    let is_shown = status.attention.iter().flat_map(|words| words.split(',')).any(|word| word == condition.reason);
    match (condition.type_.as_str(), Status::of(condition)) {
        (STALLED, Status::True) => true,
        (STALLED | RECONCILING, _) => false,
        // If a passing trouble lasts here, the alerts on readiness and on the primary tell of it.
        (READY | PRIMARY_AVAILABLE | REPLICAS_READY, Status::False)
        | (FAILOVER_BLOCKED | RECOVERY_SKIPPED, Status::True) => urgency == Urgency::NeedsYou,
        _ => is_shown && (urgency == Urgency::NeedsYou || urgency == Urgency::Passing && lasts(status, condition, now)),
    }
}

/// A change may wait for as long as a cluster has no instances.
fn lasts(status: &PostgresClusterStatus, condition: &Condition, now: Timestamp) -> bool {
    let since = condition.last_transition_time.parse::<Timestamp>();
    status.wanted_instances != Some(0) && since.is_ok_and(|since| now.duration_since(since) >= PASSES_WITHIN)
}

#[cfg(test)]
mod tests {
    use pgherd_crds::v1alpha1::conditions::{CHANGES_PROCEED, SCHEDULES_HEALTHY};
    use serde_json::{Value, from_value, json};

    use super::{super::attention::build_attention, *};

    const SINCE: Timestamp = Timestamp::UNIX_EPOCH;

    fn with(type_: &str, holds: &str, reason: Reason) -> PostgresClusterStatus {
        let condition = json!({"type": type_, "status": holds, "reason": reason.as_str(), "message": "", "lastTransitionTime": SINCE});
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
                assert_eq!(list_needs(&with(type_, holds, reason), SINCE), expected, "{type_}");
            }
            assert_eq!(list_needs(&with(STALLED, "True", reason), SINCE), [reason.to_string()], "a stall always does");
        }
    }

    #[test]
    fn the_chart_has_an_alert_for_every_listed_word() {
        let chart: Value =
            yaml_serde::from_str(include_str!("../../../../../charts/pgherd/files/alerts.yaml")).unwrap();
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
        assert!(list_needs(&waiting, after(14)).is_empty());
        assert_eq!(list_needs(&waiting, after(15)), ["RolloutWaiting"]);
        waiting.wanted_instances = Some(0);
        assert!(list_needs(&waiting, after(15)).is_empty());
    }

    #[test]
    fn a_cluster_that_is_still_being_created_needs_no_backup() {
        let new = PostgresClusterStatus { system_id: None, ..with(SCHEDULES_HEALTHY, "False", Reason::NoBackup) };
        assert!(list_needs(&new, SINCE).is_empty());
    }
}
