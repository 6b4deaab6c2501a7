//! Gives a standby's data directory up: it is moved aside, the next step makes a new copy, and the old one is deleted once that is safe.

use std::{fs, time::Duration};

use pgherd_core::cluster::removal::{RemovalError, decide_directory_removal};

use super::{
    aside::{FORMER, name_aside, observe_aside, read_lineage},
    data_dir::{self, Purpose},
    former_data::rename,
    upstream::{locate, meet},
};
use crate::{
    agent::Agent,
    error::StepError,
    lease::holding::LeaseError,
    postgres::{process::StopMode, wal_volume::remove_unused},
};

/// A standby is stopped cleanly within this time, or killed.
const STOP_PATIENCE: Duration = Duration::from_secs(10);

/// Moves the data directory aside and marks what comes next as a copy, for the reason `why`.
pub async fn move_aside(agent: &Agent, why: String) -> Result<(), StepError> {
    agent.server.postgres.stop(StopMode::Fast, STOP_PATIENCE).await;
    agent.server.set_role(None);
    data_dir::clear(&agent.layout)?;
    data_dir::mark_because(&agent.layout, Purpose::Copy, Some(why))?;
    agent.server.set_diverged(false);
    agent.server.streaming.note_streaming();
    agent.archive.hold_backup(None);
    Ok(())
}

/// Deletes the data directories that were moved aside, each only while `primary` is the holder and serves the same database.
/// A directory of another or an unknown database gets a name under which it stays.
///
/// # Errors
/// [`StepError::NotYet`] says why one has to stay.
pub async fn remove_aside(agent: &Agent, primary: &str) -> Result<(), StepError> {
    for path in observe_aside(&agent.layout)? {
        let register = agent.lease.refresh().await.map_err(LeaseError::from)?.lease.register;
        meet(agent, &register, &locate(agent, primary)).await?;
        let lineage = read_lineage(&path);
        match decide_directory_removal(&register, Some(primary), &agent.identity.pod, &lineage) {
            Ok(()) => {
                tracing::info!(path = %path.display(), primary, "removing an old data directory: the primary has everything");
                fs::remove_dir_all(&path).map_err(|source| StepError::Files { action: "remove", path, source })?;
            }
            Err(why @ RemovalError::OtherDatabase) => {
                tracing::warn!(%why, "an old data directory stays until a person deletes it");
                rename(&agent.layout, &path, &name_aside(&agent.layout, FORMER, &lineage))?;
            }
            Err(why) => return Err(StepError::NotYet(format!("its old data directory stays: {why}"))),
        }
    }
    let path = agent.layout.place_of_wal().to_owned();
    remove_unused(&agent.layout).map_err(|source| StepError::Files { action: "remove old WAL from", path, source })
}
