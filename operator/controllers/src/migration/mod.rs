//! `spec.migration`: has the primary bring databases over from another server, and leads that server's clients here once this cluster takes the writes. Apart from
//! the clusters' own controller, so that a copy that takes its time holds up no failover. What it has come to stands in the cluster's status, which that
//! controller writes.

mod access;
mod clients;
mod force;
mod login;
mod request;
mod status;

use std::{sync::Arc, time::Duration};

use kube::{Resource, ResourceExt, runtime::controller::Action};
use pgherd_core::{agent_api::MigrationGoal, cluster::changes::Change};
use pgherd_crds::{
    PostgresCluster, PostgresRole,
    v1alpha1::{
        postgres_cluster::{Migration, MigrationPhase, MigrationStatus, WritesGo},
        shared::LocalReference,
    },
};

pub use self::login::takes_part_in_migration;
use self::{access::find_access, login::take_back, request::build_request};
use super::{
    control_loop::{ControlLoop, ReconcileFailure},
    lifecycle::{ControllerTask, permit},
    postgres_cluster::decide::changes::turn::is_waiting,
    roles::keep::RolesError,
};
use crate::{
    context::Context,
    kubernetes::{agent_client::AgentCallError, events::EventType, primary::find_primary, watched::Watched},
    telemetry::error_chain,
};

/// While there is something to do.
const SOON: Duration = Duration::from_secs(1);
/// Where both servers are as they should be.
const LOOK_AGAIN: Duration = Duration::from_secs(10);
const LOOP: ControlLoop =
    ControlLoop { name: "migration", object: "cluster", concurrency: 4, retry_after: Duration::from_secs(3) };

pub async fn run(context: Arc<Context>, shutdown: impl Future<Output = ()>) {
    let clusters = context.stores.cluster_feed.control();
    LOOP.run(clusters, reconcile, context, shutdown).await;
}

/// A step that failed; it is tried again.
#[derive(Debug, thiserror::Error)]
enum MigrationReconcileError {
    #[error("failed to make or drop the role by which the servers reach each other")]
    Roles(#[from] RolesError),
    #[error("failed to {verb} {name}")]
    Request {
        verb: &'static str,
        name: String,
        #[source]
        source: Box<kube::Error>,
    },
}

impl ReconcileFailure for MigrationReconcileError {
    fn stage(&self) -> &'static str {
        match self {
            Self::Roles(_) => "execute",
            Self::Request { .. } => "apply",
        }
    }
}

async fn reconcile(
    cluster: Arc<Watched<PostgresCluster>>,
    context: Arc<Context>,
) -> Result<Action, MigrationReconcileError> {
    let Some(cluster) = cluster.whole() else { return Ok(Action::await_change()) };
    let uid = cluster.uid().unwrap_or_default();
    context.migrations.note_target(cluster);
    let known = context.migrations.status(cluster).unwrap_or_default();
    if cluster.metadata.deletion_timestamp.is_some() {
        return Ok(Action::await_change());
    }
    if !context.leadership.holds() || permit(ControllerTask::Migration, cluster).is_err() {
        return Ok(Action::requeue(LOOK_AGAIN));
    }
    let Some(goal) = choose_goal(cluster.spec.migration.as_ref(), &known) else {
        return take_back(&context, cluster).await;
    };
    if !has_turn(cluster) {
        // The logins must not expire meanwhile. What else is missing is told at the next step.
        if known.phase.is_begun()
            && let Err(why) = find_access(&context, cluster, &known).await?
        {
            tracing::debug!(why, "the logins of a migration that waits are not renewed yet");
        }
        return Ok(Action::requeue(LOOK_AGAIN));
    }
    let status = advance(&context, cluster, goal, &known).await?;
    // What has said the same twice will need its time, or somebody's help.
    let is_settled = status.message.is_none() || status == known;
    if status.phase.is_begun() && !known.phase.is_begun() {
        // Databases and tables may be new, and lack what declared roles are to have there.
        context.roles.ask_again(&uid);
        for role in find_roles(&context, cluster) {
            context.roles.ask_again(&role.uid().unwrap_or_default());
        }
    }
    context.migrations.note(&uid, status.clone());
    if status != known {
        context.stores.changes.tell(cluster.namespace().unwrap_or_default(), cluster.name_any());
    }
    clients::lead(&context, cluster, &status).await?;
    if status.differences != known.differences && !status.differences.is_empty() {
        let note = format!("see status.migration.differences: {}", status.differences.join(". "));
        context.recorder.publish(&cluster.object_ref(&()), EventType::Warning, "MigrationDiffers", "Migrate", &note);
    }
    if status.phase.is_over() {
        // What fails here is tried again in each cluster's own reconciles.
        let namespace = cluster.namespace().unwrap_or_default();
        let source = status.cluster.as_ref().and_then(|name| context.stores.clusters.get(&namespace, name));
        if let Some(source) = source {
            take_back(&context, &source).await?;
        }
        return take_back(&context, cluster).await;
    }
    Ok(Action::requeue(if is_settled { LOOK_AGAIN } else { SOON }))
}

/// The cluster's own controller says in the status which change runs. A change of the status starts a reconcile here.
fn has_turn(cluster: &PostgresCluster) -> bool {
    let current = cluster.status.as_ref().filter(|status| status.observed_generation == cluster.metadata.generation);
    current.is_some_and(|status| !is_waiting(status, Change::Migration))
}

/// None where there is nothing to do, and nothing is left of what was.
fn choose_goal(wanted: Option<&Migration>, known: &MigrationStatus) -> Option<MigrationGoal> {
    match wanted {
        Some(migration) => Some(match migration.writes.unwrap_or_default() {
            WritesGo::Source => MigrationGoal::Source,
            WritesGo::Here => MigrationGoal::Here,
        }),
        None if known.phase.is_unset() || known.phase.is_over() => None,
        None => Some(MigrationGoal::Apart),
    }
}

/// One step, and what it has come to.
async fn advance(
    context: &Context,
    cluster: &PostgresCluster,
    goal: MigrationGoal,
    known: &MigrationStatus,
) -> Result<MigrationStatus, MigrationReconcileError> {
    let from = cluster.spec.migration.as_ref().map(|migration| &migration.from);
    let name = |reference: Option<&LocalReference>| reference.map(|found| found.name.clone());
    let named = MigrationStatus {
        cluster: from.map_or_else(|| known.cluster.clone(), |from| name(from.cluster_ref.as_ref())),
        connection_secret: from
            .map_or_else(|| known.connection_secret.clone(), |from| name(from.connection_secret_ref.as_ref())),
        allows_verify_ca: known.allows_verify_ca || !known.phase.is_begun(),
        ignored_force_attempt: force::find_ignored_attempt(cluster.spec.migration.as_ref(), known),
        observed_generation: cluster.metadata.generation,
        ..known.clone()
    };
    let trouble = |phase, message| Ok(status::build_troubled(&named, phase, message));
    let access = match find_access(context, cluster, &named).await? {
        Ok(access) => access,
        Err(why) => return trouble(MigrationPhase::Pending, why),
    };
    let uid = cluster.uid().unwrap_or_default();
    let Some(((_, client), (_, primary))) = context.agents.known(&uid).zip(find_primary(&context.stores, cluster))
    else {
        return trouble(MigrationPhase::Pending, "the cluster has no primary yet".to_owned());
    };
    let mut request = build_request(cluster, &find_roles(context, cluster), access, goal, &named);
    if goal != MigrationGoal::Apart && known.phase != MigrationPhase::Leading {
        access::add_passwords(context, cluster, &mut request.declared).await?;
    }
    match client.migrate(&primary, &request).await {
        Ok(report) => {
            let pooled = clients::name_pooled_roles(context, cluster, named.cluster.as_deref());
            Ok(status::build_status(named, report, pooled, context.clock.now().wall))
        }
        Err(AgentCallError::Refused { status: 409, message, .. }) => trouble(MigrationPhase::Refused, message),
        Err(AgentCallError::Refused { message, .. }) => trouble(MigrationPhase::Pending, message),
        Err(error) => trouble(MigrationPhase::Pending, error_chain(&error)),
    }
}

fn find_roles(context: &Context, cluster: &PostgresCluster) -> Vec<Arc<PostgresRole>> {
    context.stores.postgres_roles.of_cluster(&cluster.namespace().unwrap_or_default(), &cluster.name_any())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_begun_is_brought_to_an_end_once_nobody_asks_for_it() {
        let known = |phase| MigrationStatus { phase, ..MigrationStatus::default() };
        assert_eq!(choose_goal(None, &known(MigrationPhase::default())), None);
        assert_eq!(choose_goal(None, &known(MigrationPhase::Leading)), Some(MigrationGoal::Apart));
        assert_eq!(choose_goal(None, &known(MigrationPhase::Completed)), None);
        assert_eq!(choose_goal(None, &known(MigrationPhase::Cancelled)), None);
        let asked: Migration = serde_json::from_str(r#"{"from": {"clusterRef": {"name": "shop"}}}"#).unwrap();
        assert_eq!(choose_goal(Some(&asked), &known(MigrationPhase::Completed)), Some(MigrationGoal::Source));
        let here = Migration { writes: Some(WritesGo::Here), ..asked };
        assert_eq!(choose_goal(Some(&here), &known(MigrationPhase::default())), Some(MigrationGoal::Here));
    }
}
