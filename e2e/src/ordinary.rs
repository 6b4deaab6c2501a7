//! Ordinary clients, as tests use them: a pod in which each of them runs by several routes at once. Unlike the writer, they never give up
//! by themselves, so a test sees what an application would see.

use kube::Client;
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use crate::{
    Result,
    cluster::TIMEOUT,
    kubectl::apply,
    wait::{Polled, until},
    writer::{MANIFEST, call_pod},
};

/// The load is counted in steps of so many milliseconds.
pub const STEP_MS: u64 = 100;

/// What a client does until it is told to finish.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Habit {
    /// It waits for the answer to one query.
    LongQuery,
    /// It is idle in a transaction that holds an advisory lock.
    OpenTransaction,
    /// It has asked for more rows than the buffers hold, and does not read them.
    SlowDownload,
    /// It sends more rows than the buffers hold, and the server does not read them.
    SlowUpload,
    /// It waits for a notification.
    Listener,
    /// It keeps a few idle connections, as an application's own pool does.
    IdlePool,
    /// It runs twenty short transactions a second.
    Steady,
}

/// What has become of a client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ClientState {
    /// It has not reached its habit yet.
    Starting,
    /// It is working, or hangs.
    Running,
    /// It has finished with the right result.
    Done,
    /// It has got this error.
    Failed(String),
}

/// One client.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Report {
    /// The Service that it connects to.
    pub service: String,
    /// What it does.
    pub habit: Habit,
    /// What has become of it.
    #[serde(rename = "fate")]
    pub state: ClientState,
    /// The transactions of a steady client.
    pub transactions: u64,
}

/// A set of clients. It replaces the set before it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Run {
    /// The clients finish when the table `finished` has this number.
    pub number: u32,
    /// The Service and the habit of each client.
    pub clients: Vec<(String, Habit)>,
}

/// Clients that run one short transaction after the other, and connect again after an error.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Load {
    /// The Service that they connect to.
    pub service: String,
    /// How many there are.
    pub clients: u32,
}

/// The pod of the clients. It has the writer's name, so a namespace can have only one of the two.
pub struct ClientsPod {
    client: Client,
    namespace: String,
}

impl ClientsPod {
    /// Starts the pod with the Secret of `cluster`, on another node than `avoid_node`.
    ///
    /// # Errors
    /// It did not answer in time.
    pub async fn start(client: &Client, namespace: &str, cluster: &str, avoid_node: &str) -> Result<Self> {
        let manifest = MANIFEST.replace("writer, --host, CLUSTER-rw.NAMESPACE.svc", "clients, --namespace, NAMESPACE");
        let manifest =
            manifest.replace("CLUSTER", cluster).replace("NAMESPACE", namespace).replace("AVOID_NODE", avoid_node);
        apply(namespace, &manifest).await?;
        let pod = Self { client: client.clone(), namespace: namespace.into() };
        until("the clients' pod", TIMEOUT, async || Ok(Polled::Done(pod.reports().await?))).await?;
        Ok(pod)
    }

    /// Ends the clients that run, and starts these.
    ///
    /// # Errors
    /// The pod did not answer.
    pub async fn begin(&self, run: &Run) -> Result<()> {
        self.call("POST", "run", run).await
    }

    /// Lets the clients finish that wait for this pod rather than for the server.
    ///
    /// # Errors
    /// The pod did not answer.
    pub async fn finish(&self) -> Result<()> {
        self.call("POST", "finish", &()).await
    }

    /// What has become of each client.
    ///
    /// # Errors
    /// The pod did not answer.
    pub async fn reports(&self) -> Result<Vec<Report>> {
        self.call("GET", "run", &()).await
    }

    /// Ends the clients that run, and starts these loads.
    ///
    /// # Errors
    /// The pod did not answer.
    pub async fn begin_loads(&self, loads: &[Load]) -> Result<()> {
        self.call("POST", "loads", &loads).await
    }

    /// For each load, its commits in each whole [`STEP_MS`] so far.
    ///
    /// # Errors
    /// The pod did not answer.
    pub async fn count_commits(&self) -> Result<Vec<Vec<u32>>> {
        self.call("GET", "loads", &()).await
    }

    async fn call<T: DeserializeOwned>(&self, method: &str, path: &str, body: &impl Serialize) -> Result<T> {
        let answer = call_pod(&self.client, &self.namespace, method, path, serde_json::to_vec(body)?).await?;
        Ok(serde_json::from_str(&answer)?)
    }
}
