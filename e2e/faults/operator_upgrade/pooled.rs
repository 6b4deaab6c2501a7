//! A client writes through a pooler while the operator, the pooler and the instances change their versions.

use kube::Client;
use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT},
    kubectl::{apply, kubectl},
    wait::{Polled, until},
    writer::WriterPod,
};
use serde_json::json;

use super::{check_rows, restart};
use crate::{object_store::single, scene::claim};

pub(super) const NAMESPACE: &str = "upgrade-pooled";

pub(super) struct Pooled {
    cluster: Cluster,
    writer: WriterPod,
}

impl Pooled {
    pub(super) async fn prepare(client: &Client) -> Result<Self> {
        let more = "  synchronous: {mode: Required, replicas: 1}\n  pooler: {mode: Transaction}\n";
        apply(NAMESPACE, &single("c", more).replace("instances: 1", "instances: 2")).await?;
        let cluster = Cluster::new(client, NAMESPACE, "c");
        // The default image of 0.12.0 has this flaw, and a pooler in mode `Session` can't hide a switchover.
        cluster
            .patch(json!({"metadata": {"annotations": {"pgherd.dev/accept-pooler-flaw": "CVE-2026-145683"}}}))
            .await?;
        cluster.wait_ready(2).await?;
        Ok(Self { cluster, writer: WriterPod::start_pooled(client, NAMESPACE, "c").await? })
    }

    /// The names of the pooler's pods, including those that are stopping.
    pub(super) async fn list_pods(&self) -> Result<Vec<String>> {
        let all = kubectl(NAMESPACE, &["get", "pods", "-o=name"]).await?;
        let prefix = format!("pod/{}-pooler-", self.cluster.name);
        let pods: Vec<_> = all.lines().filter(|pod| pod.starts_with(&prefix)).map(str::to_owned).collect();
        claim(!pods.is_empty(), || format!("no pooler is among {all}")).map(|()| pods)
    }

    /// The operator replaces the pooler's pods. The new ones must hide a switchover from the client, with the agents of either version.
    pub(super) async fn check(&self, former_pods: &[String]) -> Result<()> {
        until("the pooler's pods to be replaced", TIMEOUT, async || {
            let pods = self.list_pods().await?;
            Ok(Polled::done_if(!pods.iter().any(|pod| former_pods.contains(pod)), || pods.join(" ")))
        })
        .await?;
        kubectl(NAMESPACE, &["rollout", "status", "deployment/c-pooler", "--timeout=180s"]).await?;
        check_rows(&self.writer, "replacement of the pooler").await?;

        let before = self.writer.ledger().await?;
        let status = self.cluster.wait_ready(2).await?;
        self.cluster.patch(json!({"metadata": {"annotations": {"pgherd.dev/switchover": "any"}}})).await?;
        self.cluster.wait_successor(&status).await?;
        self.cluster.wait_ready(2).await?;
        check_rows(&self.writer, "pooled switchover among the other version's agents").await?;
        restart(&self.cluster).await?;
        check_rows(&self.writer, "restart behind the pooler").await?;
        let after = self.writer.ledger().await?;
        let has_no_new_error = (after.failed, after.unknown) == (before.failed, before.unknown);
        claim(has_no_new_error, || format!("the pooler's client got errors: from {before:?} to {after:?}"))
    }
}
