//! Gives a standby's data directory up: it is moved aside, the next step makes a new copy, and the old one is deleted once that is safe.

use std::path::Path;

use pgherd_core::cluster::{
    register::Register,
    removal::{
        RemovalError,
        commits::{SafeToDelete, prove_safe_to_delete},
    },
};

use super::{
    stop::stop_within,
    upstream::{locate, meet},
};
use crate::{
    archive::divergent::{Book, locate_commits_aside},
    lease::holding::LeaseError,
    postgres::upstream::UpstreamState,
    state::{agent::Agent, error::StepError},
    volume::{
        VolumeError,
        aside::{hold_unsaved, keep_aside, observe_aside},
        marker::{Purpose, mark_because},
        orphans::observe_orphans,
        pgdata,
        removal::{Proof, Serving, remove},
    },
};

/// Moves the data directory aside and marks what comes next as a copy, for the reason `why`.
pub async fn move_aside(agent: &Agent, why: String) -> Result<(), StepError> {
    // This data is given up, so a long checkpoint of it would only delay the copy.
    stop_within(agent, agent.timeouts.stop).await;
    agent.server.set_role(None);
    pgdata::clear(&agent.layout)?;
    mark_because(&agent.layout, Purpose::Copy, Some(why))?;
    agent.server.set_diverged(false);
    agent.server.streaming.note_streaming();
    agent.archive.hold_backup(None);
    Ok(())
}

/// Renames each data directory that was moved aside and has to stay, so that nothing takes it for one that may go.
pub(super) async fn protect_aside(
    agent: &Agent,
    register: &Register,
    primary: &UpstreamState,
) -> Result<(), StepError> {
    for directory in observe_aside(&agent.layout)? {
        prove_or_protect(agent, register, primary, &directory).await?;
    }
    Ok(())
}

/// Deletes the data directories that were moved aside, each only while `primary` is the holder, serves the same database, and no commit is
/// lost with it. Any other directory gets a name under which it stays.
///
/// # Errors
/// [`StepError::NotYet`] says why one has to stay for now.
pub async fn remove_aside(agent: &Agent, primary: &str) -> Result<(), StepError> {
    for directory in observe_aside(&agent.layout)? {
        let (register, theirs) = meet_again(agent, primary).await?;
        let Some(commits) = prove_or_protect(agent, &register, &theirs, &directory).await? else { continue };
        // Saving commits can take long, and the proof holds only for the history that it was made for.
        let (register, still) = meet_again(agent, primary).await?;
        if still.history != theirs.history {
            return Err(StepError::NotYet("its old data directory stays: the primary has changed".to_owned()));
        }
        match remove(&directory, Proof::SafeToDelete(describe_serving(agent, &register, primary, &still), commits)) {
            Err(VolumeError::Refused(why)) => {
                return Err(StepError::NotYet(format!("its old data directory stays: {why}")));
            }
            removed => removed?,
        }
    }
    remove_orphans(agent, primary).await
}

/// The proof that no commit is lost with this directory. Without one, the directory is renamed.
async fn prove_or_protect(
    agent: &Agent,
    register: &Register,
    primary: &UpstreamState,
    directory: &Path,
) -> Result<Option<SafeToDelete>, StepError> {
    let mut book = Book::open_for_step(agent).await?;
    match Box::pin(locate_commits_aside(agent, &mut book, register, primary, directory)).await.map(prove_safe_to_delete)
    {
        Some(Ok(commits)) => return Ok(Some(commits)),
        Some(Err(why)) => {
            tracing::warn!(%why, "an old data directory stays until its commits are saved or given up");
            hold_unsaved(directory)?;
        }
        None => {
            tracing::warn!("an old data directory with unknown content stays until a person deletes it");
            keep_aside(directory)?;
        }
    }
    Ok(None)
}

/// Deletes the WAL that a lost data volume has left, if `primary` and the archive have all of it.
pub(super) async fn remove_orphans(agent: &Agent, primary: &str) -> Result<(), StepError> {
    let mut kept = agent.kept_orphans.lock().await;
    for path in observe_orphans(&agent.layout)? {
        if kept.contains(&path) {
            continue;
        }
        let (register, theirs) = meet_again(agent, primary).await?;
        match remove(&path, Proof::Primary(describe_serving(agent, &register, primary, &theirs))) {
            Err(VolumeError::Refused(
                why @ (RemovalError::OtherDatabase | RemovalError::KeptFolder(_) | RemovalError::Unarchived),
            )) => {
                tracing::warn!(path = %path.display(), %why, "a folder of WAL stays until a person deletes it");
                kept.insert(path);
            }
            // The guard's other refusals pass, so the next turn asks again.
            Err(VolumeError::Refused(_)) => {}
            removed => removed?,
        }
    }
    Ok(())
}

/// Reads the register again, and then meets the primary.
async fn meet_again(agent: &Agent, primary: &str) -> Result<(Register, UpstreamState), StepError> {
    let register = agent.lease.refresh().await.map_err(LeaseError::from)?.lease.register;
    let (_, theirs) = meet(agent, &register, &locate(agent, primary)).await?;
    Ok((register, theirs))
}

fn describe_serving<'a>(
    agent: &'a Agent,
    register: &'a Register,
    primary: &'a str,
    theirs: &'a UpstreamState,
) -> Serving<'a> {
    Serving { register, primary, history: &theirs.history, pod: &agent.identity.pod, layout: &agent.layout }
}
