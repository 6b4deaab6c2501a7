//! What retention leaves alone because it may be the last copy of a commit. Backups and WAL that are not on the present history may go
//! only after the primary has judged them in a note. Pure.

use std::{collections::BTreeMap, ops::Range};

use jiff::Timestamp;
use pgherd_core::{
    backup::{
        lost::LostBranch,
        record::BackupRecord,
        retention::{BackupFact, RetentionPlan},
    },
    postgres::{
        lsn::Lsn,
        timeline::{TimelineHistory, TimelineId},
    },
};

use super::PruneOptions;
use crate::{
    recovery_plan::{Branch, Inventory},
    wal::Actor,
};

/// Why a backup stays, the stronger reason last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Need {
    /// It holds another history than the archived WAL of its timeline.
    Foreign,
    /// No note judges the branch that it restores.
    Unjudged,
    /// It restores a branch that is reported as lost.
    Reported,
}

/// The WAL of one branch, from the backup that it is restored from.
#[derive(Clone, Debug)]
pub(super) struct BranchWal {
    history: TimelineHistory,
    span: Range<Lsn>,
}

impl BranchWal {
    /// Whether the segment of `timeline` that covers `segment` is a part of it.
    pub(super) fn has(&self, timeline: TimelineId, segment: &Range<Lsn>) -> bool {
        segment.end > self.span.start && segment.start < self.span.end && self.history.contains(timeline, segment.start)
    }
}

/// The backups and the WAL that stay whatever the policy says.
#[derive(Clone, Debug, Default)]
pub(super) struct LastCopies {
    backups: BTreeMap<String, Need>,
    pub(super) wal: Vec<BranchWal>,
}

/// What the decision depends on.
pub(super) struct Evidence<'a> {
    pub(super) inventory: &'a Inventory,
    pub(super) notes: &'a [LostBranch],
    pub(super) options: &'a PruneOptions,
    /// A cluster archives here, and its primary will judge each branch. Other folders would keep the WAL of their branches for ever.
    pub(super) has_judge: bool,
    pub(super) now: Timestamp,
}

impl Evidence<'_> {
    /// A person who names a backup gives it up. A Backup object can be deleted by a tool, so its deletion does not count.
    fn is_given_up(&self, backup: &BackupRecord) -> bool {
        self.options.actor == Actor::User && self.options.doomed.contains(&backup.id)
    }
}

impl LastCopies {
    pub(super) fn decide(evidence: &Evidence<'_>) -> Self {
        let (Evidence { inventory, notes, now, .. }, mut copies) = (evidence, Self::default());
        let Some(newest) = inventory.found.backups.last() else { return copies };
        for note in notes.iter().filter(|note| note.system_id.is_none() && *now < note.kept_until()) {
            copies.keep_backups(evidence, inventory.list_foreign(note), Need::Foreign);
            if note.is_kept(*now) {
                let branch = Branch { timeline: note.timeline, from: note.from_lsn, to: note.to_lsn };
                copies.keep_branch(evidence, branch, Need::Reported);
            }
        }
        // Without its history, nothing proves that the newest timeline continues the others.
        let present = inventory.find_history(None).unwrap_or_else(|_| TimelineHistory::root(newest.timeline));
        for branch in inventory.list_branches(&present, newest.wal_segment_bytes.max(1)) {
            if notes.iter().any(|note| note.covers(branch.timeline, branch.from, branch.to)) {
                continue;
            }
            copies.keep_backups(evidence, inventory.list_left(branch.timeline, &present), Need::Unjudged);
            if evidence.has_judge {
                copies.keep_branch(evidence, branch, Need::Unjudged);
            }
        }
        copies
    }

    /// Keeps the newest backup that restores the branch, and the WAL up to the branch's end. If that backup has failed a test restore,
    /// the newest good one stays too.
    fn keep_branch(&mut self, evidence: &Evidence<'_>, branch: Branch, need: Need) {
        let mut bases = evidence.inventory.list_bases(branch.timeline);
        bases.retain(|backup| !evidence.is_given_up(backup));
        let good = bases.iter().rfind(|backup| !evidence.options.damaged.contains(&backup.id));
        let kept: Vec<&BackupRecord> = good.into_iter().chain(bases.last()).copied().collect();
        let from = kept.iter().map(|backup| backup.start_lsn).fold(branch.from, Lsn::min);
        let history =
            evidence.inventory.history(branch.timeline).unwrap_or_else(|_| TimelineHistory::root(branch.timeline));
        self.wal.push(BranchWal { history, span: from..branch.to });
        self.keep_backups(evidence, kept.into_iter(), need);
    }

    fn keep_backups<'a>(
        &mut self,
        evidence: &Evidence<'_>,
        backups: impl Iterator<Item = &'a BackupRecord>,
        need: Need,
    ) {
        for backup in backups.filter(|backup| !evidence.is_given_up(backup)) {
            let known = self.backups.entry(backup.id.clone()).or_insert(need);
            *known = need.max(*known);
        }
    }

    /// Pins the backup if it has to stay. Only a reported branch also keeps the later WAL of the present history, because its time is
    /// limited.
    pub(super) fn protect(&self, fact: &mut BackupFact) {
        let Some(need) = self.backups.get(&fact.id) else { return };
        fact.own_wal_only = *need != Need::Reported && (fact.own_wal_only || !fact.pinned);
        (fact.pinned, fact.doomed) = (true, false);
    }

    /// Gives the true reason for these pins.
    pub(super) fn explain(&self, plan: &mut RetentionPlan) {
        for verdict in &mut plan.keep {
            let why = match self.backups.get(&verdict.id) {
                None => continue,
                Some(Need::Foreign) => "it is of a database whose WAL the archive has refused",
                Some(Need::Unjudged) => {
                    "it may restore commits that the present history lacks, and no primary has checked that yet"
                }
                Some(Need::Reported) => "it restores commits that are reported as lost",
            };
            why.clone_into(&mut verdict.why);
        }
    }
}
