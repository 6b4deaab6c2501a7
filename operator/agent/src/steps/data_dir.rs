//! Which member the data directory is: a step reads that, and writes it when it has made a new one.

use std::io;

use crate::{
    base::layout::Layout,
    observe::health::checksums,
    state::{agent::Agent, error::StepError, status},
    volume::{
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

/// Writes who the data directory is and removes the marker: from here on it may be started.
pub fn complete(agent: &Agent, local: &LocalState, system_id: &str) -> Result<(), StepError> {
    local.write(&agent.layout.pgdata)?;
    // pg_rewind copies only what has changed, so damaged pages stay.
    if marker::is_disposable(&agent.layout) {
        checksums::forget(agent)?;
    }
    marker::unmark(&agent.layout)?;
    status::show_local(&agent.board, Some(local), Some(system_id));
    Ok(())
}
