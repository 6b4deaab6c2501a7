//! The notes about WAL that is not on the present history, `notes/branch-*.json`. The primary and rejoining instances write them, and
//! retention obeys them. [`pgherd_core::backup::lost`] decides what they mean.

mod search;

use pgherd_core::backup::{
    lost::{BranchVerdict, LostBranch},
    record::ClusterLocation,
};

pub use self::search::{search_branch, search_commits};
use crate::{
    layout::ObjectKind,
    notes::{NoteError, read, render},
    store::{ObjectStore, PutOutcome, StoreError},
};

const KIND: ObjectKind = ObjectKind::BranchNote;

/// All notes of an archive, whatever their classification.
///
/// # Errors
/// [`NoteError`] also for a damaged note, because that one may be about lost commits.
pub async fn list_notes(store: &ObjectStore, location: &ClusterLocation) -> Result<Vec<LostBranch>, NoteError> {
    let mut notes = Vec::new();
    for (key, _) in store.list(&KIND.folder(location)).await? {
        if ObjectKind::of(location, &key) == Some(KIND) {
            notes.extend(read::<LostBranch>(store, KIND, &key).await?);
        }
    }
    Ok(notes)
}

/// Notes a branch, unless somebody has noted it before. Returns the note that counts.
pub async fn note(
    store: &ObjectStore,
    location: &ClusterLocation,
    branch: &LostBranch,
) -> Result<LostBranch, NoteError> {
    let key = render_key(location, branch);
    match store.put_if_absent(&key, render(branch)).await? {
        PutOutcome::Created => Ok(branch.clone()),
        PutOutcome::Exists => read(store, KIND, &key).await?.ok_or(NoteError::Vanished(key)),
    }
}

/// Notes that a user no longer needs the commits of a branch.
pub async fn dismiss(store: &ObjectStore, location: &ClusterLocation, branch: &LostBranch) -> Result<(), StoreError> {
    store
        .put(
            &render_key(location, branch),
            render(&LostBranch { classification: BranchVerdict::Dismissed, ..branch.clone() }),
        )
        .await
}

/// A branch that has grown gets another note, because it may have commits now.
pub(crate) fn render_key(location: &ClusterLocation, branch: &LostBranch) -> String {
    let LostBranch { timeline, from_lsn, to_lsn, .. } = branch;
    let suffix = if branch.shared_after.is_some() { "-shared" } else { "" };
    let of_position = || format!("{timeline}-{:X}-{:X}{suffix}", from_lsn.0, to_lsn.0);
    KIND.key_of(location, &branch.system_id.clone().unwrap_or_else(of_position))
}
