//! The way to the other instances' agents while the API server is away: TLS over TCP, and another one in the simulation.

use std::{
    collections::BTreeMap,
    io,
    net::SocketAddr,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use async_trait::async_trait;
use http::Method;
use pgherd_core::{
    agent_api::{AgentError, FailsafeRequest},
    cluster::failsafe::PeerAck,
};
use pgherd_protocol::client::{Connection, read_answer};
use tokio::{net::lookup_host, time::timeout};

use crate::{
    base::{causes::describe_chain, layout::Layout},
    network::tls::{TlsError, build_client_config},
};

/// No answer is longer.
const MAX_ANSWER_BYTES: usize = 1 << 16;
/// The cluster's DNS may be away together with the API server; then the last known address must do.
const RESOLVE_TIMEOUT: Duration = Duration::from_millis(400);

/// Carries a request to a peer. For how long it is waited for, and what failsafe acknowledgements mean, is the caller's.
#[async_trait]
pub trait PeerTransport: Send + Sync {
    /// Asks one peer not to seal against this primary.
    async fn ask_for_ack(&self, peer: &str, request: &FailsafeRequest) -> Result<PeerAck, PeerError>;
    /// Remembers where it is, while all is well.
    async fn look_up(&self, peer: &str);
}

/// Why a peer gave no failsafe acknowledgement.
#[derive(Debug, thiserror::Error)]
pub enum PeerError {
    #[error("no answer in time")]
    Timeout,
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// No connection, or no TLS with its name.
    #[error("no connection: {0}")]
    Connect(#[source] io::Error),
    #[error("the exchange broke off: {0}")]
    Exchange(String),
    /// It answered no.
    #[error("refused: {0}")]
    Refused(String),
    /// It answered something else.
    #[error("an unusable answer: {0}")]
    Garbled(String),
}

/// TLS over TCP, with the certificates as they are at each request.
pub struct TlsPeers {
    layout: Layout,
    cluster: String,
    namespace: String,
    /// Where they were last found. All pods show the same certificate, but a failsafe acknowledgement says whose it is.
    known: Mutex<BTreeMap<String, SocketAddr>>,
}

impl TlsPeers {
    #[must_use]
    pub fn new(layout: Layout, cluster: &str, namespace: &str) -> Self {
        Self { layout, cluster: cluster.to_owned(), namespace: namespace.to_owned(), known: Mutex::default() }
    }

    /// Its name, and the addresses to try: what the name stands for now, or what it stood for last.
    async fn resolve(&self, pod: &str) -> (String, Vec<SocketAddr>) {
        let (host, port) = self.layout.peer_agent(&self.cluster, &self.namespace, pod);
        let found = timeout(RESOLVE_TIMEOUT, lookup_host((host.as_str(), port))).await;
        let found: Vec<SocketAddr> = found.ok().and_then(Result::ok).map(Iterator::collect).unwrap_or_default();
        let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        match found.first() {
            Some(first) => {
                known.insert(pod.to_owned(), *first);
                (host, found)
            }
            None => (host, known.get(pod).copied().into_iter().collect()),
        }
    }
}

#[async_trait]
impl PeerTransport for TlsPeers {
    async fn look_up(&self, peer: &str) {
        self.resolve(peer).await;
    }

    async fn ask_for_ack(&self, peer: &str, request: &FailsafeRequest) -> Result<PeerAck, PeerError> {
        let tls = Arc::new(build_client_config(&self.layout.tls())?);
        let (host, addresses) = self.resolve(peer).await;
        let body = serde_json::to_vec(request).map_err(|error| PeerError::Garbled(error.to_string()))?;
        let mut connection = Connection::open(tls, &host, addresses.as_slice()).await.map_err(PeerError::Connect)?;
        let answer = connection.send(Method::POST, "/v1/vouch", body.into()).await;
        let answer = answer.map_err(|error| PeerError::Exchange(describe_chain(&error)))?;
        let (status, answer) =
            read_answer(answer, MAX_ANSWER_BYTES).await.map_err(|error| PeerError::Exchange(error.to_string()))?;
        if !status.is_success() {
            let said = serde_json::from_slice::<AgentError>(&answer).map(|error| error.error);
            return Err(PeerError::Refused(said.unwrap_or_else(|_| status.to_string())));
        }
        let ask_for_ack: PeerAck =
            serde_json::from_slice(&answer).map_err(|error| PeerError::Garbled(error.to_string()))?;
        // An address can have passed to another pod, and all pods show the same certificate.
        if ask_for_ack.pod == peer {
            Ok(ask_for_ack)
        } else {
            Err(PeerError::Garbled(format!("the pod {} answers at this address", ask_for_ack.pod)))
        }
    }
}
