//! One connection through the relay. It waits for a server, copies bytes, and ends when that server has been replaced.

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests;

use std::{
    io,
    net::IpAddr,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use pgherd_core::{pooling::keepalives::Keepalives, relay::Endpoints};
use tokio::{
    io::{Interest, copy_bidirectional},
    net::TcpStream,
    sync::watch,
    time::{sleep, timeout},
};

use crate::base::os::{set_keepalives, set_reset_on_close};

/// A new client waits for a server for this long, which is longer than a failover takes.
const WAIT_TIMEOUT: Duration = Duration::from_secs(30);
/// After this time without an answer, the next endpoint is tried.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// The pause after a failed attempt, unless the endpoints change earlier.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// None while the API server does not answer.
type Listed = watch::Receiver<Option<Endpoints>>;

/// A Service that the relay stands in for. A clone is a handle to the same values.
#[derive(Clone)]
pub(super) struct Target {
    pub(super) service: String,
    /// None while the API server does not answer.
    pub(super) endpoints: watch::Sender<Option<Endpoints>>,
    host: String,
    port: u16,
    /// It counts the attempts, so that the endpoints take turns.
    attempts: Arc<AtomicUsize>,
}

impl Target {
    pub(super) fn new(service: &str, namespace: &str, port: u16) -> Self {
        let (endpoints, host) = (watch::Sender::new(None), format!("{service}.{namespace}.svc"));
        Self { service: service.to_owned(), endpoints, host, port, attempts: Arc::default() }
    }

    /// Returns the address too, unless the Service has chosen it.
    async fn try_connect(&self, endpoints: Option<Endpoints>) -> io::Result<(TcpStream, Option<IpAddr>)> {
        let Some(endpoints) = endpoints else {
            return Ok((TcpStream::connect((self.host.as_str(), self.port)).await?, None));
        };
        let (serving, attempt) = (endpoints.list_serving(), self.attempts.fetch_add(1, Ordering::Relaxed));
        let address = attempt.checked_rem(serving.len()).and_then(|index| serving.get(index));
        let address = *address.ok_or_else(|| io::Error::other("the Service has no ready endpoint"))?;
        Ok((timeout(CONNECT_TIMEOUT, TcpStream::connect((address, self.port))).await??, Some(address)))
    }
}

/// Serves one client until either side has closed its connection.
pub(super) async fn forward(mut client: TcpStream, target: Target) {
    let mut listed = target.endpoints.subscribe();
    let (mut server, address) = match await_server(&client, &target, &mut listed).await {
        Ok(Some(connected)) => connected,
        Ok(None) => return,
        Err(error) => return tracing::warn!(service = target.service, %error, "found no server for a client in time"),
    };
    let copy = async {
        // Go's lib/pq takes an orderly close as proof that its statement has not run, and repeats it. So every other end is a reset.
        set_reset_on_close(&client, true)?;
        for stream in [&client, &server] {
            stream.set_nodelay(true)?;
            // The relay's kernel answers the keepalives of both ends, so the relay has to send its own.
            set_keepalives(stream, Keepalives::default())?;
        }
        copy_bidirectional(&mut client, &mut server).await?;
        set_reset_on_close(&client, false)
    };
    tokio::select! {
        // What the server has already sent still reaches the client.
        biased;
        copied = copy => if let Err(error) = copied {
            tracing::debug!(%error, "a connection ended early");
        },
        Ok(()) = await_replaced(address, &mut listed) => {
            tracing::info!(service = target.service, server = ?address, "reset a connection to a replaced server");
        }
    }
}

/// None if the client has given up meanwhile. A new primary would otherwise start a process for each such client.
async fn await_server(
    client: &TcpStream,
    target: &Target,
    listed: &mut Listed,
) -> io::Result<Option<(TcpStream, Option<IpAddr>)>> {
    let mut last_error = io::ErrorKind::TimedOut.into();
    let attempts = async {
        loop {
            let endpoints = listed.borrow_and_update().clone();
            let attempt = async {
                let connected = target.try_connect(endpoints).await.map_err(|error| last_error = error);
                if connected.is_err() {
                    sleep(RETRY_PAUSE).await;
                }
                connected
            };
            tokio::select! {
                biased;
                connected = attempt => if let Ok(connected) = connected {
                    return Ok(Some(connected));
                },
                Ok(()) = listed.changed() => {}
            }
            if client.ready(Interest::READABLE | Interest::WRITABLE).await?.is_read_closed() {
                return Ok(None);
            }
        }
    };
    let outcome = timeout(WAIT_TIMEOUT, attempts).await;
    outcome.unwrap_or(Err(last_error))
}

/// A connection that went through the Service has reached one of the endpoints that are listed next.
async fn await_replaced(address: Option<IpAddr>, listed: &mut Listed) -> Result<(), watch::error::RecvError> {
    let mut candidates = Vec::from_iter(address);
    let is_replaced = |endpoints: &Option<Endpoints>| {
        let Some(endpoints) = endpoints else { return false };
        if candidates.is_empty() {
            candidates.extend(endpoints.0.keys());
        }
        !candidates.is_empty() && candidates.iter().all(|address| endpoints.is_replaced(*address))
    };
    listed.wait_for(is_replaced).await.map(drop)
}
