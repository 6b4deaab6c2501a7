//! Building this data directory anew because the operator says so. Never a primary's, and never while a failover may ask for
//! what is in it.

use std::time::Duration;

use tokio::time::timeout;

use super::replace::move_aside;
use crate::{
    archive::upload::retained_wal,
    lease::holding::LeaseError,
    postgres::config::Role,
    state::{agent::Agent, error::StepError},
    volume::{
        folders::exists,
        local_state::{LocalState, LocalStateError},
    },
};

/// A step that is under way is waited for so long.
const BUSY: Duration = Duration::from_secs(3);

/// Why it is not built anew.
#[derive(Debug, thiserror::Error)]
pub enum RebuildError {
    /// It is, or is about to be, the primary; or it has promised to stand in an election.
    #[error("not now: {0}")]
    Refused(&'static str),
    /// Something else is being done.
    #[error("the agent is busy")]
    Busy,
    /// The data directory could not be moved aside.
    #[error("failed to move the data directory aside")]
    Action(#[source] StepError),
}

/// Moves the data directory aside; the next step makes a new one. One that is being made already is left alone.
pub async fn rebuild(agent: &Agent) -> Result<(), RebuildError> {
    let _acting = timeout(BUSY, agent.acting.lock()).await.map_err(|_| RebuildError::Busy)?;
    if exists(&agent.layout.building_marker()).map_err(|error| RebuildError::Action(error.into()))? {
        return Ok(());
    }
    let local = observe_local(agent).await.map_err(RebuildError::Action)?;
    let known = agent.lease.register.borrow().as_ref().map(|seen| seen.lease.register.clone());
    let register = known.ok_or(RebuildError::Refused("the register is not known yet"))?;
    let holds = register.holder.as_ref().is_none_or(|holder| holder.pod == agent.identity.pod);
    if holds || agent.lease.led_term().is_some() || matches!(agent.server.role(), Some(Role::Primary { .. })) {
        return Err(RebuildError::Refused("it holds the primary role"));
    }
    if register.is_sealing() || local.as_ref().is_some_and(|local| local.sealed_term > register.term) {
        return Err(RebuildError::Refused("a failover is under way"));
    }
    if let Some(local) = &local {
        retained_wal::keep_of(agent, local).map_err(RebuildError::Action)?;
    }
    move_aside(agent, "a rebuild was requested".to_owned()).await.map_err(RebuildError::Action)?;
    agent.wake.notify_one();
    Ok(())
}

/// What the data directory knows of itself. If that is damaged, it counts as a former primary, so that its unarchived WAL is kept.
async fn observe_local(agent: &Agent) -> Result<Option<LocalState>, StepError> {
    match LocalState::read(&agent.layout.pgdata) {
        Err(LocalStateError::Parse { .. }) => {
            // Its seal is lost too, but the register shows a failover before any member is sealed for it.
            agent.lease.refresh().await.map_err(LeaseError::from)?;
            Ok(Some(LocalState { was_primary: true, ..LocalState::new((agent.name_member)()) }))
        }
        read => Ok(read?),
    }
}
