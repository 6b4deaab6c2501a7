//! The folders on a follower's volume. A new copy is made beside PGDATA and takes its place only when it is complete, so a follower that has
//! data can be promoted at any time.

use std::{
    fs,
    path::{Path, PathBuf},
};

use jiff::Timestamp;
use pgherd_backup::restore::remove_scratch;
use pgherd_core::{
    cluster::{removal::superseded::may_remove_superseded, standby::following::ArchiveOutline},
    postgres::{lsn::Lsn, timeline::TimelineHistory},
};

use crate::{
    error::StepError,
    file_work::remove_stale_folder,
    layout::Layout,
    local_state::sync_folder,
    postgres::{wal_dir::list, wal_volume::remove_unused},
    steps::{
        aside::FORMER,
        data_dir::{self, Purpose},
    },
};

/// Followed data that a new copy has replaced. After a promotion it is like any other data directory that was moved aside.
const SUPERSEDED: &str = "pgdata.aside-followed-";

/// Where a new copy is made.
pub(super) fn locate_incoming(layout: &Layout) -> PathBuf {
    layout.volume.join("pgdata.incoming")
}

/// Where a complete copy waits while the data from before is moved aside.
fn locate_copied(layout: &Layout) -> PathBuf {
    layout.volume.join("pgdata.copied")
}

/// Removes a copy that never took the place of PGDATA. Nothing in it is unique.
pub(super) fn remove_incoming(layout: &Layout) -> Result<(), StepError> {
    [locate_incoming(layout), locate_copied(layout)].into_iter().try_for_each(|path| {
        let removed = remove_scratch(&path).and_then(|()| remove_stale_folder(&path));
        removed.map_err(|source| StepError::Files { action: "remove", path, source })
    })
}

/// Makes the complete new copy the data directory. No server may run.
pub(super) fn move_incoming_in(layout: &Layout) -> Result<(), StepError> {
    rename(&locate_incoming(layout), &locate_copied(layout))?;
    finish_move(layout).map(drop)
}

/// Completes [`move_incoming_in`] if that was cut off; true then.
pub(super) fn finish_move(layout: &Layout) -> Result<bool, StepError> {
    if !locate_copied(layout).exists() {
        return Ok(false);
    }
    if data_dir::observe_followed(layout)?.is_some() {
        supersede(layout)?;
    } else if data_dir::may_be_unique(layout)? {
        keep_for_good(layout)?;
    }
    data_dir::clear(layout)?;
    data_dir::mark(layout, Purpose::Follow)?;
    rename(&locate_copied(layout), &layout.pgdata).map(|()| true)
}

/// Moves followed data aside until its replacement has proven itself. No server may run.
pub(super) fn supersede(layout: &Layout) -> Result<(), StepError> {
    rename_with_time(&layout.pgdata, SUPERSEDED).map(drop)
}

/// Moves the data directory to where it stays until a person deletes it, and returns that place. No server may run.
pub(super) fn keep_for_good(layout: &Layout) -> Result<PathBuf, StepError> {
    // Those segments have names that the new history uses for other WAL.
    if layout.kept_wal().exists() {
        rename_with_time(&layout.kept_wal(), "pgherd.former-wal-")?;
    }
    rename_with_time(&layout.pgdata, FORMER)
}

/// Deletes what new copies have replaced, if the guard allows it for a copy that has replayed up to `lsn` on `mine`.
pub(super) fn remove_superseded(
    layout: &Layout,
    archive: &ArchiveOutline,
    mine: &TimelineHistory,
    lsn: Lsn,
) -> Result<(), StepError> {
    let names = list(&layout.volume).into_iter().filter(|name| name.starts_with(SUPERSEDED));
    for path in names.map(|name| layout.volume.join(name)).filter(|_| may_remove_superseded(archive, mine, lsn)) {
        tracing::info!(path = %path.display(), "removing an old data directory: the new copy has caught up");
        let removed = fs::remove_dir_all(&path).and_then(|()| remove_unused(layout));
        removed.map_err(|source| StepError::Files { action: "remove", path, source })?;
    }
    Ok(())
}

fn rename_with_time(from: &Path, prefix: &str) -> Result<PathBuf, StepError> {
    let to = from.with_file_name(format!("{prefix}{}", Timestamp::now().strftime("%Y%m%dT%H%M%S%.6fZ")));
    tracing::warn!(from = %from.display(), to = %to.display(), "moving a folder aside");
    rename(from, &to).map(|()| to)
}

fn rename(from: &Path, to: &Path) -> Result<(), StepError> {
    let renamed = fs::rename(from, to).and_then(|()| to.parent().map_or(Ok(()), sync_folder));
    renamed.map_err(|source| StepError::Files { action: "rename", path: from.to_owned(), source })
}
