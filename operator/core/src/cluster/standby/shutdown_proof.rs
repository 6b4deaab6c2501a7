//! Proves that a follower has every commit of a server that the user has stopped.
//!
//! A shutdown checkpoint at the end of the follower's WAL proves nothing alone: the source may have run again unseen, or one of its
//! replicas may have been promoted. So the source's control data must name that record, and none of its hosts may have gone on.

use crate::{
    agent_api::{PromotionVerdict, Reached},
    postgres::{lsn::Lsn, shutdown::Shutdown, timeline::TimelineId},
};

const REPEAT: &str = "Stop the source's present primary, and give its control data. To stay a standby, remove promote";

/// What a host of the source has answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HostState {
    /// No server answers there.
    Silent,
    /// It takes writes.
    Primary,
    /// It is a replica whose WAL ends here.
    Replica(TimelineId, Lsn),
    /// A server runs there, but has refused to say more, with this error.
    Unknown(String),
}

/// Judges the follower's own WAL. `end` is the end of the named checkpoint, if that is a shutdown checkpoint and the last valid record
/// in the follower's `pg_wal`.
#[must_use]
pub fn judge_wal(stop: &Shutdown, system_id: &str, reached: &Reached, end: Option<Lsn>) -> PromotionVerdict {
    let Shutdown { timeline, checkpoint, .. } = *stop;
    let positions = format!(
        "the control data ends at {checkpoint} on timeline {}, and the standby is at {} on timeline {}",
        timeline.0, reached.lsn, reached.timeline.0
    );
    if stop.system_id != system_id {
        PromotionVerdict::Refused(format!(
            "the control data is of another database (system identifier {}, but the standby has {system_id}). {REPEAT}",
            stop.system_id
        ))
    } else if (reached.timeline, reached.lsn) <= (timeline, checkpoint) {
        PromotionVerdict::Pending(match end {
            Some(_) => "the standby replays the last WAL of the source".to_owned(),
            None => format!(
                "WAL is missing: {positions}. Start the source, wait until the standby has caught up, and try again"
            ),
        })
    } else if (reached.timeline, Some(reached.lsn)) == (timeline, end) {
        PromotionVerdict::Met
    } else {
        PromotionVerdict::Refused(format!("the source has written more WAL since that stop: {positions}. {REPEAT}"))
    }
}

/// Judges the answers of all hosts, each with its address.
#[must_use]
pub fn judge_hosts(reached: &Reached, hosts: &[(String, HostState)]) -> PromotionVerdict {
    let objections = hosts.iter().filter_map(|(host, state)| match state {
        HostState::Primary => {
            Some(PromotionVerdict::Refused(format!("{host} runs as a primary, so it can have later commits. {REPEAT}")))
        }
        HostState::Replica(timeline, lsn) if *timeline > reached.timeline || *lsn > reached.lsn => {
            Some(PromotionVerdict::Refused(format!(
                "the replica {host} has later WAL, up to {lsn} on timeline {}. {REPEAT}",
                timeline.0
            )))
        }
        HostState::Unknown(error) => Some(PromotionVerdict::Pending(format!(
            "{host} runs, and may be a primary. Stop it, or let the standby log in: {error}"
        ))),
        HostState::Silent | HostState::Replica(..) => None,
    });
    objections.max_by_key(|verdict| matches!(verdict, PromotionVerdict::Refused(_))).unwrap_or(PromotionVerdict::Met)
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::*;

    fn at(timeline: u32, lsn: u64) -> Reached {
        Reached { timeline: TimelineId(timeline), lsn: Lsn(lsn), time: Timestamp::UNIX_EPOCH }
    }

    #[test]
    fn the_follower_must_stand_at_the_end_of_that_very_checkpoint() {
        let (stop, end) =
            (Shutdown { system_id: "7".to_owned(), timeline: TimelineId(2), checkpoint: Lsn(40) }, Some(Lsn(160)));
        assert_eq!(judge_wal(&stop, "7", &at(2, 160), end), PromotionVerdict::Met);
        for (reached, end) in [(at(2, 40), end), (at(2, 0), None), (at(1, 160), None)] {
            assert!(matches!(judge_wal(&stop, "7", &reached, end), PromotionVerdict::Pending(_)), "{reached:?}");
        }
        for (system_id, reached, end) in
            [("8", at(2, 160), end), ("7", at(3, 160), end), ("7", at(2, 160), None), ("7", at(2, 200), end)]
        {
            assert!(matches!(judge_wal(&stop, system_id, &reached, end), PromotionVerdict::Refused(_)), "{reached:?}");
        }
    }

    #[test]
    fn a_host_that_runs_must_show_that_it_has_not_gone_on() {
        let judge = |state| judge_hosts(&at(2, 160), &[("a".to_owned(), HostState::Silent), ("b".to_owned(), state)]);
        assert_eq!(judge(HostState::Replica(TimelineId(2), Lsn(160))), PromotionVerdict::Met);
        assert!(matches!(judge(HostState::Unknown(String::new())), PromotionVerdict::Pending(_)));
        for state in
            [HostState::Primary, HostState::Replica(TimelineId(2), Lsn(168)), HostState::Replica(TimelineId(3), Lsn(8))]
        {
            assert!(matches!(judge(state), PromotionVerdict::Refused(_)));
        }
    }
}
