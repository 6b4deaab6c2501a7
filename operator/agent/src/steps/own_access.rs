//! Repairs the agent's access to its primary after somebody has changed the role or the database `postgres`. The replicas get the
//! repair with the WAL.

use std::time::Duration;

use pgherd_core::agent_api::{Incident, Phase};
use tokio::time::Instant;

use super::stop::stop_within;
use crate::{
    base::{causes::describe_chain, clock::wall_time},
    postgres::{config::Role, own_access::OwnAccess},
    state::agent::Agent,
};

const TIMEOUT: Duration = Duration::from_secs(5);
/// The pause between two attempts.
const PAUSE: Duration = Duration::from_secs(5);

/// True if the repair has stopped the server. The next step starts it again.
pub(super) async fn repair(agent: &Agent, role: &Role) -> bool {
    let (server, postgres) = (&agent.server, &agent.server.postgres);
    let mut state = server.housekeeping.lock().await;
    let Some(refusal) = agent.board.status().health.refused_session else {
        if server.sample().is_some() {
            state.restarted_for.clear();
        }
        return false;
    };
    if state.repaired_at.is_some_and(|at| at.elapsed() < PAUSE) {
        return false;
    }
    state.repaired_at = Some(Instant::now());
    let session = postgres.connect(TIMEOUT).await;
    // The fault may have passed by itself, and a repair would then be a false alarm.
    if let Ok(session) = &session
        && session.sample().await.is_ok_and(|sample| !matches!(sample.access, OwnAccess::Refused(_)))
    {
        return false;
    }
    let (repaired, is_stopped) = match async { session?.repair_access().await }.await {
        // A restart that has not helped is not repeated.
        Err(error) if error.is_shut_out() && state.restarted_for.insert(error.to_string()) => {
            agent.board.set_phase(Phase::Starting, "PostgreSQL restarts, so that pgherd can repair its own access");
            stop_within(agent, Duration::MAX).await;
            server.set_role(None);
            agent.wake.notify_one();
            (postgres.repair_access_alone(role, &error).await, true)
        }
        repaired => (repaired.map_err(Into::into), false),
    };
    match repaired {
        Ok(()) => {
            let how = if is_stopped { "restarted PostgreSQL and " } else { "" };
            let what = format!(
                "pgherd {how}restored its superuser and its database postgres, because of this fault: {refusal}"
            );
            tracing::warn!("{what}");
            agent
                .board
                .update(|status| status.health.last_repair = Some(Incident { at: wall_time().as_second(), what }));
        }
        Err(error) => tracing::warn!(error = describe_chain(&error), "failed to repair the agent's access"),
    }
    is_stopped
}
