//! Lowering what a standby must have as high as its primary: a promoted standby still has it. Where the role has moved on purpose, the new
//! primary starts once more before a client is let in, with what its configuration says; its standbys may then have as little.

use std::time::Duration;

use pgherd_core::{
    cluster::register::{FailoverKind, Register},
    postgres::outdated::find_outdated,
};

use super::stop::stop_within;
use crate::{postgres::probe::Sample, state::agent::Agent};

/// Stops the server that was just promoted if it has more than it was configured with; true then. The next step starts it as the
/// primary that it is.
pub async fn stop_if_raised(agent: &Agent, register: &Register, sample: &Sample) -> bool {
    let config = agent.config();
    let on_purpose = register.failover.as_ref().is_some_and(|note| is_on_purpose(note.kind));
    // Whoever waits for the end of an outage does not wait longer for this.
    if !on_purpose && config.instances > 1 {
        return false;
    }
    let raised =
        find_outdated(&sample.pending_restart, &sample.sizes, &config.parameters, sample.server_version / 10_000)
            .raised;
    if raised.is_empty() {
        return false;
    }
    tracing::info!(parameters = ?raised, "the new primary starts once more, with less of them");
    stop_within(agent, Duration::MAX).await;
    agent.server.set_role(None);
    agent.wake.notify_one();
    true
}

/// The former primary stopped by itself, or was asked to.
fn is_on_purpose(kind: FailoverKind) -> bool {
    matches!(kind, FailoverKind::Released | FailoverKind::Switchover)
}
