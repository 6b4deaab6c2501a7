//! Decides before each step what becomes of the data from before a restore in place. [`crate::volume::before_restore`] moves it.

use pgherd_core::cluster::register::Register;

use super::stop::stop_now;
use crate::{
    archive::upload::last_wal::{self, DataDisposition},
    state::{agent::Agent, error::StepError},
    volume::before_restore,
};

/// Deals with data that was set aside, unless this pod still restores. True if it was put back: what was seen of PGDATA is outdated then.
///
/// # Errors
/// [`StepError::Volume`]; the next call goes on where this one stopped.
pub async fn settle(agent: &Agent, register: &Register) -> Result<bool, StepError> {
    let layout = &agent.layout;
    if !before_restore::is_set_aside(layout)? {
        return Ok(false);
    }
    if before_restore::is_complete(layout)? {
        last_wal::keep(agent, register, &before_restore::locate(layout), DataDisposition::GivenUp)?;
        before_restore::give_up(layout)?;
        return Ok(false);
    }
    let is_holder = register.holder.as_ref().is_some_and(|holder| holder.pod == agent.identity.pod);
    if is_holder && register.restore_of_term().is_some() {
        return Ok(false);
    }
    stop_now(agent, "the data from before the restore is put back").await;
    agent.server.postgres.acknowledge_death().await;
    agent.board.update(|status| status.progress = None);
    before_restore::put_back(layout)?;
    Ok(true)
}
