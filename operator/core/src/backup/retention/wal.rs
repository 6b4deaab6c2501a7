//! Which WAL the kept backups need, and which of them hold more than the policy asks for.

use std::collections::{BTreeMap, BTreeSet};

use super::{BackupFact, Lineage, RetentionPlan, order};
use crate::postgres::{lsn::Lsn, timeline::TimelineId};

/// The WAL that stays.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WalPlan {
    /// All WAL from here on stays. See [`wal_is_needed`].
    pub floor: BTreeMap<TimelineId, Lsn>,
    /// Where the floor would be without the `holders`.
    pub policy_floor: BTreeMap<TimelineId, Lsn>,
    /// Ids of the pinned backups that are beyond the policy and keep all WAL since, oldest first.
    pub holders: Vec<String>,
    /// The backups that keep only the WAL from their start to their end.
    pub released: Vec<BackupFact>,
}

/// A kept backup keeps all WAL since its start, so that it can be recovered to any later time. Only the user can release it from that.
#[must_use]
pub fn plan_wal(backups: &[BackupFact], plan: &RetentionPlan) -> WalPlan {
    let ids: BTreeSet<&str> = plan.keep.iter().map(|verdict| verdict.id.as_str()).collect();
    let mut kept: Vec<&BackupFact> = backups.iter().filter(|backup| ids.contains(backup.id.as_str())).collect();
    kept.sort_by_key(|backup| order(backup));
    let (beyond, wanted): (Vec<_>, Vec<_>) =
        kept.into_iter().partition(|backup| plan.beyond_policy.contains(&backup.id));
    let holders: Vec<String> =
        beyond.iter().filter(|backup| backup.pinned && !backup.own_wal_only).map(|backup| backup.id.clone()).collect();
    let lineage = Lineage::new(backups);
    let held: BTreeSet<&String> = holders.iter().flat_map(|id| lineage.members(id)).map(|member| &member.id).collect();
    let (holding, released): (Vec<_>, Vec<_>) = beyond.into_iter().partition(|backup| held.contains(&backup.id));
    WalPlan {
        floor: find_floor(wanted.iter().copied().chain(holding)),
        policy_floor: find_floor(wanted.into_iter()),
        released: released.into_iter().cloned().collect(),
        holders,
    }
}

/// The LSN from which WAL is needed, per timeline of a backup. See [`wal_is_needed`].
fn find_floor<'a>(backups: impl Iterator<Item = &'a BackupFact>) -> BTreeMap<TimelineId, Lsn> {
    let mut floor: BTreeMap<TimelineId, Lsn> = BTreeMap::new();
    for backup in backups {
        let lowest = floor.entry(backup.timeline).or_insert(backup.start_lsn);
        *lowest = backup.start_lsn.min(*lowest);
    }
    floor
}

/// True when a WAL segment of `timeline` that ends at `segment_end` must stay. On timelines younger than the oldest
/// floor everything that a backup on an older one could be rolled forward through stays.
#[must_use]
pub fn wal_is_needed(floor: &BTreeMap<TimelineId, Lsn>, timeline: TimelineId, segment_end: Lsn) -> bool {
    let Some((oldest, _)) = floor.first_key_value() else {
        return true;
    };
    if timeline < *oldest {
        return false;
    }
    // A backup of an older timeline reaches this one through its switch point, above that backup's own start.
    let lowest = floor.range(..=timeline).map(|(_, lsn)| *lsn).min();
    lowest.is_none_or(|lowest| segment_end > lowest)
}
