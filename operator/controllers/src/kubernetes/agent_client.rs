//! Talks to the agents over mTLS with the operator's client certificate. A connection goes straight to the pod's address
//! while the pod's DNS name is verified, so that a slow DNS delays no failover.
//!
//! It decides nothing; "did not answer" and "answered no" are different errors, because only the first may mean that a
//! node is lost.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    net::IpAddr,
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use futures::future::BoxFuture;
use http::{Method, StatusCode};
use pgherd_core::{
    agent_api::{
        AGENT_PORT, ArchiveBarrier, BackupCheck, CLIENTS_PATH, ClientsQuestion, ClientsReport, FORMER_SERVER_PATH,
        FormerHost, FormerServerQuestion, HEARTBEAT, InstanceStatus, MIGRATION_WITH_OPTIONS_PATH, MigrationReport,
        MigrationRequest, POOLER_STATUS_PATH, PoolName, PoolerStatus, REACH_PATH, Reach, RestoreAnswer,
        RestoreQuestion, SOURCE_QUESTION_TIMEOUT, ScriptRecord, ScriptsReport, ScriptsRequest, SealReport, SealRequest,
        UpgradeAnswer, UpgradeQuestion,
    },
    load::FULL_POOLS_PATH,
    postgres::roles::{RolesReport, RolesRequest},
};
use pgherd_protocol::{
    client::{Connection, describe_refusal, read_answer},
    trust::CERTIFICATES_PATH,
};
use rustls::{ClientConfig, RootCertStore};
use rustls_pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject};
use serde::{Serialize, de::DeserializeOwned};
use tokio::{sync::Mutex, time::timeout};

use crate::leader::Leadership;

const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);
const STATUS_TIMEOUT: Duration = Duration::from_secs(1);
const REACH_TIMEOUT: Duration = Duration::from_secs(3);
const SEAL_TIMEOUT: Duration = Duration::from_secs(12);
const SCRIPTS_TIMEOUT: Duration = Duration::from_secs(15);
const REBUILD_TIMEOUT: Duration = Duration::from_secs(15);
const ROLES_TIMEOUT: Duration = Duration::from_secs(300);
const MIGRATION_TIMEOUT: Duration = Duration::from_secs(600);
const BARRIER_TIMEOUT: Duration = Duration::from_secs(90);
/// Nothing that an agent says is longer.
const MAX_ANSWER_BYTES: usize = 1 << 20;
/// Connections kept for one pod; more than one only while a seal is awaited.
const MAX_IDLE: usize = 2;

/// The operator's identity towards the agents of one cluster: PEM texts.
#[derive(Clone, PartialEq, Eq)]
pub struct OperatorIdentity {
    /// The cluster's CA.
    pub ca_pem: String,
    /// Client certificate with CN `pgherd-operator`.
    pub certificate_pem: String,
    /// Its private key.
    pub key_pem: String,
}

impl fmt::Debug for OperatorIdentity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OperatorIdentity").finish_non_exhaustive()
    }
}

/// The client could not be made from the Secret's keys.
#[derive(Debug, thiserror::Error)]
pub enum AgentClientError {
    /// A PEM text is malformed.
    #[error("{what} is not valid PEM")]
    Pem {
        /// Which key of the Secret.
        what: &'static str,
        #[source]
        source: rustls_pki_types::pem::Error,
    },
    /// Certificate, key or CA are not usable.
    #[error("the operator's client certificate cannot be used")]
    Tls(#[from] rustls::Error),
}

/// A request to an agent failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AgentCallError {
    /// No answer: not connected, no TLS, or not in time.
    #[error("{pod} does not answer: {reason}")]
    Unreachable {
        pod: String,
        /// The step that failed.
        reason: String,
    },
    /// The agent answered with an error.
    #[error("{pod} refused ({status}): {message}")]
    Refused {
        pod: String,
        /// The HTTP status.
        status: u16,
        /// What it said.
        message: String,
    },
    /// The agent's answer is not what this version understands.
    #[error("{pod} answered something unexpected: {reason}")]
    Garbled {
        pod: String,
        /// Why it was not understood.
        reason: String,
    },
}

/// Where an agent is.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct AgentAddress {
    /// The pod's name.
    pub pod: String,
    /// The DNS name that its certificate must carry.
    pub host: String,
    /// `status.podIP`.
    pub ip: IpAddr,
    /// The port; [`AGENT_PORT`] but in tests.
    pub port: u16,
}

impl AgentAddress {
    /// The address of a pod of a cluster.
    #[must_use]
    pub fn new(cluster: &str, namespace: &str, pod: &str, ip: IpAddr) -> Self {
        let host = pgherd_crds::names::pod_host(cluster, namespace, pod);
        Self { pod: pod.to_owned(), host, ip, port: AGENT_PORT }
    }
}

/// Another way to the agents than TLS over TCP: for the simulation. Bounds in time and what an answer means stay here.
pub trait AgentTransport: Send + Sync {
    /// One request; answers with the HTTP status and the body, or says why there is no answer.
    fn exchange<'a>(
        &'a self,
        agent: &'a AgentAddress,
        method: &'a Method,
        path: &'a str,
        body: &'a Bytes,
    ) -> BoxFuture<'a, Result<(StatusCode, Bytes), String>>;
}

/// The clients of all clusters, by the cluster's UID: each cluster has its own CA, and keeps its connections from one
/// reconcile to the next.
#[derive(Default)]
pub struct AgentClients {
    by_cluster: std::sync::Mutex<BTreeMap<String, (OperatorIdentity, Arc<AgentClient>)>>,
    transport: Option<Arc<dyn AgentTransport>>,
    leadership: Option<Leadership>,
}

impl AgentClients {
    /// Clients that reach the agents by this transport.
    #[must_use]
    pub fn over(transport: Arc<dyn AgentTransport>) -> Self {
        Self { transport: Some(transport), ..Self::default() }
    }

    /// The same clients, but a request that may change something waits while this process does not lead.
    #[must_use]
    pub fn led_by(self, leadership: &Leadership) -> Self {
        Self { leadership: Some(leadership.clone()), ..self }
    }

    /// The client of a cluster; made anew when the identity is another one than before.
    ///
    /// # Errors
    /// [`AgentClientError`] when the identity cannot be used.
    pub fn of(&self, cluster_uid: &str, identity: &OperatorIdentity) -> Result<Arc<AgentClient>, AgentClientError> {
        let mut clients = self.by_cluster.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
        if let Some((known, client)) = clients.get(cluster_uid)
            && known == identity
        {
            return Ok(Arc::clone(client));
        }
        let (transport, leadership) = (self.transport.clone(), self.leadership.clone());
        let client = Arc::new(AgentClient { transport, leadership, ..AgentClient::new(identity)? });
        clients.insert(cluster_uid.to_owned(), (identity.clone(), Arc::clone(&client)));
        Ok(client)
    }

    /// The client that [`Self::of`] made last, and with which identity.
    #[must_use]
    pub fn known(&self, cluster_uid: &str) -> Option<(OperatorIdentity, Arc<AgentClient>)> {
        let clients = self.by_cluster.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
        clients.get(cluster_uid).map(|(identity, client)| (identity.clone(), Arc::clone(client)))
    }

    /// Forgets all clusters but these.
    pub fn retain(&self, cluster_uids: &BTreeSet<String>) {
        let mut clients = self.by_cluster.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
        clients.retain(|uid, _| cluster_uids.contains(uid));
    }
}

/// The agents of one cluster.
pub struct AgentClient {
    tls: Arc<ClientConfig>,
    idle: Mutex<BTreeMap<AgentAddress, Vec<Connection>>>,
    transport: Option<Arc<dyn AgentTransport>>,
    leadership: Option<Leadership>,
}

impl AgentClient {
    /// A client that trusts the cluster's CA alone and shows the operator's certificate.
    ///
    /// # Errors
    /// [`AgentClientError`] when the PEM texts are malformed or don't fit together.
    pub fn new(identity: &OperatorIdentity) -> Result<Self, AgentClientError> {
        let certificates = |what, pem: &str| {
            CertificateDer::pem_slice_iter(pem.as_bytes())
                .collect::<Result<Vec<_>, _>>()
                .map_err(|source| AgentClientError::Pem { what, source })
        };
        let mut roots = RootCertStore::empty();
        for root in certificates("ca.crt", &identity.ca_pem)? {
            roots.add(root)?;
        }
        let key = PrivateKeyDer::from_pem_slice(identity.key_pem.as_bytes())
            .map_err(|source| AgentClientError::Pem { what: "operator.key", source })?;
        let config = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()))
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots)
            .with_client_auth_cert(certificates("operator.crt", &identity.certificate_pem)?, key)?;
        Ok(Self { tls: Arc::new(config), idle: Mutex::default(), transport: None, leadership: None })
    }

    /// `GET /v1/status`, within 1 s.
    pub async fn status(&self, agent: &AgentAddress) -> Result<InstanceStatus, AgentCallError> {
        let status: InstanceStatus = self.call(agent, Method::GET, "/v1/status", Bytes::new(), STATUS_TIMEOUT).await?;
        check_pod(agent, &status.pod)?;
        Ok(status)
    }

    /// The fingerprint of the certificates that an instance or a pooler uses, within 1 s.
    pub async fn certificates(&self, pod: &AgentAddress) -> Result<String, AgentCallError> {
        self.call(pod, Method::GET, CERTIFICATES_PATH, Bytes::new(), STATUS_TIMEOUT).await
    }

    /// `GET /v1/pooler`, within 1 s.
    pub async fn pooler_status(&self, pooler: &AgentAddress) -> Result<PoolerStatus, AgentCallError> {
        let status: PoolerStatus =
            self.call(pooler, Method::GET, POOLER_STATUS_PATH, Bytes::new(), STATUS_TIMEOUT).await?;
        check_pod(pooler, &status.pod)?;
        Ok(status)
    }

    /// `POST /v1/reach`, within 3 s: whether the pooler `checker` can connect to the pooler `pod`.
    pub async fn reach(&self, checker: &AgentAddress, pod: &str) -> Result<Reach, AgentCallError> {
        self.call(checker, Method::POST, REACH_PATH, render_body(checker, &pod)?, REACH_TIMEOUT).await
    }

    /// `POST /v1/changes`: the digest of its status, once that is another than `known` or the heartbeat is due.
    pub async fn await_change(&self, agent: &AgentAddress, known: u64) -> Result<u64, AgentCallError> {
        self.call(agent, Method::POST, "/v1/changes", render_body(agent, &known)?, HEARTBEAT + STATUS_TIMEOUT).await
    }

    /// `POST /v1/seal`, within 12 s: the agent answers once the promise is kept.
    ///
    /// # Errors
    /// [`AgentCallError`]; any error means that it must not be counted as sealed.
    pub async fn seal(&self, agent: &AgentAddress, request: &SealRequest) -> Result<SealReport, AgentCallError> {
        let report: SealReport =
            self.call(agent, Method::POST, "/v1/seal", render_body(agent, request)?, SEAL_TIMEOUT).await?;
        check_pod(agent, &report.pod)?;
        Ok(report)
    }

    /// `POST /v1/archive-barrier`, within 90 s.
    pub async fn archive_barrier(&self, agent: &AgentAddress) -> Result<ArchiveBarrier, AgentCallError> {
        self.call(agent, Method::POST, "/v1/archive-barrier", Bytes::new(), BARRIER_TIMEOUT).await
    }

    /// `POST /v1/backup-check`, which may wait for a look at the store.
    pub async fn check_backups(&self, agent: &AgentAddress, ids: &[&str]) -> Result<BackupCheck, AgentCallError> {
        let body = render_body(agent, &ids)?;
        self.call(agent, Method::POST, "/v1/backup-check", body, BARRIER_TIMEOUT).await
    }

    /// `POST /v1/wake`: the agent reads the register now.
    ///
    /// # Errors
    /// [`AgentCallError`]; harmless, because the agent polls the register anyway.
    pub async fn wake(&self, agent: &AgentAddress) -> Result<(), AgentCallError> {
        self.request(agent, Method::POST, "/v1/wake", Bytes::new(), STATUS_TIMEOUT).await.map(|_| ())
    }

    /// The agent adds these pools to its history of the load.
    pub async fn note_full_pools(
        &self,
        agent: &AgentAddress,
        pools: &BTreeSet<PoolName>,
    ) -> Result<(), AgentCallError> {
        self.request(agent, Method::POST, FULL_POOLS_PATH, render_body(agent, pools)?, STATUS_TIMEOUT).await.map(drop)
    }

    /// `POST /v1/warm`: the agent begins to warm its cache. It answers when it is done, or else after a moment.
    pub async fn warm(&self, agent: &AgentAddress) -> Result<(), AgentCallError> {
        self.request(agent, Method::POST, "/v1/warm", Bytes::new(), STATUS_TIMEOUT).await.map(drop)
    }

    /// `POST /v1/restore-check`, within 1 s: the answer, or that it is being looked at.
    pub async fn check_restore(
        &self,
        agent: &AgentAddress,
        question: &RestoreQuestion,
    ) -> Result<RestoreAnswer, AgentCallError> {
        let body = render_body(agent, question)?;
        self.call(agent, Method::POST, "/v1/restore-check", body, STATUS_TIMEOUT).await
    }

    /// `POST /v2/upgrade-check`, within 1 s: the answer, or that it is being looked at.
    pub async fn check_upgrade(
        &self,
        agent: &AgentAddress,
        question: &UpgradeQuestion,
    ) -> Result<UpgradeAnswer, AgentCallError> {
        let body = render_body(agent, question)?;
        self.call(agent, Method::POST, "/v2/upgrade-check", body, STATUS_TIMEOUT).await
    }

    /// `POST /v1/scripts`: how far the primary is with these scripts. It starts them unless they are running.
    pub async fn run_scripts(
        &self,
        agent: &AgentAddress,
        request: &ScriptsRequest,
    ) -> Result<ScriptsReport, AgentCallError> {
        self.call(agent, Method::POST, "/v1/scripts", render_body(agent, request)?, SCRIPTS_TIMEOUT).await
    }

    /// `POST /v1/script-records`: which scripts have run in which database. The primary opens each database for that.
    pub async fn list_script_records(&self, agent: &AgentAddress) -> Result<Vec<ScriptRecord>, AgentCallError> {
        self.call(agent, Method::POST, "/v1/script-records", Bytes::new(), ROLES_TIMEOUT).await
    }

    /// `POST /v1/roles`, within five minutes: databases are copied, and extensions run their scripts.
    ///
    /// # Errors
    /// [`AgentCallError`]; what was done until then stays.
    pub async fn apply_roles(
        &self,
        agent: &AgentAddress,
        request: &RolesRequest,
    ) -> Result<RolesReport, AgentCallError> {
        let path = if request.tenant.is_some() { pgherd_core::postgres::roles::tenants::PATH } else { "/v1/roles" };
        self.call(agent, Method::POST, path, render_body(agent, request)?, ROLES_TIMEOUT).await
    }

    /// `POST /v2/migration`, within ten minutes: schemas are copied. What was begun is brought to its end in any case.
    ///
    /// # Errors
    /// [`AgentCallError`]; 409 where somebody has to change something first.
    pub async fn migrate(
        &self,
        agent: &AgentAddress,
        request: &MigrationRequest,
    ) -> Result<MigrationReport, AgentCallError> {
        self.call(agent, Method::POST, MIGRATION_WITH_OPTIONS_PATH, render_body(agent, request)?, MIGRATION_TIMEOUT)
            .await
    }

    /// Asks a follower which of its source's clients the promotion would lock out.
    pub async fn ask_clients(
        &self,
        agent: &AgentAddress,
        question: &ClientsQuestion,
    ) -> Result<ClientsReport, AgentCallError> {
        self.call(agent, Method::POST, CLIENTS_PATH, render_body(agent, question)?, SOURCE_QUESTION_TIMEOUT).await
    }

    /// Has the primary ask the hosts of the server from which it has taken over. It answers 409 if the Secret can't be used.
    pub async fn ask_former_server(
        &self,
        agent: &AgentAddress,
        question: &FormerServerQuestion,
    ) -> Result<Vec<FormerHost>, AgentCallError> {
        self.call(agent, Method::POST, FORMER_SERVER_PATH, render_body(agent, question)?, SOURCE_QUESTION_TIMEOUT).await
    }

    /// `POST /v1/rebuild`, within 15 s: the data directory was moved aside, and a new one follows.
    pub async fn rebuild(&self, agent: &AgentAddress) -> Result<(), AgentCallError> {
        self.request(agent, Method::POST, "/v1/rebuild", Bytes::new(), REBUILD_TIMEOUT).await.map(|_| ())
    }

    /// Forgets the connections to pods that are not in `agents`.
    pub async fn retain(&self, agents: &[AgentAddress]) {
        self.idle.lock().await.retain(|known, _| agents.contains(known));
    }

    async fn call<T: DeserializeOwned>(
        &self,
        agent: &AgentAddress,
        method: Method,
        path: &'static str,
        body: Bytes,
        within: Duration,
    ) -> Result<T, AgentCallError> {
        let answer = self.request(agent, method, path, body, within).await?;
        serde_json::from_slice(&answer)
            .map_err(|error| AgentCallError::Garbled { pod: agent.pod.clone(), reason: format!("{path}: {error}") })
    }

    async fn request(
        &self,
        agent: &AgentAddress,
        method: Method,
        path: &'static str,
        body: Bytes,
        within: Duration,
    ) -> Result<Bytes, AgentCallError> {
        if let Some(leadership) = self.leadership.as_ref().filter(|_| method != Method::GET) {
            leadership.await_lead().await;
        }
        let exchange = async {
            match &self.transport {
                Some(transport) => transport.exchange(agent, &method, path, &body).await,
                None => self.exchange(agent, &method, path, &body).await,
            }
        };
        let late = |_| Err(format!("{path} took longer than {} ms", within.as_millis()));
        let answer = timeout(within, exchange).await.unwrap_or_else(late);
        let (status, answer) =
            answer.map_err(|reason| AgentCallError::Unreachable { pod: agent.pod.clone(), reason })?;
        if status.is_success() {
            return Ok(answer);
        }
        let message = match status {
            StatusCode::NOT_FOUND => "the agent does not know this request: restart the cluster".to_owned(),
            _ => describe_refusal(&answer),
        };
        Err(AgentCallError::Refused { pod: agent.pod.clone(), status: status.as_u16(), message })
    }

    /// Over an idle connection where there is one. All requests may be repeated safely, therefore one that failed on an old
    /// connection is sent again over a new one.
    async fn exchange(
        &self,
        agent: &AgentAddress,
        method: &Method,
        path: &'static str,
        body: &Bytes,
    ) -> Result<(StatusCode, Bytes), String> {
        let pooled = self.idle.lock().await.get_mut(agent).and_then(Vec::pop);
        if let Some(connection) = pooled
            && let Ok(answer) = self.send(connection, agent, method, path, body).await
        {
            return Ok(answer);
        }
        let opened = timeout(
            CONNECT_TIMEOUT,
            Box::pin(Connection::open(Arc::clone(&self.tls), &agent.host, (agent.ip, agent.port))),
        );
        let connection = opened
            .await
            .map_err(|_| format!("no connection within {} ms", CONNECT_TIMEOUT.as_millis()))?
            .map_err(|error| error.to_string())?;
        self.send(connection, agent, method, path, body).await
    }

    async fn send(
        &self,
        mut connection: Connection,
        agent: &AgentAddress,
        method: &Method,
        path: &'static str,
        body: &Bytes,
    ) -> Result<(StatusCode, Bytes), String> {
        let answer = connection.send(method.clone(), path, body.clone()).await.map_err(|error| error.to_string())?;
        let answer = read_answer(answer, MAX_ANSWER_BYTES).await;
        let answer = answer.map_err(|error| format!("its answer broke off: {error}"))?;
        let mut idle = self.idle.lock().await;
        let connections = idle.entry(agent.clone()).or_default();
        if connections.len() < MAX_IDLE {
            connections.push(connection);
        }
        Ok(answer)
    }
}

/// All pods of a cluster carry the same certificate, and an address can have passed to another pod.
fn check_pod(agent: &AgentAddress, answered: &str) -> Result<(), AgentCallError> {
    if answered == agent.pod {
        return Ok(());
    }
    let reason = format!("its address {} is now that of the pod {answered}", agent.ip);
    Err(AgentCallError::Unreachable { pod: agent.pod.clone(), reason })
}

fn render_body<T: Serialize>(agent: &AgentAddress, body: &T) -> Result<Bytes, AgentCallError> {
    serde_json::to_vec(body)
        .map(Bytes::from)
        .map_err(|error| AgentCallError::Garbled { pod: agent.pod.clone(), reason: error.to_string() })
}

#[cfg(test)]
pub(crate) mod tests;
