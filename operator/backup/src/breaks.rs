//! The notes about breaks in the archived WAL, `notes/break-*.json`. At a break, the archive has every file, but no replay gets further.
//! Whoever finds one notes it, so that the primary's status and the next backup know of it. A recovery takes a note only as a reason to
//! read the WAL there, so a wrong note refuses nothing. A test restore deletes a note once it has read past that place.

use std::fmt;

use pgherd_core::{
    backup::record::{BackupRecord, ClusterLocation},
    postgres::{lsn::Lsn, segment::Segment, timeline::TimelineHistory},
};
use serde::{Deserialize, Serialize};

use crate::{
    layout::{Deleter, ObjectKind},
    notes::{NoteError, read, render},
    store::{ObjectStore, StoreError},
    wal::Flaw,
};

const KIND: ObjectKind = ObjectKind::BreakNote;

/// A place that a replay does not pass.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WalBreak {
    /// The name of the segment in which the replay fails.
    pub segment: String,
    /// The end of the last record that can be replayed.
    pub lsn: Lsn,
    /// The cause, for people.
    pub why: String,
}

impl fmt::Display for WalBreak {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the WAL can't be replayed beyond {}, in the segment {}: {}", self.lsn, self.segment, self.why)
    }
}

impl WalBreak {
    /// `pg_resetwal` has begun this segment.
    #[must_use]
    pub fn of_reset(segment: Segment) -> Self {
        Self { segment: segment.to_string(), lsn: segment.begin(), why: Flaw::Reset.to_string() }
    }

    /// Whether a recovery of this backup along `history` meets it. PostgreSQL prefers the archive even for the WAL that the backup has.
    #[must_use]
    pub fn stops(&self, backup: &BackupRecord, history: &TimelineHistory) -> bool {
        let segment = Segment::parse(&self.segment, backup.wal_segment_bytes);
        self.lsn >= backup.start_lsn && segment.is_some_and(|it| it == Segment::on(history, it.begin(), it.bytes))
    }

    /// Writes its note.
    pub async fn note(&self, store: &ObjectStore, location: &ClusterLocation) -> Result<(), StoreError> {
        store.put(&KIND.key_of(location, &self.segment), render(self)).await
    }

    /// Deletes its note, after the WAL there was found to be whole.
    pub(crate) async fn withdraw(&self, store: &ObjectStore, location: &ClusterLocation) -> Result<(), StoreError> {
        Deleter::Writer.delete(store, location, &KIND.key_of(location, &self.segment)).await
    }
}

/// The noted breaks of an archive, in the order of their positions. A note that can't be read is left out with a warning.
pub async fn list_breaks(store: &ObjectStore, location: &ClusterLocation) -> Result<Vec<WalBreak>, StoreError> {
    let mut breaks = Vec::new();
    for (key, _) in store.list(&KIND.folder(location)).await? {
        if ObjectKind::of(location, &key) == Some(KIND) {
            match read::<WalBreak>(store, KIND, &key).await {
                Ok(found) => breaks.extend(found),
                Err(NoteError::Store(error)) if !error.is_frozen() => return Err(error),
                Err(error) => tracing::warn!(%error, key, "failed to read a note about a break in the WAL"),
            }
        }
    }
    breaks.sort_by_key(|found| found.lsn);
    Ok(breaks)
}
