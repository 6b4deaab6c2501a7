//! Which WAL of the archive a sealed member replays before it reports its position (I15, I20). While commits wait for no replica, the
//! archive can have commits that no replica has received. It can also have what a volume has lost by going back in time. Pure.

use super::{
    promotions::{present_promotion, same_promotion},
    register::{Register, Term},
};
use crate::{
    agent_api::{ArchiveFinding, SealReport},
    postgres::timeline::TimelineId,
};

/// The first record of a WAL segment begins after a header of so many bytes.
const SEGMENT_HEADER_BYTES: u64 = 40;
/// Every size of WAL segments is a multiple of this.
const SMALLEST_SEGMENT_BYTES: u64 = 1 << 20;

/// The history of the last primary that is known to have served.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Goal {
    /// That primary's term. The member stores it before it takes any WAL, as it does before it follows a primary.
    pub term: Term,
    /// That primary's timeline.
    pub timeline: TimelineId,
}

/// The history along which this member replays the archive. None if the member needs nothing, or may be on another branch. `is_asked`
/// says that the operator asks for the replay: an election by quorum does not wait for it otherwise.
#[must_use]
pub fn decide_catch_up(register: &Register, member: &SealReport, is_asked: bool) -> Option<Goal> {
    let own = member.history.timeline;
    // The request for a seal can reach an agent before the sealed register does.
    let is_electing = register.term.next() == member.sealed_term;
    let has_led = register.is_holder(&member.member) && register.timeline.is_some();
    let may_lack = match &member.archive {
        ArchiveFinding::NotAsked => !has_led && !has_every_commit(register, member),
        ArchiveFinding::Further(_) => true,
        _ => false,
    };
    let is_wanted = may_lack && (is_asked || !register.every_commit_waits());
    if !is_electing || !is_wanted || register.find_missed_restore(&member.member, member.term, Some(own)).is_some() {
        return None;
    }
    // The register has never heard of the archive's newest timeline if it was lost, or has gone back in time itself.
    let known = register.timeline.or_else(|| Some(present_promotion(register)?.parent_timeline));
    if let ArchiveFinding::Further(archive) = &member.archive
        && Some(archive.history.timeline) > known
    {
        let timeline = archive.history.timeline;
        return (own <= timeline).then_some(Goal { term: register.term, timeline });
    }
    let goal = match register.timeline {
        Some(timeline) => Goal { term: register.term, timeline },
        None => find_goal_before_claim(register, member)?,
    };
    // Two promotions can give their timelines the same number. A new copy has followed no term yet, and comes from the cluster's history.
    let is_namesake = member.term != Term(0) && same_promotion(register, own, member.term, goal.term) == Some(false);
    (own <= goal.timeline && !is_namesake).then_some(goal)
}

/// The holder was never seen as primary, so the primary before it counts. A member that has followed the holder must not pass the
/// position at which the holder has left that history.
fn find_goal_before_claim(register: &Register, member: &SealReport) -> Option<Goal> {
    let claim = present_promotion(register).filter(|_| register.restore_of_term().is_none())?;
    (member.term < register.term).then_some(Goal { term: claim.parent_term, timeline: claim.parent_timeline })
}

/// The holder has stopped cleanly, and the member has all its commits. A clean stop writes its last checkpoint into a new segment, which
/// is never archived. A member that lacks only that checkpoint lacks no commit.
pub(super) fn has_every_commit(register: &Register, member: &SealReport) -> bool {
    let mut reach = member.reach();
    if reach.0.is_multiple_of(SMALLEST_SEGMENT_BYTES) {
        reach.0 = reach.0.saturating_add(SEGMENT_HEADER_BYTES + 1);
    }
    register.reaches_shutdown(member.term, member.history.timeline, reach)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        cluster::register::{CompletedRestore, Holder, MemberId, Promotion, VoterSet},
        postgres::{content::Content, lsn::Lsn, timeline::TimelineHistory},
    };

    const END: u64 = 0x300_0000;

    /// The primary of term 3 has served on timeline 2. The promotion of term 2 had taken the same number, and came to nothing.
    fn register() -> Register {
        let promotion = |term| Promotion { term: Term(term), parent_term: Term(1), parent_timeline: TimelineId(1) };
        Register {
            term: Term(3),
            seal_term: Term(4),
            holder: Some(Holder { member: Some(MemberId("primary".into())), ..Holder::default() }),
            timeline: Some(TimelineId(2)),
            promotions: vec![promotion(2), promotion(3)],
            ..Register::default()
        }
    }

    fn member(term: u64, timeline: u32) -> SealReport {
        SealReport {
            member: MemberId("replica".into()),
            pod: "c-1".into(),
            sealed_term: Term(4),
            term: Term(term),
            history: TimelineHistory::root(TimelineId(timeline)),
            received_lsn: Lsn(END),
            replayed_lsn: Lsn(END),
            archive: ArchiveFinding::NotAsked,
            origin: None,
            is_damaged: false,
        }
    }

    #[test]
    fn a_member_catches_up_along_the_history_of_the_last_primary_unless_it_is_on_another_branch() {
        let goal = Some(Goal { term: Term(3), timeline: TimelineId(2) });
        for (term, timeline, expected) in [(3, 2, goal), (1, 1, goal), (0, 2, goal), (2, 2, None), (2, 3, None)] {
            assert_eq!(
                decide_catch_up(&register(), &member(term, timeline), false),
                expected,
                "term {term}, timeline {timeline}"
            );
        }
    }

    #[test]
    fn the_archive_is_not_used_with_a_quorum_after_the_election_or_for_discarded_data() {
        let restore = CompletedRestore { id: "r".into(), term: Term(3), left_timeline: TimelineId(1) };
        for register in [
            Register { quorum: VoterSet { voters: Vec::new(), acks: 1 }, ..register() },
            Register { term: Term(4), ..register() },
            Register { earlier_restore: Some(restore), ..register() },
        ] {
            assert_eq!(decide_catch_up(&register, &member(1, 1), false), None, "{register:?}");
        }
    }

    #[test]
    fn with_a_quorum_a_member_replays_the_newest_history_of_the_archive_once_it_is_asked() {
        let history = TimelineHistory::root(TimelineId(2)).fork(Lsn(END), TimelineId(5));
        let behind =
            SealReport { archive: ArchiveFinding::Further(Content { history, lsn: Lsn(2 * END) }), ..member(3, 2) };
        let register = Register { quorum: VoterSet { voters: Vec::new(), acks: 1 }, ..register() };
        let goal = Some(Goal { term: Term(3), timeline: TimelineId(5) });
        assert_eq!([false, true].map(|is_asked| decide_catch_up(&register, &behind, is_asked)), [None, goal]);
    }

    #[test]
    fn after_a_claim_that_never_served_only_a_member_that_has_not_followed_it_catches_up() {
        let claimed = Register { timeline: None, ..register() };
        assert_eq!(
            decide_catch_up(&claimed, &member(1, 1), false),
            Some(Goal { term: Term(1), timeline: TimelineId(1) })
        );
        assert_eq!(decide_catch_up(&claimed, &member(3, 1), false), None);
    }

    #[test]
    fn a_member_that_lacks_only_the_checkpoint_of_a_clean_stop_has_every_commit() {
        let stopped_at = |lsn| Register { released: true, shutdown_lsn: Some(Lsn(lsn)), ..register() };
        assert!(has_every_commit(&stopped_at(END + 40), &member(3, 2)));
        assert!(!has_every_commit(&stopped_at(END + 80), &member(3, 2)), "another record comes before the checkpoint");
    }
}
