//! Finds archived WAL that the primary's history lacks (I21), also if the check before the promotion has missed it. The primary writes a note
//! about it into the store, and reports lost commits. Retention keeps those commits restorable.

use jiff::{SignedDuration, Timestamp};
use pgherd_backup::{
    inventory_cache::Archiver,
    lost::{dismiss, list_notes, note, search_branch},
    notes::NoteError,
    recovery_plan::Branch,
    store::{ObjectStore, StoreError},
    wal::{Rival, WalError, find_archive_end},
};
use pgherd_core::{
    backup::{
        lost::{BranchVerdict, LostBranch, classify_branch, classify_noted_branch, find_dismissed},
        record::ClusterLocation,
    },
    cluster::register::Register,
    postgres::lsn::Lsn,
};

use crate::base::{causes::describe_chain, clock::wall_time};

/// Why it is not known which commits are lost.
#[derive(Debug, thiserror::Error)]
pub(super) enum ReviewError {
    #[error(transparent)]
    Note(#[from] NoteError),
    #[error(transparent)]
    Wal(#[from] WalError),
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// One look of the primary at its own archive.
pub(super) struct Review<'a> {
    pub(in crate::archive) store: &'a ObjectStore,
    pub(in crate::archive) location: &'a ClusterLocation,
    pub(in crate::archive) register: &'a Register,
    pub(in crate::archive) archiver: Archiver<'a>,
    /// When this PostgreSQL was started.
    pub(super) started_at: Option<Timestamp>,
}

/// The note about a branch that was found just now.
pub(in crate::archive) fn describe(
    Branch { timeline, from, to }: Branch,
    classification: BranchVerdict,
    last_commit: Option<Timestamp>,
) -> LostBranch {
    let found_at = Timestamp::from_second(wall_time().as_second()).unwrap_or_default();
    LostBranch {
        timeline,
        from_lsn: from,
        to_lsn: to,
        last_commit,
        system_id: None,
        shared_after: None,
        found_at,
        classification,
    }
}

/// Writes a note, and returns the one that counts. Commits are reported even if the store takes no writes.
pub(in crate::archive) async fn try_note(
    store: &ObjectStore,
    location: &ClusterLocation,
    branch: LostBranch,
) -> LostBranch {
    note(store, location, &branch).await.unwrap_or_else(|error| {
        tracing::warn!(error = %describe_chain(&error), "failed to note WAL that the present history lacks");
        branch
    })
}

/// The time after which backups of a shared timeline are of this data. The rival's last backup can begin just before its last upload, and
/// the store has its own clock, which tells only whole seconds. So the start of this server counts if that is later.
fn decide_shared_after(archived_at: Option<Timestamp>, started_at: Option<Timestamp>) -> Option<Timestamp> {
    archived_at.and_then(|at| at.checked_add(SignedDuration::from_secs(1)).ok()).max(started_at)
}

/// A rival is noted only once, although its range changes. It grows while the rival still archives, and its beginning is estimated from
/// the segments that wait on this volume, which can be others after a crash.
fn is_about_rival(note: &LostBranch, rival: Branch) -> bool {
    let overlaps = note.from_lsn <= rival.to && rival.from <= note.to_lsn;
    note.shared_after.is_some() && note.system_id.is_none() && note.timeline == rival.timeline && overlaps
}

impl Review<'_> {
    /// Notes the branches that are new, carries out a user's `dismissal`, and returns the lost commits that are kept.
    pub(in crate::archive) async fn run(
        &self,
        branches: &[Branch],
        rival: Option<Rival>,
        dismissal: Option<&str>,
    ) -> Result<Vec<LostBranch>, ReviewError> {
        let (store, location) = (self.store, self.location);
        let mut notes = list_notes(store, location).await?;
        if let Some(Rival { branch, archived_at }) = rival
            && !notes.iter().any(|note| is_about_rival(note, branch))
        {
            // No election has known of this WAL, so only its content counts.
            let shared_after = Some(decide_shared_after(archived_at, self.started_at).unwrap_or_else(wall_time));
            let found = LostBranch { shared_after, ..self.search(branch).await? };
            notes.push(try_note(store, location, found).await);
        }
        for branch in branches {
            if !notes.iter().any(|note| note.covers(branch.timeline, branch.from, branch.to)) {
                let found = self.examine(*branch, &notes).await?;
                notes.push(try_note(store, location, found).await);
            }
        }
        if let Some(system_id) = self.register.rolled_back_system()
            && notes.iter().all(|note| note.system_id.as_deref() != Some(system_id))
            && let Some(branch) = self.examine_upgrade(system_id).await?
        {
            notes.push(try_note(store, location, branch).await);
        }
        let dismissed = find_dismissed(&notes, dismissal);
        notes.retain(|note| note.is_kept(wall_time()));
        for note in notes.iter().filter(|note| Some(note.found_at) <= dismissed) {
            dismiss(store, location, note).await?;
        }
        notes.retain(|note| Some(note.found_at) > dismissed);
        Ok(notes)
    }

    async fn examine(&self, branch: Branch, notes: &[LostBranch]) -> Result<LostBranch, WalError> {
        let Branch { timeline, from, to } = branch;
        let classifications =
            [classify_branch(self.register, timeline, from), classify_noted_branch(notes, timeline, from, to)];
        match classifications.into_iter().find(|classification| *classification != BranchVerdict::Lost) {
            Some(classification) => Ok(describe(branch, classification, None)),
            None => self.search(branch).await,
        }
    }

    async fn search(&self, branch: Branch) -> Result<LostBranch, WalError> {
        let Archiver { history, segment_bytes, .. } = self.archiver;
        let commits = Box::pin(search_branch(self.store, self.location, branch, history, segment_bytes)).await?;
        Ok(describe(branch, commits.classification(), commits.last()))
    }

    /// The upgraded database has an archive of its own, from which retention deletes nothing any more.
    async fn examine_upgrade(&self, system_id: &str) -> Result<Option<LostBranch>, WalError> {
        let upgraded = ClusterLocation { system_id: system_id.to_owned(), ..self.location.clone() };
        let end = find_archive_end(self.store, &upgraded, None, self.archiver.segment_bytes).await?;
        Ok(end.map(|end| {
            let branch = Branch { timeline: end.history.timeline, from: Lsn::ZERO, to: end.lsn };
            LostBranch { system_id: Some(upgraded.system_id), ..describe(branch, BranchVerdict::Lost, None) }
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backup_from_the_second_of_the_last_upload_or_from_before_the_start_belongs_to_the_archived_history() {
        let at = |second| Timestamp::from_second(second).ok();
        assert_eq!(decide_shared_after(at(100), at(160)), at(160));
        assert_eq!(decide_shared_after(at(100), at(20)), at(101));
        assert_eq!(decide_shared_after(at(100), None), at(101));
    }
}
