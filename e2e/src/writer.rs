//! The writer as tests use it: a pod in the cluster, reached through the API server's pod proxy.

pub mod feed;

use kube::Client;
use serde::de::DeserializeOwned;

use crate::{
    Result,
    cluster::TIMEOUT,
    kubectl::{apply, kubectl},
    ledger::{LedgerReport, Verification},
    wait::{Polled, until},
};

pub(crate) const MANIFEST: &str = include_str!("../demo/writer.yaml");
const HOST: &str = "CLUSTER-rw.NAMESPACE.svc";

/// A running writer.
#[derive(Clone)]
pub struct WriterPod {
    client: Client,
    namespace: String,
}

impl WriterPod {
    /// Starts the writer against `<cluster>-rw` on a node that is not `avoid_node`, and waits for its first row.
    ///
    /// # Errors
    /// The pod was not made or wrote nothing in time.
    pub async fn start(client: &Client, namespace: &str, cluster: &str, avoid_node: &str) -> Result<Self> {
        Self::start_with(client, namespace, cluster, avoid_node, 0).await
    }

    /// As [`Self::start`], with clients that append to lists and one that reads what is there.
    ///
    /// # Errors
    /// As [`Self::start`].
    pub async fn start_with(
        client: &Client,
        namespace: &str,
        cluster: &str,
        avoid_node: &str,
        appenders: u32,
    ) -> Result<Self> {
        let target = format!("{HOST}, --appenders, \"{appenders}\"");
        Self::start_from(client, namespace, cluster, avoid_node, &MANIFEST.replace(HOST, &target)).await
    }

    /// As [`Self::start`], by way of the cluster's poolers.
    ///
    /// # Errors
    /// As [`Self::start`].
    pub async fn start_pooled(client: &Client, namespace: &str, cluster: &str) -> Result<Self> {
        // A pooler holds commits during a switchover, which takes a while on a busy machine.
        let target = "CLUSTER-pooler.NAMESPACE.svc, --commit-seconds=30";
        Self::start_from(client, namespace, cluster, "none", &MANIFEST.replace(HOST, target)).await
    }

    /// As [`Self::start`], with ten rows a second: for tests that share the processors. A writer that runs already goes on.
    ///
    /// # Errors
    /// As [`Self::start`].
    pub async fn start_slow(client: &Client, namespace: &str, cluster: &str) -> Result<Self> {
        // Earlier operators keep the CA only in the Secret of the server's certificate.
        let (before, after) = MANIFEST.rsplit_once("CLUSTER-app").ok_or("the writer mounts no CA")?;
        let manifest = format!("{before}CLUSTER-tls{after}").replace(HOST, &format!("{HOST}, --interval-ms=100"));
        Self::start_from(client, namespace, cluster, "none", &manifest).await
    }

    /// As [`Self::start`], with 50 rows a second to whichever takes them first: this cluster, or the one of its name in `other_namespace`.
    ///
    /// # Errors
    /// As [`Self::start`].
    pub async fn start_for_two(client: &Client, namespace: &str, cluster: &str, other_namespace: &str) -> Result<Self> {
        let target = format!("\"{HOST},CLUSTER-rw.{other_namespace}.svc\", --interval-ms=20");
        Self::start_from(client, namespace, cluster, "none", &MANIFEST.replace(HOST, &target)).await
    }

    /// As [`Self::start_for_two`], for these hosts with commas between them. The login and the CAs are in the Secret `<login>-app`.
    ///
    /// # Errors
    /// As [`Self::start`].
    pub async fn start_for_hosts(client: &Client, namespace: &str, login: &str, hosts: &str) -> Result<Self> {
        let target = format!("\"{hosts}\", --interval-ms=20");
        Self::start_from(client, namespace, login, "none", &MANIFEST.replace(HOST, &target)).await
    }

    async fn start_from(client: &Client, namespace: &str, cluster: &str, avoid_node: &str, text: &str) -> Result<Self> {
        let manifest =
            text.replace("CLUSTER", cluster).replace("NAMESPACE", namespace).replace("AVOID_NODE", avoid_node);
        apply(namespace, &manifest).await?;
        let writer = Self { client: client.clone(), namespace: namespace.into() };
        writer.wait_acknowledged(1).await?;
        Ok(writer)
    }

    /// Removes the pod, and with it the ledger.
    ///
    /// # Errors
    /// kubectl failed.
    pub async fn stop(&self) -> Result<()> {
        remove(&self.namespace).await
    }

    /// Waits until at least `rows` rows are acknowledged.
    ///
    /// # Errors
    /// It was not so in time; the text has the writer's last error.
    pub async fn wait_acknowledged(&self, rows: u64) -> Result<LedgerReport> {
        until(&format!("{rows} acknowledged rows"), TIMEOUT, async || {
            let report = self.ledger().await?;
            let seen = format!("{} acknowledged, last error: {}", report.acknowledged, report.last_error);
            Ok(if report.acknowledged >= rows { Polled::Done(report) } else { Polled::NotYet(seen) })
        })
        .await
    }

    /// Waits until rows are acknowledged again after now.
    ///
    /// # Errors
    /// As [`Self::wait_acknowledged`].
    pub async fn wait_progress(&self, rows: u64) -> Result<LedgerReport> {
        let now = self.ledger().await?.acknowledged;
        self.wait_acknowledged(now + rows).await
    }

    /// What was acknowledged so far.
    ///
    /// # Errors
    /// The pod did not answer.
    pub async fn ledger(&self) -> Result<LedgerReport> {
        self.call("GET", "ledger").await
    }

    /// Holds the ledger against the table on the primary.
    ///
    /// # Errors
    /// The pod or the database did not answer.
    pub async fn verify(&self) -> Result<Verification> {
        until("the ledger to be compared", TIMEOUT, async || Ok(Polled::Done(self.call("GET", "verify").await?))).await
    }

    /// Starts the logical consumer. [`feed::Feed`] prepares its slot.
    async fn start_consumer(&self) -> Result<()> {
        self.text("POST", "consume").await.map(drop)
    }

    /// Forgets the longest gap.
    ///
    /// # Errors
    /// The pod did not answer.
    pub async fn reset_gap(&self) -> Result<()> {
        self.text("POST", "reset-gap").await.map(drop)
    }

    /// Stops or resumes writing.
    ///
    /// # Errors
    /// The pod did not answer.
    pub async fn set_paused(&self, paused: bool) -> Result<()> {
        self.text("POST", if paused { "pause" } else { "resume" }).await.map(drop)
    }

    /// Stops writing, and waits until the ledger has the outcome of each write that was under way.
    ///
    /// # Errors
    /// The pod did not answer, or a write did not end in time.
    pub async fn pause_and_settle(&self) -> Result<()> {
        self.set_paused(true).await?;
        until("the pending writes to end", TIMEOUT, async || {
            let pending = self.ledger().await?.pending;
            Ok(Polled::done_if(pending == 0, || format!("{pending} are pending")))
        })
        .await
    }

    async fn call<T: DeserializeOwned>(&self, method: &str, path: &str) -> Result<T> {
        Ok(serde_json::from_str(&self.text(method, path).await?)?)
    }

    async fn text(&self, method: &str, path: &str) -> Result<String> {
        call_pod(&self.client, &self.namespace, method, path, Vec::new()).await
    }
}

/// One request to the pod `writer`. `body` is JSON, or empty.
pub(crate) async fn call_pod(
    client: &Client,
    namespace: &str,
    method: &str,
    path: &str,
    body: Vec<u8>,
) -> Result<String> {
    let uri = format!("/api/v1/namespaces/{namespace}/pods/writer:8080/proxy/{path}");
    let request = http::Request::builder().method(method).uri(uri).header("content-type", "application/json");
    Ok(client.request_text(request.body(body)?).await?)
}

/// Removes the writer of a namespace, if there is one.
///
/// # Errors
/// kubectl failed.
pub async fn remove(namespace: &str) -> Result<()> {
    // Not by force: its container would go on writing for a moment, into the tables of the next one.
    kubectl(namespace, &["delete", "pod", "writer", "--ignore-not-found", "--grace-period=1", "--timeout=60s"])
        .await
        .map(drop)
}
