//! The remedy for a PostgreSQL that hangs: a restart. [`crate::observe::slowness`] finds out for how long it has been silent.

use pgherd_core::cluster::slowness::is_hung;

use super::stop::stop_now;
use crate::state::agent::Agent;

/// Stops a PostgreSQL that has hung for minutes on a healthy disk, so that the next step starts it again; true then.
pub async fn stop_if_hung(agent: &Agent) -> bool {
    let is_due = is_hung(agent.board.status().slowness, agent.config().timings.stall_ms) && agent.server.has_answered();
    if is_due {
        stop_now(agent, "PostgreSQL has hung for minutes, so it is restarted").await;
        agent.wake.notify_one();
    }
    is_due
}
