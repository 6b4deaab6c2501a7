//! Brings a changed configuration to the instances at once. A kubelet refreshes a mounted ConfigMap within a minute, or whenever the pod
//! changes: so the pod gets an annotation.

use std::time::Duration;

use async_trait::async_trait;
use k8s_openapi::api::core::v1::Pod;
use pgherd_core::agent_api::InstanceConfig;
use pgherd_crds::names::{self, keys};
use serde_json::json;
use tokio::time::timeout;

use super::{HousekeepingInput, HousekeepingTask};
use crate::{
    postgres_cluster::{apply::Applied, build::config_map::INSTANCE_JSON},
    telemetry::error_chain,
};

/// A webhook that does not answer must not keep the reconcile from watching the primary.
const TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct DeliverConfig;

#[async_trait]
impl HousekeepingTask for DeliverConfig {
    /// Annotates pods whose agent has read another configuration than the ConfigMap has.
    async fn run(&mut self, input: HousekeepingInput<'_>, applied: &mut Applied) {
        let HousekeepingInput { context, cluster, observed, .. } = input;
        let live = context.stores.config_maps.get(&cluster.namespace, &names::config_map(&cluster.name));
        let text = live.as_ref().and_then(|map| map.data.as_ref()?.get(INSTANCE_JSON));
        let Some(config) = text.and_then(|text| serde_json::from_str::<InstanceConfig>(text).ok()) else { return };
        for seen in &observed.pods {
            let is_behind = seen.status().is_some_and(|status| status.config.as_ref() != Some(&config.revision));
            let pod = context.stores.pods.get(&cluster.namespace, &seen.name);
            let told = pod.as_ref().and_then(|pod| pod.metadata.annotations.as_ref()?.get(keys::CONFIG));
            if !is_behind || told == Some(&config.revision) {
                continue;
            }
            let patch = json!({"metadata": {"uid": seen.uid, "annotations": {keys::CONFIG: config.revision}}});
            applied.writes += 1;
            let patched = context.client.merge::<Pod>(&cluster.namespace, &seen.name, patch);
            match timeout(context.api_timeout(TIMEOUT), patched).await {
                Ok(Ok(_)) => {}
                Ok(Err(error)) => {
                    tracing::warn!(
                        pod = seen.name,
                        error = error_chain(&error),
                        "an instance gets its configuration later"
                    );
                }
                Err(_) => {
                    tracing::warn!(
                        pod = seen.name,
                        "the pod was not annotated in time, and gets its configuration later"
                    );
                    break;
                }
            }
        }
    }
}
