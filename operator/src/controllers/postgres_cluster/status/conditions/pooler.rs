//! The condition `PoolerAvailable`.

use pgherd_crds::{
    Reason, names,
    v1alpha1::conditions::{POOLER_AVAILABLE, READY},
};

use super::{Draft, StatusInput, Why};

/// None where no pooler is to run. Unknown until its first pod is ready, or Kubernetes has given up on that.
pub(super) fn pooler_available(input: &StatusInput<'_>) -> Option<Draft> {
    input.cluster.pooler.as_ref().filter(|_| input.cluster.instances > 0)?;
    let (seen, name) = (&input.observed.pooler, names::pooler(&input.cluster.name));
    let is_new = input.published(POOLER_AVAILABLE).is_none_or(|known| known.status == "Unknown");
    let (status, reason) = match (&seen.problem, seen.serves) {
        (None, true) => return Some(judge_logins(input)),
        (None, false) if is_new => ("Unknown", Reason::PoolerStarting),
        _ => ("False", Reason::PoolerFailing),
    };
    let message = format!("Deployment {name}: {}", seen.problem.as_deref().unwrap_or("no pod is ready"));
    Some(Draft::new(POOLER_AVAILABLE, status, reason, message))
}

/// PgBouncer's pods are ready also while every login fails. The primary's agent tries the lookup that each login needs.
fn judge_logins(input: &StatusInput<'_>) -> Draft {
    let serving = || Draft::new(POOLER_AVAILABLE, "True", Reason::Serving, "");
    let Some(primary) = input.holder_status() else {
        let known = input.published(POOLER_AVAILABLE).filter(|known| known.reason == Reason::PoolerLoginFails);
        return known.map_or_else(serving, Draft::kept);
    };
    primary.health.pooler_login_error.as_ref().map_or_else(serving, |error| {
        let message = format!("the poolers can't look up passwords on {}, so they refuse logins: {error}", primary.pod);
        Draft::new(POOLER_AVAILABLE, "False", Reason::PoolerLoginFails, message)
    })
}

/// A cluster does not become Ready without its pooler. One that is Ready stays so: the instances still serve.
pub(super) fn find_awaited(input: &StatusInput<'_>, pooler: Option<&Draft>) -> Option<Why> {
    pooler.filter(|_| !input.observed.pooler.serves && !input.was_true(READY)).map(Draft::why)
}
