//! Reports that the poolers keep closing their connections, because clients change `search_path`. Such clients get a small part of the
//! usual throughput, and no error tells them why.

use std::time::Duration;

use tokio::{
    sync::Notify,
    time::{sleep, timeout},
};

use super::build_incident;
use crate::state::agent::Agent;

/// So many closed connections within [`WITHIN`] are reported. A migration that sets its path a few times is not.
const CLOSED: u32 = 30;
const WITHIN: Duration = Duration::from_secs(30);
/// The report is not repeated sooner.
const PAUSE: Duration = Duration::from_secs(3600);

/// Never ends.
pub(super) async fn keep_reporting(agent: &Agent) {
    loop {
        await_many(&agent.server.postgres.log().clues.closing_reset).await;
        let what = format!(
            "the poolers closed {CLOSED} connections within {} seconds, because clients had changed search_path",
            WITHIN.as_secs()
        );
        tracing::warn!(what, "clients of the poolers are slow");
        agent.board.update(|status| status.health.last_slow_reset = Some(build_incident(what)));
        sleep(PAUSE).await;
    }
}

async fn await_many(closed: &Notify) {
    loop {
        closed.notified().await;
        let more = async {
            for _ in 1..CLOSED {
                closed.notified().await;
            }
        };
        if timeout(WITHIN, more).await.is_ok() {
            return;
        }
    }
}
