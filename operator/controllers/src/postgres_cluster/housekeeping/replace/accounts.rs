//! Replaces pods whose ServiceAccount was deleted and created again. Their tokens belong to the old account, so their agents can't read the
//! register and no primary serves. Only a new pod gets a new token at once. A pod whose token the API server accepts is never touched.

use std::{collections::BTreeSet, time::Duration};

use async_trait::async_trait;
use k8s_openapi::api::core::v1::{Pod, ServiceAccount};
use kube::api::{DeleteParams, Preconditions};
use pgherd_crds::Reason;
use tokio::time::timeout;

use super::is_held_back;
use crate::{
    context::Context,
    kubernetes::events::EventType,
    postgres_cluster::{
        apply::Applied,
        guard::Guard,
        housekeeping::{HousekeepingInput, HousekeepingTask},
        observe::{Observed, ObservedPod},
        problem::ApplyProblem,
        validate::ValidatedCluster,
    },
    telemetry::error_chain,
};

/// The replicas wait for the primary's new pod for at most this many milliseconds.
const PRIMARY_TIMEOUT_MS: u64 = 30_000;
/// The next reconcile of a failover waits behind the request for an account.
const TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(crate) struct ReplaceLockedOutPods {
    /// When a refused token was first seen.
    since_ms: Option<u64>,
}

#[async_trait]
impl HousekeepingTask for ReplaceLockedOutPods {
    /// Deletes the pods whose turn it is.
    async fn run(&mut self, input: HousekeepingInput<'_>, applied: &mut Applied) {
        let HousekeepingInput { context, cluster, observed, now, .. } = input;
        let guard = Guard { context, cluster, observed };
        let locked_out: Vec<&ObservedPod> = observed.pods.iter().filter(|pod| is_locked_out(pod)).collect();
        if locked_out.is_empty() {
            self.since_ms = None;
            return;
        }
        let waited_ms = now.monotonic_ms.saturating_sub(*self.since_ms.get_or_insert(now.monotonic_ms));
        let mut replaceable = Vec::new();
        for name in locked_out.iter().filter_map(|pod| pod.account.as_deref()).collect::<BTreeSet<_>>() {
            let Some(account) = read_account(context, cluster, name).await else { continue };
            let Some(account) = account else {
                let message = format!(
                    "the ServiceAccount {name} was deleted, so the API server refuses the instances. Create it again; pgherd then replaces the pods"
                );
                applied.problems.push(ApplyProblem::new(Reason::AccountMissing, message));
                continue;
            };
            // Another cause of the refusal would meet a new pod too. Both times are from the API server's clock.
            let is_older = |pod: &&ObservedPod| {
                let pod = context.stores.pods.get(&cluster.namespace, &pod.name);
                pod.is_some_and(|pod| pod.metadata.creation_timestamp < account.metadata.creation_timestamp)
            };
            let pods = locked_out.iter().copied().filter(|pod| pod.account.as_deref() == Some(name)).filter(is_older);
            let (held, free): (Vec<_>, Vec<_>) = pods.partition(|pod| is_held_back(cluster, observed, pod));
            applied.warnings.extend(describe_replaced(name, &free, &held));
            replaceable.extend(free);
        }
        for pod in decide_next(observed, replaceable, waited_ms) {
            applied.writes += 1;
            delete_pod(guard, pod).await;
        }
    }
}

fn is_locked_out(pod: &ObservedPod) -> bool {
    !pod.terminating && pod.status().is_some_and(|status| status.health.is_token_refused)
}

/// The primary goes first and alone, so that its replicas receive all of its WAL. They follow when its new pod answers, so that an election
/// never has to do without the newest data.
fn decide_next<'a>(observed: &Observed, pods: Vec<&'a ObservedPod>, waited_ms: u64) -> Vec<&'a ObservedPod> {
    let Some(holder) = observed.register().and_then(|register| register.holder.as_ref()) else { return pods };
    if let Some(primary) = pods.iter().find(|pod| pod.name == holder.pod) {
        return vec![primary];
    }
    let is_back = observed.pod(&holder.pod).is_some_and(|pod| !pod.terminating && pod.answer.is_some());
    if is_back || waited_ms >= PRIMARY_TIMEOUT_MS { pods } else { Vec::new() }
}

fn describe_replaced(account: &str, free: &[&ObservedPod], held: &[&ObservedPod]) -> Option<ApplyProblem> {
    let list = |pods: &[&ObservedPod]| pods.iter().map(|pod| pod.name.as_str()).collect::<Vec<_>>().join(", ");
    let cure = match (free, held) {
        ([], []) => return None,
        (_, []) => format!("pgherd replaces {}", list(free)),
        _ => format!("pgherd does not replace {}, because a new pod would get a change that you hold back", list(held)),
    };
    let message = format!("the ServiceAccount {account} was created again, and only new pods can use it: {cure}");
    Some(ApplyProblem::new(Reason::AccountReplaced, message))
}

/// None if the API server does not say whether the account exists.
async fn read_account(context: &Context, cluster: &ValidatedCluster, name: &str) -> Option<Option<ServiceAccount>> {
    let error = match timeout(context.api_timeout(TIMEOUT), context.client.get(&cluster.namespace, name)).await {
        Ok(Ok(account)) => return Some(account),
        Ok(Err(error)) => error_chain(&error),
        Err(elapsed) => elapsed.to_string(),
    };
    tracing::warn!(name, error, "failed to read the pods' ServiceAccount");
    None
}

/// What fails is tried again in the next reconcile.
async fn delete_pod(guard: Guard<'_>, ObservedPod { name, uid, .. }: &ObservedPod) {
    let Guard { context, cluster, .. } = guard;
    if let Err(why) = guard.validate_end(name).await {
        return tracing::warn!(pod = name, why = error_chain(&why), "a pod with a refused token is not replaced");
    }
    let preconditions = Some(Preconditions { uid: Some(uid.clone()), resource_version: None });
    let params = DeleteParams { preconditions, ..DeleteParams::default() };
    match context.client.delete::<Pod>(&cluster.namespace, name, &params).await {
        Ok(_) => {
            let note = format!("{name} is created again, because its ServiceAccount was replaced");
            context.recorder.publish(&cluster.reference, EventType::Normal, "PodReplaced", "Apply", &note);
        }
        Err(error) => {
            tracing::warn!(pod = name, error = error_chain(&error), "failed to replace a pod with a refused token")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::postgres_cluster::observe::testing::{at, settled};

    fn next(observed: &Observed, locked_out: &[usize], waited_ms: u64) -> Vec<u32> {
        let pods = locked_out.iter().map(|index| &observed.pods[*index]).collect();
        decide_next(observed, pods, waited_ms).iter().map(|pod| pod.ordinal).collect()
    }

    #[test]
    fn the_replicas_are_replaced_when_the_primary_is_back_or_stays_away() {
        let mut observed = settled(at(1), "1", 0);
        assert_eq!(next(&observed, &[0, 1, 2], 0), [0]);
        observed.pods[0].terminating = true;
        assert!(next(&observed, &[1, 2], 0).is_empty(), "they still receive its WAL");
        assert_eq!(next(&observed, &[1, 2], PRIMARY_TIMEOUT_MS), [1, 2]);
        observed.pods[0].terminating = false;
        assert_eq!(next(&observed, &[1, 2], 0), [1, 2]);
    }
}
