//! The gate before every first write (I20). It compares what a data directory holds with what the witnesses know: the Lease, the
//! archive and the other volumes. A member's id, its term and the number of its timeline prove nothing here. Pure.
//!
//! An agent can't lead a term without a [`Pass`], and only [`decide_gate`] makes one. An election asks the same function about its winner.
//! A loss that a user has accepted is no evidence any more: the claim or the restore replaces the register's [`super::mark::Mark`].

use std::fmt;

use super::register::Register;
use crate::{
    agent_api::ArchiveFinding,
    postgres::content::{Content, WalPoint},
};

/// What one witness knows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Evidence {
    /// A primary has written this position into the Lease.
    Lease(WalPoint),
    /// The archive's newest history.
    Archive(Content),
    /// The volume of another pod.
    Volume(String, Content),
    /// Another cluster has restored this database, and has taken over its archive. The text names that cluster.
    Successor(String),
}

/// The proof that a data directory may take writes.
#[derive(Debug)]
pub struct Pass(());

/// Why a data directory may take no writes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shortfall {
    /// Where its WAL ends.
    pub end: WalPoint,
    /// The witness that knows the most of what it lacks.
    pub evidence: Evidence,
}

/// Decides whether a data directory with this content may take writes.
///
/// # Errors
/// [`Shortfall`] if a witness knows WAL that it lacks.
pub fn decide_gate(content: &Content, evidence: impl IntoIterator<Item = Evidence>) -> Result<Pass, Shortfall> {
    let unmet = evidence.into_iter().filter(|evidence| match evidence {
        Evidence::Lease(point) => !content.reaches(*point),
        Evidence::Archive(other) | Evidence::Volume(_, other) => !content.covers(other),
        Evidence::Successor(_) => true,
    });
    let weight =
        |evidence: &Evidence| evidence.end().map_or((true, None), |end| (false, Some((end.timeline, end.lsn))));
    match unmet.max_by_key(weight) {
        Some(evidence) => Err(Shortfall { end: content.end(), evidence }),
        None => Ok(Pass(())),
    }
}

impl Evidence {
    /// What a look into the archive says against data with this content.
    #[must_use]
    pub fn of_archive(register: &Register, content: &Content, finding: &ArchiveFinding) -> Option<Self> {
        match finding {
            ArchiveFinding::Displaced(by) => Some(Self::Successor(by.clone())),
            ArchiveFinding::Further(archive) => {
                // A promotion that the archive has not heard of has left that WAL by an election, unless nobody remembers the elections.
                let is_left =
                    archive.history.timeline <= content.history.timeline && archive.history != content.history;
                (!is_left || register.is_rebuilt()).then(|| Self::Archive(archive.clone()))
            }
            ArchiveFinding::NotAsked
            | ArchiveFinding::Unreachable
            | ArchiveFinding::Level
            | ArchiveFinding::Replayed
            | ArchiveFinding::Interrupted => None,
        }
    }

    fn end(&self) -> Option<WalPoint> {
        match self {
            Self::Lease(point) => Some(*point),
            Self::Archive(content) | Self::Volume(_, content) => Some(content.end()),
            Self::Successor(_) => None,
        }
    }
}

impl fmt::Display for Shortfall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "its data ends at {}, but ", self.end)?;
        match &self.evidence {
            Evidence::Lease(point) => write!(f, "the Lease knows WAL up to {point}"),
            Evidence::Archive(archive) => write!(f, "the archive has WAL up to {}", archive.end()),
            Evidence::Volume(pod, volume) => write!(f, "{pod} has WAL up to {}", volume.end()),
            Evidence::Successor(by) => {
                write!(f, "another cluster has restored this database and owns its archive: {by}")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        cluster::register::Holder,
        postgres::{
            lsn::Lsn,
            timeline::{TimelineHistory, TimelineId},
        },
    };

    fn first(lsn: u64) -> Content {
        Content { history: TimelineHistory::root(TimelineId(1)), lsn: Lsn(lsn) }
    }

    #[test]
    fn the_refusal_names_the_witness_that_knows_the_most() {
        let evidence = || [Evidence::Lease(first(0x200).end()), Evidence::Archive(first(0x300))];
        assert!(decide_gate(&first(0x300), evidence()).is_ok());
        assert_eq!(
            decide_gate(&first(0x100), evidence()).unwrap_err().to_string(),
            "its data ends at 0/100 on timeline 1, but the archive has WAL up to 0/300 on timeline 1"
        );
    }

    #[test]
    fn the_archive_speaks_against_a_later_timeline_only_where_no_election_is_remembered() {
        let promoted = Content { history: first(0).history.fork(Lsn(0x100), TimelineId(2)), lsn: Lsn(0x900) };
        let speaks = |pod_uid: &str| {
            let holder = Some(Holder { pod_uid: pod_uid.to_owned(), ..Holder::default() });
            let register = Register { holder, ..Register::default() };
            Evidence::of_archive(&register, &promoted, &ArchiveFinding::Further(first(0x300))).is_some()
        };
        assert_eq!(["u", ""].map(speaks), [false, true]);
    }
}
