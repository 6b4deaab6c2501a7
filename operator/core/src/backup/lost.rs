//! Commits that the present history lacks (I21): which of them are reported, and for how long they are kept. Pure.

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use crate::{
    cluster::{
        promotions::present_promotion,
        register::{FailoverKind, Register},
        restore::is_restoring,
    },
    postgres::{lsn::Lsn, timeline::TimelineId},
};

/// Lost commits are reported and kept for this long.
pub const KEPT_FOR: SignedDuration = SignedDuration::from_hours(14 * 24);

/// WAL that is not on the present history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LostBranch {
    /// Its timeline.
    pub timeline: TimelineId,
    /// Where it leaves the present history.
    pub from_lsn: Lsn,
    /// Where it ends.
    pub to_lsn: Lsn,
    /// The time of its last commit, if that was read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_commit: Option<Timestamp>,
    /// Set if it belongs to a major upgrade that was rolled back. That database has an archive of its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub system_id: Option<String>,
    /// When it was found, in whole seconds.
    pub found_at: Timestamp,
    /// Whether it is reported.
    pub fate: Fate,
}

/// What is known about the commits of a branch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Fate {
    /// Clients may rely on them.
    Lost,
    /// A restore in place has discarded them.
    Ordered,
    /// It has none, or a quorum has proven that none of them was acknowledged.
    Harmless,
    /// They were lost, and a user has dismissed the report.
    Dismissed,
}

impl LostBranch {
    /// Until when it is reported and kept.
    #[must_use]
    pub fn kept_until(&self) -> Timestamp {
        self.found_at.checked_add(KEPT_FOR).unwrap_or(Timestamp::MAX)
    }

    /// It is reported and kept at this time.
    #[must_use]
    pub fn is_kept(&self, now: Timestamp) -> bool {
        self.fate == Fate::Lost && now < self.kept_until()
    }
}

/// The fate of the commits that `timeline` has beyond the present history.
#[must_use]
pub fn decide_fate(register: &Register, timeline: TimelineId) -> Fate {
    let is_discarded = register.completed_restore().is_some_and(|restore| timeline <= restore.left_timeline);
    // The operator notes a restore as complete only after its data has begun to serve.
    if is_discarded || is_restoring(register) {
        return Fate::Ordered;
    }
    let note = register.failover.as_ref().filter(|note| note.kind != FailoverKind::Forced);
    let is_proven = note.is_some_and(|note| note.possible_loss_bytes == Some(0));
    let has_left_it = present_promotion(register).is_some_and(|promotion| promotion.parent_timeline == timeline);
    if is_proven && has_left_it { Fate::Harmless } else { Fate::Lost }
}

/// A user dismisses a report by naming the time at which its newest branch was found. That covers all earlier branches, and never a
/// later one, so the annotation may stay on the object. Returns that time if `dismissal` names one.
#[must_use]
pub fn find_dismissed<'a>(
    branches: impl IntoIterator<Item = &'a LostBranch>,
    dismissal: Option<&str>,
) -> Option<Timestamp> {
    let named: Timestamp = dismissal?.parse().ok()?;
    branches.into_iter().any(|branch| branch.found_at == named).then_some(named)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::register::{CompletedRestore, FailoverNote, Promotion, Term};

    fn after_failover(kind: FailoverKind, possible_loss_bytes: Option<u64>) -> Register {
        Register {
            term: Term(4),
            promotions: vec![Promotion { term: Term(4), parent_term: Term(3), parent_timeline: TimelineId(3) }],
            failover: Some(FailoverNote { kind, possible_loss_bytes, ..FailoverNote::default() }),
            ..Register::default()
        }
    }

    #[test]
    fn commits_count_as_lost_unless_the_failover_that_left_them_had_proof() {
        for (kind, loss, timeline, expected) in [
            (FailoverKind::PodGone, Some(0), 3, Fate::Harmless),
            (FailoverKind::PodGone, Some(0), 2, Fate::Lost),
            (FailoverKind::PodGone, Some(8192), 3, Fate::Lost),
            (FailoverKind::Unknown, None, 3, Fate::Lost),
            (FailoverKind::Forced, Some(0), 3, Fate::Lost),
        ] {
            assert_eq!(decide_fate(&after_failover(kind, loss), TimelineId(timeline)), expected, "{kind:?} {loss:?}");
        }
    }

    #[test]
    fn a_restore_covers_only_the_timelines_before_it() {
        let restore = CompletedRestore { id: "r".into(), term: Term(3), left_timeline: TimelineId(2) };
        let register = Register { earlier_restore: Some(restore), ..after_failover(FailoverKind::Silent, None) };
        assert_eq!([2, 3].map(|timeline| decide_fate(&register, TimelineId(timeline))), [Fate::Ordered, Fate::Lost]);
    }

    #[test]
    fn a_branch_is_kept_for_fourteen_days_and_only_its_own_time_dismisses_it() {
        let at = |text: &str| text.parse::<Timestamp>().unwrap();
        let branch = LostBranch {
            timeline: TimelineId(1),
            from_lsn: Lsn(1),
            to_lsn: Lsn(2),
            last_commit: None,
            system_id: None,
            found_at: at("2026-12-01T10:00:00Z"),
            fate: Fate::Lost,
        };
        assert!(branch.is_kept(at("2026-12-15T09:59:59Z")) && !branch.is_kept(at("2026-12-15T10:00:00Z")));
        let dismisses = |text| find_dismissed([&branch], Some(text)).is_some();
        assert_eq!(["2026-12-01T10:00:00Z", "2099-01-01T00:00:00Z", "yes"].map(dismisses), [true, false, false]);
    }
}
