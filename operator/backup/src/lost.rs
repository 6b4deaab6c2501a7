//! The notes about WAL that is not on the present history, `notes/branch-*.json`. The primary and rejoining instances write them, and
//! retention obeys them. [`pgherd_core::backup::lost`] decides what they mean.

use jiff::Timestamp;
use pgherd_core::{
    backup::{
        lost::{Fate, LostBranch},
        record::ClusterLocation,
    },
    postgres::lsn::Lsn,
};

use crate::{
    layout::ObjectKind,
    notes::{NoteError, read, render},
    recovery_plan::Branch,
    store::{ObjectStore, PutOutcome, StoreError},
    wal::{self, WalError, segment_name},
};

const KIND: ObjectKind = ObjectKind::BranchNote;

/// All notes of an archive, whatever their fate.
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
    store.put(&render_key(location, branch), render(&LostBranch { fate: Fate::Dismissed, ..branch.clone() })).await
}

/// The time of the last commit that the archive has on a branch. It reads backwards, so a branch with commits costs few segments.
pub async fn find_last_commit(
    store: &ObjectStore,
    location: &ClusterLocation,
    branch: &Branch,
    segment_bytes: u64,
) -> Result<Option<Timestamp>, WalError> {
    for number in (branch.from.0 / segment_bytes..branch.to.0 / segment_bytes).rev() {
        let (begin, range) = (Lsn(number * segment_bytes), branch.from..branch.to);
        let name = segment_name(branch.timeline, begin, segment_bytes);
        let Some(segment) = wal::read(store, location, &name).await? else { break };
        if let Some(time) = tokio::task::spawn_blocking(move || wal::last_commit(&segment, begin, &range)).await? {
            return Ok(Some(time));
        }
    }
    Ok(None)
}

/// A branch that has grown gets another note, because it may have commits now.
fn render_key(location: &ClusterLocation, branch: &LostBranch) -> String {
    let LostBranch { timeline, from_lsn, to_lsn, .. } = branch;
    let name = branch.system_id.clone().unwrap_or_else(|| format!("{timeline}-{:X}-{:X}", from_lsn.0, to_lsn.0));
    KIND.key_of(location, &name)
}
