//! The demotion of a cluster, so that its standby can take over without loss.
//!
//! The primary proves that its archive has caught up, and is then asked to stop while its replicas still run. Its agent archives the rest, and
//! writes the token into the register. Until then any fault leads to an ordinary failover, after which the demotion begins again.

use super::{
    observation::Observation,
    register::{Demotion, Register, Term},
    state::RoleState,
    transitions::register_handed_over,
    view::ClusterView,
};
use crate::{
    agent_api::InstanceStatus,
    postgres::{demotion_token::DemotionToken, lsn::Lsn},
};

/// A primary that has stopped cleanly may be silent for so many milliseconds. After that a replica takes over, and is demoted instead.
const SILENCE_MS: u64 = 60_000;

impl Register {
    /// The demotion that is under way in this term.
    #[must_use]
    pub fn demotion(&self) -> Option<&Demotion> {
        self.handover.as_ref()?.demotion.as_ref().filter(|_| !self.is_sealing())
    }

    /// The holder has stopped cleanly for a demotion, and stays down.
    #[must_use]
    pub fn has_stopped_for_demotion(&self) -> bool {
        self.demotion().is_some() && self.released && self.shutdown_lsn.is_some()
    }

    /// The token of a complete demotion.
    #[must_use]
    pub fn demotion_token(&self) -> Option<&DemotionToken> {
        self.demotion()?.token.as_ref()
    }
}

/// The register in which the holder is asked to stop for good. None if it can't be asked now.
#[must_use]
pub fn register_demoting(register: &Register) -> Option<Register> {
    let mut next = register_handed_over(register, Some(&register.holder.as_ref()?.pod), "the cluster is demoted")?;
    next.handover.as_mut()?.demotion = Some(Demotion::default());
    Some(next)
}

/// The register with the token. None unless the token is the record with which the holder of `term` has stopped, and nobody replaces it.
#[must_use]
pub fn register_demoted(register: &Register, term: Term, token: &DemotionToken) -> Option<Register> {
    let fits =
        register.term == term && register.has_stopped_for_demotion() && register.shutdown_lsn == Some(token.begin());
    let mut next = fits.then(|| register.clone())?;
    next.handover.as_mut()?.demotion = Some(Demotion { token: Some(token.clone()) });
    Some(next)
}

/// The next step of a cluster that is to be demoted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DemotionStep {
    /// The cluster needs a primary first, by the ordinary rules.
    NeedsPrimary,
    /// The primary keeps serving until a person has removed this blocker.
    Blocked(String),
    /// The primary keeps serving, and is to archive all that it has written. It is at this position now.
    Prove(Lsn),
    /// Write this register, which asks the primary to stop.
    RequestStop(Box<Register>),
    /// The primary stops, or archives the rest. No failover may begin.
    Stopping,
    /// The primary has stopped, but its agent can't finish, for this reason.
    Unfinished(String),
    /// The register has the token.
    Done,
}

/// Decides. `goal` is the position of the last [`DemotionStep::Prove`] in this term.
#[must_use]
pub fn decide_demotion(
    view: &ClusterView<'_>,
    observation: &Observation,
    take_over_ms: u64,
    goal: Option<Lsn>,
) -> DemotionStep {
    let register = view.register;
    match register.state() {
        _ if register.demotion_token().is_some() => DemotionStep::Done,
        _ if register.has_stopped_for_demotion() => await_token(view, observation),
        RoleState::HandingOver if register.demotion().is_some() && observation.lease_unchanged_ms() < take_over_ms => {
            DemotionStep::Stopping
        }
        _ => match view.admitting_primary().zip(register_demoting(register)) {
            Some((primary, next)) if register.timeline.is_some() => match find_blocker(view, primary) {
                Some(why) => DemotionStep::Blocked(why),
                None if goal.is_some() && primary.archive.last_archived_lsn > goal => {
                    DemotionStep::RequestStop(Box::new(next))
                }
                None => DemotionStep::Prove(primary.received_lsn),
            },
            _ => DemotionStep::NeedsPrimary,
        },
    }
}

/// A new pod on the holder's volume finishes the work as well.
fn await_token(view: &ClusterView<'_>, observation: &Observation) -> DemotionStep {
    let is_holder = |status: &&InstanceStatus| status.member.as_ref().is_some_and(|it| view.register.is_holder(it));
    match view.pods.values().filter_map(|pod| pod.status).find(is_holder) {
        Some(status) => status.archive.last_error.clone().map_or(DemotionStep::Stopping, DemotionStep::Unfinished),
        None if observation.lease_unchanged_ms() < SILENCE_MS => DemotionStep::Stopping,
        None => DemotionStep::NeedsPrimary,
    }
}

/// What would leave the cluster stopped without a token.
fn find_blocker(view: &ClusterView<'_>, primary: &InstanceStatus) -> Option<String> {
    if primary.is_agent_outdated() {
        return Some(format!("the agent of {} is outdated: annotate pgherd.dev/restart=now", primary.pod));
    }
    if let Some(error) = &primary.archive.last_error {
        return Some(format!("WAL is not archived: {error}"));
    }
    let keeper = view.pods.values().filter_map(|pod| pod.status).find(|status| status.archive.left_over > 0)?;
    Some(format!("{} still has WAL that the archive lacks", keeper.pod))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::{
        cluster::{transitions::register_sealed, view::PodView},
        postgres::demotion_token::tests::token,
    };

    fn held() -> Register {
        let holder = json!({"pod": "a", "podUid": "u", "member": "m"});
        serde_json::from_value(json!({"term": 1, "sealTerm": 1, "timeline": 1, "holder": holder})).unwrap()
    }

    fn stopped() -> Register {
        Register { released: true, shutdown_lsn: Some(token(1, 0x1000).begin()), ..register_demoting(&held()).unwrap() }
    }

    fn primary() -> InstanceStatus {
        let status = json!({"pod": "a", "podUid": "u", "bootNonce": "n", "member": "m", "phase": "Primary", "postgresUp": true,
            "isPrimary": true, "term": 1, "sealedTerm": 0, "receivedLsn": "0/800", "agentVersion": "0.12.0"});
        let mut status: InstanceStatus = serde_json::from_value(status).unwrap();
        status.archive.last_archived_lsn = Some(Lsn(0x800));
        status
    }

    fn decide(
        register: &Register,
        status: Option<&InstanceStatus>,
        unchanged_ms: u64,
        goal: Option<u64>,
    ) -> DemotionStep {
        let view = ClusterView { register, pods: [("a", PodView { uid: "u", status })].into() };
        let mut observation = Observation::of_renewal("v", 0);
        observation.now_ms = unchanged_ms;
        decide_demotion(&view, &observation, 12_000, goal.map(Lsn))
    }

    #[test]
    fn the_primary_is_stopped_only_after_a_new_segment_has_reached_the_archive() {
        let decide = |status: &InstanceStatus, goal| decide(&held(), Some(status), 0, goal);
        assert_eq!(decide(&primary(), None), DemotionStep::Prove(Lsn(0x800)));
        assert_eq!(decide(&primary(), Some(0x800)), DemotionStep::Prove(Lsn(0x800)));
        assert!(
            matches!(decide(&primary(), Some(0x700)), DemotionStep::RequestStop(next) if next.demotion().is_some())
        );
        let blockers: [fn(&mut InstanceStatus); 3] = [
            |it| it.agent_version = None,
            |it| it.archive.left_over = 1,
            |it| it.archive.last_error = Some("down".into()),
        ];
        for blocker in blockers {
            let mut status = primary();
            blocker(&mut status);
            assert!(matches!(decide(&status, Some(0x700)), DemotionStep::Blocked(_)), "{status:?}");
        }
    }

    #[test]
    fn a_primary_that_is_lost_on_the_way_is_replaced() {
        let asked = register_demoting(&held()).unwrap();
        assert_eq!(decide(&asked, None, 11_000, None), DemotionStep::Stopping);
        assert_eq!(decide(&asked, None, 12_000, None), DemotionStep::NeedsPrimary);
        let crashed = Register { shutdown_lsn: None, ..stopped() };
        assert_eq!(decide(&crashed, Some(&primary()), 0, None), DemotionStep::NeedsPrimary);
        assert_eq!(decide(&stopped(), Some(&primary()), SILENCE_MS, None), DemotionStep::Stopping);
        assert_eq!(decide(&stopped(), None, SILENCE_MS, None), DemotionStep::NeedsPrimary);
    }

    #[test]
    fn a_token_counts_only_for_the_last_record_of_a_holder_that_nobody_replaces() {
        let demoted = register_demoted(&stopped(), Term(1), &token(1, 0x1000)).unwrap();
        assert_eq!(decide(&demoted, None, SILENCE_MS, None), DemotionStep::Done);
        assert_eq!(register_sealed(&demoted).demotion_token(), None);
        assert_eq!(register_demoted(&stopped(), Term(1), &token(1, 0x2000)), None);
        assert_eq!(register_demoted(&stopped(), Term(2), &token(1, 0x1000)), None);
        assert_eq!(register_demoted(&register_sealed(&stopped()), Term(1), &token(1, 0x1000)), None);
    }
}
