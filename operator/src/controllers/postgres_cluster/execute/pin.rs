//! Moves `<cluster>-rw` from a silent primary to its successor in one step.
//!
//! A node's kube-proxy changes its rules at most once a second. The labels of two pods are two changes, so the second one would wait
//! for that second. The Service therefore selects the new primary by its name, until the role labels say the same.

use std::{collections::BTreeMap, time::Duration};

use k8s_openapi::api::core::v1::Service;
use kube::{
    Api,
    api::{Patch, PatchParams},
};
use pgherd_crds::names::{ROLE_PRIMARY, keys, rw_service};
use serde_json::{Value, json};
use tokio::time::timeout;

use super::Round;
use crate::telemetry::error_chain;

/// The StatefulSet's controller gives each pod this label.
const POD_NAME: &str = "statefulset.kubernetes.io/pod-name";
/// Waiting longer would cost more than the pin saves.
const TIMEOUT: Duration = Duration::from_millis(500);

impl Round<'_> {
    /// Leads `-rw` to this pod alone. The labels move the route also if this fails.
    pub(super) async fn pin_route(&self, pod: &str) {
        // After a migration, the Service leads to another cluster.
        if self.read_selector().get(keys::CLUSTER) == Some(&self.cluster.name) {
            self.patch_selector(json!({keys::ROLE: null, POD_NAME: pod})).await;
        }
    }

    /// Lets the role label decide again. Every round does this if it finds a pin, so none outlasts the operator that has set it.
    pub(super) async fn unpin_route(&self) {
        if self.read_selector().contains_key(POD_NAME) {
            self.patch_selector(json!({keys::ROLE: ROLE_PRIMARY, POD_NAME: null})).await;
        }
    }

    fn read_selector(&self) -> BTreeMap<String, String> {
        let live = self.context.stores.services.get(&self.cluster.namespace, &rw_service(&self.cluster.name));
        live.and_then(|live| live.spec.as_ref()?.selector.clone()).unwrap_or_default()
    }

    async fn patch_selector(&self, selector: Value) {
        let api: Api<Service> = Api::namespaced(self.context.client.clone(), &self.cluster.namespace);
        let (name, patch) = (rw_service(&self.cluster.name), Patch::Merge(json!({"spec": {"selector": selector}})));
        self.context.metrics.api_writes.inc();
        let why = match timeout(TIMEOUT, api.patch(&name, &PatchParams::default(), &patch)).await {
            Ok(Ok(_)) => return,
            Ok(Err(error)) => error_chain(&error),
            Err(_) => "the API server did not answer in time".to_owned(),
        };
        tracing::warn!(cluster = self.cluster.name, why, "failed to change the selector of the Service {name}");
    }
}
