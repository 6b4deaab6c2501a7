//! Being a standby: start, follow the primary, change whom to follow without a restart, or follow nobody. The primary is followed only once it
//! takes writes and this data directory's WAL lies on its history.

use std::time::Duration;

use pgherd_backup::wal::segment_name;
use pgherd_core::{
    agent_api::Phase,
    cluster::{
        quorum::receiver_name,
        register::{Register, Term},
    },
    postgres::lsn::Lsn,
};
use tokio::time::Instant;

use super::{
    data_dir::read_local,
    failing, recycled_wal,
    replace::{move_aside, remove_aside},
    replay_end::await_replay_end,
    upstream::{locate, may_follow, meet, meet_successor},
};
use crate::{
    archive::{fetch::timeline_numbers::release_numbers, upload::retained_wal},
    base::{causes::describe_chain, clock::Boottime, layout::slot_name},
    leadership::admission::former_primary,
    postgres::{
        config::Role,
        interface::{TIMEOUT, UpstreamSession},
        probe::Sample,
        process::{ProcessState, StopMode},
        upstream::Upstream,
    },
    state::{agent::Agent, error::StepError},
    volume::{self, local_state::LocalState},
};

/// A standby that does not stream is compared with the primary so many times before it may be built anew.
const CHECKS: u32 = 6;
/// What was received must be replayed within this time before somebody else is followed.
const SETTLE: Duration = Duration::from_secs(3);

/// The role of a standby that runs already.
fn standby_role(agent: &Agent, upstream: Option<Upstream>, local: &LocalState) -> Role {
    build_role(agent, upstream, local, agent.server.role().is_none_or(|role| role.listens()))
}

fn build_role(agent: &Agent, upstream: Option<Upstream>, local: &LocalState, listens: bool) -> Role {
    // Until a former primary has compared its WAL with its successor's, it may show rows that were never committed.
    let may_have_diverged = local.was_primary && upstream.is_none();
    let admits_clients = !may_have_diverged && !former_primary::may_be_routed_to(agent);
    let receiver_name = receiver_name(&local.member, local.term);
    Role::Standby { upstream, receiver_name, promotion: None, admits_clients, listens }
}

/// Stops a standby whose TCP port is closed, so that the next step starts it with an open one. True if it did.
pub async fn stop_to_listen(agent: &Agent) -> bool {
    if agent.server.role().is_none_or(|role| role.listens()) {
        return false;
    }
    tracing::info!("restarting this former primary, so that it opens its port");
    agent.board.set_phase(Phase::Stopped, "it restarts to open its port");
    super::stop::await_dismissal(agent).await;
    agent.server.postgres.stop(StopMode::Fast, agent.timeouts.stop).await;
    agent.server.set_role(None);
    agent.wake.notify_one();
    true
}

/// Starts the server as a standby. While the primary can't be reached it starts all the same, following nobody: it must be
/// there to be asked when a failover begins.
pub async fn start(agent: &Agent, register: &Register, upstream: Option<&str>) -> Result<(), StepError> {
    let failing = failing::observe_failure(agent).await;
    agent.server.postgres.acknowledge_death().await;
    let Some(pod) = upstream else { return start_detached(agent).await };
    let upstream = locate(agent, pod);
    match meet(agent, register, &upstream).await {
        Ok((session, theirs)) => {
            if !may_follow(agent, register, &theirs).await? {
                return Ok(());
            }
            if let Some(why) = failing {
                return failing::replace(agent, why).await;
            }
            session.ensure_slot(&slot_name(&agent.identity.pod)).await?;
            // A fresh copy lacks WAL that only the archive has, as a rule.
            if read_local(&agent.layout)?.term != Term(0) {
                agent.server.note_upstream_met();
            } else {
                ask_for_needed_wal(agent, session.as_ref(), theirs.lsn).await?;
            }
            // An old data directory goes once the new one streams, unless it takes the room that the start needs.
            if volume::validate_room(&agent.layout).is_err() {
                remove_aside(agent, pod).await?;
            }
            enter_term(agent, register)?;
            start_as(agent, Some(upstream)).await
        }
        Err(error) => {
            tracing::warn!(error = %describe_chain(&error), "the primary can't be followed yet; starting without it");
            start_detached(agent).await
        }
    }
}

/// Asks the primary for a checkpoint if this standby needs WAL beyond the position `written`. Right after a segment switch, pg_rewind names
/// a position that an idle primary has not reached, and the standby would not open before the next WAL record.
async fn ask_for_needed_wal(agent: &Agent, session: &dyn UpstreamSession, written: Lsn) -> Result<(), StepError> {
    if agent.server.postgres.control().await?.lsn > written {
        session.checkpoint().await?;
    }
    Ok(())
}

/// Starts the server as a standby that follows nobody.
pub async fn start_detached(agent: &Agent) -> Result<(), StepError> {
    Box::pin(recycled_wal::fetch(agent)).await?;
    start_as(agent, None).await
}

async fn start_as(agent: &Agent, upstream: Option<Upstream>) -> Result<(), StepError> {
    volume::validate_room(&agent.layout)?;
    let local = read_local(&agent.layout)?;
    match retained_wal::keep_of(agent, &local) {
        // An election may need this instance. It neither follows anybody nor is rewound until the WAL is kept.
        Err(StepError::Volume(error)) if upstream.is_none() => {
            tracing::warn!(error = describe_chain(&error), "failed to find out which WAL the archive lacks");
        }
        kept => kept?,
    }
    release_numbers(&agent.layout.pgdata);
    let role = build_role(agent, upstream, &local, !former_primary::keeps_port_closed(agent));
    agent.server.postgres.start(&role).await?;
    agent.server.set_role(Some(role));
    agent.board.set_phase(Phase::Starting, "PostgreSQL starts as a standby");
    Ok(())
}

/// A primary that was started with a parameter raised makes its standbys pause their replay: those that have the parameter
/// too low. Such a standby is stopped, so that the next step starts it with what it needs; true then.
pub async fn stop_if_outgrown(agent: &Agent) -> Result<bool, StepError> {
    let Some(sample) = agent.server.sample().filter(|sample| sample.in_recovery && sample.replay_paused) else {
        return Ok(false);
    };
    let needed = agent.server.postgres.control().await?.minimums;
    let outgrown = needed.above(|name| sample.sizes.get(name).copied());
    if outgrown.is_empty() {
        // Somebody has paused it.
        return Ok(false);
    }
    tracing::warn!(
        outgrown = %serde_json::json!(outgrown),
        "replay is paused because the primary has higher values of some parameters; restarting this standby with the same values"
    );
    agent.server.postgres.stop(StopMode::Fast, agent.timeouts.stop).await;
    agent.wake.notify_one();
    Ok(true)
}

/// Has the running server follow nobody, and fetch nothing from the archive.
pub async fn detach(agent: &Agent) -> Result<(), StepError> {
    change_role(agent, standby_role(agent, None, &read_local(&agent.layout)?)).await
}

async fn change_role(agent: &Agent, role: Role) -> Result<(), StepError> {
    agent.server.postgres.change_role(&role).await?;
    agent.server.set_role(Some(role));
    Ok(())
}

/// Follows somebody else, or nobody, without a restart. After an error the server keeps following whom it followed, except where that is no
/// longer the primary.
pub async fn set_upstream(agent: &Agent, register: &Register, upstream: Option<&str>) -> Result<(), StepError> {
    let Some(pod) = upstream else { return detach(agent).await };
    // Whoever was followed before is not primary any more: what it still sends must not be taken.
    if matches!(agent.server.role(), Some(Role::Standby { upstream: Some(_), .. })) {
        detach(agent).await?;
    }
    if agent.board.status().phase != Phase::Starting {
        agent.board.set_phase(Phase::Replica, format!("waiting to follow {pod}"));
    }
    let upstream = locate(agent, pod);
    let settled = async {
        match await_replay_end(agent, Instant::now() + SETTLE).await {
            Err(missing) if agent.server.has_answered() => {
                Err(StepError::NotYet(format!("not yet ready to follow {pod}: {missing}")))
            }
            // After pg_rewind it may need the primary's WAL before it can answer. Its control file is checked then, as at a start.
            _ => Ok(()),
        }
    };
    // The primary is being promoted meanwhile, as a rule.
    let ((session, theirs), ()) = tokio::try_join!(meet_successor(agent, register, &upstream), settled)?;
    if !may_follow(agent, register, &theirs).await? {
        return Ok(());
    }
    session.ensure_slot(&slot_name(&agent.identity.pod)).await?;
    let local = enter_term(agent, register)?;
    agent.server.note_upstream_met();
    change_role(agent, standby_role(agent, Some(upstream), &local)).await
}

/// Follows `upstream` as it is: all of this data directory's WAL was found to be on its history, so it stays the member
/// that it was, and what it was as a primary is over.
pub async fn resume(
    agent: &Agent,
    register: &Register,
    session: &dyn UpstreamSession,
    upstream: Upstream,
) -> Result<(), StepError> {
    session.ensure_slot(&slot_name(&agent.identity.pod)).await?;
    let led = read_as_follower(agent, register)?;
    retained_wal::keep_of(agent, &led)?;
    let local = LocalState { term: register.term, was_primary: false, ..led };
    local.write(&agent.layout.pgdata)?;
    agent.server.set_diverged(false);
    tracing::info!(upstream = %upstream.pod, "its WAL is on the primary's history: it follows as it is");
    if agent.server.postgres.state().await == ProcessState::Running {
        agent.server.note_upstream_met();
        return change_role(agent, standby_role(agent, Some(upstream), &local)).await;
    }
    agent.server.postgres.acknowledge_death().await;
    start_as(agent, Some(upstream)).await
}

/// Persists the term that is about to be followed. It must be on disk before WAL of that term is received: where branches
/// part, an election believes the higher term.
fn enter_term(agent: &Agent, register: &Register) -> Result<LocalState, StepError> {
    let mut local = read_as_follower(agent, register)?;
    if local.term < register.term {
        local.term = register.term;
        local.write(&agent.layout.pgdata)?;
    }
    Ok(local)
}

/// The state of a data directory that follows the primary. One that was copied from another pod's volume becomes a member of its own,
/// because it would otherwise acknowledge and vote in the name of the original.
fn read_as_follower(agent: &Agent, register: &Register) -> Result<LocalState, StepError> {
    let local = read_local(&agent.layout)?;
    let mut voters = register.sets().flat_map(|set| &set.voters);
    let is_copy = voters.any(|voter| voter.member == local.member && voter.pod != agent.identity.pod);
    if !is_copy && !register.is_holder(&local.member) {
        return Ok(local);
    }
    let own = LocalState { member: (agent.name_member)(), was_primary: false, ..local };
    own.write(&agent.layout.pgdata)?;
    tracing::warn!(member = %own.member, "this volume is a copy of another instance's volume, and becomes a new member");
    Ok(own)
}

/// Looks after a standby that follows the primary.
pub async fn keep(agent: &Agent, register: &Register, pod: &str) -> Result<(), StepError> {
    if !former_primary::may_be_routed_to(agent) && stop_to_listen(agent).await {
        return Ok(());
    }
    let (server, local) = (&agent.server, read_as_follower(agent, register)?);
    let role = standby_role(agent, Some(locate(agent, pod)), &local);
    server.postgres.configure(&role).await?;
    let is_closed = role.is_closed_standby();
    server.set_role(Some(role));
    if !is_closed {
        former_primary::forget_leading(&agent.layout)?;
    }
    let Some(sample) = server.sample() else {
        server.streaming.note_not_streaming();
        agent.board.set_phase(Phase::Starting, "PostgreSQL starts as a standby");
        return check_when_silent(agent, register, pod, None).await;
    };
    let why_closed = sample
        .lockout
        .map(|lockout| lockout.to_string())
        .or_else(|| is_closed.then(|| former_primary::WHY_CLOSED.to_owned()));
    let while_streaming = why_closed.as_deref().unwrap_or_default();
    let Some(receiver) = sample.receiver.as_ref().filter(|receiver| receiver.streaming) else {
        server.streaming.note_not_streaming();
        agent.board.set_phase(Phase::Replica, format!("waiting for WAL from {pod}"));
        return check_when_silent(agent, register, pod, Some(&sample)).await;
    };
    if !server.streaming.note_receiver(receiver.pid) {
        if server.streaming.not_streaming_for().is_zero() {
            agent.board.set_phase(Phase::Replica, while_streaming);
        }
        return check_when_silent(agent, register, pod, Some(&sample)).await;
    }
    server.streaming.note_streaming();
    server.note_upstream_met();
    agent.archive.hold_backup(None);
    drop_own_slots(agent, &sample).await;
    failing::note_streaming(&agent.layout)?;
    agent.board.set_phase(Phase::Replica, while_streaming);
    remove_aside(agent, pod).await
}

/// Slots that this instance kept as primary would keep WAL for ever.
async fn drop_own_slots(agent: &Agent, sample: &Sample) {
    let own: Vec<String> = sample.slots.iter().filter(|(_, active)| !active).map(|(name, _)| name.clone()).collect();
    if own.is_empty() {
        return;
    }
    tracing::info!(slots = ?own, "dropping the slots of an earlier time as primary");
    let dropped = async { agent.server.postgres.connect(TIMEOUT).await?.drop_slots(&own).await };
    if let Err(error) = dropped.await {
        tracing::warn!(error = %describe_chain(&error), "failed to drop the slots of an earlier time as primary");
    }
}

/// A standby that gets no WAL for a while is compared with the primary: it may be on a branch of its own, or want WAL that
/// is gone.
async fn check_when_silent(
    agent: &Agent,
    register: &Register,
    pod: &str,
    sample: Option<&Sample>,
) -> Result<(), StepError> {
    let streaming = &agent.server.streaming;
    let (silent, time_limit) = (streaming.not_streaming_for(), agent.timeouts.missing_wal);
    if silent < time_limit / CHECKS || !streaming.take_check_turn(time_limit / CHECKS) {
        return Ok(());
    }
    let (session, theirs) = meet(agent, register, &locate(agent, pod)).await?;
    if !may_follow(agent, register, &theirs).await? {
        return Ok(());
    }
    let kept_from = session.ensure_slot(&slot_name(&agent.identity.pod)).await?;
    if !agent.server.has_answered() {
        ask_for_needed_wal(agent, session.as_ref(), theirs.lsn).await?;
    }
    let Some((waited_at, position)) = find_wait_for_wal(agent, sample) else { return Ok(()) };
    let segment_bytes = match sample {
        Some(sample) => sample.segment_bytes,
        None => agent.server.postgres.control().await?.segment_bytes,
    };
    // With an archive the gap may close by itself; without progress for long enough it will not.
    let stands = streaming.note_replay(position, agent.server.postgres.activity().startup, waited_at);
    let timeline = agent.board.status().history.map_or(theirs.history.timeline, |mine| mine.timeline);
    let segment = segment_name(timeline, position, segment_bytes);
    // The one that is being written need not be there yet.
    let is_past = position.0 / segment_bytes.max(1) < theirs.lsn.0 / segment_bytes.max(1);
    if silent.min(stands) >= time_limit
        && (kept_from > position || (is_past && !session.has_segment(&segment).await?))
        && agent.server.postgres.state().await == ProcessState::Running
    {
        let why = format!(
            "{pod} no longer has the WAL segment {segment}, which this standby needs to go on from {position}; it got no WAL for {} s",
            stands.as_secs()
        );
        tracing::warn!(why, "this standby can't catch up; rebuilding it");
        move_aside(agent, why).await?;
    }
    Ok(())
}

/// When and where PostgreSQL itself last said that it waits for WAL. A standby that has WAL, and is slow or held up in it, goes on later.
/// Until it admits sessions, only its log can tell: the position in pg_control does not move before the data is consistent.
fn find_wait_for_wal(agent: &Agent, sample: Option<&Sample>) -> Option<(Boottime, Lsn)> {
    match sample {
        Some(sample) => sample.replay_waits.then_some((sample.at, sample.replayed)),
        None => agent.server.postgres.log().recovery().ran_out,
    }
}
