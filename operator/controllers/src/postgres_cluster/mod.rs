//! The controller of `PostgresCluster`: validate -> observe -> decide -> execute -> build -> apply -> housekeeping -> status.

pub mod apply;
pub mod build;
pub mod decide;
pub mod deletion;
pub mod effective;
pub mod events;
pub mod execute;
pub mod exemption;
pub mod guard;
mod housekeeping;
pub mod idle;
pub mod memory;
mod missing;
pub mod monitoring;
pub mod observe;
mod poolers;
pub mod problem;
mod queue;
pub mod reconcile;
pub mod references;
pub mod secrets;
pub mod status;
#[cfg(test)]
pub(crate) mod test_support;
pub mod tls;
pub mod validate;
mod yielding;

use std::{
    collections::BTreeSet,
    future::ready,
    sync::Arc,
    time::{Duration, Instant},
};

use futures::{
    Stream, StreamExt,
    channel::mpsc,
    future::{BoxFuture, join},
};
use k8s_openapi::api::coordination::v1::Lease;
use kube::{
    ResourceExt,
    runtime::{
        WatchStreamExt,
        controller::{self, Action},
        reflector::{ObjectRef, Store},
        watcher,
        watcher::Event,
    },
};
use pgherd_core::cluster::state::RoleState;
use pgherd_crds::{
    PostgresCluster,
    names::{MANAGER, keys},
};
use pgherd_protocol::lease::parse_lease;
use tracing::Instrument;

use self::{
    housekeeping::expiry::delete_if_expired,
    memory::Memories,
    queue::{ReconcileQueue, is_urgent},
    reconcile::{ReconcileError, reconcile, retry_delay},
    validate::Problem,
};
use crate::{
    context::Context,
    kubernetes::{
        changes::{Changes, Renewal},
        connection::watch_config,
        watched::Watched,
    },
    telemetry::error_chain,
};

const NAME: &str = "postgres-cluster";
/// Deleted clusters are forgotten this often.
const FORGET_EVERY: Duration = Duration::from_secs(5);

type ClusterRef = ObjectRef<Watched<PostgresCluster>>;

/// What the reconciles of all clusters share.
struct Shared {
    context: Arc<Context>,
    memories: Memories,
    clusters: Store<Watched<PostgresCluster>>,
    queue: ReconcileQueue,
    /// Takes the clusters that are no longer idle.
    wake: mpsc::UnboundedSender<ClusterRef>,
}

/// Runs until `shutdown` resolves and the reconciles under way have ended.
pub async fn run(context: Arc<Context>, shutdown: BoxFuture<'static, ()>) {
    let (wake, woken) = mpsc::unbounded();
    let (signal, stop) = tokio::sync::oneshot::channel::<()>();
    tokio::spawn(async move {
        shutdown.await;
        drop(signal);
    });
    let controller = context.stores.cluster_feed.control();
    let (clusters, queue) = (controller.store(), ReconcileQueue::new(context.settings.rounds_at_once.into()));
    let shared =
        Arc::new(Shared { context: Arc::clone(&context), memories: Memories::default(), clusters, queue, wake });
    let reconciles = controller
        .reconcile_on(woken)
        .reconcile_on(watch_leases(Arc::clone(&context)))
        .graceful_shutdown_on(async move {
            // Dropping the sender is the signal.
            let _ = stop.await;
        })
        .run(reconcile_measured, retry, Arc::clone(&shared))
        .for_each(|result| {
            // Failed reconciles are logged where they fail.
            if let Err(error @ (controller::Error::QueueError(_) | controller::Error::RunnerError(_))) = result {
                tracing::warn!(controller = NAME, error = error_chain(&error), "the controller's watch failed");
            }
            ready(())
        });
    tokio::select! {
        biased;
        () = reconciles => {}
        _ = join(forget_deleted(&shared), shared.queue.widen_later()) => {}
    }
}

/// Notes each renewal, and gives the clusters whose holder has released its Lease: their reconcile must not wait for the next second.
fn watch_leases(context: Arc<Context>) -> impl Stream<Item = ClusterRef> {
    let leases = watch_config().labels(&format!("{}={MANAGER}", keys::MANAGED_BY));
    watcher(context.api::<Lease>(), leases).default_backoff().filter_map(move |event| {
        let event = event.inspect_err(|error| tracing::warn!(error = error_chain(error), "the watch on Leases failed"));
        ready(event.ok().and_then(|event| note_lease(&context.stores.changes, event, context.clock.now().monotonic_ms)))
    })
}

fn note_lease(changes: &Changes, event: Event<Lease>, at_ms: u64) -> Option<ClusterRef> {
    let exists = !matches!(event, Event::Delete(_));
    let (Event::Apply(mut lease) | Event::InitApply(mut lease) | Event::Delete(mut lease)) = event else { return None };
    lease.metadata.managed_fields = None;
    let (name, namespace) = (lease.name_any(), lease.namespace()?);
    let stored = parse_lease(lease).ok().filter(|_| exists);
    let is_released = stored.as_ref().is_some_and(|stored| stored.view.register.state() == RoleState::Released);
    let released = is_released.then(|| ObjectRef::new(&name).within(&namespace));
    changes.tell_lease(namespace, name, stored.map(|stored| Renewal { stored, at_ms }));
    released
}

/// The cluster without what can't be read of its spec, and what that is: its instances are watched over all the same.
fn read_cluster(cluster: &Watched<PostgresCluster>) -> Option<(Arc<PostgresCluster>, Vec<Problem>)> {
    match cluster {
        Watched::Whole(cluster) => Some((Arc::clone(cluster), Vec::new())),
        Watched::Unreadable(object) => {
            let (cluster, left_out) = object.read_partly()?;
            Some((Arc::new(cluster), left_out.into_iter().filter_map(Problem::of_unread).collect()))
        }
    }
}

async fn reconcile_measured(
    watched: Arc<Watched<PostgresCluster>>,
    shared: Arc<Shared>,
) -> Result<Action, ReconcileError> {
    let context = &shared.context;
    let shown = context.stores.changes.subscribe(watched.namespace().unwrap_or_default(), watched.name_any());
    let may_need_failover = || {
        let renewal = shown.borrow().renewal.clone();
        let now = context.clock.now().wall;
        renewal.is_some_and(|renewal| is_urgent(&renewal.stored.view.register, renewal.stored.renewed_at(), now))
    };
    shared.queue.run(may_need_failover, Box::pin(run_in_turn(ObjectRef::from_obj(&*watched), &shared))).await
}

async fn run_in_turn(own: ClusterRef, shared: &Shared) -> Result<Action, ReconcileError> {
    let context = &shared.context;
    // The object may have changed while its reconcile waited.
    let Some(watched) = shared.clusters.get(&own) else { return Ok(Action::await_change()) };
    let Some((cluster, unread)) = read_cluster(&watched) else {
        watched.or_report(&context.recorder);
        return Ok(Action::await_change());
    };
    let span = tracing::info_span!(
        "reconcile",
        namespace = cluster.namespace().unwrap_or_default(),
        cluster = cluster.name_any(),
        generation = cluster.metadata.generation,
    );
    // A spec that can be read only in part is no reason to delete anything.
    if unread.is_empty() && delete_if_expired(context, &cluster).instrument(span.clone()).await {
        return Ok(Action::await_change());
    }
    let started = Instant::now();
    let sender = shared.wake.clone();
    // Nobody receives once the controller has ended.
    let wake = move || drop(sender.unbounded_send(own));
    let result = reconcile(context, &shared.memories, &cluster, unread, wake).instrument(span).await;
    context.metrics.reconciled(NAME, started.elapsed(), result.as_ref().err().map(ReconcileError::stage));
    result
}

fn retry(cluster: Arc<Watched<PostgresCluster>>, error: &ReconcileError, shared: Arc<Shared>) -> Action {
    let memory = shared.memories.of(&cluster.uid().unwrap_or_default());
    let failures = memory.try_lock().map_or(1, |memory| memory.failures);
    // The nanoseconds of the clock are random enough to spread retries.
    let random = f64::from(shared.context.clock.now().wall.subsec_nanosecond().unsigned_abs() % 1_000) / 1_000.0;
    let delay = retry_delay(failures, random);
    tracing::warn!(
        namespace = cluster.namespace().unwrap_or_default(),
        cluster = cluster.name_any(),
        stage = error.stage(),
        failures,
        error = error_chain(error),
        "failed to reconcile a PostgresCluster"
    );
    Action::requeue(delay)
}

/// Drops the memories of clusters that are gone; never ends.
async fn forget_deleted(Shared { context, memories, clusters, .. }: &Shared) {
    loop {
        tokio::time::sleep(FORGET_EVERY).await;
        let uids: BTreeSet<String> = clusters.state().iter().filter_map(|cluster| cluster.uid()).collect();
        memories.retain(&uids);
        context.agents.retain(&uids);
        context.retain_clusters(&uids);
        context.metrics.clusters.retain(context.scope.namespace(), &uids);
        context
            .stores
            .changes
            .retain(|namespace, name| clusters.get(&ObjectRef::new(name).within(namespace)).is_some());
    }
}

#[cfg(test)]
mod tests {
    use pgherd_core::cluster::register::{REGISTER_ANNOTATION, Register, Term};
    use serde_json::json;

    use super::*;

    fn lease(register: &Register) -> Lease {
        let text = serde_json::to_string(register).unwrap();
        serde_json::from_value(json!({"metadata": {"name": "shop", "namespace": "web", "resourceVersion": "7",
            "annotations": {REGISTER_ANNOTATION: text}}}))
        .unwrap()
    }

    #[test]
    fn a_released_lease_is_looked_at_at_once_and_a_renewed_one_is_not() {
        let released_cluster = |lease| note_lease(&Changes::default(), Event::Apply(lease), 0);
        let released = Register { released: true, ..Register::default() };
        assert_eq!(released_cluster(lease(&Register::default())), None);
        assert_eq!(released_cluster(lease(&released)), Some(ObjectRef::new("shop").within("web")));
        assert_eq!(released_cluster(lease(&Register { seal_term: Term(1), ..released })), None);
        assert_eq!(released_cluster(Lease::default()), None);
    }
}
