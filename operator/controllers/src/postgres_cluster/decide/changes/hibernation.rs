//! A cluster with no instances: nobody is to serve. When it wakes, the data directory that was written last must be there before anybody
//! is elected, whatever commits waited for; though not for ever.

use pgherd_crds::{Reason, v1alpha1::conditions::PRIMARY_AVAILABLE};

use super::{Plan, PlanInput};
use crate::postgres_cluster::validate::ValidatedCluster;

/// A volume that is not there after this many milliseconds is lost: the others decide.
const TIMEOUT_MS: u64 = 300_000;
/// The same where the others can prove that they have every acknowledged commit: only the role moves for nothing.
const PROVEN_TIMEOUT_MS: u64 = 60_000;

/// The published status says that it sleeps, or has not finished waking.
#[must_use]
pub fn was_asleep(cluster: &ValidatedCluster) -> bool {
    let known = cluster.status.conditions.iter().find(|condition| condition.type_ == PRIMARY_AVAILABLE);
    known.is_some_and(|known| {
        known.reason == Reason::Hibernated || known.reason == Reason::Retired || known.reason == Reason::Waking
    })
}

/// Whether the cluster wakes, and the last primary's data has not answered yet; then the plan says so.
pub fn plan_waking(input: &PlanInput<'_>, since_ms: &mut Option<u64>, plan: &mut Plan) -> bool {
    let (register, now_ms) = (input.view.register, input.now.monotonic_ms);
    let member = register.holder.as_ref().and_then(|holder| holder.member.as_ref());
    // After a short hibernation the old pods may still answer, but they take no part in an election.
    let staying = input.observed.pods.iter().filter(|pod| !pod.terminating).filter_map(|pod| pod.status());
    let mut answers = staying.filter(|status| !status.is_ending).filter_map(|status| status.member.as_ref());
    if !was_asleep(input.cluster)
        || register.is_sealing()
        || member.is_none()
        || answers.any(|answer| Some(answer) == member)
    {
        *since_ms = None;
        return false;
    }
    let since = *since_ms.get_or_insert(now_ms);
    let is_proven = input.view.can_prove(|_| true) || input.view.has_complete_voter();
    let time_limit_ms = if is_proven { PROVEN_TIMEOUT_MS } else { TIMEOUT_MS };
    let is_waking = now_ms.saturating_sub(since) < time_limit_ms;
    plan.changes.wakes = is_waking;
    plan.note = is_waking
        .then(|| format!("waiting for the data of {}, which was the last primary", super::holder_name(register)));
    is_waking
}
