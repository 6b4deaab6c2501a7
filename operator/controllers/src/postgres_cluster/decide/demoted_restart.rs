//! Whether the volumes of a demoted cluster may serve again (I17). They may not if its token is known to be used, or while its
//! archive can't be asked. Nothing can prove that a token is unused, because a standby may be unable to say so. So in every other case
//! the cluster starts, and its status warns.

use pgherd_core::agent_api::TokenState;
use pgherd_crds::{Reason, consent::Consent};

use super::{Plan, PlanInput, StalledCondition};
use crate::postgres_cluster::{
    observe::Observed,
    validate::{
        ValidatedCluster,
        former_demotion::{FormerDemotion, RestartConsent},
    },
};

/// A former demotion, together with what the agents have read in the archive.
#[derive(Clone, Copy, Debug)]
pub struct DemotedRestart<'a> {
    pub former: &'a FormerDemotion,
    /// The standby that is known to have been promoted.
    pub used_by: Option<&'a String>,
    /// The register names a primary that is not the demoted one.
    pub has_begun: bool,
}

impl<'a> DemotedRestart<'a> {
    /// None unless the cluster on the volumes was demoted.
    #[must_use]
    pub fn of(cluster: &'a ValidatedCluster, observed: &'a Observed) -> Option<Self> {
        let former = cluster.former_demotion.as_ref()?;
        let in_archive = list_token_states(observed).find_map(|state| match state {
            TokenState::UsedBy(standby) => Some(standby),
            TokenState::Withdrawn | TokenState::Unknown(_) => None,
        });
        let has_begun = observed
            .register()
            .is_some_and(|register| register.holder.is_some() && register.demotion_token().is_none());
        Some(Self { former, used_by: former.used_by.as_ref().or(in_archive), has_begun })
    }

    /// The user's annotation covers all that is known.
    #[must_use]
    pub fn is_accepted(&self) -> bool {
        self.former.consent.is_some_and(|consent| consent == RestartConsent::Override || self.used_by.is_none())
    }

    /// The annotation that would make [`Self::is_accepted`] true.
    #[must_use]
    pub fn name_annotation(&self) -> String {
        let consent = if self.used_by.is_some() { RestartConsent::Override } else { RestartConsent::Dismiss };
        Consent::Demotion.offer(consent.render(&self.former.token)).to_string()
    }
}

/// The answers of the agents that have asked the archive.
pub fn list_token_states(observed: &Observed) -> impl Iterator<Item = &TokenState> {
    observed.pods.iter().filter_map(|pod| pod.status()?.token_state.as_ref())
}

/// Why the archive has answered none of the agents that have asked it.
fn find_doubt(observed: &Observed) -> Option<&String> {
    let reasons =
        list_token_states(observed).map(|state| if let TokenState::Unknown(why) = state { Some(why) } else { None });
    reasons.collect::<Option<Vec<_>>>()?.pop()
}

/// True if no primary may be chosen. A primary that serves already is never stopped here, because clients may depend on it by now.
pub(super) fn plan_staying_down(input: &PlanInput<'_>, plan: &mut Plan) -> bool {
    let Some(restart) = DemotedRestart::of(input.cluster, input.observed).filter(|it| !it.has_begun) else {
        return false;
    };
    match restart.used_by {
        Some(standby) if !restart.is_accepted() => {
            let message = format!(
                "the cluster on these volumes was demoted, and the standby {standby} was promoted, so it does not start again. Delete \
                 this PostgresCluster, and apply it as a standby. Only if {standby} is gone, and you give up all its commits, annotate {}",
                restart.name_annotation()
            );
            plan.stalled = Some(StalledCondition::new(Reason::TakenOver, message));
        }
        None if list_token_states(input.observed).next().is_none() => {
            plan.note = Some("the cluster on these volumes was demoted; waiting until an instance has asked the archive whether a standby was promoted".to_owned());
        }
        None if !restart.is_accepted()
            && let Some(why) = find_doubt(input.observed) =>
        {
            let message = format!(
                "the cluster on these volumes was demoted, and its archive can't tell whether a standby was promoted: {why}. It starts \
                 once the archive answers. If you are sure that no standby was promoted, annotate {}",
                restart.name_annotation()
            );
            plan.stalled = Some(StalledCondition::new(Reason::TokenUnchecked, message));
        }
        Some(_) | None => return false,
    }
    true
}
