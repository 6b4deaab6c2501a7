//! Closes the connections whose other end is gone, which PgBouncer does not do while a client uses them. The client gets an error, and
//! its place in the pool is free.

use std::{collections::BTreeSet, time::Duration};

use pgherd_core::{agent_api::POSTGRES_PORT, pooling::silence::Silence};
use tokio::time::{Instant, sleep};

use super::{
    ASK_EVERY,
    console::{Console, ConsoleError, PoolClient, Server},
    sockets::{Socket, list_unanswered},
};
use crate::base::causes::describe_chain;

/// A new primary has normally accepted a pool's first connection after this time, and the clients that waited have logged in.
const FIRST_LOGINS: Duration = Duration::from_secs(1);
/// PgBouncer looks at its timeouts three times a second.
const TIMEOUTS_CHECKED: Duration = Duration::from_millis(400);
const LOGIN_TIMEOUT: &str = "client_login_timeout";

fn find_socket(server: &Server) -> Option<Socket> {
    Some(Socket { local_port: server.local_port, address: server.address?, port: POSTGRES_PORT })
}

/// Right after the change to a new primary, these are all connections to the former one.
pub(super) async fn list_outdated(console: &Console) -> Result<BTreeSet<Socket>, ConsoleError> {
    Ok(console.list_servers().await?.iter().filter(|server| server.is_outdated).filter_map(find_socket).collect())
}

/// Closes the connections to a primary that a failover has replaced. Clients that are idle or waiting stay.
pub(super) async fn close_former(console: Console, lost: BTreeSet<Socket>) {
    if let Err(error) = close_all(&console, &lost).await {
        tracing::warn!(error = %describe_chain(&error), "failed to close the connections to the former primary");
    }
}

async fn close_all(console: &Console, lost: &BTreeSet<Socket>) -> Result<(), ConsoleError> {
    let began = Instant::now();
    loop {
        let is_lost = |server: &Server| server.is_outdated && find_socket(server).is_some_and(|it| lost.contains(&it));
        let (mut dead, live): (Vec<_>, Vec<_>) = console.list_servers().await?.into_iter().partition(is_lost);
        dead.retain(|server| server.client.is_some());
        if dead.is_empty() {
            return Ok(());
        }
        let is_late = began.elapsed() >= FIRST_LOGINS;
        // If the pause has interrupted a login, PgBouncer turns clients away from a pool without connections until the next login
        // has worked. So one dead connection stays until then.
        for opening in live.iter().filter(|server| server.is_opening && !is_late) {
            let has_connection = live.iter().any(|server| server.pool == opening.pool && !server.is_opening);
            if let Some(kept) = dead.iter().position(|server| server.pool == opening.pool).filter(|_| !has_connection) {
                dead.swap_remove(kept);
            }
        }
        let clients = console.list_clients().await?;
        if clients.iter().all(|client| client.id.is_none()) {
            return close_databases(console, &dead).await;
        }
        let users: Vec<_> = clients.iter().filter(|client| dead.iter().any(|it| is_used_by(it, client))).collect();
        close_clients(console, &users, "the former primary is lost").await?;
        if is_late {
            return if users.len() < dead.len() { close_lookups(console).await } else { Ok(()) };
        }
        sleep(ASK_EVERY).await;
    }
}

fn is_used_by(server: &Server, client: &PoolClient) -> bool {
    server.client.as_ref() == Some(&client.pointer)
}

async fn close_clients(console: &Console, clients: &[&PoolClient], why: &str) -> Result<(), ConsoleError> {
    let mut closed = 0;
    for id in clients.iter().filter_map(|client| client.id) {
        match console.run(&format!("KILL_CLIENT {id}")).await {
            Ok(()) => closed += 1,
            // The client has gone meanwhile.
            Err(ConsoleError::Request(error)) if error.as_db_error().is_some() => {}
            Err(error) => return Err(error),
        }
    }
    if closed > 0 {
        tracing::info!(closed, why, "closed the connections of clients");
    }
    Ok(())
}

/// `KILL_CLIENT` does not find a client whose password is being looked up. A short timeout for logins closes it.
async fn close_lookups(console: &Console) -> Result<(), ConsoleError> {
    let settings = console.list_settings().await?;
    let (_, usual) =
        settings.iter().find(|(name, _)| name == LOGIN_TIMEOUT).ok_or(ConsoleError::Column(LOGIN_TIMEOUT))?;
    console.run(&format!("SET {LOGIN_TIMEOUT} = {}", FIRST_LOGINS.as_secs())).await?;
    sleep(TIMEOUTS_CHECKED).await;
    console.run(&format!("SET {LOGIN_TIMEOUT} = '{usual}'")).await
}

/// PgBouncer before 1.24 can only close all clients of a database. That is better than a pool that stays full.
async fn close_databases(console: &Console, dead: &[Server]) -> Result<(), ConsoleError> {
    for database in BTreeSet::from_iter(dead.iter().map(|server| server.pool.database.replace('"', "\"\""))) {
        console.run(&format!("KILL \"{database}\"")).await?;
        console.run(&format!("RESUME \"{database}\"")).await?;
        tracing::info!(database, "closed all connections to a database, because the former primary is lost");
    }
    Ok(())
}

/// Finds the clients and servers that have been silent for as long as the keepalives allow.
#[derive(Default)]
pub(super) struct SilentEnds(Silence<Socket>);

impl SilentEnds {
    /// Closes each silent client, and each client that uses a silent server.
    pub(super) async fn close(
        &mut self,
        console: &Console,
        now: Duration,
        limit: Duration,
    ) -> Result<(), ConsoleError> {
        let sockets = list_unanswered().await.unwrap_or_else(|error| {
            tracing::warn!(%error, "failed to read the state of the pod's connections");
            Vec::new()
        });
        let dead = self.0.find_dead(sockets, now, limit);
        if dead.is_empty() {
            return Ok(());
        }
        let mut servers = console.list_servers().await?;
        servers.retain(|server| find_socket(server).is_some_and(|socket| dead.contains(&socket)));
        let is_dead = |client: &&PoolClient| {
            let socket = client.address.map(|address| Socket { local_port: POSTGRES_PORT, address, port: client.port });
            socket.is_some_and(|socket| dead.contains(&socket)) || servers.iter().any(|it| is_used_by(it, client))
        };
        let clients = console.list_clients().await?;
        close_clients(console, &Vec::from_iter(clients.iter().filter(is_dead)), "the client or its server is silent")
            .await
    }
}
