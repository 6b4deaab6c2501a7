//! One round for one cluster, as a row of stages: validate -> secrets -> observe -> decide -> execute -> build -> apply ->
//! status. Executing comes before applying: an object that can't be applied must not hold up a failover.
//!
//! Waiting is no error: a round ends, and the next one begins a second later and decides anew.

use std::{borrow::Cow, time::Duration};

use kube::{ResourceExt, runtime::controller::Action};
use pgherd_crds::{PostgresCluster, PostgresClusterStatus, v1alpha1::postgres_cluster::ClusterDeletionPolicy};

use super::{
    apply::{Applied, apply_resources},
    build::{
        BuildError, BuildInput, build_resources, services::keep_leading, stateful_set::claims::keep_claim_templates,
    },
    decide::{
        Plan,
        bootstrap::hold_back_first,
        changes::{turn::keep_awake, upgrade::hold_back},
        decide,
    },
    deletion::keep_claims,
    deliver_config::deliver_config,
    execute::{ExecuteError, Executed, execute},
    hibernation::end_pods,
    lost_slots::tell_lost_slots,
    memory::{ClusterMemory, Memories},
    observe::{ObserveError, Observed, observe},
    problem::ApplyProblem,
    references::observe_references,
    refused_clients::tell_refused_clients,
    refused_pods::retry_refused_pods,
    replace::replace_stillborn,
    rollout::put_back,
    secrets::{SecretsError, Secured, apply_secrets},
    status::{
        StatusError, StatusInput, apply_status, build_stalled_status, build_status, build_waiting_status,
        sample::build_sample,
    },
    validate::{Problem, Requests, ValidatedCluster, refuse_unread, validate_cluster},
};
use crate::{
    clock::Now,
    context::Context,
    kubernetes::{
        agent_client::OperatorIdentity,
        cache::get,
        ids::{are_assigned, leave_ids_out},
    },
};

/// Failure detection asks the agents this often, unless the plan asks for less.
const ROUND: Duration = Duration::from_secs(1);
/// However urgent it is.
const SOONEST: Duration = Duration::from_millis(50);
/// A cluster that waits for a change of its spec is looked at this often, for what it refers to may have come.
const STALLED_ROUND: Duration = Duration::from_secs(15);

/// A round that broke off, by its stage.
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

/// One round. `unread` is what could not be read of the spec and is missing in it.
///
/// # Errors
/// [`ReconcileError`], when the API server does not do as it should; tried again after a moment.
pub async fn reconcile(
    context: &Context,
    memories: &Memories,
    cluster: &PostgresCluster,
    unread: Vec<Problem>,
) -> Result<Action, ReconcileError> {
    if cluster.metadata.deletion_timestamp.is_some() || !context.leadership.holds() {
        return Ok(Action::requeue(ROUND));
    }
    let memory = memories.of(&cluster.uid().unwrap_or_default());
    let mut memory = memory.lock().await;
    let outcome = run_round(context, cluster, unread, &mut memory).await;
    memory.failures = if outcome.is_ok() { 0 } else { memory.failures.saturating_add(1) };
    outcome
}

async fn run_round(
    context: &Context,
    cluster: &PostgresCluster,
    unread: Vec<Problem>,
    memory: &mut ClusterMemory,
) -> Result<Action, ReconcileError> {
    let now = context.clock.now();
    let deletion = keep_claims(context, cluster, &mut memory.deletion, now).await;
    let references = observe_references(context, cluster);
    let followed = put_back(cluster);
    let is_put_back = matches!(followed, Cow::Owned(_));
    let validated = validate_cluster(&followed, &references, &context.settings.postgres_images);
    let validated = validated.map(|cluster| ValidatedCluster { is_put_back, ..cluster });
    let (validated, invalid) = match refuse_unread(validated, unread) {
        Ok(valid) => (valid, None),
        Err(invalid) => {
            // After a restart of the operator there is no last one; then what failovers go by must do.
            let last = with_current_status(memory.last_valid.clone(), cluster);
            match (last.or_else(|| invalid.watchable.as_deref().cloned()), invalid.to_string()) {
                (Some(last), problems) => (last, Some(problems)),
                (None, message) if invalid.is_passing() => {
                    let status = build_waiting_status(cluster, "WaitingForBackup", &message, now);
                    // All that it looks at is in memory.
                    return stop_here(context, cluster, status, deletion, ROUND).await;
                }
                (None, problems) => return stall(context, cluster, "InvalidSpec", &problems, deletion, now).await,
            }
        }
    };
    if invalid.is_none() {
        memory.last_valid = Some(validated.clone());
    }
    let Secured { identity, problem } = match apply_secrets(context, &validated, &mut memory.secrets, now).await {
        Ok(secured) => secured,
        Err(SecretsError::Blocked(problem)) => {
            return stall(context, cluster, &problem.reason, &problem.message, deletion, now).await;
        }
        Err(error) => return Err(ReconcileError::Secrets(error)),
    };
    let round = Round { context, cluster: &validated, identity: &identity, may_apply: invalid.is_none(), now };
    let Outcome { mut status, executed, again_after } = round.run(memory).await?;
    let problem = invalid.map(|message| ApplyProblem::new("InvalidSpec", message)).or(problem);
    if let Some(problem) = problem {
        // What is seen of the instances stays true; only the spec is not followed.
        status = build_stalled_status(cluster, Some(status), &problem.reason, &problem.message, now);
    }
    tell_deletion(&mut status, deletion);
    status.migration = context.migrations.status(cluster);
    apply_status(context, cluster, status).await.map_err(ReconcileError::Status)?;
    executed.map_err(ReconcileError::Execute)?;
    Ok(Action::requeue(again_after))
}

/// The last valid spec with the status and the requests as they are now.
fn with_current_status(last: Option<ValidatedCluster>, cluster: &PostgresCluster) -> Option<ValidatedCluster> {
    let status = cluster.status.clone().unwrap_or_default();
    let (requests, generation) = (Requests::of(cluster), cluster.metadata.generation.unwrap_or_default());
    last.map(|last| ValidatedCluster { status, generation, requests, ..last })
}

async fn stall(
    context: &Context,
    cluster: &PostgresCluster,
    reason: &str,
    message: &str,
    deletion: ClusterDeletionPolicy,
    now: Now,
) -> Result<Action, ReconcileError> {
    let status = build_stalled_status(cluster, None, reason, message, now);
    stop_here(context, cluster, status, deletion, STALLED_ROUND).await
}

/// Ends a round in which there is nothing to work on.
async fn stop_here(
    context: &Context,
    cluster: &PostgresCluster,
    mut status: PostgresClusterStatus,
    deletion: ClusterDeletionPolicy,
    again_after: Duration,
) -> Result<Action, ReconcileError> {
    tell_deletion(&mut status, deletion);
    apply_status(context, cluster, status).await.map_err(ReconcileError::Status)?;
    Ok(Action::requeue(again_after))
}

/// What becomes of the volumes, which does not depend on the rest of the spec.
fn tell_deletion(status: &mut PostgresClusterStatus, policy: ClusterDeletionPolicy) {
    if let Some(effective) = &mut status.effective {
        effective.deletion_policy = policy;
    }
}

struct Outcome {
    status: PostgresClusterStatus,
    /// A failed step shows in the status before it ends the round.
    executed: Result<(), ExecuteError>,
    again_after: Duration,
}

struct Round<'a> {
    context: &'a Context,
    cluster: &'a ValidatedCluster,
    identity: &'a OperatorIdentity,
    may_apply: bool,
    now: Now,
}

impl Round<'_> {
    async fn run(&self, memory: &mut ClusterMemory) -> Result<Outcome, ReconcileError> {
        let observed = observe(self.context, self.cluster, self.identity).await.map_err(ReconcileError::Observe)?;
        let cluster = &*hold_back(self.cluster, observed.register());
        let cluster = &*keep_awake(cluster, &observed);
        Round { cluster, ..*self }.follow(observed, memory).await
    }

    async fn follow(&self, mut observed: Observed, memory: &mut ClusterMemory) -> Result<Outcome, ReconcileError> {
        let Self { context, cluster, identity, now, .. } = *self;
        let mut plan = decide(cluster, &observed, &mut memory.decide, now);
        if !self.may_apply {
            hold_back_first(&mut plan);
            plan.keep_stateful_set();
        }
        let executed: Result<Option<Executed>, ExecuteError> = if cluster.suspended {
            Ok(None)
        } else {
            execute(context, cluster, identity, &observed, &plan, &mut memory.decide).await.map(Some)
        };
        let applied = self.apply(&plan, &observed, memory).await?;
        tell_lost_slots(context, cluster, &observed, &mut memory.slots).await;
        tell_refused_clients(context, cluster, &observed, &mut memory.refused, now).await;
        if let Ok(Some(executed)) = &executed {
            executed.renew(&mut observed);
        }
        let roles = context.roles.verdict(&cluster.uid);
        let input = StatusInput {
            cluster,
            observed: &observed,
            plan: &plan,
            executed: executed.as_ref().ok().and_then(Option::as_ref),
            applied: &applied,
            roles: roles.as_ref(),
            memory: &memory.decide,
            // Executing may have taken seconds.
            now: context.clock.now(),
        };
        let again_ms = input.executed.map_or(plan.requeue_after_ms, |executed| executed.requeue_after_ms);
        let again_after = Duration::from_millis(again_ms).clamp(SOONEST, ROUND);
        let status = build_status(input);
        // Alarms are for clusters that should serve.
        let sample = (cluster.instances > 0).then(|| build_sample(input, &status));
        context.metrics.clusters.set(&cluster.uid, sample);
        Ok(Outcome { status, executed: executed.map(|_| ()), again_after })
    }

    async fn apply(
        &self,
        plan: &Plan,
        observed: &Observed,
        memory: &mut ClusterMemory,
    ) -> Result<Applied, ReconcileError> {
        let Self { context, cluster, now, .. } = *self;
        if cluster.suspended || !self.may_apply {
            return Ok(Applied::default());
        }
        let live = get(&context.stores.stateful_sets, &cluster.namespace, &cluster.name);
        // Pods whose StatefulSet was just deleted for other volumes need a new one to end them.
        if cluster.instances == 0 && (live.is_some() || observed.pods.is_empty()) {
            return Ok(end_pods(context, cluster, live.as_deref()).await);
        }
        let (replicas, protect_primary) = (plan.replicas, plan.changes.protect_primary);
        let restarted_at = plan
            .changes
            .rollout
            .as_ref()
            .or(cluster.status.rollout.as_ref())
            .and_then(|rollout| rollout.restarted_at.as_deref());
        let live_pod = live.as_ref().and_then(|set| set.spec.as_ref()?.template.spec.as_ref());
        let pgherd_image = &context.settings.image;
        let pooler_image = &context.settings.pooler_image;
        let input =
            BuildInput { cluster, replicas, protect_primary, restarted_at, pgherd_image, pooler_image, live_pod };
        let mut resources = build_resources(&input).map_err(ReconcileError::Build)?;
        keep_claim_templates(&mut resources.stateful_set, live.as_deref());
        for service in &mut resources.services {
            let live = get(&context.stores.services, &cluster.namespace, &service.name_any());
            keep_leading(service, live.as_deref());
        }
        if are_assigned(context.settings.assigned_ids, live.as_deref(), cluster.status.system_id.is_some()) {
            leave_ids_out(resources.stateful_set.spec.as_mut().and_then(|set| set.template.spec.as_mut()));
            let deployment = resources.pooler.as_mut().and_then(|pooler| pooler.deployment.spec.as_mut());
            leave_ids_out(deployment.and_then(|deployment| deployment.template.spec.as_mut()));
        }
        let mut applied = apply_resources(context, cluster, &resources, observed, &mut memory.apply, now).await;
        applied.writes += deliver_config(context, cluster, observed).await;
        applied.writes += replace_stillborn(context, cluster, observed, &mut memory.replace, now).await;
        retry_refused_pods(context, cluster, observed, &mut memory.pod_refused_ms, now).await;
        Ok(applied)
    }
}

/// The delay before a round is tried again after `failures` in a row: from one second to three, spread by a fifth so that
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
    use crate::controllers::postgres_cluster::observe::REGISTER_TIMEOUT;

    #[test]
    fn retries_slow_down_and_never_as_far_as_that_the_primary_is_lost_from_sight() {
        assert_eq!(retry_delay(0, 0.5), Duration::from_secs(1));
        assert_eq!(retry_delay(1, 0.5), Duration::from_secs(1));
        assert_eq!(retry_delay(3, 0.5), Duration::from_secs(3));
        assert!(retry_delay(50, 1.0) + REGISTER_TIMEOUT < Duration::from_millis(MAX_GAP_MS));
    }
}
