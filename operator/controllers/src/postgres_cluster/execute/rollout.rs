//! Restarts an instance for a rollout, or gives it other resources while it runs.

use k8s_openapi::api::{apps::v1::StatefulSet, core::v1::Pod};
use kube::{
    api::{DeleteParams, Patch, PatchParams, Preconditions},
    runtime::events::EventType,
};
use serde_json::json;

use super::{AT_ONCE_MS, ExecuteError, Execution};
use crate::{
    kubernetes::answers::is_gone_or_changed,
    postgres_cluster::{
        build::stateful_set::containers::CONTAINER,
        decide::changes::{PodResize, PodRestart, RestartChange, RestartChangeKind, rollout::RolloutMemory},
        observe::pod::REVISION_LABEL,
    },
    telemetry::error_chain,
};

impl Execution<'_> {
    pub(super) async fn resize_pod(&mut self, resize: &PodResize, memory: &mut RolloutMemory) {
        let (PodRestart { pod, uid, .. }, subresource, patch) = match resize {
            PodResize::Await { .. } | PodResize::Refused { .. } => return,
            PodResize::Ask { pod, resources } => {
                let container = json!({"name": CONTAINER, "resources": resources});
                (pod, Some("resize"), json!({"spec": {"containers": [container]}}))
            }
            PodResize::Confirm { pod, revision } => {
                (pod, None, json!({"metadata": {"labels": {REVISION_LABEL: revision}}}))
            }
        };
        let mut patch = patch;
        patch["metadata"]["uid"] = json!(uid);
        let (client, namespace, patch) = (&self.context.client, &self.cluster.namespace, Patch::Strategic(patch));
        let outcome = match subresource {
            Some(name) => client.patch_subresource::<Pod>(namespace, pod, name, &patch).await,
            None => client.patch::<Pod>(namespace, pod, &PatchParams::default(), &patch).await.map(drop),
        };
        match outcome {
            Ok(_) if subresource.is_some() => {
                self.tell(
                    EventType::Normal,
                    "InstanceResized",
                    format!("{pod} gets the processor time and memory of spec.resources while it runs"),
                );
            }
            Ok(_) => {}
            Err(error) => {
                let error = error_chain(&error);
                memory.resizes.note_refusal(uid, &error);
                self.tell(
                    EventType::Warning,
                    "ResizeRefused",
                    format!("{pod} can't get other resources while it runs: {error}"),
                );
            }
        }
    }

    /// Writes the register that begins the primary's restart in place, or gives it up.
    pub(super) async fn change_restart(&mut self, change: &RestartChange) -> Result<(), ExecuteError> {
        self.done.requeue_after_ms = AT_ONCE_MS;
        let Some(seen) = self.observed.register() else { return Ok(()) };
        // The route leaves the primary while it is down, so it must be able to return. A pod that is ending can't wait for this test.
        let is_serving = self.observed.holder_pod().is_some_and(|pod| !pod.terminating) && !seen.released;
        if is_serving {
            self.dry_run_route().await?;
        }
        if self.replace_if_same(seen, &change.register).await?.is_some() {
            self.wake_all();
            match change.kind {
                RestartChangeKind::Begin => self.tell(EventType::Normal, "PrimaryRestarting", &change.note),
                RestartChangeKind::GiveUp => self.tell(EventType::Warning, "RestartGivenUp", &change.note),
            }
        }
        Ok(())
    }

    /// Deletes the StatefulSet and leaves its pods alone; the next reconcile makes it anew, and it takes them over.
    pub(super) async fn replace_stateful_set(&mut self, uid: &str) {
        let preconditions = Some(Preconditions { uid: Some(uid.to_owned()), resource_version: None });
        let params = DeleteParams { preconditions, ..DeleteParams::orphan() };
        match self.context.client.delete::<StatefulSet>(&self.cluster.namespace, &self.cluster.name, &params).await {
            Ok(_) => tracing::info!(cluster = self.cluster.name, "the StatefulSet is made anew for other volumes"),
            Err(kube::Error::Api(status)) if is_gone_or_changed(&status) => {}
            Err(error) => {
                let error = error_chain(&error);
                self.tell(
                    EventType::Warning,
                    "VolumesNotChanged",
                    format!("the StatefulSet can't be replaced: {error}"),
                );
            }
        }
    }

    /// Deletes the pod as it was seen; its StatefulSet makes it anew from the present template. What fails is tried again.
    pub(super) async fn restart_pod(&mut self, restart: &PodRestart) {
        let PodRestart { pod, uid, .. } = restart;
        if !self.may_restart(restart).await {
            return;
        }
        let preconditions = Some(Preconditions { uid: Some(uid.clone()), resource_version: None });
        let params = DeleteParams { preconditions, ..DeleteParams::default() };
        match self.context.client.delete::<Pod>(&self.cluster.namespace, pod, &params).await {
            Ok(_) => {
                self.replace_volumes(restart).await;
                self.done.requeue_after_ms = AT_ONCE_MS;
                self.tell(
                    EventType::Normal,
                    "InstanceRestarted",
                    format!("{pod} restarts for a change of the spec: status.rollout says more"),
                );
            }
            Err(error) => {
                let error = error_chain(&error);
                self.tell(EventType::Warning, "RestartFailed", format!("{pod} can't be restarted: {error}"));
            }
        }
    }
}
