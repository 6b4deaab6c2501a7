//! Has an instance ask the running server of `bootstrap.recovery.from.connectionSecretRef`: before the promotion about its clients, and
//! afterwards whether it takes writes again. This changes nothing, so it also runs for a suspended cluster. It is apart from the clusters'
//! own controller, so that a server that does not answer holds up no failover.

pub(crate) mod clients;
mod former;

use std::{sync::Arc, time::Duration};

use kube::{ResourceExt, runtime::controller::Action};
use pgherd_crds::PostgresCluster;

use crate::{
    context::Context,
    control_loop::{ControlLoop, ReconcileFailure},
    kubernetes::{agent_client::AgentCallError, watched::Watched},
    lifecycle::count_instances,
    roles::passwords::PasswordError,
};

/// Secrets are not watched, and neither is the source.
const ASK_EVERY: Duration = Duration::from_secs(10);
/// While there is no instance that can be asked.
const SOON: Duration = Duration::from_secs(2);
const LOOP: ControlLoop =
    ControlLoop { name: "source-server", object: "cluster", concurrency: 8, retry_after: Duration::from_secs(3) };

pub async fn run(context: Arc<Context>, shutdown: impl Future<Output = ()>) {
    let clusters = context.stores.cluster_feed.control();
    LOOP.run(clusters, reconcile, context, shutdown).await;
}

/// A question that failed; it is asked again.
#[derive(Debug, thiserror::Error)]
enum SourceReconcileError {
    #[error(transparent)]
    Secret(#[from] PasswordError),
    #[error("failed to ask about the server of connectionSecretRef")]
    Agent(#[from] AgentCallError),
}

impl ReconcileFailure for SourceReconcileError {
    fn stage(&self) -> &'static str {
        match self {
            Self::Secret(_) => "secrets",
            Self::Agent(_) => "execute",
        }
    }
}

async fn reconcile(
    cluster: Arc<Watched<PostgresCluster>>,
    context: Arc<Context>,
) -> Result<Action, SourceReconcileError> {
    let Some(cluster) = cluster.whole() else { return Ok(Action::await_change()) };
    let uid = cluster.uid().unwrap_or_default();
    let runs = count_instances(cluster) > 0 && cluster.metadata.deletion_timestamp.is_none();
    let Some(secret) = cluster.spec.source_server_secret().filter(|_| runs) else {
        context.sources.forget(&uid);
        return Ok(Action::await_change());
    };
    if !context.leadership.holds() {
        context.sources.forget(&uid);
        return Ok(Action::requeue(ASK_EVERY));
    }
    let (mut memory, now_ms) = (context.sources.recall(&uid), context.clock.now().monotonic_ms);
    // Each change of the status starts a reconcile too.
    if memory.generation == cluster.metadata.generation && now_ms < memory.due_ms {
        return Ok(Action::requeue(Duration::from_millis(memory.due_ms - now_ms)));
    }
    let pause = if cluster.is_standby() {
        clients::ask(&context, cluster, &mut memory).await?
    } else {
        former::ask(&context, cluster, secret, &mut memory).await?
    };
    memory.generation = cluster.metadata.generation;
    memory.due_ms = context.clock.now().monotonic_ms + pause.as_secs() * 1_000;
    if context.sources.note(&uid, memory) {
        context.stores.changes.tell(cluster.namespace().unwrap_or_default(), cluster.name_any());
    }
    Ok(Action::requeue(pause))
}

/// The instance is starting, stopping or changing its role. The cluster's own conditions tell of that.
fn is_passing(error: &AgentCallError) -> bool {
    matches!(error, AgentCallError::Refused { status: 503, .. } | AgentCallError::Unreachable { .. })
}
