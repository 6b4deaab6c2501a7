//! The client of the agent's API, for everybody who asks an agent: its peers, the operator and the Jobs that make
//! backups. Both sides show certificates, and the server's must carry the name of its pod, at whatever address it is found.
//!
//! What is asked, how long it may take and what an answer means is up to the caller.

use std::{io, sync::Arc};

use axum::body::{Body, to_bytes};
use bytes::Bytes;
use http::{HeaderValue, Method, Request, Response, StatusCode, Uri, header};
use hyper::{
    body::Incoming,
    client::conn::http1::{Builder, SendRequest},
};
use hyper_util::rt::TokioIo;
use pgherd_core::agent_api::AgentError;
use rustls::ClientConfig;
use rustls_pki_types::ServerName;
use tokio::net::{TcpStream, ToSocketAddrs};
use tokio_rustls::TlsConnector;
use tokio_util::task::AbortOnDropHandle;

/// The operator holds a connection to every agent. The head of an answer must fit; a body comes in pieces.
const READ_BYTES: usize = 2 << 10;

/// A connection to an agent. Requests follow one another, and what is under way ends when it is dropped.
pub struct Connection {
    requests: SendRequest<Body>,
    host: HeaderValue,
    /// Its error is seen by the request.
    _driver: AbortOnDropHandle<hyper::Result<()>>,
}

impl Connection {
    /// Connects to the agent whose certificate carries the name `host`.
    ///
    /// # Errors
    /// Nobody listens there, it has no such certificate, or refuses this one.
    pub async fn open(tls: Arc<ClientConfig>, host: &str, address: impl ToSocketAddrs) -> io::Result<Self> {
        let invalid = |error| io::Error::new(io::ErrorKind::InvalidInput, error);
        let name = ServerName::try_from(host.to_owned()).map_err(invalid)?;
        let host = HeaderValue::from_str(host).map_err(io::Error::other)?;
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        let stream = TlsConnector::from(tls).connect(name, stream).await?;
        let opened = Builder::new().read_buf_exact_size(Some(READ_BYTES)).handshake(TokioIo::new(stream));
        let (requests, driver) = opened.await.map_err(io::Error::other)?;
        Ok(Self { requests, host, _driver: AbortOnDropHandle::new(tokio::spawn(driver)) })
    }

    /// Sends JSON; answers as soon as the answer begins.
    ///
    /// # Errors
    /// The connection broke off, or was closed since the last request.
    pub async fn send(&mut self, method: Method, path: &'static str, body: Bytes) -> hyper::Result<Response<Incoming>> {
        self.requests.ready().await?;
        let mut request = Request::new(Body::from(body));
        *request.method_mut() = method;
        *request.uri_mut() = Uri::from_static(path);
        request.headers_mut().insert(header::HOST, self.host.clone());
        request.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
        self.requests.send_request(request).await
    }
}

/// The whole answer, of up to `limit` bytes.
///
/// # Errors
/// It is longer, or broke off.
pub async fn read_answer(answer: Response<Incoming>, limit: usize) -> Result<(StatusCode, Bytes), axum::Error> {
    let status = answer.status();
    Ok((status, to_bytes(Body::new(answer.into_body()), limit).await?))
}

/// Why an agent refused: its own words, or the beginning of what is no error of this API.
#[must_use]
pub fn describe_refusal(answer: &[u8]) -> String {
    serde_json::from_slice::<AgentError>(answer).map_or_else(
        |_| String::from_utf8_lossy(answer.get(..300).unwrap_or(answer)).into_owned(),
        |refusal| refusal.error,
    )
}
