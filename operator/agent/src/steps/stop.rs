//! Stopping, giving the role back, and standing by. When [`stop_now`] returns, no process of PostgreSQL is left.

use std::time::Duration;

use pgherd_core::{
    agent_api::{Phase, WorkKind},
    cluster::{
        admission::may_wait_for,
        mark::WalMark,
        register::{Position, Register, Term},
        switchover::may_cut_stop_short,
    },
    postgres::{content::WalPoint, lsn::Lsn},
    watchdog::Watchdog,
};
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

use crate::{
    archive::upload::{
        backlog,
        last_wal::{self, DataDisposition},
    },
    base::{causes::describe_chain, clock::Boottime},
    lease::holding::{LeaseError, Seen},
    postgres::{
        activity::{LOOK_EVERY, await_stall},
        config::Role,
        control::ControlData,
        process::StopMode,
    },
    state::{agent::Agent, error::StepError, server::QuorumProgress, status},
    volume::{self, wal_dir::observe_history},
};

/// A primary whose stop stands still counts as slow only this long after the stop should have been cut short.
const STALL_MARGIN: Duration = Duration::from_secs(5);
/// Clients are served for at least this long after the last change of a Service (docs/developers/decisions.md, no. 6). A node's kube-proxy
/// changes its rules once a second by default (`minSyncPeriod`), so the successor takes over as that second ends.
const ROUTES_CHANGE: Duration = Duration::from_millis(700);
/// The same wait in a deleted pod. The deletion changes several Services, for which kube-proxy updates its rules twice. The wait and the
/// stop together stay within the two seconds that the kubelet grants even to a pod that is deleted by force.
const ROUTES_CHANGE_AFTER_DELETION: Duration = Duration::from_millis(1_600);
/// The transactions of pooled clients get this long to end. The other pooled clients wait meanwhile.
const POOLERS_PAUSE: Duration = Duration::from_secs(2);
/// The last check is repeated if the poolers have taken longer than this.
const CHECK_HOLDS: Duration = Duration::from_millis(100);
/// A voter delays its stop by at most so long. It must outlast a primary whose pod is deleted at the same time, as in a hibernation. That
/// primary would otherwise end with commits that nobody has confirmed, and would need a rewind.
const DISMISSAL: Duration = Duration::from_secs(3);
/// The API server must answer the last check within this time.
const LAST_CHECK: Duration = Duration::from_secs(4);
/// Most nodes know of a change of a Service after so long. For the others, the former primary then starts with a closed port.
const NODES_LEARN: Duration = Duration::from_secs(2);
/// For how long a former primary stays down while its successor does not serve.
const STAYS_DOWN: Duration = Duration::from_millis(2500);
/// The bound of the preparing checkpoint when the pod ends: then its Service does not lead to it any more.
const LAST_CHECKPOINT: Duration = Duration::from_secs(2);
/// A replica that can take over without a clean stop waits at most so long for the control data of the stopped primary.
const CONTROL_BEFORE_TAKEOVER: Duration = Duration::from_millis(500);
/// How long a pod that ends may take to bring the last of its WAL into the archive: nobody waits for it any more.
const LAST_ARCHIVING: Duration = Duration::from_secs(5);

/// Stops the server as if the machine had lost power, and gives up the leadership.
pub async fn stop_now(agent: &Agent, why: &str) {
    tracing::warn!(why, "stopping PostgreSQL at once");
    agent.server.postgres.stop(StopMode::Immediate, Duration::ZERO).await;
    end_leadership(agent);
    agent.board.set_phase(Phase::Stopped, why);
}

/// No process is left that could take a write: nothing more to renew or to fence.
fn end_leadership(agent: &Agent) {
    agent.server.set_role(None);
    // Not only with the next sample: the operator leaves the label to a primary that it knows to be down.
    status::show_silence(&agent.board);
    agent.server.update_quorum(|progress| *progress = QuorumProgress::default());
    if let Err(error) = agent.lease.disarm() {
        tracing::error!(error = %error, "failed to tell pgherd's supervisor process that PostgreSQL is stopped");
    }
}

/// Stops whatever is left, then tells the register that this holder is down.
///
/// # Errors
/// [`StepError::Lease`]; the Lease runs out then.
pub async fn release(agent: &Agent, term: Term, why: &str) -> Result<(), StepError> {
    let full = agent.server.postgres.log().disk_full();
    let why = &if full { format!("{why}: {}", volume::describe_full(&agent.layout)) } else { why.to_owned() };
    stop_now(agent, why).await;
    give_up(agent, term, None, why).await?;
    agent.server.postgres.acknowledge_death().await;
    Ok(())
}

/// Says what is waited for.
pub fn show_waiting(agent: &Agent, why: &str) {
    let phase = match agent.server.role() {
        Some(Role::Standby { upstream: None, .. }) => Phase::Sealed,
        Some(Role::Following { admits_clients: true, .. }) => Phase::Replica,
        Some(_) => Phase::Starting,
        None => Phase::Waiting,
    };
    agent.board.set_phase(phase, why);
}

/// The role is to move on purpose: stop so that every replica has everything, then give the role back. The next one can
/// take over at once, with nothing lost, and this one follows it without a rewind.
///
/// # Errors
/// If the checkpoint before a switchover stands still, or the last check fails, the primary keeps serving. After a later [`StepError::Lease`] the control loop releases, since PostgreSQL is down.
pub async fn hand_over(agent: &Agent, term: Term, why: &str) -> Result<(), StepError> {
    agent.server.set_handing_over(true);
    let outcome = stop_and_give_up(agent, term, why).await;
    agent.stop_notice.send_replace(false);
    agent.server.set_handing_over(false);
    outcome
}

async fn stop_and_give_up(agent: &Agent, term: Term, why: &str) -> Result<(), StepError> {
    prepare_handover(agent, term).await?;
    agent.board.set_phase(Phase::HandingOver, why);
    if !is_spared(agent) {
        sleep(ROUTES_CHANGE).await;
    }
    if let Err(error) = pause_poolers(agent, term).await {
        agent.board.set_phase(Phase::Primary, "");
        return Err(error);
    }
    let is_before_upgrade = agent.lease.known().is_some_and(|register| {
        register.awaits_upgrade() && register.upgrade.as_ref().is_some_and(|mark| !mark.goes_back)
    });
    let mode = if is_before_upgrade { StopMode::BeforeUpgrade } else { StopMode::Fast };
    let control = stop_cleanly(agent, why, mode, Duration::MAX).await;
    // A demotion uploads its last WAL before it ends. If this fails, the restore or the upgrade tries again before it replaces the data.
    if let Some(register) = agent.lease.known().filter(|it| it.awaits_restore() || it.awaits_upgrade())
        && let Err(error) = last_wal::keep(agent, &register, &agent.layout.pgdata, DataDisposition::MayServeAgain)
    {
        backlog::warn_of(&describe_chain(&error));
    }
    give_up(agent, term, find_shutdown(agent, control.as_ref()), why).await
}

/// Prepares the stop for as long as the checkpoint advances and the stop is asked for.
async fn prepare_handover(agent: &Agent, term: Term) -> Result<(), StepError> {
    let withdrawn = async {
        let mut register = agent.lease.register.subscribe();
        let is_over = |seen: &Option<Seen>| {
            !seen.as_ref().is_some_and(|seen| is_asked_to_stop(agent, &seen.lease.register, term))
        };
        let _ended = register.wait_for(is_over).await.map(drop);
    };
    let prepare = async {
        // What clients write during the first checkpoint is left to the following ones, and not to the stop.
        let checkpoint = async { agent.server.postgres.connect(Duration::MAX).await?.checkpoint().await };
        match tokio::join!(checkpoint, sleep(if is_spared(agent) { ROUTES_CHANGE } else { Duration::ZERO })).0 {
            Ok(()) => prepare_stop(agent).await,
            Err(error) => tracing::warn!(%error, "the checkpoint before the stop failed"),
        }
    };
    let advances = || agent.server.postgres.activity().advances(WorkKind::Checkpoint);
    tokio::select! {
        biased;
        () = prepare => return Ok(()),
        () = withdrawn => return Err(keeps_serving("the switchover was withdrawn")),
        () = await_stall(agent.timeouts.checkpoint, advances) => {}
    }
    if agent.lease.known().is_some_and(|register| has_successor(&register)) {
        return Err(keeps_serving("the checkpoint before the switchover does not advance"));
    }
    tracing::warn!("the checkpoint before the stop does not advance");
    Ok(())
}

fn is_asked_to_stop(agent: &Agent, register: &Register, term: Term) -> bool {
    agent.lease.still_holds(register, term) && register.handover.is_some()
}

fn keeps_serving(why: &str) -> StepError {
    StepError::NotYet(format!("the primary keeps serving, because {why}"))
}

/// Lets the poolers hold their clients back, if the primary is still to stop.
async fn pause_poolers(agent: &Agent, term: Term) -> Result<(), StepError> {
    check_handover(agent, term).await?;
    let checked_at = Instant::now();
    agent.stop_notice.send_replace(true);
    if timeout(POOLERS_PAUSE, agent.stop_notice.closed()).await.is_err() {
        tracing::info!("a pooler still has open transactions, which the stop ends");
    }
    if checked_at.elapsed() < CHECK_HOLDS { Ok(()) } else { check_handover(agent, term).await }
}

/// The last check before the stop. Without the API server the role could not move, and the operator may have withdrawn the request.
async fn check_handover(agent: &Agent, term: Term) -> Result<(), StepError> {
    timeout(LAST_CHECK, agent.lease.refresh())
        .await
        .map_err(|_| keeps_serving("the API server does not answer"))?
        .map_err(LeaseError::from)?;
    let is_asked = agent.lease.known().is_some_and(|register| is_asked_to_stop(agent, &register, term));
    if is_asked { Ok(()) } else { Err(keeps_serving("the switchover was withdrawn")) }
}

/// Tells the register that PostgreSQL is down, and keeps it down for the successor.
async fn give_up(agent: &Agent, term: Term, end: Option<Position>, why: &str) -> Result<(), StepError> {
    let is_spared = is_spared(agent);
    if is_spared {
        let text = format!("{why}; PostgreSQL is down until another instance is primary");
        agent.board.set_phase(Phase::HandingOver, text);
    }
    agent.lease.release(term, end).await?;
    if is_spared {
        stay_down(agent, term, why).await;
    }
    agent.board.set_phase(Phase::Stopped, format!("{why}; this instance gave up the primary role"));
    Ok(())
}

/// Until the successor serves and nodes lead to it: clients that follow what nodes knew a moment ago are to find no standby. An election that
/// needs this member ends it.
async fn stay_down(agent: &Agent, term: Term, why: &str) {
    let succeeded = async {
        let mut register = agent.lease.register.subscribe();
        let serves = |seen: &Option<Seen>| {
            seen.as_ref().is_some_and(|seen| seen.lease.register.term > term && seen.lease.register.timeline.is_some())
        };
        if timeout(STAYS_DOWN, async { register.wait_for(serves).await.map(drop) }).await.is_ok() {
            agent.board.set_phase(Phase::Stopped, format!("{why}; nodes learn of the successor"));
            sleep(NODES_LEARN).await;
        }
    };
    tokio::select! {
        () = succeeded => {}
        () = agent.needed.notified() => {}
        () = agent.shutdown.cancelled() => {}
    }
}

/// Not where the new primary waits for what this one acknowledges, where this one goes on with other data, or where it has no successor.
fn is_spared(agent: &Agent) -> bool {
    let may_write_alone = agent.config().may_write_alone;
    agent.lease.known().is_some_and(|register| has_successor(&register) && register.can_spare_holder(may_write_alone))
}

/// Before a replica stops on purpose, it gives the operator a moment to let commits go on without it. Its status must show the stop.
pub(super) async fn await_dismissal(agent: &Agent) {
    let is_streaming = agent.board.status().receiver.is_some_and(|receiver| receiver.streaming);
    if !agent.config().may_write_alone || !is_streaming {
        return;
    }
    let mut register = agent.lease.register.subscribe();
    let is_dismissed =
        |seen: &Option<Seen>| seen.as_ref().is_none_or(|seen| !may_wait_for(&seen.lease.register, &agent.identity.pod));
    if timeout(DISMISSAL, async { register.wait_for(is_dismissed).await.map(drop) }).await.is_err() {
        tracing::info!("commits still wait for this replica, but it stops now");
    }
}

/// A replica is to go on with the same data. That is not so after a demotion, a restore or an upgrade.
fn has_successor(register: &Register) -> bool {
    register.demotion().is_none() && !register.awaits_restore() && !register.awaits_upgrade()
}

/// The pod ends: as [`hand_over`] for a primary, which then archives what PostgreSQL did not: there may be nobody else who
/// has it. A replica stops as soon as commits can do without it.
///
/// Until the nodes lead to the successor they lead to this pod, and a pod that is there refuses a client at once. One that is gone
/// does not answer, and the client tries again after a second.
pub async fn shut_down(agent: &Agent) {
    agent.board.update(|status| status.is_ending = true);
    let leadership = *agent.lease.leadership.borrow();
    let last = agent.board.status().history.zip(agent.server.sample().map(|sample| sample.segment_bytes));
    let is_open = agent.server.admission.is_open(agent.server.postgres.generation());
    let began = Instant::now();
    if leadership.is_some() && timeout(LAST_CHECKPOINT, prepare_stop(agent)).await.is_err() {
        tracing::info!("the checkpoint before the stop goes on during the stop");
    }
    if leadership.is_some() && is_open && is_spared(agent) {
        serve_until(agent, began + ROUTES_CHANGE_AFTER_DELETION).await;
    }
    await_dismissal(agent).await;
    let limit = agent.timeouts.pod_end.saturating_sub(began.elapsed());
    let mode = if leadership.is_some() && agent.config().outside_replica.is_some() {
        StopMode::ForOutsideReplica
    } else {
        StopMode::Fast
    };
    let control = stop_cleanly(agent, "shutting down", mode, limit).await;
    // A term that this pod was given and has not begun yet is released too, so that the next election knows that the pod was ended.
    let given = agent
        .lease
        .known()
        .filter(|register| agent.lease.still_holds(register, register.term) && is_promotion(register));
    if let Some(term) = leadership.map(|leadership| leadership.term).or(given.map(|register| register.term))
        && let Err(error) = agent.lease.release(term, find_shutdown(agent, control.as_ref())).await
    {
        tracing::warn!(error = %error, "failed to release the Lease; a failover has to wait until it expires");
    }
    let gone_at = Instant::now() + NODES_LEARN;
    if let (Some(end), Some((history, segment_bytes))) = (control.map(|control| control.lsn), last) {
        // Of a timeline that nobody follows yet nothing is archived.
        let shared = history.ancestors.last().map_or(Lsn(0), |entry| entry.switch_lsn);
        let upto = if is_open { end } else { end.min(shared) };
        let rest = backlog::archive_remaining_wal(agent, (history, upto), segment_bytes, false, LAST_ARCHIVING);
        Box::pin(rest).await.unwrap_or_else(|error| backlog::warn_of(&error));
    }
    if leadership.is_some() && is_spared(agent) {
        sleep_until(gone_at).await;
    }
}

/// Clients are served for as long as no node would lead to a successor anyway, unless a failover has begun.
async fn serve_until(agent: &Agent, end: Instant) {
    let mut register = agent.lease.register.subscribe();
    let is_over = |seen: &Option<Seen>| seen.as_ref().is_none_or(|seen| seen.lease.register.state().is_term_over());
    let _ended = timeout_at(end, async { register.wait_for(is_over).await.map(drop) }).await;
}

/// The term begins with a data directory that exists, and not with a restore or an upgrade.
fn is_promotion(register: &Register) -> bool {
    register.holder.as_ref().is_some_and(|holder| holder.member.is_some()) && register.upgrade_of_term().is_none()
}

/// What would take its time during the stop is done while clients are served: a checkpoint, and most of what is left of
/// the WAL segment. A server that archives ends its segment when it stops, and sends each standby all of it.
async fn prepare_stop(agent: &Agent) {
    let prepare = async {
        let session = agent.server.postgres.connect(Duration::MAX).await?;
        session.checkpoint().await?;
        session.fill_segment().await?;
        // Near the end of a segment a checkpoint makes the next one, into which the server writes its last record.
        session.checkpoint().await?;
        // Busy clients may have begun that one meanwhile.
        session.fill_segment().await
    };
    if let Err(error) = prepare.await {
        tracing::warn!(error = %error, "the stop could not be prepared");
    }
}

/// Stops the server cleanly, for as long as that advances, and at once after `limit`. A primary's renewals go on meanwhile.
pub(super) async fn stop_within(agent: &Agent, limit: Duration) {
    stop_in_mode(agent, StopMode::Fast, limit).await;
}

async fn stop_in_mode(agent: &Agent, mode: StopMode, limit: Duration) {
    let postgres = &agent.server.postgres;
    tokio::select! {
        biased;
        () = postgres.stop(mode, agent.timeouts.stop) => return,
        () = sleep(limit) => {}
        () = keep_excusing(agent) => {}
    }
    tracing::warn!(?limit, "the clean stop of PostgreSQL can't be waited for any longer; stopping it at once");
    postgres.stop(StopMode::Immediate, Duration::ZERO).await;
}

/// A primary that stops answers no query. That is no stall while its stop advances. Never ends.
async fn keep_excusing(agent: &Agent) {
    let (mut watchdog, mut advances) = (Watchdog::new(Instant::now()), None);
    loop {
        watchdog.observe(advances, Instant::now());
        let left = (agent.timeouts.stop + STALL_MARGIN).saturating_sub(watchdog.idle(Instant::now()));
        if left.is_zero() {
            return std::future::pending().await;
        }
        agent.lease.excuse_until(Boottime::now().plus_millis(u64::try_from(left.as_millis()).unwrap_or(u64::MAX)));
        sleep(LOOK_EVERY).await;
        advances = Some(agent.server.postgres.activity().advances(WorkKind::Stop));
    }
}

/// Stops the server so that each connected replica has everything, and gives up the leadership; a primary's control data where it is
/// known. Where a replica can take over without a clean stop, a slow one does not keep the clients waiting.
async fn stop_cleanly(agent: &Agent, why: &str, mode: StopMode, limit: Duration) -> Option<ControlData> {
    let leadership = *agent.lease.leadership.borrow();
    let known = agent.lease.known().zip(agent.server.last_sample()).filter(|_| leadership.is_some());
    let is_replaceable = known.is_some_and(|(register, sample)| {
        has_successor(&register) && may_cut_stop_short(&register, &sample.standbys, agent.config().may_write_alone)
    });
    let status = agent.board.status();
    if status.admits_clients && status.is_primary && status.slowness.is_none() {
        agent.board.note_clean_stop();
    }
    agent.board.set_phase(Phase::Stopped, why);
    stop_in_mode(agent, mode, if is_replaceable { limit.min(agent.timeouts.stop) } else { limit }).await;
    end_leadership(agent);
    leadership?;
    read_last_control(agent, if is_replaceable { CONTROL_BEFORE_TAKEOVER } else { agent.timeouts.stop }).await
}

/// Without the control data, a clean stop counts as a crash.
async fn read_last_control(agent: &Agent, limit: Duration) -> Option<ControlData> {
    let why = match timeout(limit, agent.server.postgres.control()).await {
        Ok(Ok(control)) => return Some(control),
        Ok(Err(error)) => describe_chain(&error),
        Err(_) => format!("pg_controldata did not answer within {limit:?}"),
    };
    tracing::warn!(why, "the end of the WAL is unknown, so this stop is not recorded as a clean one");
    None
}

/// The last record of the WAL. A stop that was cut short leaves an earlier checkpoint, which commits may have followed.
fn find_shutdown(agent: &Agent, control: Option<&ControlData>) -> Option<Position> {
    let control = control.filter(|control| control.shut_down_as_primary)?;
    // Data that has never served leaves no mark, because it may be a copy that is made again.
    let mark = agent.server.mark().map(|last| {
        let history = observe_history(&agent.layout.pgdata, control.timeline);
        let end = WalPoint::before_record(control.timeline, control.checkpoint);
        let found = agent.server.find_commits_after(last, &history, end.lsn, control.segment_bytes);
        let [flushed, committed] = last.extend(&history, Some(end), found);
        WalMark { flushed, committed, is_final: true, ..last }
    });
    Some(Position { mark, ..Position::end(control.checkpoint) })
}
