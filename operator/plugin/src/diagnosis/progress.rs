//! Whether the work behind a trouble still advances. Only then does the cluster "go on by itself". Pure.

use jiff::Zoned;
use pgherd_crds::{
    Reason,
    reasons::Urgency,
    v1alpha1::postgres_cluster::{MemberPhase::Known, MemberStatus},
};

use super::Trouble;
use crate::{
    objects::{Cluster, Text},
    time::age,
};

/// Work that has not advanced for so many seconds needs a person.
const STANDSTILL: i64 = 180;

/// What the instances that get or replay data are doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Pace {
    /// Each of them has reported progress recently.
    Advances,
    /// One of them has not, or is only waiting.
    Stands,
    /// Their work has no measure, as with a crash recovery or a pod that waits for a node.
    Unknown,
}

/// Judges a trouble by the progress of the instances where that is known, and otherwise by `time_limit` in seconds.
pub(super) fn escalate(mut trouble: Trouble, cluster: &Cluster, time_limit: i64, now: &Zoned) -> Trouble {
    let is_about_data = matches!(Reason::parse(&trouble.reason), Some(Reason::NotStreaming));
    match find_pace(cluster, now) {
        Pace::Advances if is_about_data => {
            trouble.urgency = Urgency::Lengthy;
            trouble
        }
        Pace::Stands if is_about_data => trouble.escalate_after(STANDSTILL.min(time_limit), now),
        _ => trouble.escalate_after(time_limit, now),
    }
}

fn find_pace(cluster: &Cluster, now: &Zoned) -> Pace {
    let paces: Vec<Pace> = cluster.status.members.iter().filter_map(|member| judge(member, now)).collect();
    [Pace::Stands, Pace::Unknown, Pace::Advances].into_iter().find(|pace| paces.contains(pace)).unwrap_or(Pace::Unknown)
}

/// None for an instance that serves. The operator renews `progress.at` only when the progress has changed.
fn judge(member: &MemberStatus, now: &Zoned) -> Option<Pace> {
    if let Some(at) = member.progress.as_ref().and_then(|progress| progress.at.time()) {
        return Some(if age(at, now) < STANDSTILL { Pace::Advances } else { Pace::Stands });
    }
    match member.phase {
        Known(Reason::Primary | Reason::Replica) => None,
        Known(Reason::Waiting | Reason::Stopped | Reason::Sealed) => Some(Pace::Stands),
        _ => Some(Pace::Unknown),
    }
}
