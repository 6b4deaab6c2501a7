//! What the Lease knows of the cluster's content. The primary writes a mark beside the register with each renewal. The register holds
//! the mark of the last decision about which data counts, and that decision ends the marks of all earlier terms. Pure.

use serde::{Deserialize, Serialize};

use super::register::{Register, Term};
use crate::postgres::{
    content::{Content, WalPoint},
    lsn::Lsn,
    timeline::TimelineHistory,
};

/// Annotation of the Lease with the primary's [`WalMark`] as JSON.
pub const MARK_ANNOTATION: &str = "pgherd.dev/mark";

/// How far the cluster's WAL is known to reach.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct WalMark {
    /// The term in which this was so.
    pub term: Term,
    /// The holder had this on its disk, so it must still have it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub flushed: Option<WalPoint>,
    /// As many voters had this as a commit waits for, so every successor must have it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub acknowledged: Option<WalPoint>,
    /// Every replica that was streaming had this. None if that is unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub streamed: Option<WalPoint>,
    /// Every replica that has streamed within the last minute had this. None if that is unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub overdue: Option<WalPoint>,
    /// No commit and no prepared transaction lies between this and `flushed`. None if that is unknown. It is never older
    /// than `flushed`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub committed: Option<WalPoint>,
    /// An earlier holder had flushed this, and its successor lacks it. Only the register's mark has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub given_up: Option<WalPoint>,
    /// The transaction ID after the last one that had ended. It is used only to tell a user the size of a loss.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_xid: Option<u64>,
    /// The holder has stopped cleanly, and no commit follows `flushed`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_final: bool,
}

/// What a primary has found in the WAL that it has flushed since a mark. Prepared transactions count as commits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NewCommits {
    /// It has read all of that WAL, and there is no commit.
    None,
    /// The last commit ends here.
    Until(Lsn),
    /// It has not read all of that WAL.
    Unknown,
}

impl WalMark {
    /// `flushed` and `committed` of the next mark. `end` is where the last whole record of the new WAL ends, if that is known.
    #[must_use]
    pub fn extend(self, history: &TimelineHistory, end: Option<WalPoint>, found: NewCommits) -> [Option<WalPoint>; 2] {
        match found {
            NewCommits::None => [end.or(self.flushed), self.committed.or(self.flushed)],
            NewCommits::Until(lsn) => [end.or(Some(WalPoint::on(history, lsn))), Some(WalPoint::on(history, lsn))],
            NewCommits::Unknown => [end.or(self.flushed), end],
        }
    }

    /// A user has asked for other data, which begins in `term`. It owes nothing to the data before it.
    #[must_use]
    pub fn of_new_data(term: Term) -> Self {
        Self { term, ..Self::default() }
    }

    /// The mark of a claim: the winner's content is the cluster's from `term` on. What it lacks of `self` was given up.
    #[must_use]
    pub fn after_claim(self, term: Term, winner: &Content) -> Self {
        let [acknowledged, streamed, overdue] =
            [self.acknowledged, self.streamed, self.overdue].map(|point| point.filter(|point| winner.reaches(*point)));
        let end = winner.end();
        // WAL of the winner beyond the mark may have commits.
        let is_known = self.flushed.is_some_and(|known| known.timeline == end.timeline && end.lsn <= known.lsn);
        let committed = self.committed.filter(|point| is_known && winner.reaches(*point));
        let given_up = self.flushed.filter(|point| !winner.reaches(*point)).or(self.given_up);
        Self { term, flushed: Some(end), acknowledged, streamed, overdue, committed, given_up, ..Self::default() }
    }

    /// The mark that replaces `self`. A primary that knows of no acknowledgement yet does not take back an earlier one. What
    /// a replica has missed stays missed, also while it catches up.
    #[must_use]
    pub fn followed_by(self, next: Self) -> Self {
        let furthest = |points: [Option<WalPoint>; 2]| points.into_iter().flatten().max_by_key(|point| point.lsn);
        Self {
            acknowledged: next.acknowledged.or(self.acknowledged),
            streamed: furthest([self.streamed, next.streamed]),
            overdue: furthest([self.overdue, next.overdue]),
            ..next
        }
    }
}

impl Register {
    /// The mark of the last decision. If the register has none, only the present term counts.
    #[must_use]
    pub fn decided_mark(&self) -> WalMark {
        self.mark.unwrap_or(WalMark::of_new_data(self.term))
    }

    /// What the Lease knows. `written` is the last mark that a primary wrote beside the register.
    #[must_use]
    pub fn known_mark(&self, written: Option<WalMark>) -> WalMark {
        let decided = self.decided_mark();
        let known = written.filter(|written| written.term >= decided.term).unwrap_or(decided);
        // A holder writes its boot nonce before it starts PostgreSQL as primary, and its first mark only afterwards.
        let is_untouched = self.holder.as_ref().is_some_and(|holder| holder.boot_nonce.is_empty());
        let is_last = known.term == self.term || (known.term.next() == self.term && is_untouched);
        WalMark { is_final: known.is_final && is_last, given_up: decided.given_up, ..known }
    }

    /// How far a former primary is known to have flushed its own timeline, if its WAL ends before that. `served` is the history of the
    /// present primary, which has got all of its WAL on that timeline from the former one.
    #[must_use]
    pub fn find_destroyed_wal(&self, former: &Content, served: &TimelineHistory) -> Option<Lsn> {
        let TimelineHistory { timeline, ancestors } = &former.history;
        let later = served.ancestors.strip_prefix(ancestors.as_slice())?;
        let fork = later.first().filter(|entry| entry.timeline == *timeline).map(|entry| entry.switch_lsn);
        let marked = self.decided_mark().given_up.filter(|point| point.timeline == *timeline).map(|point| point.lsn);
        fork.max(marked).filter(|known| *known > former.lsn)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        cluster::{
            register::{CheckedRestore, Holder},
            transitions::{register_regranted, register_restoring},
        },
        postgres::timeline::TimelineId,
    };

    const END: Option<WalPoint> = Some(WalPoint { timeline: TimelineId(1), lsn: Lsn(900) });
    const WRITTEN: WalMark = WalMark {
        term: Term(3),
        flushed: END,
        acknowledged: END,
        streamed: END,
        overdue: END,
        committed: None,
        given_up: None,
        next_xid: None,
        is_final: true,
    };

    fn register() -> Register {
        Register { term: Term(3), seal_term: Term(3), holder: Some(Holder::default()), ..Register::default() }
    }

    #[test]
    fn a_mark_outlasts_regrants_and_ends_with_a_restore() {
        let twice = register_regranted(&register_regranted(&register(), "c-0", "u"), "c-0", "v");
        assert_eq!(twice.known_mark(Some(WRITTEN)).flushed, END);
        let target = crate::agent_api::RecoveryTarget::Latest;
        let checked = CheckedRestore { backup_id: "b".into(), target, timeline: TimelineId(1), term: None };
        assert_eq!(register_restoring(&twice, "r", &checked, "c-0", "v").known_mark(Some(WRITTEN)).flushed, None);
    }

    #[test]
    fn what_a_replica_has_missed_is_taken_back_only_by_a_claim_of_a_member_that_lacks_it() {
        let earlier = END.map(|end| WalPoint { lsn: Lsn(100), ..end });
        let next = WRITTEN.followed_by(WalMark { streamed: earlier, overdue: None, ..WRITTEN });
        assert_eq!((next.streamed, next.overdue), (END, END));
        let winner = |lsn| Content { history: TimelineHistory::root(TimelineId(1)), lsn: Lsn(lsn) };
        assert_eq!([900, 899].map(|lsn| next.after_claim(Term(4), &winner(lsn)).overdue), [END, None]);
    }

    fn at(lsn: u64) -> Option<WalPoint> {
        END.map(|end| WalPoint { lsn: Lsn(lsn), ..end })
    }

    #[test]
    fn the_last_commit_stays_only_while_all_later_wal_was_read() {
        let (history, idle) = (TimelineHistory::root(TimelineId(1)), WalMark { committed: at(100), ..WRITTEN });
        for (mark, end, found, expected) in [
            (idle, at(990), NewCommits::None, [at(990), at(100)]),
            (WRITTEN, at(990), NewCommits::None, [at(990), END]),
            (idle, at(990), NewCommits::Until(Lsn(950)), [at(990), at(950)]),
            (idle, None, NewCommits::Until(Lsn(950)), [at(950), at(950)]),
            (idle, at(990), NewCommits::Unknown, [at(990), at(990)]),
            (idle, None, NewCommits::Unknown, [END, None]),
        ] {
            assert_eq!(mark.extend(&history, end, found), expected, "{end:?} {found:?}");
        }
        let winner = |lsn| Content { history: history.clone(), lsn: Lsn(lsn) };
        let after = [99, 100, 900, 901].map(|lsn| idle.after_claim(Term(4), &winner(lsn)).committed);
        assert_eq!(after, [None, at(100), at(100), None]);
    }

    #[test]
    fn a_mark_of_an_earlier_term_does_not_count_where_an_older_agent_has_dropped_the_decision() {
        assert_eq!(Register { term: Term(4), ..register() }.known_mark(Some(WRITTEN)).flushed, None);
    }

    #[test]
    fn a_clean_stop_is_the_end_only_until_the_holder_takes_up_the_next_term() {
        let mut next = register_regranted(&register(), "c-0", "u");
        assert!(next.known_mark(Some(WRITTEN)).is_final);
        next.holder.as_mut().unwrap().boot_nonce = "n".into();
        assert!(!next.known_mark(Some(WRITTEN)).is_final);
    }

    #[test]
    fn wal_is_destroyed_only_if_a_former_primary_ends_before_the_fork_or_before_its_mark() {
        let first = TimelineHistory::root(TimelineId(1));
        let (served, at) =
            (first.fork(Lsn(500), TimelineId(2)), |lsn| Content { history: first.clone(), lsn: Lsn(lsn) });
        let find = |marked, end| {
            let mark = WalMark { flushed: Some(at(marked).end()), ..WalMark::default() }.after_claim(Term(2), &at(500));
            Register { mark: Some(mark), ..Register::default() }.find_destroyed_wal(&at(end), &served)
        };
        assert_eq!([find(400, 499), find(700, 500), find(700, 699)], [500, 700, 700].map(|lsn| Some(Lsn(lsn))));
        assert_eq!([find(400, 500), find(500, 900), find(700, 700)], [None; 3]);
    }
}
