//! Reports on the primary that a database was dropped which the application's Secret or `spec.roles` declares.

use pgherd_core::{
    agent_api::Phase,
    postgres::roles::databases::{Declarer, KnownDatabase},
};

use super::{TIMEOUT, await_next_check};
use crate::{
    postgres::{
        declared_databases::{explain_gone, read_record},
        sql::{Session, SqlError},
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
            Ok(dropped) => agent.board.update(|status| {
                let explain = |known: &KnownDatabase| explain_gone(&agent.config(), &known.name, &known.creation);
                status.health.dropped_database_advice = dropped.as_ref().map(explain);
                status.health.dropped_database = dropped.map(|known| known.name);
            }),
            Err(error) => tracing::warn!(%error, "failed to check the declared databases"),
        }
        let is_dropped = agent.board.status().health.dropped_database.is_some();
        await_next_check(agent, &agent.server.postgres.log().clues.missing_database, is_dropped).await;
    }
}

/// A PostgresRole reports its own databases.
async fn find_dropped(agent: &Agent) -> Result<Option<KnownDatabase>, SqlError> {
    let session = Session::connect_own(&agent.layout, "postgres", TIMEOUT).await?;
    let (record, present) =
        (read_record(&session).await?, session.list("SELECT datname::text FROM pg_database").await?);
    let is_dropped = |known: &KnownDatabase| {
        matches!(known.declarer, Declarer::Secret | Declarer::Spec) && !present.contains(&known.name)
    };
    Ok(record.0.into_iter().find(is_dropped))
}
