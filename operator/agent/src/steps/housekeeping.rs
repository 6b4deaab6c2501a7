//! Makes the roles once for each start of the server, and whenever the application's Secret changes. That work runs beside the control
//! loop, and its failure is only a warning (docs/developers/safeguards.md, "What serving may wait for").

use std::{sync::Arc, time::Duration};

use tokio::time::{Instant, timeout};
use tokio_util::task::AbortOnDropHandle;

use crate::{
    base::causes::describe_chain,
    postgres::{
        error::PostgresError,
        interface::Postgres,
        roles::{RolesError, WantedRoles},
    },
    state::{agent::Agent, housekeeping::RolesWork},
};

/// Making roles and a database may take longer than a probe.
const TIMEOUT: Duration = Duration::from_secs(20);
/// The work usually ends within this time, and then the first clients already find a changed password.
const MOMENT: Duration = Duration::from_secs(1);

/// # Errors
/// Only for new data, which waits until PostgreSQL has made or refused the roles.
pub(super) async fn keep_roles(agent: &Agent) -> Result<(), PostgresError> {
    let (server, generation) = (&agent.server, agent.server.postgres.generation());
    let mut state = server.housekeeping.lock().await;
    let wanted = match WantedRoles::read(&agent.layout, &agent.config()) {
        Err(error) if !state.is_data_new => {
            show(agent, Some(describe_chain(&error)));
            return Ok(());
        }
        wanted => wanted?,
    };
    if state.is_data_new {
        match make_roles(Arc::clone(&server.postgres), wanted.clone()).await {
            Ok(()) => server.note_roles(generation, wanted.clone()),
            // The attempts below report it.
            Err(PostgresError::Roles(RolesError::Sql(error))) if error.refusal().is_some() => {}
            Err(error) => return Err(error),
        }
        state.is_data_new = false;
    }
    state.roles.take_if(|work| work.generation != generation || work.wanted != wanted);
    if server.roles_are_applied(generation, &wanted) {
        show(agent, None);
    } else {
        let first = RolesWork { generation, wanted, running: None, failures: 0, next_at: Instant::now() };
        advance(agent, state.roles.get_or_insert(first)).await;
    }
    Ok(())
}

/// Begins an attempt if one is due, and takes the outcome of one that has ended.
async fn advance(agent: &Agent, work: &mut RolesWork) {
    let begins = work.running.is_none() && Instant::now() >= work.next_at;
    if begins {
        let attempt = make_roles(Arc::clone(&agent.server.postgres), work.wanted.clone());
        work.running = Some(AbortOnDropHandle::new(tokio::spawn(attempt)));
    }
    let Some(running) = work.running.as_mut().filter(|running| begins || running.is_finished()) else { return };
    let Ok(outcome) = timeout(MOMENT, running).await else { return };
    work.running = None;
    let error = match outcome {
        Ok(Ok(())) => return agent.server.note_roles(work.generation, work.wanted.clone()),
        // The status has a word of its own for that.
        Ok(Err(PostgresError::Sql(error))) if error.is_full() => {
            work.next_at = Instant::now() + 5 * MOMENT;
            return;
        }
        Ok(Err(error)) => error.to_string(),
        Err(panic) => panic.to_string(),
    };
    tracing::warn!(error, "failed to make the roles; the primary serves, and tries again");
    // A single failure can come from a client that has changed the same role at that moment.
    if work.failures > 0 {
        show(agent, Some(error));
    }
    work.next_at = Instant::now() + Duration::from_secs(1 << work.failures.min(6));
    work.failures = work.failures.saturating_add(1);
}

async fn make_roles(postgres: Arc<dyn Postgres>, wanted: WantedRoles) -> Result<(), PostgresError> {
    let made = postgres.connect(TIMEOUT).await?.ensure_roles(&wanted).await;
    // After a clean start the checkpointer plans its first sleep while the server still counts as recovering, so it would ignore
    // `archive_timeout` for a whole `checkpoint_timeout`. A reload wakes it.
    postgres.reload().await;
    made
}

fn show(agent: &Agent, error: Option<String>) {
    agent.board.update(|status| status.health.housekeeping_error = error);
}
