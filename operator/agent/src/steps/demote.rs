//! The last step of a demoted cluster's primary. PostgreSQL has stopped cleanly and stays down. The agent archives what is left, and only
//! then writes the token into the register.

use pgherd_backup::wal::segment_name;
use std::time::Duration;

use pgherd_core::{
    agent_api::Phase,
    cluster::{demotion::register_demoted, register::Register},
    postgres::demotion_token::{DemotionToken, MAX_TOKEN_BYTES},
};

use crate::{
    archive::upload::backlog::archive_remaining_wal,
    base::causes::describe_chain,
    lease::holding::LeaseError,
    state::{agent::Agent, error::StepError},
    volume::wal_dir::observe_history,
};

/// One attempt holds up a failover for this long, should the demotion be withdrawn.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(20);

pub async fn demote(agent: &Agent, register: &Register) -> Result<(), StepError> {
    agent.board.set_phase(Phase::Stopped, "the cluster is demoted; archiving the last WAL");
    let token = archive_and_read_token(agent, register).await;
    // The operator shows this error.
    agent.board.update(|status| status.archive.last_error = token.as_ref().err().cloned());
    let token = token.map_err(StepError::NotYet)?;
    let seen = agent.lease.refresh().await.map_err(LeaseError::from)?.lease;
    let next = register_demoted(&seen.register, register.term, &token).ok_or(LeaseError::Lost(register.term))?;
    agent.lease.store.replace(seen.version, next, None).await.map_err(LeaseError::from)?;
    agent.lease.refresh().await.map_err(LeaseError::from)?;
    Ok(())
}

async fn archive_and_read_token(agent: &Agent, register: &Register) -> Result<DemotionToken, String> {
    let postgres = &agent.server.postgres;
    let control = postgres.control().await.map_err(|error| describe_chain(&error))?;
    let name = segment_name(control.timeline, control.checkpoint, control.segment_bytes);
    let token = postgres.read_wal(&name, 0, MAX_TOKEN_BYTES as u64).and_then(|head| DemotionToken::of_segment(&head));
    let token = token
        .filter(|token| control.shut_down_as_primary && token.begin() == control.checkpoint)
        .filter(|token| register.shutdown_lsn == Some(token.begin()))
        .ok_or("the primary's WAL does not end with the record of its clean stop")?;
    let history = observe_history(&agent.layout.pgdata, control.timeline);
    // In a new pod no server has shown the history yet, and it says whose archive this is.
    agent.board.update(|status| status.history = Some(history.clone()));
    Box::pin(archive_remaining_wal(agent, (history, token.begin()), control.segment_bytes, true, ATTEMPT_TIMEOUT))
        .await?;
    Ok(token)
}
