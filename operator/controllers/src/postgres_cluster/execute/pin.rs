//! Makes the Services select a pod by its name. There are two reasons for that.
//!
//! - The role labels can't be changed.
//! - A node's kube-proxy changes its rules at most once a second. The labels of two pods are two changes, so the second one would wait for
//!   that second. So `<cluster>-rw` moves from a primary to its successor by name, until the labels say the same.

use std::time::Duration;

use k8s_openapi::api::core::v1::Service;
use kube::api::{Patch, PatchParams};
use pgherd_crds::names::{ROLE_PRIMARY, ROLE_REPLICA, ro_service, rw_service};
use tokio::time::timeout;

use super::{ExecuteError, Execution};
use crate::{
    kubernetes::pins::{Pins, build_pin_patch, find_pin, leads_to},
    postgres_cluster::decide::{
        POLL_MS, RoleChange,
        pins::decide_pins,
        routing::{decide_roles, decide_unrouted},
    },
    telemetry::error_chain,
};

/// For a pin that only saves time. Waiting longer would cost more than it saves.
const SHORT_TIMEOUT: Duration = Duration::from_millis(500);
/// For a pin without which clients reach the wrong instance.
const LONG_TIMEOUT: Duration = Duration::from_secs(5);

/// Why the selector of a Service was not changed.
#[derive(Debug, thiserror::Error)]
pub enum PinError {
    #[error("the Service {0} does not exist")]
    Missing(String),
    #[error("failed to change the selector of the Service {0}")]
    Failed(String, #[source] Box<kube::Error>),
    #[error("the selector of the Service {0} was not changed in time")]
    TimedOut(String),
}

impl PinError {
    /// Another try would get the same answer.
    pub(super) fn is_refusal(&self) -> bool {
        let is_refused =
            |error: &kube::Error| matches!(error, kube::Error::Api(it) if [400, 403, 422].contains(&it.code));
        matches!(self, Self::Failed(_, error) if is_refused(error))
    }
}

impl Execution<'_> {
    /// Leads `-rw` to this pod alone. The labels move the route also if this fails.
    pub(super) async fn pin_route(&mut self, pod: &str) {
        if let Err(error) = self.select(ROLE_PRIMARY, Some(pod), SHORT_TIMEOUT).await {
            tracing::warn!(cluster = self.cluster.name, error = error_chain(&error), "the route moves by the labels");
        }
    }

    /// If labels could not be changed in this reconcile, it leads each Service to a pod that has its role.
    pub(super) async fn route_by_name(&mut self) -> Result<(), ExecuteError> {
        if self.unchanged.is_empty() {
            return Ok(());
        }
        let pins = decide_pins(&self.cluster.name, &self.list_labels());
        let label = self.done.label_failure.clone().unwrap_or_default();
        self.set_pins(&pins, LONG_TIMEOUT).await.map_err(|source| ExecuteError::Route { label, source })
    }

    /// Lets the labels decide again once they are right. Every reconcile does this, so no pin depends on the operator that has set it.
    pub(super) async fn unpin_route(&mut self, may_wait: bool) {
        let is_done = |change: &RoleChange| self.done.roles.contains_key(&change.pod);
        if !self.unchanged.is_empty() || !decide_roles(self.observed).iter().all(is_done) {
            return;
        }
        if let Err(error) = self.set_pins(&Pins::default(), if may_wait { LONG_TIMEOUT } else { SHORT_TIMEOUT }).await
            && !matches!(error, PinError::Missing(_))
        {
            tracing::warn!(cluster = self.cluster.name, error = error_chain(&error), "a Service still selects by name");
            // The cluster must not become idle before the next try.
            self.done.requeue_after_ms = self.done.requeue_after_ms.min(POLL_MS - 1);
        }
    }

    /// Asks by dry runs whether clients could be led away from the primary, by its label or else by the Service.
    pub(super) async fn dry_run_route(&self) -> Result<(), ExecuteError> {
        let holder = self.observed.holder_pod().map(|pod| pod.name.as_str());
        let Some(change) = decide_unrouted(self.observed, holder).pop() else { return Ok(()) };
        let Err(error) = self.dry_run_role(&change).await else { return Ok(()) };
        let label = format!("the role label of {} can't be changed: {}", change.pod, error_chain(&error));
        let (name, params) = (rw_service(&self.cluster.name), PatchParams::default().dry_run());
        let outcome = self.patch_selector(&name, (ROLE_PRIMARY, Some(&name)), &params, LONG_TIMEOUT).await;
        outcome.map_err(|source| ExecuteError::Route { label, source })
    }

    /// `-ro` comes first, because it may still name the new primary, and a policy may demand that selectors are unique.
    async fn set_pins(&mut self, pins: &Pins, limit: Duration) -> Result<(), PinError> {
        let of_replica = self.select(ROLE_REPLICA, pins.replica.as_deref(), limit).await;
        self.select(ROLE_PRIMARY, pins.primary.as_deref(), limit).await.and(of_replica)
    }

    /// Changes each Service that leads to this role of the cluster. After a migration, that includes the Service of the source.
    async fn select(&mut self, role: &str, pod: Option<&str>, limit: Duration) -> Result<(), PinError> {
        let cluster = self.cluster;
        let name_service = if role == ROLE_PRIMARY { rw_service } else { ro_service };
        for owner in [&cluster.name].into_iter().chain(&cluster.migrates_from) {
            let (name, is_own) = (name_service(owner), *owner == cluster.name);
            let live = match self.context.stores.services.get(&cluster.namespace, &name) {
                Some(live) if leads_to(&live, &cluster.name) => live,
                None if is_own => return Err(PinError::Missing(name)),
                _ => continue,
            };
            let present = self.selected.get(&name).map_or(find_pin(&live), Option::as_ref);
            if present.map(String::as_str) != pod {
                self.patch_selector(&name, (role, pod), &PatchParams::default(), limit).await?;
                self.selected.insert(name, pod.map(str::to_owned));
            }
            if is_own {
                let pins = &mut self.done.pins;
                *(if role == ROLE_PRIMARY { &mut pins.primary } else { &mut pins.replica }) = pod.map(str::to_owned);
            }
        }
        Ok(())
    }

    async fn patch_selector(
        &self,
        name: &str,
        (role, pod): (&str, Option<&str>),
        params: &PatchParams,
        limit: Duration,
    ) -> Result<(), PinError> {
        let limit = if limit == SHORT_TIMEOUT { limit } else { self.context.api_timeout(limit) };
        let patch = Patch::Merge(build_pin_patch(role, pod));
        match timeout(limit, self.context.client.patch::<Service>(&self.cluster.namespace, name, params, &patch)).await
        {
            Ok(outcome) => outcome.map(drop).map_err(|error| PinError::Failed(name.to_owned(), Box::new(error))),
            Err(_) => Err(PinError::TimedOut(name.to_owned())),
        }
    }
}
