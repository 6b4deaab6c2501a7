//! Decides which backups and which WAL a run copies. Pure. It follows the mirror's retention, because whatever that deletes would be
//! copied again by every run.

use std::collections::{BTreeMap, BTreeSet};

use pgherd_core::backup::{
    record::BackupRecord,
    retention::{BackupFact, plan_retention, plan_wal, wal_is_needed},
};

use super::{MirrorError, MirrorOptions, in_source, in_target};
use crate::{
    prune::{list_facts, parse_segment_end},
    recovery_plan::Inventory,
};

pub(super) struct MirrorPlan<'a> {
    /// The backups of the first store.
    offered: &'a Inventory,
    options: &'a MirrorOptions,
    /// The backups of both stores, by id.
    facts: BTreeMap<String, BackupFact>,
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
        options: &'a MirrorOptions,
    ) -> Result<Self, MirrorError> {
        let of_source = list_facts(offered, &options.damaged).map_err(in_source)?;
        let of_target = list_facts(mirrored, &options.damaged).map_err(in_target)?;
        let mut facts: BTreeMap<String, BackupFact> = BTreeMap::new();
        for fact in of_source.into_iter().chain(of_target) {
            let is_good = fact.good;
            facts.entry(fact.id.clone()).or_insert(fact).good |= is_good;
        }
        let kept = plan_retention(&Vec::from_iter(facts.values().cloned()), &options.policy, options.now).keep;
        let wanted = kept.into_iter().rev().map(|verdict| verdict.id).filter(|id| !options.damaged.contains(id));
        let complete = mirrored.found.backups.iter().filter(|backup| mirrored.prove_backup(backup).is_ok());
        let any = offered.found.backups.last().or(mirrored.found.backups.last());
        Ok(Self {
            offered,
            options,
            facts,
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
        let facts: Vec<BackupFact> = self.present.iter().filter_map(|id| self.facts.get(id)).cloned().collect();
        let floor = plan_wal(&facts, &plan_retention(&facts, &self.options.policy, self.options.now)).floor;
        let segment_bytes = self.segment_bytes;
        move |path| {
            let end = parse_segment_end(path, segment_bytes).filter(|_| !floor.is_empty());
            end.is_some_and(|(timeline, end)| wal_is_needed(&floor, timeline, end))
        }
    }
}
