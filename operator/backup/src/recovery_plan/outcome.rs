//! Compares the outcome of a replay with its plan (I24). Without a target, PostgreSQL takes any invalid record and any absent file for
//! the end of the archive, and opens.

use std::ops::Range;

use pgherd_core::{
    backup::record::ClusterLocation,
    postgres::{lsn::Lsn, segment::Segment},
};
use serde::{Deserialize, Serialize};

use super::{EarlyEnd, EndCause, ProofError, Reach, continuity::ArchivedWal, stop::Stop};
use crate::store::ObjectStore;

/// The WAL that a recovery must replay. It may replay more, if more arrives meanwhile.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedEnd {
    pub(super) reach: Reach,
    pub(super) stop: Stop,
}

impl PlannedEnd {
    /// None for the name of another file.
    #[must_use]
    pub fn parse_segment(&self, name: &str) -> Option<Segment> {
        Segment::parse(name, self.reach.segment_bytes)
    }

    /// Whether this file may be called absent if it can't be read. PostgreSQL reads ahead, and would fail on a file behind its target.
    /// If it does need the file, it refuses to open by itself.
    #[must_use]
    pub fn can_do_without(&self, name: &str) -> bool {
        self.parse_segment(name).is_some_and(|segment| match self.stop {
            // The backup has this segment too.
            _ if segment.end() <= self.reach.start => true,
            Stop::EndOfBackup => true,
            Stop::Behind(target, _) => segment.begin() > target,
            Stop::EndOfArchive => false,
        })
    }

    /// Judges a replay that PostgreSQL calls complete. Its last record ends within `ended`. None if the plan is fulfilled.
    pub async fn compare(
        &self,
        store: &ObjectStore,
        location: &ClusterLocation,
        ended: Range<Lsn>,
    ) -> Result<Option<EarlyEnd>, ProofError> {
        // PostgreSQL proves by itself that it has reached a target, or the end of the backup.
        if self.stop != Stop::EndOfArchive {
            return Ok(None);
        }
        self.explain(store, location, ended).await
    }

    /// Finds out what has stopped a replay whose last record ends within `ended`. None if no planned record follows.
    pub async fn explain(
        &self,
        store: &ObjectStore,
        location: &ClusterLocation,
        ended: Range<Lsn>,
    ) -> Result<Option<EarlyEnd>, ProofError> {
        if ended.end < self.reach.start {
            return Ok(None);
        }
        let wal = ArchivedWal::new(store, location, &self.reach).replayed_to(ended.start);
        let found = match wal.find_end(ended.clone()).await? {
            // The WAL does not show where PostgreSQL has stopped, so only the start of the range is certain.
            Some(end) if end.cause == EndCause::Server && !ended.is_empty() => {
                wal.find_end(ended.start..ended.start).await?
            }
            found => found,
        };
        Ok(found.filter(|end| self.stop.is_beyond(end.at.lsn)))
    }
}
