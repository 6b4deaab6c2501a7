//! How far a demotion and a promotion are. Pure.

use jiff::Zoned;
use pgherd_crds::{
    Reason,
    v1alpha1::{
        conditions::{READY, STALLED},
        shared::Condition,
    },
};

use crate::{
    diagnosis::{State, find_state, is_unread},
    error::{Error, Result},
    objects::{Cluster, Text},
    request::PromotionTarget,
    time,
    wait::Step,
};

pub(super) fn judge_demotion(source: &Cluster) -> Result<Step> {
    if source.status.handover.given().is_some() {
        return Ok(Step::Done("the source is demoted".to_owned()));
    }
    if source.spec.retired != Some(true) {
        return Err(Error::Failed("spec.retired of the source was removed meanwhile.".to_owned()));
    }
    judge_unfinished(source, Reason::RetirementBlocked)
}

pub(in crate::verbs) fn judge_promotion(standby: &Cluster, target: &PromotionTarget, now: &Zoned) -> Result<Step> {
    let name = standby.name();
    match (standby.status.system_id.given(), find_state(standby)) {
        (Some(_), State::Writes) => Ok(Step::Done(match (target, standby.standby().reached_time.time()) {
            (PromotionTarget::Reached(_), Some(time)) => {
                format!("{name} takes writes, and has what was committed by {}", time::second(time, now))
            }
            _ => format!("{name} takes writes"),
        })),
        (Some(_), _) => Ok(Step::Going("waiting until commits work".to_owned())),
        (None, _) if !target.is_set(standby) => Err(Error::Failed("promote was changed meanwhile.".to_owned())),
        (None, _) => judge_unfinished(standby, Reason::PromotionRefused),
    }
}

/// Only a status about the present spec counts. `refusal` is the stall that ends the wait.
fn judge_unfinished(cluster: &Cluster, refusal: Reason) -> Result<Step> {
    if is_unread(cluster) {
        return Ok(Step::Unanswered);
    }
    let ends_wait = |stall: &&Condition| {
        [refusal, Reason::InvalidSpec, Reason::LeaseLeftOver].iter().any(|reason| stall.reason == *reason)
    };
    match cluster.condition(STALLED, "True").filter(ends_wait) {
        Some(stall) => Err(Error::Refused(stall.message.clone())),
        None => {
            Ok(Step::Going(cluster.condition(READY, "False").map_or("", |ready| ready.message.as_str()).to_owned()))
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::{
        objects::tests::typed,
        screens::tests::{cluster, now, set, standby, with},
    };

    #[test]
    fn a_refusal_of_an_earlier_token_is_not_taken_for_ours() {
        let target = PromotionTarget::DemotionToken("pgherd1-A".to_owned());
        let mut refused = set(standby(), "Stalled=True PromotionRefused", 0, "the token is stale");
        refused["spec"]["bootstrap"]["recovery"]["target"]["standby"] = json!({"promote": {"handover": "pgherd1-A"}});
        assert_eq!(
            judge_promotion(typed(&refused), &target, &now()).unwrap_err().to_string(),
            "Refused: the token is stale"
        );
        refused["metadata"]["generation"] = json!(99);
        assert_eq!(judge_promotion(typed(&refused), &target, &now()).unwrap(), Step::Unanswered);
        assert_eq!(
            judge_promotion(typed(&cluster()), &target, &now()).unwrap(),
            Step::Done("old takes writes".to_owned())
        );
    }

    #[test]
    fn a_demotion_ends_with_its_token_or_with_its_blocker() {
        let mut demoting = set(cluster(), "Stalled=True RetirementBlocked", 0, "WAL is not archived");
        demoting["spec"]["retired"] = json!(true);
        assert_eq!(judge_demotion(typed(&demoting)).unwrap_err().exit_code(), 5);
        assert!(matches!(judge_demotion(typed(&with(demoting, json!({"handover": "pgherd1-A"})))), Ok(Step::Done(_))));
    }
}
