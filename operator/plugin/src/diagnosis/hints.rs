//! What is worth knowing about a cluster and needs nobody now. A hint changes no exit code. Pure.

use jiff::Zoned;
use pgherd_crds::{
    Reason,
    v1alpha1::{
        conditions::{BACKUP_HEALTHY, POOLER_SECURE, PRIMARY_PLACED, RESOURCES_REQUESTED, SCHEDULES_HEALTHY, STANDBY},
        postgres_cluster::{MemberIncident, MemberStatus},
        shared::Condition,
    },
};

use super::{Trouble, waits::find_waits};
use crate::{
    objects::{Cluster, Text},
    time::age,
};

/// A killed process is mentioned for so many seconds, as long as a failover is.
const KILL_SHOWN: i64 = 24 * 3_600;

pub(super) fn find_hints(cluster: &Cluster, now: &Zoned) -> Vec<Trouble> {
    let kill = find_last_kill(cluster, |member| member.last_kill.as_ref(), Reason::ProcessKilled, now);
    let fence = find_last_kill(cluster, |member| member.last_fence.as_ref(), Reason::LeaseNotRenewed, now);
    let conditions = [
        cluster.condition(POOLER_SECURE, "False"),
        cluster.condition(PRIMARY_PLACED, "False"),
        // An operator of 0.12.0 has this word in another condition.
        cluster.status.conditions.iter().find(|found| found.reason == Reason::OneZoneConfirms),
        cluster.condition(STANDBY, "True").filter(|standby| standby.reason == Reason::OnArchive),
        find_missing_store(cluster),
        cluster.condition(RESOURCES_REQUESTED, "False"),
    ];
    let lasting = conditions.into_iter().flatten().map(|found| Trouble { since: None, ..Trouble::of(found) });
    find_waits(cluster).map(Trouble::of).chain(kill).chain(fence).chain(lasting).collect()
}

/// The newest incident that an instance has in this field, if it is recent.
fn find_last_kill(
    cluster: &Cluster,
    field: fn(&MemberStatus) -> Option<&MemberIncident>,
    reason: Reason,
    now: &Zoned,
) -> Option<Trouble> {
    let kills = cluster.status.members.iter().filter_map(|member| {
        let at = field(member)?.at.time().filter(|at| age(*at, now) < KILL_SHOWN)?;
        let message = format!("{}: {}", member.pod, field(member)?.message);
        Some(Trouble::new(reason.as_str(), &message, Some(at)))
    });
    kills.max_by_key(|kill| kill.since)
}

/// The sentence that takes the place of "All is well" while the data is not protected by backups.
pub(crate) fn describe_missing_backups(cluster: &Cluster) -> Option<&'static str> {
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

fn find_missing_store(cluster: &Cluster) -> Option<&Condition> {
    cluster.condition(BACKUP_HEALTHY, "Unknown").filter(|found| found.reason == Reason::NotConfigured)
}
