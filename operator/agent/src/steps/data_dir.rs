//! Which member the data directory is: a step reads that, and writes it when it has made a new one.

use std::io;

use crate::{
    base::{file_work, layout::Layout},
    observe::health::checksums,
    state::{agent::Agent, error::StepError, status},
    volume::{
        durable::sync_data_directory,
        local_state::{FILE_NAME, LocalState, LocalStateError},
        marker,
    },
};

/// What this data directory knows of itself; it must be there.
pub fn read_local(layout: &Layout) -> Result<LocalState, StepError> {
    let missing = || LocalStateError::Io {
        action: "read",
        path: layout.pgdata.join(FILE_NAME),
        source: io::ErrorKind::NotFound.into(),
    };
    Ok(LocalState::read(&layout.pgdata)?.ok_or_else(missing)?)
}

/// Syncs the data directory, writes who it is, and removes the marker: from here on it may be started.
pub async fn complete(agent: &Agent, local: &LocalState, system_id: &str) -> Result<(), StepError> {
    let pgdata = agent.layout.pgdata.clone();
    let synced = file_work::run(move || sync_data_directory(&pgdata)).await;
    synced.map_err(|error| StepError::Files {
        action: "sync",
        path: agent.layout.pgdata.clone(),
        source: error.into(),
    })??;
    local.write(&agent.layout.pgdata)?;
    // pg_rewind copies only what has changed, so damaged pages stay.
    if marker::is_disposable(&agent.layout) {
        checksums::forget(agent)?;
    }
    marker::unmark(&agent.layout)?;
    status::show_local(&agent.board, Some(local), Some(system_id));
    Ok(())
}
