//! Remembers which elections have proven that their winner had every acknowledged commit. A former primary may return many terms later,
//! and its divergent WAL needs no care only if such a proof covers it. Pure.

use serde::{Deserialize, Serialize};

use super::register::{FailoverKind, Register, Term};
use crate::postgres::{lsn::Lsn, timeline::TimelineId};

/// So many proofs are remembered. WAL whose proof is forgotten counts as lost.
const KEPT: usize = 16;

/// No client got an answer for a commit that `timeline` has after `lsn`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ProvenEnd {
    /// The term whose election has proven this.
    pub term: Term,
    /// The timeline that the winner was on.
    pub timeline: TimelineId,
    /// Where the winner's WAL ended.
    pub lsn: Lsn,
}

/// Adds the proof of the election that led from `before` to `claimed`, if it had one. `claimed` has its note and its mark already.
#[must_use]
pub fn register_proven(before: &Register, mut claimed: Register) -> Register {
    let note = claimed.failover.as_ref();
    let has_lost_nothing =
        note.is_some_and(|note| note.kind != FailoverKind::Forced && note.possible_loss_bytes == Some(0));
    let Some(end) = claimed.decided_mark().flushed.filter(|_| has_lost_nothing) else { return claimed };
    // An election speaks only for the last term. If an earlier one has left this timeline, that one needed a proof too.
    let follows_proof =
        before.proven_ends.iter().any(|proof| proof.term == before.term && proof.timeline >= end.timeline);
    if before.timeline == Some(end.timeline) || follows_proof {
        claimed.proven_ends.push(ProvenEnd { term: claimed.term, timeline: end.timeline, lsn: end.lsn });
        claimed.proven_ends.drain(..claimed.proven_ends.len().saturating_sub(KEPT));
    }
    claimed
}

/// Whether an election has proven that no commit of `timeline` after `fork` was acknowledged.
#[must_use]
pub fn is_unacknowledged(register: &Register, timeline: TimelineId, fork: Lsn) -> bool {
    register.proven_ends.iter().any(|proof| proof.timeline == timeline && proof.lsn <= fork)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        cluster::{
            mark::WalMark,
            register::{FailoverNote, MemberId},
            transitions::{register_claimed, register_regranted, register_sealed},
        },
        postgres::content::WalPoint,
    };

    const END: Lsn = Lsn(0x500);

    fn serving(timeline: u32, register: Register) -> Register {
        Register { timeline: Some(TimelineId(timeline)), ..register }
    }

    /// The register after an election whose winner has `timeline` up to [`END`].
    fn elect(before: &Register, timeline: u32, kind: FailoverKind, possible_loss_bytes: Option<u64>) -> Register {
        let claimed = register_claimed(&register_sealed(before), "c-1", "uid", &MemberId("m".to_owned()));
        let flushed = Some(WalPoint { timeline: TimelineId(timeline), lsn: END });
        let mark = Some(WalMark { term: claimed.term, flushed, ..WalMark::default() });
        let failover = Some(FailoverNote { kind, possible_loss_bytes, ..FailoverNote::default() });
        register_proven(before, Register { mark, failover, ..claimed })
    }

    #[test]
    fn a_proof_outlasts_later_switchovers_and_restarts() {
        let failed_over = elect(&serving(1, Register::default()), 1, FailoverKind::PodGone, Some(0));
        let switched = elect(&serving(2, failed_over), 2, FailoverKind::Switchover, Some(0));
        let restarted = register_regranted(&serving(3, switched), "c-1", "next");
        assert!(is_unacknowledged(&restarted, TimelineId(1), END));
        assert!(!is_unacknowledged(&restarted, TimelineId(3), END));
    }

    #[test]
    fn a_proof_does_not_cover_wal_that_was_left_before_its_position() {
        let register = elect(&serving(1, Register::default()), 1, FailoverKind::PodGone, Some(0));
        assert!(!is_unacknowledged(&register, TimelineId(1), Lsn(END.0 - 8)));
    }

    #[test]
    fn an_election_that_may_have_lost_commits_proves_nothing_and_neither_does_its_repetition() {
        for (kind, loss, is_proven) in [
            (FailoverKind::PodGone, Some(0), true),
            (FailoverKind::PodGone, Some(8192), false),
            (FailoverKind::Unknown, None, false),
            (FailoverKind::Forced, Some(0), false),
        ] {
            let first = elect(&serving(1, Register::default()), 1, kind, loss);
            let repeated = elect(&first, 1, FailoverKind::PodGone, Some(0));
            let found = [first, repeated].map(|register| is_unacknowledged(&register, TimelineId(1), END));
            assert_eq!(found, [is_proven; 2], "{kind:?} {loss:?}");
        }
    }
}
