//! Reports a tablespace as soon as a user has created it, because no cluster can be restored from a backup that has one.

use super::TICK;
use crate::{
    base::{causes::describe_chain, file_work},
    state::agent::Agent,
    volume::tablespaces::list_tablespaces,
};

/// So many folders are named.
const NAMED: usize = 5;

/// Never ends.
pub(super) async fn keep_reporting(agent: &Agent) {
    loop {
        let pgdata = agent.layout.pgdata.clone();
        let listed = file_work::run(move || list_tablespaces(&pgdata).map_err(|error| describe_chain(&error))).await;
        match listed.map_err(|error| describe_chain(&error)).flatten() {
            Ok(folders) => {
                agent.board.update(|status| status.health.tablespaces = folders.into_iter().take(NAMED).collect())
            }
            Err(error) => tracing::warn!(error, "failed to look for tablespaces"),
        }
        agent.tick(TICK).await;
    }
}
