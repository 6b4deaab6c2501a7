//! A pod that ends serves its clients for as long as its grace period allows.

use std::{path::PathBuf, time::Duration};

use pgherd_core::agent_api::GRACE_PERIOD_SECONDS;
use tokio::time::timeout;

use super::{bouncer::END_TIMEOUT, console::Console};
use crate::base::{
    causes::describe_chain,
    end_signals::{EndSignals, await_no_clients},
};

/// The manual promises this time.
const SERVE_ON: Duration = Duration::from_secs(55);
const _: () = assert!(SERVE_ON.as_secs() + END_TIMEOUT.as_secs() < GRACE_PERIOD_SECONDS as u64);
/// The pod ends earlier if it has had no client for so long. Nodes need that time to stop sending new ones.
const NODES_LEARN: Duration = Duration::from_secs(1);

/// Returns when PgBouncer is to shut down. From then on it begins no transaction, and takes no cancel request.
pub(super) async fn await_end(mut signals: EndSignals, folder: PathBuf) {
    signals.recv().await;
    let idle = async {
        let console = Console::open(&folder).await?;
        let has_clients = || async {
            console.list_pools().await.map(|pools| pools.iter().any(|pool| pool.served + pool.waiting > 0))
        };
        await_no_clients(NODES_LEARN, has_clients).await
    };
    if let Ok(Err(error)) = timeout(SERVE_ON, idle).await {
        tracing::warn!(error = %describe_chain(&error), "failed to ask PgBouncer for its clients");
    }
}
