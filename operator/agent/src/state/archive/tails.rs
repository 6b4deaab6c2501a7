//! Divergent tails as the agent's parts know them: what one is, what is remembered of it, and what can be done with its files.

use std::{path::Path, time::Duration};

use async_trait::async_trait;
use pgherd_core::{
    agent_api::DivergentTail,
    backup::lost::LostBranch,
    cluster::register::{MemberId, Term},
    postgres::{lsn::Lsn, rewind::DiscardedWal, timeline::TimelineHistory, version::VersionLayout},
};
use serde::{Deserialize, Serialize};

use crate::{postgres::branch::OwnEnd, state::agent::Agent, volume::VolumeError};

/// The WAL of one data directory from where it leaves the served history to its end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Tail {
    pub member: MemberId,
    /// The last term that the member has followed or led.
    pub term: Term,
    pub history: TimelineHistory,
    pub fork: Lsn,
    pub end: Lsn,
    pub segment_bytes: u64,
    /// False if the WAL is gone or damaged. The tail may then have gone on behind `end`.
    pub is_end_known: bool,
    /// The WAL is damaged, but what is left of it has every commit that the last checkpoint has. So the data directory has no more than
    /// these files. A stored record can lack this.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_rest_enough: bool,
}

impl Tail {
    /// Whether a copy of its files makes the data directory safe to delete.
    #[must_use]
    pub fn can_be_saved(&self) -> bool {
        self.is_end_known || self.is_rest_enough
    }

    #[must_use]
    pub fn own_end(&self) -> OwnEnd {
        OwnEnd { history: self.history.clone(), lsn: self.end, known_to: self.end, segment_bytes: self.segment_bytes }
    }
}

/// What was done about a tail. It is kept on the volume, outside of the data directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TailRecord {
    pub member: MemberId,
    #[serde(rename = "tail")]
    pub report: DivergentTail,
    /// What a later attempt to save it needs. A stored record can lack this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<Tail>,
}

/// Where the WAL of a data directory ends on which no server runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FoundEnd {
    /// Its WAL ends here.
    At(OwnEnd),
    /// Its WAL is gone or damaged. It reached at least as far as `own`, and can still be read up to `readable`.
    AtLeast { own: OwnEnd, readable: Lsn },
}

/// Segments of a tail that the object store has got outside of the archive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TailUpload {
    pub prefix: String,
    /// No segment of the tail was missing on the volume.
    pub is_complete: bool,
}

/// Reads and saves the files of tails, and decides nothing. The real one is in [`crate::archive::divergent`], and the simulation has its own.
/// `wal` is the folder with the segments: the `pg_wal` of a data directory, or a copy of the tail. An error says why for people.
#[async_trait]
pub trait TailStorage: Send + Sync {
    /// Whether a file of this data directory's WAL is truncated. PostgreSQL would take that for the end of the WAL.
    fn is_truncated(&self, directory: &Path) -> Result<bool, VolumeError>;
    /// None if neither the WAL nor `pg_control` of this data directory can be read.
    async fn observe_end(&self, directory: &Path) -> Option<FoundEnd>;
    /// What a rewind of this instance's data directory to `fork` would discard. None if the last checkpoint before the fork is not found.
    async fn observe_discarded(
        &self,
        agent: &Agent,
        own: &OwnEnd,
        fork: Lsn,
        layout: VersionLayout,
    ) -> Option<DiscardedWal>;
    /// None only if it is proven that no client relies on a commit of the tail, or that a user has asked for their loss.
    async fn find_lost(&self, agent: &Agent, wal: &Path, tail: &Tail) -> Option<LostBranch>;
    /// Uploads the segments that are still there to a prefix of their own.
    async fn upload(&self, agent: &Agent, wal: &Path, tail: &Tail) -> Result<TailUpload, String>;
    /// Makes sure that the archive has all of the tail and a note about it, and returns the note that counts. None if the archive can never
    /// take it. It waits for `timeout` until the primary has archived the history of its own timeline.
    async fn archive(
        &self,
        agent: &Agent,
        wal: &Path,
        tail: &Tail,
        lost: &LostBranch,
        timeout: Duration,
    ) -> Result<Option<LostBranch>, String>;
    /// Creates `folder` on the data volume with a complete copy of the tail, which is on disk when this returns.
    async fn copy(&self, agent: &Agent, wal: &Path, tail: &Tail, folder: &Path) -> Result<(), String>;
}
