//! The loop of a controller: it reconciles each object that changes, counts, logs, and tries again what failed. PostgresClusters have their own,
//! since their reconciles must end before the operator does.

use std::{
    error::Error,
    fmt::Debug,
    future::ready,
    sync::Arc,
    time::{Duration, Instant},
};

use futures::StreamExt;
use kube::{
    Resource, ResourceExt,
    runtime::{
        Controller,
        controller::{Action, Config},
    },
};
use serde::de::DeserializeOwned;
use tracing::{Instrument, field::Empty};

use crate::{context::Context, telemetry::error_chain};

/// The object has changed since it was read, and its next version is on its way.
const RETRY_CONFLICT_AFTER: Duration = Duration::from_secs(1);

/// Why a reconcile failed.
pub(super) trait ReconcileFailure: Error + Send + 'static {
    /// The stage that failed, for metrics.
    fn stage(&self) -> &'static str;

    /// Somebody else has changed the object meanwhile: nothing to tell anybody.
    fn is_conflict(&self) -> bool {
        false
    }
}

/// What controllers differ in.
#[derive(Clone, Copy)]
pub(super) struct ControlLoop {
    /// Label of its metrics.
    pub(super) name: &'static str,
    /// Field of its logs with the name of the object.
    pub(super) object: &'static str,
    /// Objects that are worked on at once.
    pub(super) concurrency: u16,
    pub(super) retry_after: Duration,
}

impl ControlLoop {
    /// Runs until `shutdown` resolves. What is under way then is dropped: every step can be repeated.
    pub(super) async fn run<K, E, F>(
        self,
        controller: Controller<K>,
        reconcile: fn(Arc<K>, Arc<Context>) -> F,
        context: Arc<Context>,
        shutdown: impl Future<Output = ()>,
    ) where
        K: Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned + Send + Sync + 'static,
        E: ReconcileFailure,
        F: Future<Output = Result<Action, E>> + Send + 'static,
    {
        let reconciles = controller
            .with_config(Config::default().concurrency(self.concurrency))
            .run(
                move |object, context| self.run_reconcile(object, reconcile, context),
                move |_, error: &E, _| {
                    Action::requeue(if error.is_conflict() { RETRY_CONFLICT_AFTER } else { self.retry_after })
                },
                context,
            )
            // Failed reconciles are logged where they fail.
            .for_each(|_| ready(()));
        tokio::select! {
            () = shutdown => {}
            () = reconciles => {}
        }
    }

    async fn run_reconcile<K, E, F>(
        self,
        object: Arc<K>,
        reconcile: fn(Arc<K>, Arc<Context>) -> F,
        context: Arc<Context>,
    ) -> Result<Action, E>
    where
        K: Resource<DynamicType = ()>,
        E: ReconcileFailure,
        F: Future<Output = Result<Action, E>>,
    {
        // Of the highest level: also where only errors are logged, they say what they are of.
        let span = tracing::error_span!(
            "reconcile",
            namespace = object.namespace(),
            backup = Empty,
            cluster = Empty,
            pod = Empty,
            role = Empty,
            schedule = Empty
        );
        span.record(self.object, object.name_any());
        let started = Instant::now();
        let result = reconcile(object, Arc::clone(&context)).instrument(span.clone()).await;
        let failure = result.as_ref().err().filter(|error| !error.is_conflict());
        context.metrics.reconciled(self.name, started.elapsed(), failure.map(ReconcileFailure::stage));
        if let Some(error) = failure {
            let (kind, error) = (K::kind(&()), error_chain(error));
            span.in_scope(|| tracing::warn!(controller = self.name, error, "failed to reconcile a {kind}"));
        }
        result
    }
}
