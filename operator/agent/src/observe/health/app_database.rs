//! Reports on the primary that the application's database was dropped. It does not create that database, because an undo of the drop
//! needs the name.

use pgherd_core::agent_api::Phase;

use super::{TIMEOUT, await_next_check};
use crate::{
    postgres::{
        roles::{RolesError, WantedRoles},
        sql::Session,
    },
    state::agent::Agent,
};

/// Never ends.
pub(super) async fn keep_reporting(agent: &Agent) {
    loop {
        let status = agent.board.status();
        let found =
            if status.phase == Phase::Primary && status.is_primary { find_dropped(agent).await } else { Ok(None) };
        match found {
            Ok(dropped) => agent.board.update(|status| status.health.dropped_database = dropped),
            Err(error) => tracing::warn!(%error, "failed to check the application's database"),
        }
        let is_dropped = agent.board.status().health.dropped_database.is_some();
        await_next_check(agent, &agent.server.postgres.log().clues.missing_database, is_dropped).await;
    }
}

async fn find_dropped(agent: &Agent) -> Result<Option<String>, RolesError> {
    let wanted = WantedRoles::read(&agent.layout, &agent.config())?;
    // A name that is new in the Secret has yet to get its database.
    let was_created = agent.server.roles_are_applied(agent.server.postgres.generation(), &wanted);
    let Some(app) = wanted.app.filter(|_| was_created) else { return Ok(None) };
    let session = Session::connect_own(&agent.layout, "postgres", TIMEOUT).await?;
    let rows = session.query("SELECT 1 FROM pg_database WHERE datname = $1", &[&app.dbname]).await?;
    Ok(rows.is_empty().then_some(app.dbname))
}
