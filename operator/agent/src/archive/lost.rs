//! The net under the gate (I21). With each look at the store, the primary notes the WAL that its history lacks, and reports the notes
//! that are about lost commits. Retention keeps those restorable.

use jiff::Timestamp;
use pgherd_backup::{
    lost::{dismiss, find_last_commit, list_notes, note},
    notes::NoteError,
    recovery_plan::Branch,
    store::{ObjectStore, StoreError},
    wal::{WalError, find_archive_end},
};
use pgherd_core::{
    backup::{
        lost::{Fate, LostBranch, decide_fate, find_dismissed},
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
    pub(super) store: &'a ObjectStore,
    pub(super) location: &'a ClusterLocation,
    pub(super) register: &'a Register,
    pub(super) segment_bytes: u64,
}

/// The note about a branch that was found just now.
pub(super) fn describe(
    Branch { timeline, from, to }: Branch,
    fate: Fate,
    last_commit: Option<Timestamp>,
) -> LostBranch {
    let found_at = Timestamp::from_second(wall_time().as_second()).unwrap_or_default();
    LostBranch { timeline, from_lsn: from, to_lsn: to, last_commit, system_id: None, found_at, fate }
}

/// Writes a note, and returns the one that counts. Commits are reported even if the store takes no writes.
pub(super) async fn try_note(store: &ObjectStore, location: &ClusterLocation, branch: LostBranch) -> LostBranch {
    note(store, location, &branch).await.unwrap_or_else(|error| {
        tracing::warn!(error = %describe_chain(&error), "failed to note WAL that the present history lacks");
        branch
    })
}

impl Review<'_> {
    /// Notes the branches that are new, carries out a user's `dismissal`, and returns the lost commits that are kept.
    pub(super) async fn run(
        &self,
        branches: &[Branch],
        dismissal: Option<&str>,
    ) -> Result<Vec<LostBranch>, ReviewError> {
        let (store, location) = (self.store, self.location);
        let mut notes = list_notes(store, location).await?;
        for branch in branches {
            let is_same =
                |it: &LostBranch| (it.timeline, it.from_lsn, it.to_lsn) == (branch.timeline, branch.from, branch.to);
            if !notes.iter().any(is_same) {
                notes.push(try_note(store, location, self.examine(*branch).await?).await);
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

    async fn examine(&self, branch: Branch) -> Result<LostBranch, WalError> {
        let fate = decide_fate(self.register, branch.timeline);
        if fate != Fate::Lost {
            return Ok(describe(branch, fate, None));
        }
        match find_last_commit(self.store, self.location, &branch, self.segment_bytes).await {
            Ok(None) => Ok(describe(branch, Fate::Harmless, None)),
            Ok(last_commit) => Ok(describe(branch, fate, last_commit)),
            // WAL that can't be read may have commits.
            Err(WalError::Damaged { .. } | WalError::Key(_)) => Ok(describe(branch, fate, None)),
            Err(error) => Err(error),
        }
    }

    /// The upgraded database has an archive of its own, from which retention deletes nothing any more.
    async fn examine_upgrade(&self, system_id: &str) -> Result<Option<LostBranch>, WalError> {
        let upgraded = ClusterLocation { system_id: system_id.to_owned(), ..self.location.clone() };
        let end = find_archive_end(self.store, &upgraded, None, self.segment_bytes).await?;
        Ok(end.map(|end| {
            let branch = Branch { timeline: end.history.timeline, from: Lsn::ZERO, to: end.lsn };
            LostBranch { system_id: Some(upgraded.system_id), ..describe(branch, Fate::Lost, None) }
        }))
    }
}
