//! Whether a follower has what `promote` asks for.

use jiff::Timestamp;

use super::following::ArchiveOutline;
use crate::{
    agent_api::{PromotionVerdict, Reached},
    postgres::demotion_token::DemotionToken,
};

/// The way on after a token that does not fit.
const TAKE_PRESENT: &str =
    "Demote the source if it serves, and set its present status.handover. To stay a standby, remove promote";

/// Judges `promote.reached`.
#[must_use]
pub fn judge_time(wanted: Timestamp, reached: &Reached) -> PromotionVerdict {
    if reached.time >= wanted {
        return PromotionVerdict::Met;
    }
    PromotionVerdict::Pending(format!(
        "the standby has reached {}, but promote.reached is {wanted}. If no later commit will arrive, set promote.reached to the time \
         that it has reached. To stay a standby, remove promote",
        reached.time
    ))
}

/// Judges `promote.reached` for a follower that stands at a break in the WAL. The archive has later commits, so an earlier time does not
/// show that the user knows of their loss. The status has the reached time in whole seconds.
#[must_use]
pub fn judge_time_at_break(wanted: Timestamp, reached: &Reached, broken: &str) -> PromotionVerdict {
    if wanted <= reached.time && wanted.as_second() == reached.time.as_second() {
        return PromotionVerdict::Met;
    }
    PromotionVerdict::Pending(format!(
        "{broken}. To accept the loss of all later commits, set promote.reached to {}. To stay a standby, remove promote",
        reached.time
    ))
}

/// Judges whether a token may be replayed: it must be the end of all that the follower and the archive know.
#[must_use]
pub fn judge_token(
    token: &DemotionToken,
    system_id: &str,
    reached: &Reached,
    archive: &ArchiveOutline,
) -> PromotionVerdict {
    if token.system_id() != system_id {
        return PromotionVerdict::Refused(format!(
            "the token is of another database (system identifier {}, but the standby has {system_id}). {TAKE_PRESENT}",
            token.system_id()
        ));
    }
    let (timeline, begin) = (token.timeline(), token.begin());
    if archive.newest_timeline.max(reached.timeline) > timeline
        || reached.lsn > token.end()
        || (archive.history.timeline == timeline && archive.end() > archive.segment_of(begin))
    {
        return PromotionVerdict::Refused(format!(
            "the token is stale: it ends at {begin} on timeline {}, and the source has written more since. {TAKE_PRESENT}",
            timeline.0
        ));
    }
    if archive.history.timeline < timeline {
        return PromotionVerdict::Pending(format!(
            "the archive does not have the token's timeline {} yet. If bootstrap.recovery.from names a mirror, wait for its next run, \
             or name the source's first object store",
            timeline.0
        ));
    }
    PromotionVerdict::Met
}

/// Whether the follower has replayed the token, and with it everything that the source has written.
#[must_use]
pub fn has_replayed(token: &DemotionToken, reached: &Reached) -> bool {
    (reached.timeline, reached.lsn) == (token.timeline(), token.end())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        cluster::standby::following::tests::{BYTES, archive, first},
        postgres::{demotion_token::tests::token, lsn::Lsn, timeline::TimelineId},
    };

    fn reached(timeline: u32, lsn: u64) -> Reached {
        Reached { timeline: TimelineId(timeline), lsn: Lsn(lsn), time: "2026-12-26T14:03:10.5Z".parse().unwrap() }
    }

    #[test]
    fn a_time_is_met_by_a_commit_of_that_time_or_later() {
        let judge = |time: &str| judge_time(time.parse().unwrap(), &reached(1, 0));
        assert_eq!(judge("2026-12-26T14:03:10.5Z"), PromotionVerdict::Met);
        assert!(
            matches!(judge("2026-12-26T14:03:10.500001Z"), PromotionVerdict::Pending(why) if why.contains("14:03:10.5Z"))
        );
    }

    #[test]
    fn a_token_is_refused_if_anything_was_written_after_it() {
        let (token, behind) = (token(1, 10 * BYTES), reached(1, 8 * BYTES));
        let judge = |reached: &Reached, archive: &ArchiveOutline| judge_token(&token, "7", reached, archive);
        let (whole, second) = (archive(first(), &[(2, 10)], 2), first().fork(token.end(), TimelineId(2)));
        assert_eq!(judge(&behind, &whole), PromotionVerdict::Met);
        assert_eq!(judge(&reached(1, token.end().0), &whole), PromotionVerdict::Met);
        for (what, verdict) in [
            ("its segment is archived", judge(&behind, &archive(first(), &[(2, 11)], 2))),
            ("a later timeline has begun", judge(&behind, &archive(second, &[(2, 10)], 2))),
            ("the follower is past it", judge(&reached(1, 11 * BYTES), &whole)),
            ("it is of another database", judge_token(&token, "8", &behind, &whole)),
        ] {
            assert!(matches!(verdict, PromotionVerdict::Refused(why) if why.contains("remove promote")), "{what}");
        }
    }

    #[test]
    fn a_token_of_a_timeline_that_the_archive_lacks_is_waited_for() {
        let verdict = judge_token(&token(2, 10 * BYTES), "7", &reached(1, 8 * BYTES), &archive(first(), &[(2, 8)], 2));
        assert!(matches!(verdict, PromotionVerdict::Pending(why) if why.contains("mirror")));
    }
}
