//! Promotion: the term is on disk and the synchronous settings are strict before the first write can be acknowledged.

use std::{sync::Arc, time::Duration};

use pgherd_core::{
    agent_api::Phase,
    cluster::{quorum::synchronous_standby_names, register::Register},
};
use tokio::time::{Instant, sleep, timeout};

use super::{
    data_dir::read_local,
    follow, gate,
    lead::{note_quorum, primary_role, show_closed},
    lower,
};
use crate::{
    archive::{
        fetch::timeline_numbers::{hold_known_numbers, hold_taken_numbers},
        upload::backlog::keep_received,
    },
    base::clock::{Boottime, poll_pause},
    leadership::{
        admission::{former_primary, indexes::opens_at_once},
        keep::renew,
    },
    postgres::{
        config::Role,
        interface::{LocalSession, TIMEOUT},
        probe::Sample,
        sql::SqlError,
    },
    state::{agent::Agent, error::StepError, status},
};

/// One wait for the end of the recovery. After it the step is repeated, and PostgreSQL goes on meanwhile.
const PROMOTE_TIMEOUT: Duration = Duration::from_secs(60);
/// For this long after a promotion, the disk and the processors are left to the clients that connect again.
const CLIENTS_RETURN: Duration = Duration::from_secs(2);

/// Promotes the running standby in the register's term. After an error a second try goes on where this one stopped.
pub async fn promote(agent: &Agent, register: &Register) -> Result<(), StepError> {
    if follow::stop_to_listen(agent).await {
        return Ok(());
    }
    let pass = gate::pass_running(agent, register).await?;
    renew(agent, register.term).await?;
    agent.lease.lead(&pass, Boottime(0));
    former_primary::note_leading(&agent.layout)?;
    let mut local = read_local(&agent.layout)?;
    local.term = register.term;
    local.was_primary = true;
    local.write(&agent.layout.pgdata)?;
    status::show_local(&agent.board, Some(&local), agent.board.status().system_id.as_deref());
    keep_received(agent).await;
    let names = synchronous_standby_names(register.quorum_to_apply(), register.term);
    let session = close_standby(agent, &names).await?;
    let (admission, generation) = (&agent.server.admission, session.generation());
    admission.begin(generation, || opens_at_once(agent, register));
    // At once, so that the replicas that come to follow are not among the sessions that are waited for.
    let end_clients = async {
        if !admission.admits(generation) {
            session.end_clients().await?;
        }
        Ok(())
    };
    tokio::try_join!(end_clients, await_strict(agent, &*session, &names))?;
    agent.board.set_phase(Phase::Promoting, format!("promotion in term {}", register.term));
    if let Some(history) = agent.board.status().history {
        hold_known_numbers(&agent.layout.pgdata, register, history.timeline)?;
        if may_miss_timelines(agent, register) {
            hold_taken_numbers(agent, history.timeline).await;
        }
    }
    session.promote(&pass).await?;
    // A replica that never streamed has replayed all that it needs.
    agent.archive.hold_backup(None);
    local.promoted_term = register.term;
    local.write(&agent.layout.pgdata)?;
    // It is a primary now, whatever fails below: the next turn must keep it, not stop it as a standby.
    agent.server.set_role(Some(primary_role(register, false)));
    let sample = sample_promoted(agent, &*session).await;
    if let Some(sample) = &sample
        && lower::stop_if_raised(agent, register, sample).await
    {
        return Ok(());
    }
    let admits = admission.admits(generation);
    let role = primary_role(register, admits);
    agent.server.postgres.change_role(&role).await?;
    agent.server.set_role(Some(role));
    note_quorum(&agent.server, register);
    start_checkpoint(agent);
    if let Some(sample) = &sample {
        status::show_sample(agent, sample);
    }
    if admits {
        admission.note_open(generation);
        agent.board.set_phase(Phase::Primary, "");
    } else {
        show_closed(agent);
    }
    Ok(())
}

/// Only a quorum of running members is sure to know every timeline that the archive has.
fn may_miss_timelines(agent: &Agent, register: &Register) -> bool {
    let is_unproven = register.failover.as_ref().is_some_and(|note| note.possible_loss_bytes != Some(0));
    !register.every_commit_waits() || is_unproven || !agent.server.has_seen_primary() || agent.config().resume.is_some()
}

/// Tells the standby to cut the replication off, to let no more clients in, and to use these synchronous standbys. The session is opened
/// after that.
async fn close_standby(agent: &Agent, names: &str) -> Result<Box<dyn LocalSession>, StepError> {
    let role = Role::Standby {
        upstream: None,
        receiver_name: String::new(),
        promotion: Some(names.to_owned()),
        admits_clients: false,
        listens: true,
    };
    agent.server.postgres.change_role(&role).await?;
    agent.server.set_role(Some(role));
    Ok(agent.server.postgres.connect(PROMOTE_TIMEOUT).await?)
}

/// Waits until those settings are in effect, which they must be while the server is still a standby.
async fn await_strict(agent: &Agent, session: &dyn LocalSession, names: &str) -> Result<(), StepError> {
    let began = Instant::now();
    while began.elapsed() < Duration::from_secs(3) {
        let sample = session.sample().await?;
        agent.server.publish_sample(sample.clone());
        if sample.synchronous_standby_names == names
            && sample.receiver.is_none()
            && (names.is_empty() || sample.is_commit_wait_published)
        {
            return Ok(());
        }
        sleep(poll_pause(began.elapsed(), Duration::from_millis(20))).await;
    }
    Err(StepError::NotYet("the synchronous settings did not take effect within three seconds".to_owned()))
}

/// The promotion is done, so it goes on without a sample that fails or is late.
async fn sample_promoted(agent: &Agent, session: &dyn LocalSession) -> Option<Sample> {
    let sample = timeout(TIMEOUT, session.sample()).await.unwrap_or(Err(SqlError::Timeout));
    let sample = sample.inspect_err(|error| tracing::warn!(error = %error, "the new primary gives no sample")).ok()?;
    agent.server.publish_sample(sample.clone());
    Some(sample)
}

/// Writes the new timeline into pg_control, which pg_rewind of the former primary reads. Nobody waits for it.
fn start_checkpoint(agent: &Agent) {
    let postgres = Arc::clone(&agent.server.postgres);
    let generation = postgres.generation();
    drop(tokio::spawn(async move {
        sleep(CLIENTS_RETURN).await;
        if postgres.generation() != generation {
            return;
        }
        let done = async { postgres.connect(Duration::MAX).await?.checkpoint().await };
        if let Err(error) = done.await {
            tracing::warn!(error = %error, "the checkpoint after the promotion failed");
        }
    }));
}
