//! Has Kubernetes try again to make a pod that a quota or a policy refused. The StatefulSet controller doubles its pause with each refusal,
//! up to a quarter of an hour, and does not notice that the quota was raised. Any change of the StatefulSet ends the pause.

use async_trait::async_trait;
use k8s_openapi::api::apps::v1::StatefulSet;
use serde_json::json;

use super::{HousekeepingInput, HousekeepingTask};
use crate::{postgres_cluster::apply::Applied, telemetry::error_chain};

/// The annotation that is changed; nothing reads it.
const RETRIED_AT: &str = "pgherd.dev/retried-at";
/// Between two tries, in milliseconds.
const RETRY_MS: u64 = 20_000;

#[derive(Debug, Default)]
pub(super) struct RetryRefusedPods {
    /// When the last try was seen or asked for.
    since_ms: Option<u64>,
}

#[async_trait]
impl HousekeepingTask for RetryRefusedPods {
    /// Annotates the StatefulSet while one of its pods is refused.
    async fn run(&mut self, input: HousekeepingInput<'_>, _: &mut Applied) {
        let HousekeepingInput { context, cluster, observed, now, .. } = input;
        self.since_ms = observed.refusal.as_ref().map(|_| self.since_ms.unwrap_or(now.monotonic_ms));
        if self.since_ms.take_if(|since| now.monotonic_ms.saturating_sub(*since) >= RETRY_MS).is_none() {
            return;
        }
        let patch = json!({"metadata": {"annotations": {RETRIED_AT: now.wall.to_string()}}});
        if let Err(error) = context.client.merge::<StatefulSet>(&cluster.namespace, &cluster.name, patch).await {
            tracing::warn!(cluster = cluster.name, error = error_chain(&error), "a refused pod is tried again later");
        }
    }
}
