//! An Application of Argo CD, as a user watches and controls it.

use std::time::Duration;

use kube::{
    Api, Client,
    api::{ApiResource, DynamicObject, GroupVersionKind, Patch, PatchParams},
};
use pgherd_e2e::{
    Result,
    kubectl::kubectl,
    wait::{Polled, until},
};
use serde_json::{Value, json};

/// The namespace of Argo CD and its Applications.
pub(super) const ARGOCD: &str = "argocd";
/// A sync that takes longer counts as hanging. The longest one waits for a database that returns from the archive.
const SYNC_TIMEOUT: Duration = Duration::from_secs(600);

pub(super) struct Application {
    api: Api<DynamicObject>,
    name: String,
}

impl Application {
    /// Names an Application, which need not exist yet.
    pub(super) fn new(client: &Client, name: &str) -> Self {
        let kind = ApiResource::from_gvk(&GroupVersionKind::gvk("argoproj.io", "v1alpha1", "Application"));
        Self { api: Api::namespaced_with(client.clone(), ARGOCD, &kind), name: name.to_owned() }
    }

    pub(super) async fn object(&self) -> Result<Value> {
        Ok(serde_json::to_value(self.api.get(&self.name).await?)?)
    }

    /// Has Argo CD read Git and the objects now, as a webhook would, and waits until it has. No earlier status is seen afterwards.
    pub(super) async fn refresh(&self) -> Result<()> {
        const REFRESH: &str = "argocd.argoproj.io/refresh";
        self.patch(json!({"metadata": {"annotations": {REFRESH: "normal"}}})).await?;
        self.wait("refreshed", |object| object["metadata"]["annotations"][REFRESH].is_null()).await
    }

    /// Waits until the sync of this commit has ended well, and all objects are healthy and equal to Git.
    pub(super) async fn wait_synced(&self, commit: &str) -> Result<()> {
        self.refresh().await?;
        self.wait(&format!("Synced and Healthy at {commit}"), |object| {
            let status = &object["status"];
            let has_ended = object["operation"].is_null() && status["operationState"]["phase"] == "Succeeded";
            let is_synced = status["sync"]["revision"] == commit && status["sync"]["status"] == "Synced";
            has_ended && is_synced && status["health"]["status"] == "Healthy"
        })
        .await
    }

    /// Waits until one of the objects is Degraded for this reason.
    pub(super) async fn wait_degraded(&self, reason: &str) -> Result<()> {
        self.refresh().await?;
        self.wait(&format!("Degraded by {reason}"), |object| {
            list_health(object).any(|health| {
                health["status"] == "Degraded"
                    && health["message"].as_str().is_some_and(|text| text.starts_with(reason))
            })
        })
        .await
    }

    pub(super) async fn set_automated(&self, is_enabled: bool) -> Result<()> {
        self.patch(json!({"spec": {"syncPolicy": {"automated": {"enabled": is_enabled}}}})).await
    }

    /// Deletes the Application, and leaves its objects.
    pub(super) async fn delete(&self) -> Result<()> {
        kubectl(ARGOCD, &["delete", "application", &self.name, "--ignore-not-found", "--timeout=5m"]).await.map(drop)
    }

    pub(super) async fn delete_with_objects(&self) -> Result<()> {
        self.patch(json!({"metadata": {"finalizers": ["resources-finalizer.argocd.argoproj.io"]}})).await?;
        self.delete().await
    }

    async fn patch(&self, patch: Value) -> Result<()> {
        self.api.patch(&self.name, &PatchParams::default(), &Patch::Merge(patch)).await?;
        Ok(())
    }

    async fn wait(&self, state: &str, is_reached: impl Fn(&Value) -> bool) -> Result<()> {
        until(&format!("the Application {} to be {state}", self.name), SYNC_TIMEOUT, async || {
            let object = self.object().await?;
            Ok(if is_reached(&object) { Polled::Done(()) } else { Polled::NotYet(describe(&object)) })
        })
        .await
    }
}

fn list_health(application: &Value) -> impl Iterator<Item = &Value> {
    application["status"]["resources"].as_array().into_iter().flatten().filter_map(|resource| resource.get("health"))
}

fn describe(application: &Value) -> String {
    let status = &application["status"];
    let summary = json!({
        "sync": [status["sync"]["status"], status["sync"]["revision"]],
        "operation": [status["operationState"]["phase"], status["operationState"]["message"]],
        "conditions": status["conditions"],
        "health": list_health(application).collect::<Vec<_>>(),
    });
    summary.to_string()
}
