//! A cluster of the CloudNativePG that somebody has installed, on the tests' image of PostgreSQL.

use serde_json::{Value, json};

use crate::{
    Result,
    cluster::TIMEOUT,
    kubectl::{apply, kubectl},
    postgres::major,
    wait::{Polled, until},
};

/// The label of CloudNativePG's operator, as a selector.
pub const OPERATOR: &str = "--selector=app.kubernetes.io/name=cloudnative-pg";
const KIND: &str = "clusters.postgresql.cnpg.io";
const HEALTHY: &str = "Cluster in healthy state";

/// One cluster of CloudNativePG.
pub struct PeerCluster {
    /// Its namespace.
    pub namespace: String,
    name: String,
    instances: Value,
}

impl PeerCluster {
    /// Creates the cluster with this spec, and waits until it is healthy.
    ///
    /// # Errors
    /// The API server refused it, or it was not healthy in time.
    pub async fn create(namespace: &str, name: &str, mut spec: Value) -> Result<Self> {
        // The tests' admission rules are for pgherd's pods.
        kubectl(namespace, &["label", "namespace", namespace, "pgherd.dev/rules-"]).await?;
        spec["imageName"] = json!(format!("localhost/pgherd-postgres:{}", major()));
        spec["imagePullPolicy"] = json!("IfNotPresent");
        (spec["postgresUID"], spec["postgresGID"]) = (json!(999), json!(999));
        let cluster = Self { namespace: namespace.into(), name: name.into(), instances: spec["instances"].clone() };
        let object =
            json!({"apiVersion": "postgresql.cnpg.io/v1", "kind": "Cluster", "metadata": {"name": name}, "spec": spec});
        apply(namespace, &object.to_string()).await?;
        cluster.wait_healthy(|_| true).await?;
        Ok(cluster)
    }

    async fn status(&self) -> Result<Value> {
        let text = kubectl(&self.namespace, &["get", KIND, &self.name, "-o", "json"]).await?;
        Ok(serde_json::from_str::<Value>(&text)?["status"].take())
    }

    /// The primary's pod as the status names it.
    ///
    /// # Errors
    /// There is none.
    pub async fn primary(&self) -> Result<String> {
        Ok(self.status().await?["currentPrimary"].as_str().ok_or("CloudNativePG's cluster has no primary")?.to_owned())
    }

    /// Applies a merge patch, with further flags for kubectl.
    ///
    /// # Errors
    /// The API server refused it.
    pub async fn patch(&self, flags: &[&str], patch: Value) -> Result<()> {
        let patch = patch.to_string();
        let arguments = [&["patch", KIND, &self.name, "--type=merge", "-p", &patch], flags].concat();
        kubectl(&self.namespace, &arguments).await.map(drop)
    }

    /// Waits until all instances are ready, and `holds` is true for the status.
    ///
    /// # Errors
    /// It was not so in time.
    pub async fn wait_healthy(&self, holds: impl Fn(&Value) -> bool) -> Result<()> {
        until("a healthy cluster of CloudNativePG", TIMEOUT, async || {
            let status = self.status().await?;
            let is_healthy = status["phase"] == HEALTHY && status["readyInstances"] == self.instances && holds(&status);
            Ok(Polled::done_if(is_healthy, || format!("{} {}", status["phase"], status["phaseReason"])))
        })
        .await
    }

    /// CloudNativePG's own switchover. Its plugin asks for one through the status too.
    ///
    /// # Errors
    /// The API server refused it, or it did not end in time.
    pub async fn switch_over(&self) -> Result<()> {
        let [first, second] = [1, 2].map(|number| format!("{}-{number}", self.name));
        let target = if self.primary().await? == first { second } else { first };
        let now = jiff::Timestamp::now().strftime("%FT%T%.6fZ").to_string();
        let status = json!({"targetPrimary": target, "targetPrimaryTimestamp": now, "phase": "Switchover in progress"});
        self.patch(&["--subresource=status"], json!({"status": status})).await?;
        self.wait_healthy(|status| status["currentPrimary"] == target).await
    }
}
