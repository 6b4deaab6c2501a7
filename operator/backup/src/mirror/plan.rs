//! Decides which backups and which WAL a run copies. Pure. It follows the mirror's retention, because whatever that deletes would be
//! copied again by every run.

use std::collections::{BTreeMap, BTreeSet};

use pgherd_core::backup::{
    maker::Makers,
    record::BackupRecord,
    retention::{BackupFact, RetentionPlan, plan_retention, plan_wal},
};

use super::{MirrorError, MirrorOptions, in_source, in_target, rare::find_rare};
use crate::{
    prune::{find_makers, keeps_segment, list_facts, parse_segment_end},
    recovery_plan::Inventory,
};

pub(super) struct MirrorPlan<'a> {
    /// The backups of the first store.
    offered: &'a Inventory,
    options: &'a MirrorOptions,
    /// The backups of both stores, by id.
    facts: BTreeMap<String, BackupFact>,
    makers: Makers,
    /// The ids of the backups that are complete in the mirror.
    present: BTreeSet<String>,
    /// The ids of the backups that the mirror should have, oldest first.
    wanted: Vec<String>,
    segment_bytes: u64,
}

impl<'a> MirrorPlan<'a> {
    pub(super) fn decide(
        offered: &'a Inventory,
        mirrored: &Inventory,
        noted: &Makers,
        options: &'a MirrorOptions,
    ) -> Result<Self, MirrorError> {
        let of_source = list_facts(offered, &options.damaged).map_err(in_source)?;
        let of_target = list_facts(mirrored, &options.damaged).map_err(in_target)?;
        let mut facts: BTreeMap<String, BackupFact> = BTreeMap::new();
        for fact in of_source.into_iter().chain(of_target) {
            let is_good = fact.good;
            facts.entry(fact.id.clone()).or_insert(fact).good |= is_good;
        }
        let makers = find_makers(offered.found.backups.iter().chain(&mirrored.found.backups), noted);
        let kept = plan_kept(&mut Vec::from_iter(facts.values().cloned()), &makers, options).keep;
        let wanted = kept.into_iter().rev().map(|verdict| verdict.id).filter(|id| !options.damaged.contains(id));
        let complete = mirrored.found.backups.iter().filter(|backup| mirrored.prove_backup(backup).is_ok());
        let any = offered.found.backups.last().or(mirrored.found.backups.last());
        Ok(Self {
            offered,
            options,
            facts,
            makers,
            present: complete.map(|backup| backup.id.clone()).collect(),
            wanted: wanted.collect(),
            segment_bytes: any.map_or(0, |backup| backup.wal_segment_bytes),
        })
    }

    /// The newest backup that is still to be copied, after those of its parents that the mirror lacks.
    pub(super) fn next_chain(&mut self) -> Option<Vec<&'a BackupRecord>> {
        let offered = self.offered;
        while let Some(id) = self.wanted.pop() {
            let backup = offered.found.backups.iter().find(|backup| backup.id == id && !self.present.contains(&id));
            // The cluster's own status reports a backup that is incomplete in the first store.
            if let Some(mut chain) = backup.and_then(|backup| offered.prove_backup(backup).ok()) {
                chain.retain(|member| !self.present.contains(&member.id));
                return Some(chain);
            }
        }
        None
    }

    pub(super) fn note_copied(&mut self, chain: &[&BackupRecord]) {
        self.present.extend(chain.iter().map(|backup| backup.id.clone()));
    }

    /// Tells by its name below `wal/` whether the mirror's present backups need a file.
    pub(super) fn select_wal(&self) -> impl Fn(&str) -> bool + use<> {
        let mut facts: Vec<BackupFact> = self.present.iter().filter_map(|id| self.facts.get(id)).cloned().collect();
        let kept = plan_kept(&mut facts, &self.makers, self.options);
        let (wal, segment_bytes) = (plan_wal(&facts, &kept), self.segment_bytes);
        move |path| {
            let end = parse_segment_end(path, segment_bytes).filter(|_| !wal.floor.is_empty());
            end.is_some_and(|end| keeps_segment(&wal, end, segment_bytes))
        }
    }
}

/// Pins the rare ones among these backups, and says what the mirror's retention then keeps.
fn plan_kept(facts: &mut [BackupFact], makers: &Makers, options: &MirrorOptions) -> RetentionPlan {
    let rare = find_rare(facts, makers, &options.policy, options.now);
    for fact in facts.iter_mut().filter(|fact| rare.contains(&fact.id)) {
        (fact.pinned, fact.own_wal_only) = (true, true);
    }
    plan_retention(facts, &options.policy, options.now)
}
