//! What is worth knowing about a cluster and needs nobody now. A hint changes no exit code. Pure.

use jiff::Zoned;
use pgherd_crds::{
    Reason,
    v1alpha1::conditions::{
        BACKUP_HEALTHY, COMMITS_SPAN_ZONES, POOLER_SECURE, PRIMARY_PLACED, RESOURCES_REQUESTED, SCHEDULES_HEALTHY,
    },
};
use serde_json::Value;

use super::{Trouble, waits::find_waits};
use crate::{json::Fields, time::age};

/// A killed process is mentioned for so many seconds, as long as a failover is.
const KILL_SHOWN: i64 = 24 * 3_600;

pub(super) fn find_hints(cluster: &Value, now: &Zoned) -> Vec<Trouble> {
    let kinds = [("lastKill", Reason::ProcessKilled), ("lastFence", Reason::LeaseNotRenewed)];
    let kills = kinds.into_iter().filter_map(|(field, reason)| find_last_kill(cluster, field, reason, now));
    let conditions = [
        cluster.condition(POOLER_SECURE, "False"),
        cluster.condition(PRIMARY_PLACED, "False"),
        cluster.condition(COMMITS_SPAN_ZONES, "False"),
        find_missing_store(cluster),
        cluster.condition(RESOURCES_REQUESTED, "False"),
    ];
    let lasting = conditions.into_iter().flatten().map(|found| Trouble { since: None, ..Trouble::of(found) });
    find_waits(cluster).map(Trouble::of).chain(kills).chain(lasting).collect()
}

/// The newest incident that an instance has in this field, if it is recent.
fn find_last_kill(cluster: &Value, field: &str, reason: Reason, now: &Zoned) -> Option<Trouble> {
    let kills = cluster.items("status.members").iter().filter_map(|member| {
        let at = member[field].time("at").filter(|at| age(*at, now) < KILL_SHOWN)?;
        let message = format!("{}: {}", member.text("pod"), member[field].text("message"));
        Some(Trouble::new(reason.as_str(), &message, Some(at)))
    });
    kills.max_by_key(|kill| kill.since)
}

/// The sentence that takes the place of "All is well" while the data is not protected by backups.
pub(crate) fn describe_missing_backups(cluster: &Value) -> Option<&'static str> {
    if find_missing_store(cluster).is_some() {
        Some("It has no backups.")
    } else if cluster.condition(BACKUP_HEALTHY, "False").is_some() {
        Some("It has no backup yet.")
    } else {
        let unscheduled =
            cluster.condition(SCHEDULES_HEALTHY, "False").or(cluster.condition(SCHEDULES_HEALTHY, "Unknown"));
        unscheduled.map(|_| "No backups are scheduled.")
    }
}

fn find_missing_store(cluster: &Value) -> Option<&Value> {
    cluster.condition(BACKUP_HEALTHY, "Unknown").filter(|found| found["reason"] == Reason::NotConfigured.as_str())
}
