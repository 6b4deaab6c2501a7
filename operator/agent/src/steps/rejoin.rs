//! A data directory that may have a branch of its own comes back. Where all of its WAL is on the primary's history it just
//! follows. Otherwise what it holds beyond the fork is kept and reported, then discarded by pg_rewind, and if that can't work
//! or could leave wrong rows, the data directory is moved aside and built anew. Clients are refused meanwhile, so none of them sees that
//! tail. A data directory whose commits could be saved nowhere is never rewound.

use std::time::Duration;

use pgherd_core::{
    agent_api::{DataSource, Phase, SourceReport},
    backup::{
        branches::can_archive_branch,
        lost::{BranchVerdict, classify_branch},
    },
    cluster::{
        register::Register,
        removal::commits::{SafeToDelete, Whereabouts, prove_safe_to_delete},
    },
    postgres::{lsn::Lsn, timeline::TimelineHistory},
};
use tokio::time::Instant;

use super::{
    data_dir::{self, read_local},
    destroyed_wal, follow,
    replace::move_aside,
    replay_end::await_replay_end,
    stale_hints,
    upstream::{locate, meet},
};
use crate::{
    archive::{
        divergent::{Book, keep_tail},
        upload::{
            last_wal::{self, DataDisposition},
            retained_wal,
        },
    },
    base::{causes::describe_chain, layout::slot_name},
    postgres::{
        branch::{OwnEnd, Standing, compare_bytes, decide_standing},
        config::Role,
        interface::UpstreamSession,
        process::{ProcessState, StopMode},
        upstream::{Upstream, UpstreamState},
    },
    state::{
        agent::Agent,
        archive::tails::{FoundEnd, Tail},
        error::StepError,
        status,
    },
    volume::{
        folders::name_of,
        local_state::LocalState,
        marker::{Purpose, mark},
        wal_dir,
    },
};

/// One look at a standby whose replay should end.
const REPLAY_TIMEOUT: Duration = Duration::from_secs(3);

/// What is done with the data directory.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Plan {
    Follow,
    /// pg_rewind discards what lies beyond the fork.
    Rewind {
        /// The last position that both share.
        fork: Lsn,
    },
    /// A new copy; pg_rewind would not see the difference.
    Copy {
        /// The last position that is known to be shared.
        fork: Lsn,
        why: String,
    },
}

/// Makes this data directory follow `pod` again.
///
/// # Errors
/// [`StepError`] while the holder can't be met; a failed pg_rewind is not an error but the way to a new copy.
pub async fn rejoin(agent: &Agent, register: &Register, pod: &str) -> Result<(), StepError> {
    show_progress(agent, format!("comparing with {pod}"));
    let upstream = locate(agent, pod);
    let (session, theirs) = match meet(agent, register, &upstream).await {
        Ok(met) => met,
        Err(error) => {
            // Until the holder answers, this member stays there to be asked, as a standby that follows nobody.
            if agent.server.postgres.state().await != ProcessState::Running {
                agent.server.postgres.acknowledge_death().await;
                follow::start_detached(agent).await?;
            }
            return Err(error);
        }
    };
    let (local, recovery) = (read_local(&agent.layout)?, agent.server.postgres.log().recovery());
    let ran_out = recovery.pauses > 0
        && recovery.consistent_at.is_none()
        && agent.server.postgres.state().await == ProcessState::Running;
    let own = match observe_end(agent).await {
        // Its source failed right after a rewind or a copy, and took the WAL along that makes this data consistent.
        Err(StepError::NotYet(_)) if ran_out && !local.was_primary && !agent.server.has_answered() => {
            return rebuild(agent, format!("its data needs WAL that is not on the history of {pod}")).await;
        }
        own => own?,
    };
    let Some(own) = own else {
        retained_wal::keep_of(agent, &local)?;
        return rebuild(agent, "its WAL is missing or damaged".to_owned()).await;
    };
    let led = local.was_primary && local.term < register.term;
    if led && let Some(why) = Box::pin(destroyed_wal::check(agent, register, &local, &own, &theirs)).await? {
        return rebuild(agent, why).await;
    }
    let plan = decide_plan(agent, session.as_ref(), &theirs, &own, led, pod).await?;
    tracing::debug!(plan = ?plan, timeline = %own.history.timeline, end = %own.lsn, "rejoin");
    let (fork, why) = match plan {
        Plan::Follow => return follow::resume(agent, register, session.as_ref(), upstream).await,
        Plan::Rewind { .. } if !is_ready_for_rewind(&theirs) => {
            return Err(StepError::NotYet(format!("pg_rewind waits until {pod} has completed its first checkpoint")));
        }
        Plan::Rewind { fork } => (fork, None),
        Plan::Copy { fork, why } => (fork, Some(why)),
    };
    // The primary from before a restore in place, if another instance has carried out that restore.
    if classify_branch(register, own.history.timeline, fork) == BranchVerdict::Requested
        && can_archive_branch(&own.history, fork, &theirs.history)
    {
        last_wal::keep(agent, register, &agent.layout.pgdata, DataDisposition::GivenUp)?;
    }
    // What a restore in place left on purpose is in the archive already.
    let left = register.restore_of_term().is_some() && !local.was_primary;
    let mut book = Book::open_for_step(agent).await?;
    let whereabouts = if left {
        keep_unarchived(agent, &local, &own, fork).map(|()| Whereabouts::Unneeded)?
    } else {
        keep_wal(agent, &mut book, &local, &own, fork).await?
    };
    let commits = match (prove_safe_to_delete(whereabouts), why) {
        (Ok(commits), None) => commits,
        (Err(_), _) if !(agent.has_room)(&agent.layout) => {
            return Err(StepError::Unsaved {
                folder: name_of(&agent.layout.pgdata),
                has_store: agent.config().store.is_some(),
            });
        }
        (Ok(_), Some(why)) => return rebuild(agent, why).await,
        (Err(why), _) => return rebuild(agent, format!("its old data directory stays, because {why}")).await,
    };
    // The slot keeps the primary's WAL while the own WAL is read.
    session.ensure_slot(&slot_name(&agent.identity.pod)).await?;
    show_progress(agent, format!("reading its WAL since the last checkpoint before {fork}"));
    if let Some(risk) = stale_hints::observe_risk(agent, &local, &own, &theirs, fork).await? {
        return rebuild(agent, format!("a rewind could leave wrong rows, because {risk}")).await;
    }
    // pg_rewind reads the source's control file, which a checkpoint brings up to date.
    session.checkpoint().await?;
    rewind_or_copy(agent, &upstream, &theirs, &local, commits).await
}

/// An instance that needs a person keeps saying so while it tries again.
fn show_progress(agent: &Agent, message: String) {
    if agent.board.status().phase != Phase::Failed {
        agent.board.set_phase(Phase::Rewinding, message);
    }
}

async fn rebuild(agent: &Agent, why: String) -> Result<(), StepError> {
    tracing::warn!(why, "the data directory is moved aside and rebuilt");
    move_aside(agent, why).await
}

/// Before PostgreSQL 16, pg_rewind takes the source's timeline from its last checkpoint. With the former timeline there, it would report
/// success and rewind nothing.
fn is_ready_for_rewind(source: &UpstreamState) -> bool {
    source.server_version >= 160_000 || source.checkpoint_timeline == source.history.timeline
}

/// The end of this data directory's WAL. Where only a recovery can tell, a standby that follows nobody does it. None if that WAL
/// is gone or damaged.
async fn observe_end(agent: &Agent) -> Result<Option<OwnEnd>, StepError> {
    if agent.tail_storage.is_truncated(&agent.layout.pgdata)? {
        return Ok(None);
    }
    if agent.server.postgres.state().await == ProcessState::Running {
        if matches!(agent.server.role(), Some(Role::Standby { upstream: Some(_), .. })) {
            follow::detach(agent).await?;
        }
        let missing = |what| StepError::NotYet(format!("looking for the end of its WAL: {what}"));
        let sample = await_replay_end(agent, Instant::now() + REPLAY_TIMEOUT).await.map_err(missing)?;
        let history =
            status::observe_history(&agent.layout, &sample).ok_or_else(|| missing("its timeline is not known"))?;
        let (lsn, segment_bytes) = (sample.replayed, sample.segment_bytes);
        return Ok(Some(OwnEnd { history, lsn, known_to: lsn, segment_bytes }));
    }
    let control = agent.server.postgres.control().await?;
    let history = wal_dir::observe_history(&agent.layout.pgdata, control.timeline);
    if control.shut_down_as_primary {
        return Ok(Some(OwnEnd::after_clean_stop(history, control.checkpoint, control.segment_bytes)));
    }
    if agent.server.postgres.keeps_dying().await {
        // It can't even recover, so the files tell where its WAL ends. Commits may follow the position in pg_control.
        return Ok(match agent.tail_storage.observe_end(&agent.layout.pgdata).await {
            Some(FoundEnd::At(own)) => Some(OwnEnd { known_to: control.lsn.min(own.lsn), ..own }),
            Some(FoundEnd::AtLeast { .. }) | None => None,
        });
    }
    if agent.server.postgres.restart_pause().await.is_some() {
        return Err(StepError::ends_at_once(agent.server.postgres.log()));
    }
    agent.server.postgres.acknowledge_death().await;
    follow::start_detached(agent).await?;
    Err(StepError::NotYet("looking for the end of its WAL".to_owned()))
}

async fn decide_plan(
    agent: &Agent,
    session: &dyn UpstreamSession,
    theirs: &UpstreamState,
    own: &OwnEnd,
    led: bool,
    pod: &str,
) -> Result<Plan, StepError> {
    let standing = decide_standing(own, &theirs.history, theirs.lsn, led);
    let shared_to = match standing {
        Standing::OnHistory => own.known_to,
        Standing::Diverged { fork, .. } => fork,
    };
    if standing == Standing::OnHistory && own.known_to > theirs.lsn {
        return Err(StepError::NotYet(format!("{pod} has not written as much as this instance yet")));
    }
    let same = compare_bytes(agent.server.postgres.as_ref(), own, session, &theirs.history, shared_to).await?;
    let keeps_dying = agent.server.postgres.keeps_dying().await;
    Ok(match (standing, same) {
        (Standing::OnHistory, Some(true)) if !keeps_dying => Plan::Follow,
        (Standing::OnHistory, None) if !led && !keeps_dying => Plan::Follow,
        (Standing::OnHistory, Some(true) | None) => Plan::Rewind { fork: own.lsn },
        (Standing::Diverged { fork, same_number: true }, _) => {
            let why = format!("its timeline {} began with another promotion than that of {pod}", own.history.timeline);
            Plan::Copy { fork, why }
        }
        (_, Some(false)) => {
            let fork = own.history.ancestors.last().map_or(Lsn::ZERO, |entry| entry.switch_lsn).min(shared_to);
            Plan::Copy { fork, why: format!("its WAL before {shared_to} differs from that of {pod}") }
        }
        (Standing::Diverged { fork, .. }, _) => Plan::Rewind { fork },
    })
}

/// Keeps the WAL from before the fork that the archive has yet to get.
fn keep_unarchived(agent: &Agent, local: &LocalState, own: &OwnEnd, fork: Lsn) -> Result<(), StepError> {
    retained_wal::keep_of(agent, local)?;
    retained_wal::forget_beyond(&agent.layout, fork, own.segment_bytes)
}

/// Keeps the unarchived WAL from before the fork, saves the WAL beyond it, and says where the commits of that tail are now.
pub(super) async fn keep_wal(
    agent: &Agent,
    book: &mut Book<'_>,
    local: &LocalState,
    own: &OwnEnd,
    fork: Lsn,
) -> Result<Whereabouts, StepError> {
    show_progress(agent, format!("keeping its WAL from {fork} to {}", own.lsn));
    keep_unarchived(agent, local, own, fork)?;
    let (member, history, segment_bytes) = (local.member.clone(), own.history.clone(), own.segment_bytes);
    let tail = Tail {
        member,
        term: local.term,
        history,
        fork,
        end: own.lsn,
        segment_bytes,
        is_end_known: true,
        is_rest_enough: false,
    };
    Ok(Box::pin(keep_tail(agent, book, &agent.layout.pgdata.join("pg_wal"), tail)).await)
}

async fn rewind_or_copy(
    agent: &Agent,
    upstream: &Upstream,
    theirs: &UpstreamState,
    old: &LocalState,
    commits: SafeToDelete,
) -> Result<(), StepError> {
    agent.server.postgres.stop(StopMode::Fast, agent.timeouts.stop).await;
    agent.server.set_role(None);
    let started = Instant::now();
    match rewind(agent, upstream, &theirs.history, commits).await {
        Ok(()) => {
            let local = LocalState { sealed_term: old.sealed_term, ..LocalState::new((agent.name_member)()) };
            data_dir::complete(agent, &local, &theirs.system_id).await?;
            agent.server.set_diverged(false);
            report(agent, &upstream.pod, started);
            Ok(())
        }
        Err(error) => {
            let why = describe_chain(&error);
            tracing::warn!(why, "pg_rewind failed; the data directory is moved aside and rebuilt");
            agent.board.set_phase(Phase::Rewinding, format!("pg_rewind failed: {why}"));
            move_aside(agent, format!("pg_rewind failed: {why}")).await
        }
    }
}

fn report(agent: &Agent, pod: &str, started: Instant) {
    let source = SourceReport {
        source: DataSource::Rewind,
        from: pod.to_owned(),
        reason: format!("this data directory held WAL that is not on the history of {pod}"),
        took_ms: u64::try_from(started.elapsed().as_millis()).ok(),
        ..SourceReport::default()
    };
    agent.board.update(|status| status.source = Some(source));
}

/// This overwrites the commits beyond the fork, so it needs the proof that they are safe to delete.
async fn rewind(
    agent: &Agent,
    upstream: &Upstream,
    history: &TimelineHistory,
    _commits: SafeToDelete,
) -> Result<(), StepError> {
    mark(&agent.layout, Purpose::Rewind)?;
    // One that was killed recovers first, from what pg_wal holds.
    if agent.server.postgres.control().await?.shut_down {
        retained_wal::take_out(&agent.layout)?;
    }
    agent.board.set_phase(Phase::Rewinding, format!("pg_rewind from {}", upstream.pod));
    Ok(agent.server.postgres.rewind(upstream, history).await?)
}
