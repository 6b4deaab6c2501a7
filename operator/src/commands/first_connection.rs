//! A Job repeats its first connection to each server. A network plugin learns of a new pod some time after the pod has started, and
//! until then NetworkPolicies refuse it. Another attempt of the Job would not help, because it runs in another new pod.

use std::{error::Error, io, time::Duration};

use pgherd_backup::{
    replication::{ConnectOptions, ReplicationError},
    store::{ObjectStore, StoreError},
};
use pgherd_controllers::telemetry::error_chain;
use tokio::{
    net::TcpStream,
    time::{Instant, sleep, timeout},
};

const TIMEOUT: Duration = Duration::from_secs(60);
const PAUSE: Duration = Duration::from_millis(500);

/// Probes the store until it answers, or until a token that has expired is renewed. An answer such as "wrong credentials" is returned at once.
pub(super) async fn await_store(store: &ObjectStore) -> Result<(), StoreError> {
    repeat(|| store.probe(), |error| matches!(error, StoreError::Unreachable { .. }) || error.is_expired()).await
}

/// Waits until PostgreSQL's port accepts a connection.
pub(super) async fn await_postgres(server: &ConnectOptions) -> Result<(), ReplicationError> {
    let (host, port) = (server.host.as_str(), server.port);
    let connected = await_connection(server.connect_timeout, || TcpStream::connect((host, port))).await;
    connected.map(drop).map_err(|source| ReplicationError::Connect { address: format!("{host}:{port}"), source })
}

/// Opens a connection, and gives each try the time `limit`. A failed TLS handshake is returned at once.
pub(super) async fn await_connection<T, F>(limit: Duration, open: impl Fn() -> F) -> io::Result<T>
where
    F: Future<Output = io::Result<T>>,
{
    // A name that can't be resolved has no kind of its own, so this names the kind that TLS reports instead.
    repeat(|| async { timeout(limit, open()).await? }, |error: &io::Error| error.kind() != io::ErrorKind::InvalidData)
        .await
}

async fn repeat<T, E, F>(connect: impl Fn() -> F, is_unreachable: fn(&E) -> bool) -> Result<T, E>
where
    E: Error + 'static,
    F: Future<Output = Result<T, E>>,
{
    let deadline = Instant::now() + TIMEOUT;
    loop {
        match connect().await {
            Err(error) if is_unreachable(&error) && Instant::now() < deadline => {
                tracing::info!(error = error_chain(&error), "the first connection failed; trying again");
            }
            outcome => return outcome,
        }
        sleep(PAUSE).await;
    }
}

#[cfg(test)]
mod tests {
    use std::io::ErrorKind::{self, ConnectionRefused, InvalidData, TimedOut};

    use super::*;

    /// Connects through a network that fails for some seconds: with this error, or else by dropping the packets.
    async fn connect(failure: Option<ErrorKind>, seconds: u64) -> Result<(), ErrorKind> {
        let admitted_at = Instant::now() + Duration::from_secs(seconds);
        let open = || async move {
            match failure {
                _ if Instant::now() >= admitted_at => Ok(()),
                Some(kind) => Err(kind.into()),
                None => std::future::pending().await,
            }
        };
        await_connection(Duration::from_secs(15), open).await.map_err(|error| error.kind())
    }

    #[tokio::test(start_paused = true)]
    async fn a_refused_or_dropped_connection_is_repeated_for_a_minute() {
        assert_eq!(connect(Some(ConnectionRefused), 59).await, Ok(()));
        assert_eq!(connect(Some(ConnectionRefused), 62).await, Err(ConnectionRefused));
        assert_eq!(connect(None, 45).await, Ok(()));
        assert_eq!(connect(None, 62).await, Err(TimedOut));
    }

    #[tokio::test(start_paused = true)]
    async fn a_failed_handshake_is_not_repeated() {
        assert_eq!(connect(Some(InvalidData), 1).await, Err(InvalidData));
    }
}
