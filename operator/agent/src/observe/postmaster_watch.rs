//! Checks that the postmaster accepts new connections. The agent's own session can't show that, because open sessions keep working while
//! the postmaster hangs. It only notes the times; [`crate::observe::slowness`] judges them.

use std::{io, path::Path, pin::pin, sync::Arc, time::Duration};

use tokio::time::{sleep, timeout};

use crate::{
    postgres::greeting::{greet, locate_socket},
    state::agent::Agent,
};

/// A new connection is opened this often. Each one costs the server a short-lived process.
const CONNECT_EVERY: Duration = Duration::from_secs(3);
/// An answer that has taken this long is late.
const LATE: Duration = Duration::from_secs(1);

/// Opens one connection after the other, and waits for each answer however long it takes; never ends.
pub async fn keep_connecting(agent: Arc<Agent>) {
    let (server, layout) = (&agent.server, &agent.layout);
    let socket = locate_socket(layout);
    loop {
        agent.tick(CONNECT_EVERY).await;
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
