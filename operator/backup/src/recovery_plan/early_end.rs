//! A recovery that stops before its planned end: where, why, and which target accepts that.

use std::fmt;

use jiff::Timestamp;
use pgherd_core::{
    backup::record::ClusterLocation,
    postgres::{lsn::Lsn, timeline::TimelineId},
};

use crate::{breaks::WalBreak, store::ObjectStore};

/// It is displayed with its advice.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub struct EarlyEnd {
    pub at: WalBreak,
    pub cause: EndCause,
    /// The last position that works as a target.
    pub reachable: Lsn,
    /// The timeline whose history leads there.
    pub timeline: TimelineId,
    /// The time of the last commit before it, if that is in the WAL nearby.
    pub last_commit: Option<Timestamp>,
    /// False if only pgherd's reader has stopped there.
    pub has_postgres_tried: bool,
}

/// What is at fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EndCause {
    /// The content of the archive.
    Break,
    /// A segment was deleted after the recovery was planned.
    Deleted,
    /// The next record is valid, and PostgreSQL has not replayed it.
    Server,
}

impl fmt::Display for EarlyEnd {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { at, reachable, timeline: TimelineId(timeline), .. } = self;
        write!(f, "{at}. To accept the loss of all later commits, restore to the position {reachable}")?;
        self.last_commit.map_or(Ok(()), |time| write!(f, ", whose last commit is from {time}"))?;
        write!(
            f,
            ". In a manifest that is target.lsn, and `kubectl pgherd` takes it as the id {timeline}:{reachable}"
        )?;
        if self.cause == EndCause::Break && !self.has_postgres_tried {
            f.write_str(
                ". To have PostgreSQL judge that WAL first, restore a copy with letPostgresTry or --let-postgres-try",
            )?;
        }
        Ok(())
    }
}

impl EarlyEnd {
    /// Tells the archive's cluster of a break. A reader may lack the right to write, so a failure is only logged.
    pub async fn report(&self, store: &ObjectStore, location: &ClusterLocation) {
        if self.cause == EndCause::Break
            && let Err(error) = self.at.note(store, location).await
        {
            tracing::warn!(%error, "failed to note the break of the WAL in the object store");
        }
    }
}
