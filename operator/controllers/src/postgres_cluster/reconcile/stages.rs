//! The stages of a reconcile for a spec that can be worked with, from observing to the status that is to be written.

use std::{pin::pin, time::Duration};

use k8s_openapi::api::apps::v1::StatefulSet;
use kube::ResourceExt;
use pgherd_crds::{PostgresCluster, PostgresClusterStatus, Reason, consent::Consent};
use pgherd_protocol::lease::StoredRegister;
use tokio::time::timeout;

use super::{RECONCILE_INTERVAL, ReconcileError};
use crate::{
    clock::Now,
    context::Context,
    kubernetes::{agent_client::OperatorIdentity, pins::Pins},
    pod::ids::are_assigned,
    postgres_cluster::{
        apply::{Applied, apply_resources, hibernation::end_pods},
        build::{BuildError, BuildInput, Live, Resources, build_resources},
        decide::{
            Action, Plan,
            changes::{PlannedAction, claims::blocks_evictions},
            decide,
        },
        deletion::{await_discarded_cluster, take_over_register},
        effective::{Limits, fit_to_cluster},
        execute::{ExecuteError, Executed, execute},
        guard::Guard,
        housekeeping::HousekeepingInput,
        idle::Idle,
        memory::ClusterMemory,
        observe::{Observed, observe},
        problem::ApplyProblem,
        status::{
            StatusInput, StatusWriter, build_outage_status, build_stalled_status, build_status, build_waiting_status,
            sample::build_sample,
        },
        validate::ValidatedCluster,
        yielding::{Work, yield_to_failover},
    },
    telemetry::error_chain,
};

/// However urgent it is.
const SOONEST: Duration = Duration::from_millis(50);
/// A reconcile waits less than this for the primary to stop. One that lasts longer is promoting the successor.
const HANDED_OVER: Duration = Duration::from_secs(4);

pub(super) struct ReconcileOutcome {
    pub(super) status: PostgresClusterStatus,
    /// A failed step shows in the status before it ends the reconcile.
    pub(super) executed: Result<(), ExecuteError>,
    pub(super) again_after: Duration,
    /// If the next reconcile can wait for a change instead.
    pub(super) idle: Option<Idle>,
}

pub(super) struct ClusterReconcile<'a> {
    pub(super) context: &'a Context,
    pub(super) object: &'a PostgresCluster,
    /// The spec in force.
    pub(super) cluster: &'a ValidatedCluster,
    pub(super) identity: &'a OperatorIdentity,
    /// What is wrong with the spec or with a Secret.
    pub(super) problem: Option<&'a ApplyProblem>,
    pub(super) limits: Limits,
    pub(super) now: Now,
}

impl ClusterReconcile<'_> {
    pub(super) async fn run(
        &self,
        mut watched: Option<StoredRegister>,
        memory: &mut ClusterMemory,
    ) -> Result<ReconcileOutcome, ReconcileError> {
        loop {
            let is_read = watched.is_none();
            let mut observed = observe(self.context, self.cluster, self.identity, watched.take())
                .await
                .map_err(ReconcileError::Observe)?;
            memory.poolers.fill_in(self.cluster, &mut observed.poolers);
            if let Some(message) = await_discarded_cluster(self.context, self.cluster, &observed) {
                let status = build_waiting_status(self.object, Reason::VolumesGoing, &message, self.now);
                return Ok(ReconcileOutcome { status, executed: Ok(()), again_after: RECONCILE_INTERVAL, idle: None });
            }
            take_over_register(self.context, self.cluster, &mut observed, &mut memory.deletion)
                .await
                .map_err(|error| ReconcileError::Execute(error.into()))?;
            let cluster = &*fit_to_cluster(self.cluster, &observed);
            let plan = decide(cluster, &observed, &mut memory.decide, self.now);
            // It reads again before it acts.
            if is_read || plan.is_idle() {
                return ClusterReconcile { cluster, ..*self }.follow(plan, observed, memory).await;
            }
        }
    }

    async fn follow(
        &self,
        mut plan: Plan,
        mut observed: Observed,
        memory: &mut ClusterMemory,
    ) -> Result<ReconcileOutcome, ReconcileError> {
        let Self { context, cluster, .. } = *self;
        if !self.limits.permit(&plan.action) {
            plan.action = Action::Nothing;
        }
        // The only action that a suspended cluster plans is a change of its voters.
        let is_left_alone = cluster.suspended && plan.action == Action::Nothing;
        let executed: Result<Option<Executed>, ExecuteError> =
            if is_left_alone { Ok(None) } else { self.execute(&plan, &observed, memory).await.map(Some) };
        // Applying must not take back a selector that this reconcile has set.
        observed.pins = match &executed {
            Ok(Some(executed)) => executed.pins.clone(),
            _ => Pins::observe(&context.stores, &cluster.namespace, &cluster.name),
        };
        let apply = self.apply_with_housekeeping(&plan, &observed, memory);
        let applied = yield_to_failover(context, &cluster.reference, Work::Objects, apply).await;
        let mut applied = applied.transpose()?.unwrap_or_else(Applied::cancelled);
        applied.note_routing(&executed);
        if let Ok(Some(executed)) = &executed {
            executed.renew(&mut observed);
        }
        // Executing may have taken seconds.
        let now = context.clock.now();
        memory.availability.observe(cluster.instances, &observed, now);
        let (roles, scripts) = (context.roles.verdict(&cluster.uid), context.scripts.verdict(&cluster.uid));
        let mirror = context.mirrors.status(&cluster.uid, Some(&cluster.status));
        let migration = context.migrations.status(self.object);
        let source = context.sources.recall(&cluster.uid).findings;
        let input = StatusInput {
            cluster,
            observed: &observed,
            plan: &plan,
            executed: executed.as_ref().ok().and_then(Option::as_ref),
            applied: &applied,
            roles: roles.as_ref(),
            scripts: scripts.as_ref(),
            mirror: mirror.as_ref(),
            migration: migration.as_ref(),
            source: &source,
            earlier_database: Consent::EarlierDatabase.find_given(self.object.annotations()),
            memory: &memory.decide,
            availability: &memory.availability,
            secrets: &memory.secrets.report,
            now,
        };
        let again_ms = input.executed.map_or(plan.requeue_after_ms, |executed| executed.requeue_after_ms);
        let again_after = Duration::from_millis(again_ms).clamp(SOONEST, RECONCILE_INTERVAL);
        let mut status = build_status(input);
        if let Some(problem) = self.problem {
            // What is seen of the instances stays true; only the spec is not followed.
            status = build_stalled_status(self.object, Some(status), problem.reason, &problem.message, now);
        }
        // Alarms are for clusters that should serve.
        let sample = (cluster.instances > 0).then(|| build_sample(input, &status));
        context.metrics.clusters.set(&cluster.uid, sample);
        let idle = Idle::of(&input, &status).filter(|_| again_after == RECONCILE_INTERVAL);
        Ok(ReconcileOutcome { status, executed: executed.map(|_| ()), again_after, idle })
    }

    /// A failover can hold the reconcile for many seconds. The status shows it meanwhile, and the failover does not wait for that write.
    async fn execute(
        &self,
        plan: &Plan,
        observed: &Observed,
        memory: &mut ClusterMemory,
    ) -> Result<Executed, ExecuteError> {
        let mut work = pin!(execute(self.context, self.cluster, self.identity, observed, plan, &mut memory.decide));
        let is_planned = observed.register().is_some_and(|register| register.handover.is_some());
        let (time_limit, reason) = match &plan.action {
            Action::Failover(_) => {
                (RECONCILE_INTERVAL, if is_planned { Reason::SwitchingOver } else { Reason::FailingOver })
            }
            Action::Planned(PlannedAction::HandOver(_)) => (HANDED_OVER, Reason::SwitchingOver),
            _ => return work.await,
        };
        match timeout(time_limit, &mut work).await {
            Ok(outcome) => outcome,
            Err(_) => tokio::join!(work, self.publish_outage(reason, &mut memory.status)).0,
        }
    }

    async fn publish_outage(&self, reason: Reason, writer: &mut StatusWriter) {
        let Some(status) = build_outage_status(self.object, reason, self.now) else { return };
        if let Err(error) = writer.apply(self.context, self.object, status).await {
            tracing::warn!(error = error_chain(&error), "failed to publish that a failover is under way");
        }
    }

    fn build(
        &self,
        plan: &Plan,
        observed: &Observed,
        stateful_set: Option<&StatefulSet>,
    ) -> Result<Resources, BuildError> {
        let Self { context, cluster, .. } = *self;
        let rollout = plan.changes.rollout.as_ref().or(cluster.status.rollout.as_ref());
        build_resources(&BuildInput {
            cluster,
            replicas: plan.replicas,
            protect_primary: plan.changes.protect_primary,
            restarted_at: rollout.and_then(|rollout| rollout.restarted_at.as_deref()),
            pgherd_image: &context.settings.image,
            pooler_image: &context.settings.pooler_image,
            operator_namespace: &context.settings.pod_namespace,
            live_pod: stateful_set.and_then(|set| set.spec.as_ref()?.template.spec.as_ref()),
            live: Live {
                stateful_set,
                services: context.stores.services.of_cluster(&cluster.namespace, &cluster.name),
                pins: observed.pins.clone(),
                accounts: observed.pods.iter().filter_map(|pod| pod.account.as_ref()).collect(),
                blocks_evictions: blocks_evictions(cluster, observed),
                awaits_drain: observed.draining.as_ref().is_some_and(|draining| {
                    observed.pods.iter().filter_map(|pod| pod.node.as_ref()).all(|node| !draining.contains(node))
                }),
                pooler_parameters: observed.poolers.iter().map(|(target, seen)| (*target, &seen.parameters)).collect(),
                are_ids_assigned: are_assigned(
                    context.settings.assigned_ids,
                    stateful_set,
                    cluster.status.system_id.is_some(),
                ),
                ..Live::with_exemption(cluster, observed)
            },
        })
    }

    async fn apply_with_housekeeping(
        &self,
        plan: &Plan,
        observed: &Observed,
        memory: &mut ClusterMemory,
    ) -> Result<Applied, ReconcileError> {
        let Self { context, object, cluster, now, .. } = *self;
        let (mut applied, follows_spec) = self.apply(plan, observed, memory).await?;
        let input = HousekeepingInput { context, object, cluster, observed, silences: &memory.decide, now };
        memory.housekeeping.run(input, follows_spec, &mut applied).await;
        Ok(applied)
    }

    /// Also says whether it has applied the spec's objects.
    async fn apply(
        &self,
        plan: &Plan,
        observed: &Observed,
        memory: &mut ClusterMemory,
    ) -> Result<(Applied, bool), ReconcileError> {
        let Self { context, cluster, now, .. } = *self;
        if cluster.suspended || !self.limits.is_valid {
            return Ok((Applied::default(), false));
        }
        let guard = Guard { context, cluster, observed };
        if let Err(why) = guard.validate_replicas(plan.replicas).await {
            let message = format!("the instances are not scaled down yet: {}", error_chain(&why));
            return Ok((
                Applied { problems: vec![ApplyProblem::new(why.reason(), message)], ..Applied::default() },
                false,
            ));
        }
        let live = context.stores.stateful_sets.get(&cluster.namespace, &cluster.name);
        // Pods whose StatefulSet was just deleted for other volumes need a new one to end them.
        if cluster.instances == 0 && (live.is_some() || observed.pods.is_empty()) {
            return Ok((end_pods(context, cluster, live.as_deref()).await, false));
        }
        let resources = self.build(plan, observed, live.as_deref()).map_err(ReconcileError::Build)?;
        Ok((apply_resources(context, cluster, &resources, &mut memory.apply, now).await, true))
    }
}
