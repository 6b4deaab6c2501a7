//! Gives a standby's data directory up: it is moved aside, the next step makes a new copy, and the old one is deleted once that is safe.

use std::path::Path;

use pgherd_core::cluster::removal::RemovalError;

use super::{
    stop::stop_within,
    upstream::{locate, meet},
};
use crate::{
    lease::holding::LeaseError,
    state::{agent::Agent, error::StepError},
    volume::{
        VolumeError,
        aside::{keep_aside, observe_aside},
        marker::{Purpose, mark_because},
        orphans::observe_orphans,
        pgdata,
        removal::{Proof, Serving, remove},
    },
};

/// Moves the data directory aside and marks what comes next as a copy, for the reason `why`.
pub async fn move_aside(agent: &Agent, why: String) -> Result<(), StepError> {
    // This data is given up, so a long checkpoint of it would only delay the copy.
    stop_within(agent, agent.patience.stop).await;
    agent.server.set_role(None);
    pgdata::clear(&agent.layout)?;
    mark_because(&agent.layout, Purpose::Copy, Some(why))?;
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
        match remove_with_primary(agent, primary, &path).await? {
            Ok(()) => {}
            Err(why @ RemovalError::OtherDatabase) => {
                tracing::warn!(%why, "an old data directory stays until a person deletes it");
                keep_aside(&path)?;
            }
            Err(why) => return Err(StepError::NotYet(format!("its old data directory stays: {why}"))),
        }
    }
    remove_orphans(agent, primary).await
}

/// Deletes the WAL that a lost data volume has left, if `primary` and the archive have all of it.
pub(super) async fn remove_orphans(agent: &Agent, primary: &str) -> Result<(), StepError> {
    let mut kept = agent.kept_orphans.lock().await;
    for path in observe_orphans(&agent.layout)? {
        if kept.contains(&path) {
            continue;
        }
        // The guard's other refusals pass, so the next turn asks again.
        if let Err(why @ (RemovalError::OtherDatabase | RemovalError::KeptFolder(_) | RemovalError::Unarchived)) =
            remove_with_primary(agent, primary, &path).await?
        {
            tracing::warn!(path = %path.display(), %why, "a folder of WAL stays until a person deletes it");
            kept.insert(path);
        }
    }
    Ok(())
}

/// Reads the register again, meets the primary, and deletes the folder unless the guard refuses.
async fn remove_with_primary(
    agent: &Agent,
    primary: &str,
    folder: &Path,
) -> Result<Result<(), RemovalError>, StepError> {
    let register = &agent.lease.refresh().await.map_err(LeaseError::from)?.lease.register;
    let (_, theirs) = meet(agent, register, &locate(agent, primary)).await?;
    let serving =
        Serving { register, primary, history: &theirs.history, pod: &agent.identity.pod, layout: &agent.layout };
    match remove(folder, Proof::Primary(serving)) {
        Err(VolumeError::Refused(why)) => Ok(Err(why)),
        removed => Ok(Ok(removed?)),
    }
}
