//! What is worth knowing about a cluster and needs nobody now. A hint changes no exit code. Pure.

use jiff::Zoned;
use pgherd_crds::{
    Reason,
    v1alpha1::conditions::{BACKUP_HEALTHY, POOLER_SECURE, RESOURCES_REQUESTED, SCHEDULES_HEALTHY},
};
use serde_json::Value;

use super::Trouble;
use crate::{json::Fields, time::age};

/// A killed process is mentioned for so many seconds, as long as a failover is.
const KILL_SHOWN: i64 = 24 * 3_600;

pub(super) fn find_hints(cluster: &Value, now: &Zoned) -> Vec<Trouble> {
    let kills = cluster.items("status.members").iter().filter_map(|member| {
        let at = member.time("lastKill.at").filter(|at| age(*at, now) < KILL_SHOWN)?;
        let message = format!("{}: {}", member.text("pod"), member.text("lastKill.message"));
        Some(Trouble::new(Reason::ProcessKilled.as_str(), &message, Some(at)))
    });
    let conditions = [
        cluster.condition(POOLER_SECURE, "False"),
        find_missing_store(cluster),
        cluster.condition(RESOURCES_REQUESTED, "False"),
    ];
    let lasting = conditions.into_iter().flatten().map(|found| Trouble { since: None, ..Trouble::of(found) });
    kills.max_by_key(|kill| kill.since).into_iter().chain(lasting).collect()
}

/// The sentence that takes the place of "All is well" while the data is not protected by backups.
pub(crate) fn describe_missing_backups(cluster: &Value) -> Option<&'static str> {
    if find_missing_store(cluster).is_some() {
        Some("It has no backups.")
    } else if cluster.condition(BACKUP_HEALTHY, "False").is_some() {
        Some("It has no backup yet.")
    } else {
        cluster.condition(SCHEDULES_HEALTHY, "False").map(|_| "No backups are scheduled.")
    }
}

fn find_missing_store(cluster: &Value) -> Option<&Value> {
    cluster.condition(BACKUP_HEALTHY, "Unknown").filter(|found| found["reason"] == Reason::NotConfigured.as_str())
}
