//! Checks that the postmaster accepts new connections. The agent's own session can't show that, because open sessions keep working while
//! the postmaster hangs. It only notes the times; [`crate::slowness`] judges them.

use std::{io, path::Path, pin::pin, sync::Arc, time::Duration};

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::UnixStream,
    time::{sleep, timeout},
};

use crate::agent::Agent;

/// A new connection is opened this often. Each one costs the server a short-lived process.
const CONNECT_EVERY: Duration = Duration::from_secs(3);
/// An answer that has taken this long is late.
const LATE: Duration = Duration::from_secs(1);
/// The message `SSLRequest`. The server answers it before any login, so neither `max_connections` nor a lock on a catalog can delay the answer.
const SSL_REQUEST: [u8; 8] = [0, 0, 0, 8, 0x04, 0xD2, 0x16, 0x2F];

/// Opens one connection after the other, and waits for each answer however long it takes; never ends.
pub async fn keep_connecting(agent: Arc<Agent>) {
    let (server, layout) = (&agent.server, &agent.layout);
    let socket = layout.socket_dir.join(format!(".s.PGSQL.{}", layout.postgres_port));
    loop {
        sleep(CONNECT_EVERY).await;
        if server.role().is_none() {
            continue;
        }
        server.vitals.connection_begun.note();
        let mut answer = pin!(greet(&socket));
        let outcome = loop {
            match timeout(LATE, &mut answer).await {
                Ok(outcome) => break outcome,
                Err(_) => server.postgres.slow_down_busy_clients().await,
            }
        };
        match outcome {
            // The postmaster's queue of connections is full, so the wait goes on.
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => await_room(&socket).await,
            // A server that is down or starting does not hang. The samples report it.
            Err(error) => tracing::debug!(error = %error, "a new connection to PostgreSQL failed"),
            Ok(()) => {}
        }
        server.vitals.connection_ended.note();
    }
}

async fn await_room(socket: &Path) {
    while greet(socket).await.is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock) {
        sleep(LATE).await;
    }
}

/// Returns once the server has sent its first byte.
async fn greet(socket: &Path) -> io::Result<()> {
    let mut stream = UnixStream::connect(socket).await?;
    stream.write_all(&SSL_REQUEST).await?;
    stream.read_u8().await.map(drop)
}
