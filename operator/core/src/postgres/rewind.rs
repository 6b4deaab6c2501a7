//! Decides whether `pg_rewind` leaves a data directory equal to its primary.
//!
//! PostgreSQL notes in a page that a transaction has committed or was rolled back, and that an index entry is dead. If the page is dirty
//! already, it writes no WAL for such a hint. A rewind replaces only the pages that the WAL names since the last shared checkpoint. So an
//! older page keeps its hints about the discarded WAL, and shows wrong rows.

use super::{lsn::Lsn, timeline::TimelineHistory};

/// What a data directory's WAL says about the part that a rewind would discard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiscardedWal {
    /// Where the last checkpoint before the fork begins.
    pub checkpoint: Lsn,
    /// What has committed beyond the fork.
    pub commits: DiscardedCommits,
}

/// The commits beyond the fork. `ROLLBACK PREPARED` counts too, because the primary may still commit that transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiscardedCommits {
    /// There is none.
    None,
    /// All their transactions began after the checkpoint.
    Later,
    /// The transaction with this ID began before the checkpoint.
    Spanning(u32),
    /// The WAL can't be read to its end.
    Unknown,
}

impl DiscardedCommits {
    /// Adds the commit of a top-level `transaction`, whose subtransactions all have later IDs. `next_transaction` is the checkpoint's.
    #[must_use]
    pub fn with(self, transaction: u32, next_transaction: u32) -> Self {
        // IDs wrap around, and those in use are less than half of the circle apart.
        let is_older = transaction.wrapping_sub(next_transaction).cast_signed() < 0;
        match self {
            Self::Spanning(_) | Self::Unknown => self,
            Self::None | Self::Later if is_older => Self::Spanning(transaction),
            Self::None | Self::Later => Self::Later,
        }
    }
}

/// Whether a data directory has served as a primary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Leadership {
    /// It has only been a replica.
    Never,
    /// It has written all WAL of its last timeline.
    LastTimeline,
    /// It may have been a primary at any time.
    Earlier,
}

/// Why a data directory needs a new copy instead of a rewind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RewindRisk {
    /// The WAL is gone or damaged.
    #[error("its WAL since the last shared checkpoint can't be read")]
    Unreadable,
    /// Rows from before the checkpoint may have a hint about this transaction.
    #[error("transaction {0} began before the last shared checkpoint, and ended in WAL that is discarded")]
    SpanningTransaction(u32),
    /// Rows may have the hint that their transaction was rolled back.
    #[error("a promotion in its history has rolled back the open transactions, which the primary may have committed")]
    EarlierPromotion,
    /// Only a primary marks index entries as dead. Until its first checkpoint, it has the dirty pages of its time as a replica.
    #[error("it may have been promoted after the last shared checkpoint, and has commits that are discarded")]
    RecentPromotion,
}

/// A data directory whose WAL goes on beyond the fork.
#[derive(Clone, Copy, Debug)]
pub struct RewindInput<'a> {
    /// The history of the data directory.
    pub own: &'a TimelineHistory,
    /// The history of the primary.
    pub theirs: &'a TimelineHistory,
    /// The last position that both share.
    pub fork: Lsn,
    /// What the data directory has been.
    pub leadership: Leadership,
    /// None if the last checkpoint before the fork was not found.
    pub discarded: Option<DiscardedWal>,
}

/// Proves that no page keeps a wrong hint through a rewind.
///
/// # Errors
/// [`RewindRisk`] says why that can't be proven.
pub fn validate_rewind(input: &RewindInput<'_>) -> Result<(), RewindRisk> {
    let DiscardedWal { checkpoint, commits } = input.discarded.ok_or(RewindRisk::Unreadable)?;
    let is_on_last_timeline = input.own.timeline_at(checkpoint) == input.own.timeline;
    // A primary's own checkpoint leaves no page dirty, so the WAL names each page that got a hint afterwards.
    if input.leadership == Leadership::LastTimeline && is_on_last_timeline {
        return Ok(());
    }
    let switches_at_fork = |history: &TimelineHistory| history.ancestors.iter().any(|it| it.switch_lsn == input.fork);
    match commits {
        DiscardedCommits::Unknown => Err(RewindRisk::Unreadable),
        DiscardedCommits::Spanning(transaction) => Err(RewindRisk::SpanningTransaction(transaction)),
        _ if switches_at_fork(input.own) && !switches_at_fork(input.theirs) => Err(RewindRisk::EarlierPromotion),
        DiscardedCommits::Later if input.leadership != Leadership::Never && !is_on_last_timeline => {
            Err(RewindRisk::RecentPromotion)
        }
        DiscardedCommits::None | DiscardedCommits::Later => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::{
        DiscardedCommits::{Later, Spanning, Unknown},
        Leadership::{Earlier, LastTimeline, Never},
        *,
    };
    use crate::postgres::timeline::{HistoryEntry, TimelineId};

    const CHECKPOINT: u64 = 100;
    const FORK: u64 = 200;

    /// The first timeline, or one that has left it at `switch`.
    fn history(timeline: u32, switch: Option<u64>) -> TimelineHistory {
        let ancestors =
            Vec::from_iter(switch.map(|lsn| HistoryEntry { timeline: TimelineId(1), switch_lsn: Lsn(lsn) }));
        TimelineHistory { timeline: TimelineId(if switch.is_some() { timeline } else { 1 }), ancestors }
    }

    fn validate(
        switches: (Option<u64>, u64),
        leadership: Leadership,
        commits: DiscardedCommits,
    ) -> Result<(), RewindRisk> {
        let (own, theirs) = (&history(2, switches.0), &history(3, Some(switches.1)));
        let discarded = Some(DiscardedWal { checkpoint: Lsn(CHECKPOINT), commits });
        validate_rewind(&RewindInput { own, theirs, fork: Lsn(FORK), leadership, discarded })
    }

    #[test]
    fn a_transaction_spans_the_checkpoint_if_its_id_is_older_also_across_a_wraparound() {
        let add = |transaction, next| DiscardedCommits::None.with(transaction, next);
        assert_eq!([add(699, 700), add(700, 700), add(701, 700)], [Spanning(699), Later, Later]);
        assert_eq!([add(u32::MAX, 3), add(3, u32::MAX)], [Spanning(u32::MAX), Later]);
        assert_eq!([Spanning(5).with(701, 700), Unknown.with(701, 700)], [Spanning(5), Unknown]);
    }

    #[test]
    fn a_replica_is_rewound_only_if_all_discarded_transactions_are_known_to_be_later_than_the_checkpoint() {
        for leadership in [Never, Earlier] {
            let decide = |commits| validate((None, FORK), leadership, commits);
            assert_eq!([decide(DiscardedCommits::None), decide(Later)], [Ok(()); 2]);
            assert_eq!(decide(Spanning(7)), Err(RewindRisk::SpanningTransaction(7)));
            assert_eq!(decide(Unknown), Err(RewindRisk::Unreadable));
        }
    }

    #[test]
    fn a_former_primary_needs_no_proof_only_if_it_wrote_the_checkpoint_itself() {
        assert_eq!([Spanning(7), Unknown].map(|commits| validate((None, FORK), LastTimeline, commits)), [Ok(()); 2]);
        let promoted = |leadership, commits| validate((Some(FORK), FORK), leadership, commits);
        assert_eq!(promoted(LastTimeline, Spanning(7)), Err(RewindRisk::SpanningTransaction(7)));
        assert_eq!([promoted(LastTimeline, Later), promoted(Earlier, Later)], [Err(RewindRisk::RecentPromotion); 2]);
        assert_eq!([promoted(LastTimeline, DiscardedCommits::None), promoted(Never, Later)], [Ok(()); 2]);
    }

    #[test]
    fn data_that_left_the_shared_timeline_before_the_primary_did_is_not_rewound() {
        let found = validate((Some(FORK), FORK + 8), Never, DiscardedCommits::None);
        assert_eq!(found, Err(RewindRisk::EarlierPromotion));
    }

    #[test]
    fn nothing_is_rewound_without_the_checkpoint() {
        let (own, theirs) = (&history(1, None), &history(2, Some(FORK)));
        let input = RewindInput { own, theirs, fork: Lsn(FORK), leadership: LastTimeline, discarded: None };
        assert_eq!(validate_rewind(&input), Err(RewindRisk::Unreadable));
    }
}
