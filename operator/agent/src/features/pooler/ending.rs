//! A pod that ends serves its clients for as long as its grace period allows.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use pgherd_core::agent_api::GRACE_PERIOD_SECONDS;
use tokio::time::{Instant, sleep, timeout};

use super::{
    bouncer::END_TIMEOUT,
    console::{Console, ConsoleError},
};
use crate::base::{causes::describe_chain, end_signals::EndSignals};

/// The manual promises this time.
const SERVE_ON: Duration = Duration::from_secs(55);
const _: () = assert!(SERVE_ON.as_secs() + END_TIMEOUT.as_secs() < GRACE_PERIOD_SECONDS as u64);
/// The pod ends earlier if it has had no client for so long. Nodes need that time to stop sending new ones.
const NODES_LEARN: Duration = Duration::from_secs(1);
const POLL: Duration = Duration::from_millis(100);

/// Returns when PgBouncer is to shut down. From then on it begins no transaction, and takes no cancel request.
pub(super) async fn await_end(mut signals: EndSignals, folder: PathBuf) {
    signals.recv().await;
    if let Ok(Err(error)) = timeout(SERVE_ON, await_no_clients(&folder)).await {
        tracing::warn!(error = %describe_chain(&error), "failed to ask PgBouncer for its clients");
    }
}

async fn await_no_clients(folder: &Path) -> Result<(), ConsoleError> {
    let (console, mut seen_at) = (Console::open(folder).await?, Instant::now());
    while seen_at.elapsed() < NODES_LEARN {
        sleep(POLL).await;
        if console.list_pools().await?.iter().any(|pool| pool.served + pool.waiting > 0) {
            seen_at = Instant::now();
        }
    }
    Ok(())
}
