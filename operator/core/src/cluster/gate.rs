//! The gate before every first write (I20). It compares what a data directory holds with the evidence from the Lease, the
//! archive and the other volumes. A member's id, its term and the number of its timeline prove nothing here. Pure.
//!
//! Without a [`Pass`], an agent can neither lead a term nor promote its server, and only [`decide_gate`] makes one. An election compares its winner
//! in the same way.
//! A loss that a user has accepted is no evidence any more: the claim or the restore replaces the register's [`WalMark`].

use std::fmt;

use super::{
    mark::WalMark,
    register::{Register, Term},
};
use crate::{
    agent_api::ArchiveFinding,
    postgres::content::{Content, WalPoint},
};

/// One piece of evidence.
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

/// The proof that a data directory may take writes in one term.
#[derive(Debug)]
pub struct Pass(Term);

impl Pass {
    /// The term for which it holds.
    #[must_use]
    pub fn term(&self) -> Term {
        self.0
    }
}

/// Why a data directory may take no writes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shortfall {
    /// Where its WAL ends.
    pub end: WalPoint,
    /// The evidence that shows the most of what it lacks.
    pub evidence: Evidence,
}

/// Decides whether a data directory with this content may take writes in `term`. `mark` is what the Lease knows, and `others` is what
/// the other evidence shows.
///
/// # Errors
/// [`Shortfall`] if there is evidence of WAL that it lacks.
pub fn decide_gate(
    term: Term,
    mark: WalMark,
    content: &Content,
    others: impl IntoIterator<Item = Evidence>,
) -> Result<Pass, Shortfall> {
    find_shortfall(content, others.into_iter().chain(mark.flushed.map(Evidence::Lease))).map_or(Ok(Pass(term)), Err)
}

/// The most that this content lacks of the evidence.
pub(super) fn find_shortfall(content: &Content, evidence: impl IntoIterator<Item = Evidence>) -> Option<Shortfall> {
    let unmet = evidence.into_iter().filter(|evidence| match evidence {
        Evidence::Lease(point) => !content.reaches(*point),
        Evidence::Archive(other) | Evidence::Volume(_, other) => !content.covers(other),
        Evidence::Successor(_) => true,
    });
    let weight =
        |evidence: &Evidence| evidence.end().map_or((true, None), |end| (false, Some((end.timeline, end.lsn))));
    unmet.max_by_key(weight).map(|evidence| Shortfall { end: content.end(), evidence })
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

    fn mark() -> WalMark {
        WalMark { term: Term(4), flushed: Some(first(0x200).end()), ..WalMark::default() }
    }

    #[test]
    fn a_pass_needs_all_that_the_lease_knows_and_names_its_term() {
        let decide = |lsn| decide_gate(Term(5), mark(), &first(lsn), []).ok().map(|pass| pass.term());
        assert_eq!([0x1FF, 0x200].map(decide), [None, Some(Term(5))]);
    }

    #[test]
    fn the_refusal_names_the_evidence_that_reaches_furthest() {
        let decide = |lsn| decide_gate(Term(5), mark(), &first(lsn), [Evidence::Archive(first(0x300))]);
        assert!(decide(0x300).is_ok());
        assert_eq!(
            decide(0x100).unwrap_err().to_string(),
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
