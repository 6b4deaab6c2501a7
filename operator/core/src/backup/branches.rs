//! Which WAL may go into the archive, apart from that of the running primary (I11). The archive never gets two histories under one
//! timeline number, and never WAL that a recovery along the served history could read by mistake. Pure.

use crate::{
    cluster::{
        mark::WalMark,
        promotions::same_promotion,
        register::{MemberId, Register, Term},
    },
    postgres::{
        lsn::Lsn,
        timeline::{HistoryEntry, Relation, TimelineHistory, TimelineId},
    },
};

/// A position behind all WAL.
pub const ALL_WAL: Lsn = Lsn(u64::MAX);

/// The timelines of `own` that have WAL beyond `fork`, oldest first.
pub fn list_timelines_beyond(own: &TimelineHistory, fork: Lsn) -> impl Iterator<Item = TimelineId> + '_ {
    let left_later = own.ancestors.iter().filter(move |entry| entry.switch_lsn > fork);
    left_later.map(|entry| entry.timeline).chain([own.timeline])
}

/// Whether the WAL of `own` beyond `fork` can lie in the archive beside the `served` history. Each of its timelines must be one that the
/// served history has left at this very fork, or have a number that the served history has skipped.
#[must_use]
pub fn can_archive_branch(own: &TimelineHistory, fork: Lsn, served: &TimelineHistory) -> bool {
    list_timelines_beyond(own, fork).all(|timeline| {
        let before = own.ancestors.iter().take_while(|entry| entry.timeline < timeline).cloned();
        let shared: Vec<HistoryEntry> = before.chain([HistoryEntry { timeline, switch_lsn: fork }]).collect();
        let is_skipped = timeline < served.timeline && served.ancestors.iter().all(|entry| entry.timeline != timeline);
        is_skipped || served.ancestors.starts_with(&shared)
    })
}

/// A data directory that has led a term, and on which no server runs.
#[derive(Clone, Copy, Debug)]
pub struct StoppedPrimary<'a> {
    /// Who it is.
    pub member: &'a MemberId,
    /// The term that it has led.
    pub term: Term,
    /// The history of its WAL.
    pub history: &'a TimelineHistory,
}

/// How much of its WAL a stopped primary may upload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach {
    /// The segments that end at this position or before it.
    UpTo(Lsn),
    /// The segments up to `fork` now, and all others once the archive has the history of the served timeline.
    Branch {
        /// Where the served history has left this WAL.
        fork: Lsn,
    },
}

/// `served` is the history of another instance that is the primary of the register's term, if that is known.
#[must_use]
pub fn decide_reach(
    register: &Register,
    mark: WalMark,
    own: &StoppedPrimary<'_>,
    served: Option<&TimelineHistory>,
) -> Reach {
    let history = own.history;
    let begun = history.ancestors.last().map(|entry| entry.switch_lsn);
    if register.is_holder(own.member) {
        // Like a running primary, it archives nothing of a timeline that the next election might not know.
        let is_followed = mark.acknowledged.is_some_and(|point| point.timeline == history.timeline);
        return Reach::UpTo(begun.filter(|_| register.every_commit_waits() && !is_followed).unwrap_or(ALL_WAL));
    }
    let Some(served) = served else { return Reach::UpTo(find_claimed_end(register, own).unwrap_or(Lsn::ZERO)) };
    match history.compare(ALL_WAL, served, ALL_WAL) {
        Relation::Diverged { at } if can_archive_branch(history, at, served) => Reach::Branch { fork: at },
        Relation::Diverged { at } => Reach::UpTo(at),
        // Another promotion has taken the number of its timeline.
        Relation::Same | Relation::Ahead { .. } | Relation::Behind { .. } => Reach::UpTo(begun.unwrap_or(Lsn::ZERO)),
    }
}

/// Where the WAL of the last election's winner ended, if that lies on the history of `own`.
fn find_claimed_end(register: &Register, own: &StoppedPrimary<'_>) -> Option<Lsn> {
    let claim = register.decided_mark();
    let end = claim.flushed.filter(|end| own.history.contains(end.timeline, end.lsn))?;
    (same_promotion(register, end.timeline, own.term, claim.term) == Some(true)).then_some(end.lsn)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn history(timeline: u32, ancestors: &[(u32, u64)]) -> TimelineHistory {
        let entry =
            |&(timeline, lsn): &(u32, u64)| HistoryEntry { timeline: TimelineId(timeline), switch_lsn: Lsn(lsn) };
        TimelineHistory { timeline: TimelineId(timeline), ancestors: ancestors.iter().map(entry).collect() }
    }

    /// The member b was elected in term 2, with WAL up to 0/100 on timeline 1.
    fn register(acks: u32) -> Register {
        let register = json!({"term": 2, "sealTerm": 2, "holder": {"pod": "c-1", "podUid": "u", "member": "b"},
            "quorum": {"voters": [], "acks": acks}, "forks": [{"term": 2, "parentTerm": 1, "parentTimeline": 1}],
            "mark": {"term": 2, "flushed": {"timeline": 1, "lsn": "0/100"}}});
        serde_json::from_value(register).unwrap()
    }

    fn decide(register: &Register, member: &str, own: &TimelineHistory, served: Option<&TimelineHistory>) -> Reach {
        let stopped =
            StoppedPrimary { member: &MemberId(member.into()), term: Term(own.timeline.0.into()), history: own };
        decide_reach(register, register.decided_mark(), &stopped, served)
    }

    #[test]
    fn a_branch_is_archived_only_under_numbers_that_the_served_history_has_left_or_skipped() {
        for (own, served, expected) in [
            (history(1, &[]), history(2, &[(1, 100)]), true),
            (history(2, &[(1, 100)]), history(3, &[(1, 200)]), true),
            (history(2, &[(1, 200)]), history(3, &[(1, 100)]), true),
            (history(2, &[(1, 100)]), history(2, &[(1, 200)]), false),
            (history(2, &[(1, 100)]), history(3, &[(1, 200), (2, 300)]), false),
            (history(3, &[(1, 100)]), history(2, &[(1, 200)]), false),
            (history(1, &[]), history(2, &[(1, 200)]), false),
        ] {
            assert_eq!(can_archive_branch(&own, Lsn(100), &served), expected, "{own:?} beside {served:?}");
        }
    }

    #[test]
    fn the_holder_uploads_everything_unless_no_voter_has_followed_its_timeline() {
        let own = history(2, &[(1, 0x100)]);
        assert_eq!(decide(&register(0), "b", &own, None), Reach::UpTo(ALL_WAL));
        assert_eq!(decide(&register(1), "b", &own, None), Reach::UpTo(Lsn(0x100)));
    }

    #[test]
    fn a_former_primary_uploads_only_what_is_known_to_fit_into_the_archive() {
        let (register, first, second) = (register(0), history(1, &[]), history(2, &[(1, 0x100)]));
        assert_eq!(decide(&register, "a", &first, None), Reach::UpTo(Lsn(0x100)));
        assert_eq!(decide(&register, "a", &first, Some(&second)), Reach::Branch { fork: Lsn(0x100) });
        assert_eq!(decide(&register, "a", &second, Some(&second)), Reach::UpTo(Lsn(0x100)), "the same number twice");
        assert_eq!(decide(&Register { mark: None, ..register }, "a", &first, None), Reach::UpTo(Lsn::ZERO));
    }
}
