//! Looks after the runs and the loads, which are processes outside of the agent. An instance reports its runs, a temporary copy reports
//! that it is being read, and a primary drops what a load has left that died with its pod.

use pgherd_core::agent_api::Phase;
use pgherd_loader::{
    database::drop_orphans,
    protocol::{IS_BEING_READ, NAME_PREFIX, READERS_PREFIX},
    runner::record,
};
use tokio::sync::Notify;

use super::{TICK, TIMEOUT, await_next_check};
use crate::{
    postgres::{
        loader::{name_folder, observe_site},
        sql::{Session, SqlError},
    },
    state::agent::Agent,
};

/// Never ends.
pub(super) async fn keep_reporting_runs(agent: &Agent) {
    let mut reported = Vec::new();
    loop {
        // It may wait for the lock of a file.
        let folder = name_folder(&agent.layout);
        match tokio::task::spawn_blocking(move || record::list(&folder)).await {
            Ok(Ok(runs)) if runs == reported => {}
            Ok(Ok(runs)) => {
                agent.board.update(|status| status.health.runs.clone_from(&runs));
                reported = runs;
            }
            Ok(Err(error)) => tracing::warn!(%error, "failed to read the records of the runs"),
            Err(error) => tracing::warn!(%error, "failed to wait for the records of the runs"),
        }
        agent.tick(TICK).await;
    }
}

/// Never ends.
pub(super) async fn keep_reporting_readers(agent: &Agent) {
    let mut reported = false;
    loop {
        let has_readers =
            agent.config().hba.iter().any(|rule| rule.user.trim_start_matches('+').starts_with(READERS_PREFIX));
        let found =
            if has_readers && agent.board.status().is_primary { ask(agent, IS_BEING_READ).await } else { Ok(false) };
        match found {
            Ok(is_read) if is_read == reported => {}
            Ok(is_read) => {
                agent.board.update(|status| status.health.is_being_read = is_read);
                reported = is_read;
            }
            Err(error) => tracing::warn!(%error, "failed to find out whether this copy is being read"),
        }
        agent.tick(TICK).await;
    }
}

/// Never ends.
pub(super) async fn keep_dropping_orphans(agent: &Agent) {
    let no_hint = Notify::new();
    loop {
        let status = agent.board.status();
        let is_primary = status.phase == Phase::Primary && status.is_primary;
        if is_primary && let Err(error) = drop_if_any(agent).await {
            tracing::warn!(%error, "failed to drop the databases of interrupted loads");
        }
        // A new primary looks at once.
        await_next_check(agent, &no_hint, !is_primary).await;
    }
}

async fn drop_if_any(agent: &Agent) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    if ask(agent, &format!("SELECT EXISTS (SELECT FROM pg_database WHERE starts_with(datname, '{NAME_PREFIX}'))"))
        .await?
    {
        for database in drop_orphans(&observe_site(&agent.layout)?).await? {
            tracing::info!(database, "dropped the database of an interrupted load");
        }
    }
    Ok(())
}

async fn ask(agent: &Agent, query: &str) -> Result<bool, SqlError> {
    Ok(Session::connect_own(&agent.layout, "postgres", TIMEOUT).await?.one(query, &[]).await?.get(0))
}
