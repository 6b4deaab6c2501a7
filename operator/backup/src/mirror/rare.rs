//! Keeps nightly backups from pushing monthly and manual ones out of the mirror: `keepLast` counts for each schedule separately, and
//! for the backups that users made. Pure.
//!
//! A backup that stays only for this reason is *rare*. It keeps only its own WAL, because one manual backup would otherwise make the
//! mirror grow for ever.

use std::collections::BTreeSet;

use jiff::Timestamp;
use pgherd_core::backup::{
    maker::{Maker, Makers},
    retention::{BackupFact, RetentionPolicy, plan_retention},
};

/// The ids of the backups that the policy would delete if it counted all backups together, but keeps if it counts only their maker's.
pub(super) fn find_rare(
    backups: &[BackupFact],
    makers: &Makers,
    policy: &RetentionPolicy,
    now: Timestamp,
) -> BTreeSet<String> {
    let list_deleted = |backups: &[BackupFact]| -> BTreeSet<String> {
        plan_retention(backups, policy, now).delete.into_iter().map(|verdict| verdict.id).collect()
    };
    let beyond = list_deleted(backups);
    // No newer backups of the other makers may ever come, so their last ones would never expire.
    let counts_separately = |maker: &&Maker| maker.schedule().is_some() || **maker == Maker::User;
    let mut rare = BTreeSet::new();
    for maker in makers.values().filter(counts_separately).collect::<BTreeSet<_>>() {
        let is_own = |id: &String| makers.get(id) == Some(maker);
        let count_own = |backup: &BackupFact| BackupFact { extra: !is_own(&backup.id), ..backup.clone() };
        let deleted = list_deleted(&backups.iter().map(count_own).collect::<Vec<_>>());
        rare.extend(beyond.difference(&deleted).filter(|id| is_own(id)).cloned());
    }
    rare
}
