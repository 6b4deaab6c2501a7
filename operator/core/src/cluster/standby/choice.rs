//! Which follower is promoted, and the registers of that promotion.

use std::cmp::Reverse;

use crate::{
    agent_api::{FollowerStage, InstanceStatus, PromotionTarget, PromotionVerdict},
    cluster::{
        register::{Register, Term},
        transitions::register_bootstrapped,
    },
};

/// Once one follower meets the promotion target, the others get so many milliseconds to meet it too. A silent one may be further, and one
/// that is level joins the new primary without a copy.
pub const TIMEOUT_MS: u64 = 10_000;

/// What comes of a promotion target.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Choice<'a> {
    /// This follower meets it, and is the furthest of those that do.
    Best {
        /// What its agent says.
        status: &'a InstanceStatus,
        /// Every other instance meets it too, or has no data.
        is_unanimous: bool,
    },
    /// Nobody meets it yet, for this reason.
    Pending(String),
    /// Nobody ever will, for this reason.
    Refused(String),
}

/// Chooses among all instances that the spec asks for; None stands for one that does not answer.
#[must_use]
pub fn choose_follower<'a>(target: &PromotionTarget, instances: &[Option<&'a InstanceStatus>]) -> Choice<'a> {
    let verdict = |status: &'a InstanceStatus| {
        status.follower.as_ref()?.answer.as_ref().filter(|(asked, _)| asked == target).map(|(_, verdict)| verdict)
    };
    let mut judged: Vec<_> =
        instances.iter().flatten().filter_map(|status| Some((*status, verdict(status)?))).collect();
    // An interrupted promotion goes on where it stopped, because that instance had replayed all that the archive offered.
    judged.sort_by_key(|(status, _)| {
        Reverse(status.follower.as_ref().map(|it| (it.stage, it.reached.map(|at| (at.timeline, at.lsn)))))
    });
    if let Some(why) = judged.iter().find_map(|(_, verdict)| match verdict {
        PromotionVerdict::Refused(why) => Some(why),
        _ => None,
    }) {
        return Choice::Refused(why.clone());
    }
    let is_done = |status: &'a InstanceStatus| {
        let is_empty = status.follower.as_ref().is_some_and(|follower| follower.stage == FollowerStage::Empty);
        is_empty || verdict(status) == Some(&PromotionVerdict::Met)
    };
    match (judged.iter().find(|(_, verdict)| **verdict == PromotionVerdict::Met), judged.first()) {
        (Some((status, _)), _) => {
            Choice::Best { status, is_unanimous: instances.iter().all(|it| it.is_some_and(is_done)) }
        }
        (None, Some((_, PromotionVerdict::Pending(why)))) => Choice::Pending(why.clone()),
        (None, _) => Choice::Pending("waiting until an instance with data has checked promote".to_owned()),
    }
}

/// The register in which a follower holds the first term. That term lies above `former`, the highest one on volumes of an earlier cluster.
/// A system identifier that such a cluster has left is dropped: it would say that the promotion is complete.
#[must_use]
pub fn register_taken_over(register: &Register, status: &InstanceStatus, former: Term, acks: u32) -> Register {
    let emptied = Register { term: register.term.max(register.seal_term).max(former), ..Register::default() };
    register_bootstrapped(&emptied, &status.pod, &status.pod_uid, acks)
}

/// The register after a promotion whose holder is lost. Its term is never used again.
#[must_use]
pub fn register_given_up(register: &Register) -> Register {
    let term = register.term.max(register.seal_term);
    Register { term, seal_term: term, ..Register::default() }
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use serde_json::json;

    use super::*;

    const TARGET: PromotionTarget = PromotionTarget::Reached(Timestamp::UNIX_EPOCH);

    fn follower(pod: &str, timeline: u32, lsn: &str, verdict: PromotionVerdict) -> InstanceStatus {
        let reached = json!({"timeline": timeline, "lsn": lsn, "time": Timestamp::UNIX_EPOCH});
        let follower = json!({"stage": "Following", "reached": reached, "answer": (TARGET, verdict)});
        let status = json!({"pod": pod, "podUid": "u", "bootNonce": "n", "phase": "Replica", "postgresUp": true,
            "isPrimary": false, "term": 0, "sealedTerm": 0, "follower": follower});
        serde_json::from_value(status).unwrap()
    }

    #[test]
    fn the_furthest_follower_on_the_newest_timeline_is_chosen() {
        let (abandoned, behind) =
            (follower("a", 1, "0/900", PromotionVerdict::Met), follower("b", 2, "0/500", PromotionVerdict::Met));
        let best = follower("c", 2, "0/600", PromotionVerdict::Met);
        let choice = choose_follower(&TARGET, &[Some(&abandoned), Some(&behind), Some(&best)]);
        assert_eq!(choice, Choice::Best { status: &best, is_unanimous: true });
        let choice = choose_follower(&TARGET, &[Some(&behind), None]);
        assert_eq!(choice, Choice::Best { status: &behind, is_unanimous: false });
    }

    #[test]
    fn an_answer_to_another_promotion_target_promotes_nobody() {
        let (later, met) = (PromotionTarget::Reached(Timestamp::MAX), follower("a", 1, "0/900", PromotionVerdict::Met));
        assert!(matches!(choose_follower(&later, &[Some(&met)]), Choice::Pending(_)));
    }

    #[test]
    fn one_refusal_outweighs_followers_that_have_not_seen_its_cause() {
        let (met, refused) = (
            follower("a", 1, "0/9", PromotionVerdict::Met),
            follower("b", 1, "0/5", PromotionVerdict::Refused("stale".into())),
        );
        assert_eq!(choose_follower(&TARGET, &[Some(&met), Some(&refused)]), Choice::Refused("stale".into()));
    }

    #[test]
    fn the_first_term_forgets_what_an_earlier_cluster_has_left() {
        let left = Register { system_id: Some("7".into()), ..Register::default() };
        let first = register_taken_over(&left, &follower("a", 1, "0/9", PromotionVerdict::Met), Term(4), 1);
        assert_eq!((first.term, first.system_id.as_ref(), first.quorum.acks), (Term(5), None, 1));
        let again = register_given_up(&first);
        assert_eq!((again.term, again.holder), (Term(5), None));
    }
}
