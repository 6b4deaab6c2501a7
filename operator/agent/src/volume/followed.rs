//! The folders on a follower's volume. A new copy is made beside PGDATA and takes its place only when it is complete, so a follower that has
//! data can be promoted at any time.

use std::path::{Path, PathBuf};

use jiff::Timestamp;
use pgherd_core::{
    agent_api::{FollowerStage, Reached},
    cluster::standby::following::ArchiveOutline,
    postgres::{demotion_token::DemotionToken, lsn::Lsn, shutdown::Shutdown, timeline::TimelineHistory},
};
use serde::{Deserialize, Serialize};

use super::{
    VolumeError,
    folders::{Kind, exists, is_without_wal, list_entries, list_folders, rename},
    marker::{Purpose, mark, observe_purpose},
    pgdata::{clear, may_be_unique},
    removal::{Proof, remove, remove_scratch},
    stored::{Stored, write_record},
};
use crate::base::layout::Layout;

/// In PGDATA: the record [`Followed`].
pub const FILE_NAME: &str = "pgherd.followed.json";

/// What followed data knows of itself. It counts only under the building marker of [`Purpose::Follow`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Followed {
    pub system_id: String,
    /// The id of the backup that it was made from; None if it was copied from a server, or if the volume had the data before.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<String>,
    /// `Following` or `Promoting`.
    pub stage: FollowerStage,
    /// The history along which WAL is fetched.
    pub history: TimelineHistory,
    /// The furthest that it has replayed. pg_wal has all that PostgreSQL needs to get there again.
    pub reached: Reached,
    /// The token that was found to be the end of the source's archive.
    #[serde(rename = "handover", default, skip_serializing_if = "Option::is_none")]
    pub demotion_token: Option<DemotionToken>,
    /// The stop of a source server that was proven when the promotion began.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shutdown: Option<Shutdown>,
    /// The source has discarded the WAL after this position, and this data may be the last copy of commits in it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub discarded_after: Option<Lsn>,
}

impl Followed {
    /// None if the data directory has no such file.
    pub fn read(pgdata: &Path) -> Result<Option<Self>, VolumeError> {
        Stored::read(&pgdata.join(FILE_NAME)).into_result()
    }

    pub fn write(&self, pgdata: &Path) -> Result<(), VolumeError> {
        write_record(&pgdata.join(FILE_NAME), self)
    }
}

/// The record of followed data, if the data directory is that of a standby.
pub fn observe_followed(layout: &Layout) -> Result<Option<Followed>, VolumeError> {
    let is_followed = observe_purpose(layout) == Some(Purpose::Follow);
    if is_followed && !is_without_wal(&layout.pgdata) { Followed::read(&layout.pgdata) } else { Ok(None) }
}

/// Where a new copy is made.
#[must_use]
pub fn locate_incoming(layout: &Layout) -> PathBuf {
    Kind::Incoming.within(&layout.volume)
}

/// Where a complete copy waits while the data from before is moved aside.
fn locate_copied(layout: &Layout) -> PathBuf {
    Kind::Copied.within(&layout.volume)
}

/// Removes a copy that never took the place of PGDATA. Nothing in it is unique.
pub fn remove_incoming(layout: &Layout) -> Result<(), VolumeError> {
    [locate_incoming(layout), locate_copied(layout)]
        .into_iter()
        .try_for_each(|path| remove_scratch(&path).and_then(|()| remove(&path, Proof::Unused)))
}

/// Makes the complete new copy the data directory. No server may run.
pub fn move_incoming_in(layout: &Layout) -> Result<(), VolumeError> {
    rename(&locate_incoming(layout), &locate_copied(layout))?;
    finish_move(layout).map(drop)
}

/// Completes [`move_incoming_in`] if that was cut off; true then.
pub fn finish_move(layout: &Layout) -> Result<bool, VolumeError> {
    if !exists(&locate_copied(layout))? {
        return Ok(false);
    }
    if observe_followed(layout)?.is_some() {
        supersede(layout)?;
    } else if may_be_unique(layout)? {
        keep_for_good(layout)?;
    }
    clear(layout)?;
    mark(layout, Purpose::Follow)?;
    rename(&locate_copied(layout), &layout.pgdata).map(|()| true)
}

/// The folders with commits that the source has discarded, each with the time of its last commit.
pub fn list_discarded(layout: &Layout) -> Result<Vec<(PathBuf, Timestamp)>, VolumeError> {
    let mut found = Vec::new();
    for folder in list_folders(&layout.volume, &[Kind::Former])? {
        // A damaged record in a folder that stays anyway must not stop the standby.
        let followed = Followed::read(&folder).ok().flatten().filter(|followed| followed.discarded_after.is_some());
        found.extend(followed.map(|followed| (folder, followed.reached.time)));
    }
    Ok(found)
}

/// Moves followed data aside until its replacement has proven itself, or for good if it has discarded commits. No server may run.
pub fn supersede(layout: &Layout) -> Result<(), VolumeError> {
    if Followed::read(&layout.pgdata)?.is_some_and(|followed| followed.discarded_after.is_some()) {
        return keep_for_good(layout).map(drop);
    }
    rename_with_time(&layout.pgdata, Kind::Superseded).map(drop)
}

/// Moves the data directory to where it stays until a person deletes it, and returns that place. No server may run.
pub fn keep_for_good(layout: &Layout) -> Result<PathBuf, VolumeError> {
    // Those segments have names that the new history uses for other WAL.
    if exists(&layout.kept_wal())? {
        rename_with_time(&layout.kept_wal(), Kind::FormerWal)?;
    }
    rename_with_time(&layout.pgdata, Kind::Former)
}

/// Deletes what new copies have replaced, if the guard allows it for a copy that has replayed up to `lsn` on `history`.
pub fn remove_superseded(
    layout: &Layout,
    archive: &ArchiveOutline,
    history: &TimelineHistory,
    lsn: Lsn,
) -> Result<(), VolumeError> {
    for directory in list_folders(&layout.volume, &[Kind::Superseded])? {
        match remove(&directory, Proof::CaughtUp { archive, history, lsn }) {
            Err(VolumeError::Unproven(_)) => {}
            removed => removed?,
        }
    }
    Ok(())
}

/// Deletes the replication slots of a former member that begins to follow. No server may run.
pub fn remove_slots(pgdata: &Path) -> Result<(), VolumeError> {
    list_entries(&Kind::Slot.within(pgdata))?.iter().try_for_each(|slot| remove(slot, Proof::Unused))
}

fn rename_with_time(from: &Path, kind: Kind) -> Result<PathBuf, VolumeError> {
    let to = kind.name_beside(from, "");
    rename(from, &to).map(|()| to)
}
