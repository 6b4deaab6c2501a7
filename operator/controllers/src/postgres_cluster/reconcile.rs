//! One reconcile for one cluster, as a row of stages: validate -> secrets -> observe -> decide -> execute -> build -> apply ->
//! housekeeping -> status. Executing comes before applying: an object that can't be applied must not hold up a failover.
//!
//! Waiting is no error: a reconcile ends, and the next one begins a second later and decides anew.
//! A settled cluster is [idle](super::idle) instead.

mod stages;

use std::{sync::Arc, time::Duration};

use kube::{Resource, ResourceExt, runtime::controller::Action};
use pgherd_crds::{PostgresCluster, PostgresClusterStatus, Reason, v1alpha1::postgres_cluster::ClusterDeletionPolicy};
use pgherd_protocol::lease::StoredRegister;

use self::stages::{ClusterReconcile, ReconcileOutcome};
use super::{
    build::BuildError,
    deletion::keep_claims,
    effective::{Limits, SpecFacts, SpecInForce, decide_spec, put_back},
    execute::ExecuteError,
    idle::Idle,
    memory::{ClusterMemory, Memories},
    observe::ObserveError,
    problem::ApplyProblem,
    references::observe_references,
    secrets::{SecretsError, Secured, apply_secrets},
    status::{StatusError, build_stalled_status, build_waiting_status},
    validate::Problem,
    yielding::{Work, yield_to_failover},
};
use crate::{clock::Now, context::Context, telemetry::clusters::ClusterNeeds};

/// Failure detection asks the agents this often, unless the plan asks for less.
const RECONCILE_INTERVAL: Duration = Duration::from_secs(1);
/// A cluster that waits for a change of its spec is looked at this often, for what it refers to may have come.
const STALLED_INTERVAL: Duration = Duration::from_secs(15);

/// A reconcile that broke off, by its stage.
#[derive(Debug, thiserror::Error)]
pub enum ReconcileError {
    /// Reading or writing the Secrets.
    #[error("secrets")]
    Secrets(#[source] SecretsError),
    /// Reading what is there.
    #[error("observe")]
    Observe(#[source] ObserveError),
    /// Carrying out the plan.
    #[error("execute")]
    Execute(#[source] ExecuteError),
    /// Building the objects.
    #[error("build")]
    Build(#[source] BuildError),
    /// Writing the status.
    #[error("status")]
    Status(#[source] StatusError),
}

impl ReconcileError {
    /// The stage, for metrics.
    #[must_use]
    pub fn stage(&self) -> &'static str {
        match self {
            Self::Secrets(_) => "secrets",
            Self::Observe(_) => "observe",
            Self::Execute(_) => "execute",
            Self::Build(_) => "build",
            Self::Status(_) => "status",
        }
    }
}

/// One reconcile. `unread` is what could not be read of the spec and is missing in it. `wake` asks for the reconcile that ends an idle time.
///
/// # Errors
/// [`ReconcileError`], when the API server does not do as it should; tried again after a moment.
pub async fn reconcile(
    context: &Arc<Context>,
    memories: &Memories,
    cluster: &PostgresCluster,
    unread: Vec<Problem>,
    wake: impl FnOnce() + Send + 'static,
) -> Result<Action, ReconcileError> {
    if cluster.metadata.deletion_timestamp.is_some() || !context.leadership.holds() {
        return Ok(Action::requeue(RECONCILE_INTERVAL));
    }
    let memory = memories.of(&cluster.uid().unwrap_or_default());
    let mut memory = memory.lock().await;
    let outcome = run_reconcile(context, cluster, unread, &mut memory).await;
    memory.failures = if outcome.is_ok() { 0 } else { memory.failures.saturating_add(1) };
    let (again_after, idle) = outcome?;
    if memory.idle.note_reconcile(idle.as_ref()) {
        memory.secrets.doubt();
    }
    memory.secrets.presence.watch(context, cluster);
    memory.poolers.watch(context, cluster);
    let until_ms = memory.secrets.due_at_ms();
    let is_idle = memory.idle.wait_if_idle(context, cluster, idle, until_ms, wake);
    Ok(if is_idle { Action::await_change() } else { Action::requeue(again_after) })
}

async fn run_reconcile(
    context: &Context,
    cluster: &PostgresCluster,
    unread: Vec<Problem>,
    memory: &mut ClusterMemory,
) -> Result<(Duration, Option<Idle>), ReconcileError> {
    let watched = memory.idle.wake(context, cluster, &mut memory.decide, &mut memory.availability);
    let now = context.clock.now();
    let cluster = &*memory.status.catch_up(cluster, now);
    let claims = Box::pin(keep_claims(context, cluster, &mut memory.deletion, now));
    let deletion = yield_to_failover(context, &cluster.object_ref(&()), Work::Aside, claims).await;
    // If that was cancelled, the published policy still holds.
    let deletion =
        deletion.or_else(|| Some(cluster.status.as_ref()?.effective.as_ref()?.deletion_policy)).unwrap_or_default();
    let ReconcileOutcome { mut status, executed, again_after, idle } =
        follow_spec(context, cluster, &unread, watched, memory, now).await?;
    tell_deletion(&mut status, deletion);
    let (namespace, words) = (cluster.namespace().unwrap_or_default(), status.list_needs(now.wall));
    let needs = ClusterNeeds { namespace, cluster: cluster.name_any(), words };
    context.metrics.clusters.set_needs(&cluster.uid().unwrap_or_default(), needs);
    let is_published = memory.status.apply(context, cluster, status).await.map_err(ReconcileError::Status)?;
    executed.map_err(ReconcileError::Execute)?;
    Ok((again_after, idle.filter(|_| is_published)))
}

async fn follow_spec(
    context: &Context,
    cluster: &PostgresCluster,
    unread: &[Problem],
    watched: Option<StoredRegister>,
    memory: &mut ClusterMemory,
    now: Now,
) -> Result<ReconcileOutcome, ReconcileError> {
    let references = observe_references(context, cluster);
    let presence =
        memory.missing.observe(&context.client, context.leadership.slowdown(), &put_back(cluster), now).await;
    let facts = SpecFacts {
        object: cluster,
        unread,
        missing: &presence.problems,
        references: &references,
        images: &context.settings.postgres_images,
        last_valid: memory.last_valid.as_ref(),
    };
    let SpecInForce { cluster: validated, problems: invalid } = match decide_spec(&facts) {
        Ok(in_force) => in_force,
        Err(invalid) if invalid.is_passing() => {
            let status = build_waiting_status(cluster, Reason::WaitingForBackup, &invalid.to_string(), now);
            // All that it looks at is in memory.
            return Ok(ReconcileOutcome { status, executed: Ok(()), again_after: RECONCILE_INTERVAL, idle: None });
        }
        Err(invalid) => return Ok(stall(cluster, Reason::InvalidSpec, &invalid.to_string(), now)),
    };
    if invalid.is_none() {
        memory.last_valid = Some(validated.clone());
    }
    let Secured { identity, problem } = match apply_secrets(context, &validated, &mut memory.secrets, now).await {
        Ok(secured) => secured,
        Err(SecretsError::Blocked(problem)) => {
            return Ok(stall(cluster, problem.reason, &problem.message, now));
        }
        Err(error) => return Err(ReconcileError::Secrets(error)),
    };
    let limits = Limits { is_valid: invalid.is_none(), can_start_pods: presence.is_complete };
    let problem = invalid.map(|message| ApplyProblem::new(Reason::InvalidSpec, message)).or(problem);
    let reconcile = ClusterReconcile {
        context,
        object: cluster,
        cluster: &validated,
        identity: &identity,
        problem: problem.as_ref(),
        limits,
        now,
    };
    reconcile.run(watched, memory).await
}

/// Ends a reconcile in which there is nothing to work on.
fn stall(cluster: &PostgresCluster, reason: Reason, message: &str, now: Now) -> ReconcileOutcome {
    let status = build_stalled_status(cluster, None, reason, message, now);
    ReconcileOutcome { status, executed: Ok(()), again_after: STALLED_INTERVAL, idle: None }
}

/// What becomes of the volumes, which does not depend on the rest of the spec.
fn tell_deletion(status: &mut PostgresClusterStatus, policy: ClusterDeletionPolicy) {
    if let Some(effective) = &mut status.effective {
        effective.deletion_policy = policy;
    }
}

/// The delay before a reconcile is tried again after `failures` in a row: from one second to three, spread by a fifth so that
/// clusters don't come all at once. Even at its longest it is shorter than the pause after which the observation of the primary
/// begins anew (`MAX_GAP_MS`): what fails must not keep a dead primary from being noticed.
#[must_use]
pub fn retry_delay(failures: u32, random: f64) -> Duration {
    let seconds = f64::from(failures.clamp(1, 3));
    Duration::from_secs_f64(seconds * (0.8 + 0.4 * random.clamp(0.0, 1.0)))
}

#[cfg(test)]
mod tests {
    use pgherd_core::cluster::observation::MAX_GAP_MS;

    use super::*;
    use crate::postgres_cluster::observe::REGISTER_TIMEOUT;

    #[test]
    fn retries_slow_down_and_never_as_far_as_that_the_primary_is_lost_from_sight() {
        assert_eq!(retry_delay(0, 0.5), Duration::from_secs(1));
        assert_eq!(retry_delay(1, 0.5), Duration::from_secs(1));
        assert_eq!(retry_delay(3, 0.5), Duration::from_secs(3));
        assert!(retry_delay(50, 1.0) + REGISTER_TIMEOUT < Duration::from_millis(MAX_GAP_MS));
    }
}
