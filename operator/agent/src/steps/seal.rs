//! Sealing: the promise on disk, the replication cut, all WAL that can be had replayed, and only then the report on
//! which elections are decided. Every wait is bounded and fails loudly: an unreachable or slow member is not sealed.

use std::time::Duration;

use pgherd_core::{
    agent_api::{ArchiveFinding, Phase, SealReport, SealRequest},
    cluster::register::{Register, Term},
};
use tokio::time::Instant;

use super::{catch_up, data_dir::read_local, follow, replay_end::await_replay_of, stop};
use crate::{
    base::causes::describe_chain,
    lease::failsafe_acks::AckInForce,
    postgres::{config::Role, probe::Sample, process::ProcessState},
    state::{agent::Agent, archive::intake::ArchiveRemainder, error::StepError, status},
    volume::{folders::surely_exists, local_state::LocalState},
};

/// From the request to the report.
const BOUND: Duration = Duration::from_secs(10);
/// How long a step of the control loop may hold a request up.
const BUSY: Duration = Duration::from_secs(3);

/// Why there is no report.
#[derive(Debug, thiserror::Error)]
pub enum SealError {
    /// There is no complete data directory that could promise anything.
    #[error("there is no data directory to seal: {0}")]
    NoData(String),
    /// It has promised a later term already.
    #[error("this member has promised term {promised} already")]
    Promised {
        /// The later term.
        promised: Term,
    },
    /// It leads this very term.
    #[error("this member leads term {0}")]
    Leads(Term),
    /// It has given the primary of an earlier term a failsafe acknowledgement, which forbids a seal.
    #[error(transparent)]
    AckInForce(#[from] AckInForce),
    /// Something else is being done.
    #[error("the agent is busy: {0}")]
    Busy(String),
    /// A step failed.
    #[error("failed to seal: {0}")]
    Action(String),
    /// The replication was not cut, or the replay did not end, in time.
    #[error("not sealed within {} s: {waiting_for}", BOUND.as_secs())]
    Timeout {
        /// What was still missing.
        waiting_for: &'static str,
    },
}

/// Persists the promise not to follow any term below `term`. A member that promised more keeps that.
///
/// # Errors
/// [`StepError::LocalState`] when it is not on disk.
pub async fn promise(agent: &Agent, term: Term) -> Result<Option<LocalState>, StepError> {
    let Some(mut local) = LocalState::read(&agent.layout.pgdata)? else { return Ok(None) };
    let of_copy = local.member.of_copy(&agent.identity.pod, term);
    if agent.lease.known().is_some_and(|register| register.quorum.voters.iter().any(|voter| voter.member == of_copy)) {
        tracing::info!(member = %of_copy, "another volume has the same member id, so this copy takes a new one");
        local.member = of_copy;
        local.write(&agent.layout.pgdata)?;
        agent.board.update(|status| status.member = Some(local.member.clone()));
    }
    if local.sealed_term < term {
        if let Err(in_force) = agent.lease.failsafe_acks.begin_seal(term) {
            lift_if_released(agent, in_force);
            agent.lease.failsafe_acks.begin_seal(term).map_err(|in_force| StepError::NotYet(in_force.to_string()))?;
        }
        catch_up::end(agent).await;
        local.sealed_term = term;
        local.write(&agent.layout.pgdata)?;
        agent.board.update(|status| status.sealed_term = term);
        tracing::info!(term = %term, "sealed: no lower term is followed");
    }
    Ok(Some(local))
}

/// Answers `POST /v1/seal`.
pub async fn seal(agent: &Agent, request: impl Into<SealRequest>) -> Result<SealReport, SealError> {
    let (SealRequest { term, replays_archive }, deadline) = (request.into(), Instant::now() + BOUND);
    let busy = |_| SealError::Busy(format!("{:?}", agent.board.status().phase));
    // A member that reported now could win the election, and would be gone before its promotion.
    if agent.shutdown.is_cancelled() {
        return Err(SealError::Busy("its pod is ending".to_owned()));
    }
    agent.needed.notify_waiters();
    let _acting = tokio::time::timeout(BUSY, agent.acting.lock()).await.map_err(busy)?;
    let action = |error: StepError| SealError::Action(describe_chain(&error));
    if surely_exists(&agent.layout.building_marker()) {
        return Err(SealError::NoData("it is being made".to_owned()));
    }
    let known = LocalState::read(&agent.layout.pgdata).map_err(|error| SealError::Action(describe_chain(&error)))?;
    let known = known.ok_or_else(|| SealError::NoData("it was not made yet".to_owned()))?;
    if known.sealed_term > term {
        return Err(SealError::Promised { promised: known.sealed_term });
    }
    if known.term >= term {
        return Err(SealError::Leads(known.term));
    }
    respect_failsafe_ack(agent, term).await?;
    if matches!(agent.server.role(), Some(Role::Primary { .. })) {
        stop::stop_now(agent, "a failover has begun").await;
    }
    promise(agent, term).await.map_err(action)?;
    if agent.server.postgres.state().await == ProcessState::Running {
        follow::detach(agent).await.map_err(action)?;
    } else {
        follow::start_detached(agent).await.map_err(action)?;
    }
    let report = replay_all(agent, term, replays_archive, deadline).await?;
    agent.board.set_phase(Phase::Sealed, "waiting until the failover has chosen a primary");
    Ok(report)
}

/// Replays the member's own WAL, and then what the archive has beyond it. After a timeout, the next request goes on from there.
async fn replay_all(agent: &Agent, term: Term, is_asked: bool, deadline: Instant) -> Result<SealReport, SealError> {
    let (mut rest, mut looked) = (ArchiveRemainder::More, None);
    loop {
        let placed = agent.archive.intake.lock().await.placed;
        let sample =
            await_replay_of(agent, placed, deadline).await.map_err(|waiting_for| SealError::Timeout { waiting_for })?;
        let mut report = build_report(agent, term, &sample)?;
        let found = match looked.take() {
            Some(found) => found,
            None if needs_look(agent, is_asked) => {
                agent.archive_reader.look(agent, &report.content(), sample.segment_bytes).await
            }
            None => ArchiveFinding::NotAsked,
        };
        report.archive = looked.insert(found).clone().after_replay(&report.content(), placed);
        if rest == ArchiveRemainder::More {
            rest = agent.archive_reader.fetch(agent, &report, &sample, is_asked, deadline).await;
        }
        let goes_on = rest == ArchiveRemainder::More || agent.archive.intake.lock().await.placed != placed;
        agent.board.update(|status| status.health.is_catching_up = goes_on);
        if !goes_on {
            let is_interrupted = rest == ArchiveRemainder::Unknown && report.archive == ArchiveFinding::NotAsked;
            return Ok(if is_interrupted {
                SealReport { archive: ArchiveFinding::Interrupted, ..report }
            } else {
                report
            });
        }
        if Instant::now() >= deadline {
            return Err(SealError::Timeout { waiting_for: "it still replays WAL from the archive" });
        }
    }
}

/// A member that has run with the cluster until this failover needs no other evidence, so an ordinary failover does not look.
fn needs_look(agent: &Agent, is_asked: bool) -> bool {
    let is_in_doubt = agent.lease.known().is_some_and(|register| register.is_doubted);
    is_asked || is_in_doubt || !agent.server.has_seen_primary()
}

fn build_report(agent: &Agent, term: Term, sample: &Sample) -> Result<SealReport, SealError> {
    let local = read_local(&agent.layout).map_err(|error| SealError::Action(describe_chain(&error)))?;
    let history = status::observe_history(&agent.layout, sample)
        .ok_or_else(|| SealError::Action("its timeline is not known".to_owned()))?;
    // The archive's owner is checked against this history, and the promotion chooses its timeline by it.
    agent.board.update(|status| status.history = Some(history.clone()));
    Ok(SealReport {
        member: local.member,
        pod: agent.identity.pod.clone(),
        sealed_term: term,
        term: local.term,
        archive: ArchiveFinding::NotAsked,
        origin: status::observe_origin(&agent.layout, history.timeline),
        history,
        received_lsn: sample.received,
        replayed_lsn: sample.replayed,
        is_damaged: agent.board.status().health.checksum_failures > 0,
    })
}

/// Refuses while a failsafe acknowledgement to the primary of an earlier term is in force.
pub async fn respect_failsafe_ack(agent: &Agent, term: Term) -> Result<(), AckInForce> {
    let Err(in_force) = agent.lease.failsafe_acks.begin_seal(term) else { return Ok(()) };
    // Without an answer the acknowledgement stands.
    let _ = agent.lease.refresh().await;
    lift_if_released(agent, in_force);
    agent.lease.failsafe_acks.begin_seal(term)
}

/// A failsafe acknowledgement is void once the primary itself has written into the register that its PostgreSQL is down.
pub fn lift_if_released(agent: &Agent, in_force: AckInForce) {
    let seen = agent.lease.register.borrow();
    let released = |register: &Register| register.released && register.term == in_force.term;
    if seen.as_ref().is_some_and(|seen| released(&seen.lease.register)) {
        agent.lease.failsafe_acks.lift(in_force.term);
    }
}
