//! Commits that the present history lacks (I21): which of them are reported, and for how long they are kept. Pure.

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use crate::{
    cluster::{proofs::is_unacknowledged, register::Register, restore::is_restoring},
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
    /// Set if a primary with other data has gone on with the same timeline. Backups of that timeline that began after this time hold
    /// the other data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shared_after: Option<Timestamp>,
    /// When it was found, in whole seconds.
    pub found_at: Timestamp,
    /// Whether it is reported.
    #[serde(rename = "fate")]
    pub classification: BranchVerdict,
}

/// What is known about the commits of a branch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum BranchVerdict {
    /// Clients may rely on them, or nothing proves the opposite.
    Lost,
    /// A restore in place has discarded them.
    #[serde(rename = "ordered")]
    Requested,
    /// All of its WAL was read and has none, or an election has proven that none of them was acknowledged.
    Harmless,
    /// They were lost, and a user has dismissed the report.
    Dismissed,
}

/// What a search in the WAL of a branch has found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Commits {
    /// The last commit has this time.
    Until(Timestamp),
    /// Every segment was read, and none has a commit.
    ProvenAbsent,
    /// A segment is missing or can't be read.
    Unknown,
}

impl Commits {
    /// The classification of a branch that neither a restore nor an election accounts for.
    #[must_use]
    pub fn classification(self) -> BranchVerdict {
        match self {
            Self::Until(_) | Self::Unknown => BranchVerdict::Lost,
            Self::ProvenAbsent => BranchVerdict::Harmless,
        }
    }

    /// The time of the last commit, if one was found.
    #[must_use]
    pub fn last(self) -> Option<Timestamp> {
        match self {
            Self::Until(time) => Some(time),
            Self::ProvenAbsent | Self::Unknown => None,
        }
    }
}

impl LostBranch {
    /// Whether this note judges all WAL that `timeline` has between these positions.
    #[must_use]
    pub fn covers(&self, timeline: TimelineId, from: Lsn, to: Lsn) -> bool {
        self.system_id.is_none() && self.timeline == timeline && self.from_lsn <= from && to <= self.to_lsn
    }

    /// Until when it is reported and kept.
    #[must_use]
    pub fn kept_until(&self) -> Timestamp {
        self.found_at.checked_add(KEPT_FOR).unwrap_or(Timestamp::MAX)
    }

    /// It is reported and kept at this time.
    #[must_use]
    pub fn is_kept(&self, now: Timestamp) -> bool {
        self.classification == BranchVerdict::Lost && now < self.kept_until()
    }
}

/// What the register says of the commits that `timeline` has after `fork`, where it leaves the present history. [`BranchVerdict::Lost`] means that
/// the register has no proof.
#[must_use]
pub fn classify_branch(register: &Register, timeline: TimelineId, fork: Lsn) -> BranchVerdict {
    let is_discarded = register.completed_restore().is_some_and(|restore| timeline <= restore.left_timeline);
    // The operator notes a restore as complete only after its data has begun to serve.
    if is_discarded || is_restoring(register) {
        return BranchVerdict::Requested;
    }
    if is_unacknowledged(register, timeline, fork) { BranchVerdict::Harmless } else { BranchVerdict::Lost }
}

/// What the notes in the store say of the commits that `timeline` has from `fork` to `end`. They outlast the register. Only a user's
/// decision counts here, because a search in the archive says nothing about the WAL on a volume.
#[must_use]
pub fn classify_noted_branch(notes: &[LostBranch], timeline: TimelineId, fork: Lsn, end: Lsn) -> BranchVerdict {
    let applies = |note: &&LostBranch| match note.classification {
        // A restore discards all that follows its target, also on the timelines before the last one.
        BranchVerdict::Requested => note.from_lsn == fork && timeline <= note.timeline,
        BranchVerdict::Dismissed => note.shared_after.is_none() && note.covers(timeline, fork, end),
        BranchVerdict::Lost | BranchVerdict::Harmless => false,
    };
    notes.iter().find(applies).map_or(BranchVerdict::Lost, |note| note.classification)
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
    use crate::cluster::register::{CompletedRestore, Term};

    fn at(text: &str) -> Timestamp {
        text.parse().unwrap()
    }

    fn branch(classification: BranchVerdict) -> LostBranch {
        LostBranch {
            timeline: TimelineId(2),
            from_lsn: Lsn(100),
            to_lsn: Lsn(200),
            last_commit: None,
            system_id: None,
            shared_after: None,
            found_at: at("2026-12-01T10:00:00Z"),
            classification,
        }
    }

    #[test]
    fn a_note_excuses_a_tail_only_if_a_user_has_given_up_that_wal() {
        for (noted, timeline, fork, end, expected) in [
            (BranchVerdict::Requested, 2, 100, 300, BranchVerdict::Requested),
            (BranchVerdict::Requested, 1, 100, 150, BranchVerdict::Requested),
            (BranchVerdict::Requested, 3, 100, 150, BranchVerdict::Lost),
            (BranchVerdict::Requested, 2, 90, 150, BranchVerdict::Lost),
            (BranchVerdict::Dismissed, 2, 100, 200, BranchVerdict::Dismissed),
            (BranchVerdict::Dismissed, 2, 100, 201, BranchVerdict::Lost),
            (BranchVerdict::Harmless, 2, 100, 200, BranchVerdict::Lost),
        ] {
            let classification = classify_noted_branch(&[branch(noted)], TimelineId(timeline), Lsn(fork), Lsn(end));
            assert_eq!(classification, expected, "{noted:?} {timeline} {fork} {end}");
        }
    }

    #[test]
    fn a_restore_covers_only_the_timelines_before_it() {
        let restore = CompletedRestore { id: "r".into(), term: Term(3), left_timeline: TimelineId(2) };
        let register = Register { earlier_restore: Some(restore), ..Register::default() };
        assert_eq!(
            [2, 3].map(|timeline| classify_branch(&register, TimelineId(timeline), Lsn(1))),
            [BranchVerdict::Requested, BranchVerdict::Lost]
        );
    }

    #[test]
    fn a_branch_is_kept_for_fourteen_days_and_only_its_own_time_dismisses_it() {
        let branch = branch(BranchVerdict::Lost);
        assert!(branch.is_kept(at("2026-12-15T09:59:59Z")) && !branch.is_kept(at("2026-12-15T10:00:00Z")));
        let dismisses = |text| find_dismissed([&branch], Some(text)).is_some();
        assert_eq!(["2026-12-01T10:00:00Z", "2099-01-01T00:00:00Z", "yes"].map(dismisses), [true, false, false]);
    }
}
