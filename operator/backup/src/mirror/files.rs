//! Copies the objects that are written in one piece: WAL files, and the notes about branches.

use std::{collections::BTreeSet, future::ready};

use futures::{StreamExt, TryStreamExt, stream};
use tokio::sync::Semaphore;

use super::{MirrorError, Side, in_source, in_target};
use crate::{
    layout::{ObjectKind, is_mirrored},
    lost::{list_notes, render_key},
    notes::render,
    prune::{PruneError, put_unless_full},
    store::{MAX_WHOLE_BYTES, PutOutcome, StoreError},
};

/// This many files are copied at a time.
const CONCURRENT: usize = 8;
/// Together they take at most this many MiB of memory. A larger file is copied alone.
const MEMORY_MIB: u32 = 64;

/// What became of an object that was to be copied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Copied {
    /// The mirror has got it, with this size.
    Written(u64),
    /// The mirror had it already, with this size. An empty object takes the place of a file, but is of no use.
    Found(u64),
    /// Retention has deleted it meanwhile.
    Vanished,
}

/// Copies one object with its notes, unless the mirror has it.
pub(super) async fn copy_whole(source: Side<'_>, target: Side<'_>, path: &str) -> Result<Copied, MirrorError> {
    let found = source.store.get_with_notes(&source.key(path), MAX_WHOLE_BYTES).await.map_err(in_source)?;
    let Some((body, notes)) = found else { return Ok(Copied::Vanished) };
    let (key, size) = (target.key(path), body.len() as u64);
    Ok(match target.store.put_if_absent_with_notes(&key, body, &notes).await.map_err(in_target)? {
        PutOutcome::Created => Copied::Written(size),
        PutOutcome::Exists => target.store.head(&key).await.map_err(in_target)?.map_or(Copied::Vanished, Copied::Found),
    })
}

/// Copies the `files`, which are paths below the cluster's folder with their sizes. `note` hears of each as soon as it is done, so a
/// copy that fails or is cancelled loses nothing.
pub(super) async fn copy_files(
    source: Side<'_>,
    target: Side<'_>,
    files: impl Iterator<Item = (String, u64)>,
    mut note: impl FnMut(&str, Copied),
) -> Result<(), MirrorError> {
    let memory = &Semaphore::new(MEMORY_MIB as usize);
    let copies = stream::iter(files).map(|(path, size)| async move {
        // The semaphore is never closed.
        let _permit = memory.acquire_many(u32::try_from(size >> 20).unwrap_or(u32::MAX).clamp(1, MEMORY_MIB)).await;
        copy_whole(source, target, &path).await.map(|copied| (path, copied))
    });
    let note_one = |(path, copied): (String, Copied)| {
        note(&path, copied);
        ready(Ok(()))
    };
    copies.buffer_unordered(CONCURRENT).try_for_each(note_one).await
}

/// Copies the notes about branches that are new or have changed. The mirror's retention deletes no branch without its note.
pub(super) async fn copy_branch_notes(source: Side<'_>, target: Side<'_>) -> Result<(), MirrorError> {
    let offered =
        list_notes(source.store, source.location).await.map_err(PruneError::LostCommits).map_err(in_source)?;
    let present =
        list_notes(target.store, target.location).await.map_err(PruneError::LostCommits).map_err(in_target)?;
    for note in offered.iter().filter(|note| !present.contains(note)) {
        put_unless_full(target.store, &render_key(target.location, note), render(note)).await.map_err(in_target)?;
    }
    Ok(())
}

/// Copies the divergent WAL that the mirror lacks, and returns the number of its files.
pub(super) async fn copy_divergent(source: Side<'_>, target: Side<'_>) -> Result<usize, MirrorError> {
    let offered = list_divergent(source).await.map_err(in_source)?;
    let present = list_divergent(target).await.map_err(in_target)?;
    let present: BTreeSet<String> = present.into_iter().map(|(path, _)| path).collect();
    let (missing, mut count) = (offered.into_iter().filter(|(path, _)| !present.contains(path)), 0);
    copy_files(source, target, missing, |_, copied| count += usize::from(matches!(copied, Copied::Written(_)))).await?;
    Ok(count)
}

/// The paths below the cluster's folder, with their sizes.
async fn list_divergent(side: Side<'_>) -> Result<Vec<(String, u64)>, StoreError> {
    let mut objects = side.store.list(&ObjectKind::DivergentWal.folder(side.location)).await?;
    objects.retain(|(key, size)| *size > 0 && is_mirrored(side.location, key));
    let root = side.key("");
    Ok(objects.into_iter().filter_map(|(key, size)| Some((key.strip_prefix(&root)?.to_owned(), size))).collect())
}
