//! Notes in the store that a user has run `pg_resetwal`. The names of the segments may go on without a gap, but no earlier backup
//! recovers past the reset. The segment itself shows it, so it does not matter how the instance was started afterwards.

use std::{io, path::Path, sync::atomic::Ordering};

use pgherd_backup::{
    breaks::WalBreak,
    catalog::list_readable,
    store::ObjectStore,
    wal::{PAGE_BYTES, WalError, begins_with_reset},
};
use pgherd_core::{backup::record::ClusterLocation, postgres::segment::Segment};
use tokio::{fs::File, io::AsyncReadExt};

use crate::state::{agent::Agent, archive::Refusal};

/// To be called before the segment in `file` is archived.
pub(super) async fn note_if_reset(
    agent: &Agent,
    store: &ObjectStore,
    location: &ClusterLocation,
    file: &Path,
    name: &str,
) -> Result<(), Refusal> {
    let unreadable = |source| Refusal::of(&WalError::File { what: "reading", path: file.to_owned(), source });
    let Some(segment) = find_reset(file, name).await.map_err(unreadable)? else { return Ok(()) };
    // A major upgrade and the masking of a copy reset the WAL too, before the first backup.
    let found = list_readable(store, location).await.map_err(|error| Refusal::of(&error))?;
    if found.backups.iter().any(|backup| backup.stop_lsn <= segment.begin()) {
        tracing::warn!(segment = name, "the WAL was reset, so the earlier backups restore only up to this segment");
        WalBreak::of_reset(segment).note(store, location).await.map_err(|error| Refusal::of(&error))?;
        agent.archive.has_new_break.store(true, Ordering::SeqCst);
    }
    Ok(())
}

async fn find_reset(path: &Path, name: &str) -> io::Result<Option<Segment>> {
    let (file, mut page) = (File::open(path).await?, Vec::with_capacity(PAGE_BYTES));
    let segment = Segment::parse(name, file.metadata().await?.len());
    file.take(PAGE_BYTES as u64).read_to_end(&mut page).await?;
    // initdb begins with the segment 1.
    Ok(segment.filter(|segment| segment.number > 1 && begins_with_reset(&page, segment.begin())))
}
