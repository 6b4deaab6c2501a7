//! Copies the objects that are written in one piece: timeline histories, WAL files, and the notes about branches.

use std::{collections::BTreeMap, pin::pin};

use futures::{Stream, TryStreamExt, future::ready, stream};
use tokio::sync::Semaphore;

use super::{MirrorError, Side, in_source, in_target};
use crate::{
    layout::{ObjectKind, is_mirrored},
    lost::{list_notes, render_key},
    notes::render,
    prune::{PruneError, put_unless_full},
    store::{MAX_WHOLE_BYTES, PutOutcome, StoreError},
    survey::list_histories,
};

/// This many files are copied at a time.
const CONCURRENT: usize = 8;
/// Together they take at most this many MiB of memory. A larger file is copied alone.
const MEMORY_MIB: u32 = 64;

/// Copies one object with its notes, unless the mirror has it. False if nothing was written.
pub(super) async fn copy_whole(source: Side<'_>, target: Side<'_>, path: &str) -> Result<bool, MirrorError> {
    let found = source.store.get_with_notes(&source.key(path), MAX_WHOLE_BYTES).await.map_err(in_source)?;
    // Retention has deleted it since it was listed.
    let Some((body, notes)) = found else { return Ok(false) };
    let written = target.store.put_if_absent_with_notes(&target.key(path), body, &notes).await.map_err(in_target)?;
    Ok(written == PutOutcome::Created)
}

/// Copies the histories that the mirror lacks. It refuses a mirror whose histories are not those of the first store.
pub(super) async fn copy_histories(source: Side<'_>, target: Side<'_>) -> Result<(), MirrorError> {
    let offered = list_histories(source.store, source.location).await.map_err(in_source)?;
    let present = BTreeMap::from_iter(list_histories(target.store, target.location).await.map_err(in_target)?);
    let path = |timeline| format!("wal/{timeline}.history");
    // A history names all its ancestors, so the newest common one stands for the others.
    if let Some(common) = offered.iter().map(|(timeline, _)| *timeline).filter(|it| present.contains_key(it)).max() {
        let own = source.store.get(&source.key(&path(common))).await.map_err(in_source)?;
        let other = target.store.get(&target.key(&path(common))).await.map_err(in_target)?;
        if own.zip(other).is_some_and(|(own, other)| own != other) {
            return Err(MirrorError::OtherHistory(path(common)));
        }
    }
    for (timeline, _) in offered.iter().filter(|(timeline, _)| !present.contains_key(timeline)) {
        copy_whole(source, target, &path(*timeline)).await?;
    }
    Ok(())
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

/// Copies the objects in the folder of this kind that the mirror lacks and whose names are wanted, and returns their number.
///
/// It walks through both listings side by side, so a long archive takes no more memory than a short one. If a store lists in another
/// order, some objects are read in vain, but none is left out.
pub(super) async fn copy_missing(
    source: Side<'_>,
    target: Side<'_>,
    kind: ObjectKind,
    is_wanted: impl Fn(&str) -> bool,
) -> Result<usize, MirrorError> {
    let folder = kind.relative_folder();
    let is_copied = |name: &str| is_mirrored(source.location, &source.key(&format!("{folder}{name}")));
    let select = |(name, _): &(String, u64)| ready(is_wanted(name) && is_copied(name));
    let offered = pin!(list_below(source, folder).try_filter(select).map_err(in_source));
    let present = pin!(list_below(target, folder).try_filter(select).map_err(in_target));
    let missing = stream::try_unfold(
        (offered, present, Some(String::new())),
        |(mut offered, mut present, mut seen)| async move {
            while let Some((name, size)) = offered.try_next().await? {
                while seen.as_ref().is_some_and(|seen| *seen < name) {
                    seen = present.try_next().await?.map(|(name, _)| name);
                }
                if seen.as_ref() != Some(&name) {
                    return Ok(Some(((name, size), (offered, present, seen))));
                }
            }
            Ok(None)
        },
    );
    let memory = &Semaphore::new(MEMORY_MIB as usize);
    let copies = missing.map_ok(|(name, size)| async move {
        // The semaphore is never closed.
        let _permit = memory.acquire_many(u32::try_from(size >> 20).unwrap_or(u32::MAX).clamp(1, MEMORY_MIB)).await;
        copy_whole(source, target, &format!("{folder}{name}")).await
    });
    copies.try_buffer_unordered(CONCURRENT).try_fold(0, |count, is_new| ready(Ok(count + usize::from(is_new)))).await
}

/// The names and sizes of the objects below a folder of the cluster, page by page.
fn list_below<'a>(side: Side<'a>, folder: &str) -> impl Stream<Item = Result<(String, u64), StoreError>> + use<'a> {
    let pages = stream::try_unfold((side.key(folder), Some(None)), move |(prefix, token)| async move {
        let Some(token) = token else { return Ok::<_, StoreError>(None) };
        let (page, next) = side.store.list_page(&prefix, token).await?;
        let strip = |(key, size): (String, u64)| Some(Ok((key.strip_prefix(&prefix)?.to_owned(), size)));
        let names: Vec<_> = page.into_iter().filter(|(_, size)| *size > 0).filter_map(strip).collect();
        Ok(Some((stream::iter(names), (prefix, next.map(Some)))))
    });
    pages.try_flatten()
}
