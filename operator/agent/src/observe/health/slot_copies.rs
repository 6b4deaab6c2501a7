//! Brings a replica's copies of the failover slots up to date before a switchover. PostgreSQL lets them lag by up to 30 seconds, and the
//! former primary gets a usable copy at once only if its successor's slot is as far as its own was.

use pgherd_core::agent_api::SlotState;

use crate::{lease::holding::Seen, state::agent::Agent};

/// Never ends.
pub(super) async fn keep_refreshing(agent: &Agent) {
    let mut register = agent.lease.register.subscribe();
    let is_moving = |seen: &Option<Seen>| seen.as_ref().is_some_and(|seen| seen.lease.register.handover.is_some());
    while register.wait_for(is_moving).await.map(drop).is_ok() {
        let slots = agent.board.status().health.slots.unwrap_or_default();
        if slots.values().any(|state| matches!(state, SlotState::UsableCopy | SlotState::PendingCopy)) {
            // A reload wakes the process that copies the slots.
            agent.server.postgres.reload().await;
        }
        let _ended = register.wait_for(|seen| !is_moving(seen)).await.map(drop);
    }
}
