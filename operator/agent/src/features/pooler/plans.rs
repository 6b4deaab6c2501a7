//! Replaces the server connections after a migration has changed what a prepared statement returns.
//!
//! In mode `Transaction`, PgBouncer shares each prepared statement among all clients, for as long as a server connection lives. So even
//! a restarted application would get the error "cached plan must not change result type" for an hour.

use std::{collections::BTreeSet, time::Duration};

use futures::future::join_all;
use tokio::time::Instant;

use super::{
    console::{Console, ConsoleError, Server},
    primary::Instance,
};

/// A direct client that keeps causing that error must not have the connections replaced all the time.
const PAUSE: Duration = Duration::from_secs(5);

pub(super) struct StalePlans {
    /// No server connection is older than this, apart from those that will be closed anyway.
    renewed_at: Instant,
    /// The instances are not asked before this.
    ask_at: Instant,
}

impl StalePlans {
    pub(super) fn new() -> Self {
        Self { renewed_at: Instant::now(), ask_at: Instant::now() }
    }

    pub(super) async fn renew(&mut self, console: &Console, servers: &[Server]) -> Result<(), ConsoleError> {
        // `RECONNECT` counts an interrupted login as a failure, and PgBouncer would then turn clients away.
        if Instant::now() < self.ask_at || servers.iter().any(|server| server.is_opening) {
            return Ok(());
        }
        let prepared = servers.iter().filter(|server| server.has_prepared_statements && !server.is_outdated);
        let addresses = BTreeSet::from_iter(prepared.filter_map(|server| server.address));
        let ages = join_all(addresses.into_iter().map(|address| Instance::at(address).age_of_stale_plan())).await;
        let is_stale = ages.into_iter().flatten().any(|age| age < self.renewed_at.elapsed());
        if is_stale && !console.list_servers().await?.iter().any(|server| server.is_opening) {
            console.run("RECONNECT").await?;
            tracing::info!("the server connections are replaced, because a prepared statement is out of date");
            (self.renewed_at, self.ask_at) = (Instant::now(), Instant::now() + PAUSE);
        }
        Ok(())
    }
}
