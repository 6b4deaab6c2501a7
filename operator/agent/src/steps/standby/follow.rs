//! The step that a follower repeats: it keeps PostgreSQL replaying, notes how far that is, and compares it with the source.

use std::time::Duration;

use pgherd_backup::recovery_plan::SourceScan;
use pgherd_core::{
    agent_api::{FollowerStage, Phase, PromotionTarget, PromotionVerdict, Reached, Trouble, TroubleKind},
    cluster::standby::following::{Course, Standstill, decide_following},
    postgres::lsn::Lsn,
};
use tokio::time::Instant;

use super::{
    answer::judge,
    copy::copy_anew,
    find_promotion_target,
    finding::{Finding, describe, describe_break, describe_stuck, describe_unreadable},
    histories::{place_histories, remove_histories_above},
    locate_source,
    record::Followed,
    source_server,
    stream::{self, discarded},
};
use crate::{
    base::causes::describe_chain,
    postgres::{
        config::Role,
        interface::TIMEOUT,
        probe::Sample,
        process::{ProcessState, StopMode},
        source_server::SourceError,
    },
    state::{
        agent::Agent,
        archive::RecoverySource,
        error::StepError,
        source_watch::{SOON, SourceWatch, USUALLY},
        status,
    },
    volume::{folders::surely_exists, followed::remove_superseded, validate_room, wal_dir::observe_history},
};

/// The pause after a download that failed. It has read much, unlike a plan that failed.
const COPY_PAUSE: Duration = Duration::from_secs(600);

/// A look that ends within this time is used at once.
const QUICK_LOOK: Duration = Duration::from_millis(400);

/// One turn.
pub async fn follow(agent: &Agent) -> Result<(), StepError> {
    let (mut followed, mut watch) = (Followed::of(agent)?, agent.source_watch.lock().await);
    let target = find_promotion_target(agent);
    if watch.note_promotion_target(target.as_ref()) {
        agent.hurry();
    }
    let had_token = followed.demotion_token.is_some();
    let found = advance(agent, &mut followed, &mut watch).await;
    let verdict = match (&target, &found) {
        (None, _) => None,
        (Some(_), Err(error)) => Some(PromotionVerdict::Pending(describe_chain(error))),
        // Discarded data is promoted only when nothing else is left.
        (Some(_), Ok(found)) if found.fork.is_some() && watch.failed_copy.is_none() => Some(PromotionVerdict::Pending(
            "the source has discarded the standby's newest data, so a new copy is made first".to_owned(),
        )),
        (Some(target), Ok(_)) => Some(judge(agent, &mut followed, &mut watch, target).await?),
    };
    if !matches!(target, Some(PromotionTarget::DemotionToken(_))) {
        agent.archive.feed.set_last_segment(None);
    }
    let is_met = verdict == Some(PromotionVerdict::Met);
    // The source has stopped, so nobody can write until the replay has reached its last record.
    let has_token = matches!(&target, Some(PromotionTarget::DemotionToken(token)) if followed.demotion_token.as_ref() == Some(token));
    if has_token {
        stream::held::release_all(agent, &followed).await;
    }
    if has_token && !had_token {
        // A reload ends PostgreSQL's pause between two looks for WAL.
        agent.server.postgres.reload().await;
    }
    if !is_met
        && (has_token
            || matches!((&target, &verdict), (Some(PromotionTarget::Shutdown(_)), Some(PromotionVerdict::Pending(_)))))
    {
        hurry_replay(agent).await;
    }
    agent.board.update(|status| status.follower.get_or_insert_default().answer = target.zip(verdict));
    let Finding { trouble, outdated, fork } = found?;
    match outdated {
        Some(_) if is_met => {}
        Some(_) if agent.config().source_server().is_some() => {
            show_trouble(agent, Some(SourceError::Promoted.to_trouble()))
        }
        Some(why) => replace(agent, &mut followed, &mut watch, &why, fork).await,
        None => {
            watch.failed_copy = None;
            show_trouble(agent, trouble);
        }
    }
    Ok(())
}

/// Resumes a paused replay, and ends the queries that block it. The next turn tries again after a failure.
pub(super) async fn hurry_replay(agent: &Agent) {
    let Some(sample) = agent.server.sample().filter(|sample| sample.replay_paused || !sample.replay_waits) else {
        return;
    };
    let hurry = async {
        let session = agent.server.postgres.connect(TIMEOUT * 4).await?;
        if sample.replay_paused {
            session.resume_replay().await?;
        }
        session.end_conflicts().await
    };
    if let Err(error) = hurry.await {
        tracing::warn!(error = %describe_chain(&error), "failed to end what may block the replay");
    }
}

/// Makes a new copy, unless one has failed a short time ago. The old data stays if it fails.
async fn replace(agent: &Agent, followed: &mut Followed, watch: &mut SourceWatch, why: &str, fork: Option<Lsn>) {
    if watch.failed_copy.as_ref().is_none_or(|(again_at, _)| Instant::now() >= *again_at) {
        let message = format!("{why}, so it makes a new copy");
        show_trouble(agent, Some(Trouble { kind: TroubleKind::CopyingAnew, message }));
        let reached = Some(followed.reached.time).filter(|_| fork.is_none());
        let copy = async {
            if let Some(fork) = fork {
                discarded::note_fork(agent, followed, watch, fork).await?;
            }
            copy_anew(agent, &followed.system_id, why, reached).await
        };
        let Err(error) = Box::pin(copy).await else {
            *watch = SourceWatch::default();
            return;
        };
        let pause = if matches!(error, StepError::Bootstrap { .. }) { COPY_PAUSE } else { SOON };
        watch.failed_copy = Some((Instant::now() + pause, describe_chain(&error)));
    }
    let trouble = watch.failed_copy.as_ref().map(|(_, error)| Trouble {
        kind: TroubleKind::CopyFailing,
        message: format!("{why}. It keeps its data, because a new copy has failed: {error}"),
    });
    show_trouble(agent, trouble);
}

pub(super) fn show_trouble(agent: &Agent, trouble: Option<Trouble>) {
    agent.board.update(|status| status.follower.get_or_insert_default().trouble = trouble);
}

/// Keeps the replay going along the source's present history.
pub(super) async fn advance(
    agent: &Agent,
    followed: &mut Followed,
    watch: &mut SourceWatch,
) -> Result<Finding, StepError> {
    if followed.stage != FollowerStage::Following {
        stop_server(agent).await;
        agent.board.set_phase(Phase::Waiting, "its promotion was begun and not completed");
        let why = "its data has left the source's history by a promotion".to_owned();
        return Ok(Finding { outdated: Some(why), ..Finding::default() });
    }
    let sample = agent.server.sample();
    if sample.as_ref().is_some_and(|sample| !sample.in_recovery) {
        tracing::warn!("somebody has promoted PostgreSQL by hand; stopping it");
        stop_server(agent).await;
        return leave_history(agent, followed).map(|()| Finding::default());
    }
    if agent.config().source_server().is_some() {
        return source_server::follow::advance(agent, followed, watch, sample.as_ref()).await;
    }
    let location = locate_source(agent, Some(&followed.system_id))?.cluster;
    keep_server(agent, followed, String::new()).await?;
    if let Some(sample) = &sample {
        note_progress(agent, followed, sample)?;
    }
    watch.note_replay(sample.as_ref());
    watch.collect(Duration::ZERO).await;
    if agent.archive.feed.take_news() {
        watch.urge();
    }
    let (mut finding, mut interval, mut has_suspicion) = (Finding::default(), USUALLY, false);
    match watch.found(&location) {
        None => {}
        Some(Err(error)) => (finding.trouble, interval) = (Some(describe_unreadable(&location, error)), SOON),
        Some(Ok(look)) => {
            let (mine, lsn) = (observe_history(&agent.layout.pgdata, followed.reached.timeline), followed.reached.lsn);
            let course = decide_following(&look.outline, &mine, lsn, watch.standstill());
            has_suspicion = decide_following(&look.outline, &mine, lsn, Standstill::Long) != Course::Follow
                || look.outline.has_segment_of(lsn);
            if !matches!(course, Course::Abandoned(_)) {
                switch_history(agent, followed, look).await?;
            }
            remove_superseded(&agent.layout, &look.outline, &mine, lsn)?;
            if look.outline.segment_of(lsn) + 1 >= look.outline.end() {
                agent.archive.hold_backup(None);
            }
            finding = match watch.find_break(lsn).filter(|_| !matches!(course, Course::Abandoned(_))) {
                Some(broken) => describe_break(broken, &look.outline),
                None => describe(course, look, &followed.reached),
            };
            interval = if course == Course::Follow && finding.trouble.is_none() { USUALLY } else { SOON * 4 };
        }
    }
    // WAL is fetched only after a first look, so that a follower which was away does not replay what the source has abandoned since.
    let source = RecoverySource { location: location.clone(), history: Some(followed.history.clone()), planned: None };
    agent.archive.feed.set_source(watch.found(&location).map(|_| source));
    stream::direct(agent, followed, watch.found(&location).is_some());
    discarded::show_kept(agent)?;
    // Clients wait while a token is checked.
    if watch.begin_if_due(&location, interval, has_suspicion) && watch.collect(QUICK_LOOK).await {
        agent.wake.notify_one();
    }
    let failure = agent.archive.feed.failure().filter(|_| watch.find_break(followed.reached.lsn).is_none());
    let failure = failure.map(|error| describe_unreadable(&location, &error));
    finding.trouble = failure.or(finding.trouble).or_else(|| watch.is_blocked().then(describe_stuck));
    Ok(finding)
}

/// Starts the server if it is down, and brings it the present configuration.
pub(super) async fn keep_server(agent: &Agent, followed: &mut Followed, conninfo: String) -> Result<(), StepError> {
    let (server, role) = (&agent.server, Role::Following { admits_clients: true, conninfo });
    if server.postgres.state().await != ProcessState::Running {
        let control = server.postgres.control().await?;
        // A WAL receiver follows the source's failover by itself. Only a promotion of this server deletes the signal file.
        let has_streamed =
            agent.config().source_server().is_some() && surely_exists(&agent.layout.pgdata.join("standby.signal"));
        if control.timeline > followed.history.timeline && !has_streamed {
            return leave_history(agent, followed);
        }
        // The replay may have passed a fork just before the agent learned of it.
        let is_on_history = followed.history.contains(control.timeline, control.lsn);
        remove_histories_above(
            &agent.layout.pgdata,
            if is_on_history { followed.history.timeline } else { control.timeline },
        )?;
        return start_server(agent, role).await;
    }
    server.postgres.configure(&role).await?;
    server.set_role(Some(role));
    match server.sample() {
        Some(sample) => {
            agent.board.set_phase(Phase::Replica, sample.lockout.map(|lockout| lockout.to_string()).unwrap_or_default())
        }
        None => agent.board.set_phase(Phase::Starting, "PostgreSQL starts as a standby"),
    }
    Ok(())
}

pub(super) async fn start_server(agent: &Agent, role: Role) -> Result<(), StepError> {
    let server = &agent.server;
    if server.postgres.restart_pause().await.is_some() {
        return Err(StepError::ends_at_once(server.postgres.log()));
    }
    server.postgres.acknowledge_death().await;
    validate_room(&agent.layout)?;
    server.set_role(Some(role.clone()));
    agent.board.set_phase(Phase::Starting, "PostgreSQL starts as a standby");
    Ok(server.postgres.start(&role).await?)
}

pub(super) async fn stop_server(agent: &Agent) {
    agent.archive.feed.set_source(None);
    agent.source_stream.forget().await;
    agent.server.postgres.stop(StopMode::Fast, agent.timeouts.stop).await;
    agent.server.set_role(None);
    status::show_silence(&agent.board);
}

/// From now on the data may be on a timeline of its own.
pub(super) fn leave_history(agent: &Agent, followed: &mut Followed) -> Result<(), StepError> {
    followed.stage = FollowerStage::Promoting;
    Ok(followed.write(&agent.layout.pgdata)?)
}

/// After a restart PostgreSQL replays some WAL again, and may know no commit. So the furthest point is kept on disk.
pub(super) fn note_progress(agent: &Agent, followed: &mut Followed, sample: &Sample) -> Result<(), StepError> {
    let before = followed.reached;
    let time = sample.last_commit.map_or(before.time, |time| time.max(before.time));
    if sample.replayed < before.lsn || (sample.replayed, time) == (before.lsn, before.time) {
        return Ok(());
    }
    let Some(history) = status::observe_history(&agent.layout, sample) else { return Ok(()) };
    followed.reached = Reached { timeline: history.up_to(sample.replayed).timeline, lsn: sample.replayed, time };
    followed.write(&agent.layout.pgdata)?;
    followed.show(agent);
    Ok(())
}

/// Follows a newer history of the source, which contains the follower's position.
async fn switch_history(agent: &Agent, followed: &mut Followed, look: &SourceScan) -> Result<(), StepError> {
    let (old, new) = (&followed.history, &look.outline.history);
    if new == old
        || new.timeline < old.timeline
        || new.ancestors.is_empty()
        || look.outline.lacks_history_since(followed.reached.timeline)
    {
        return Ok(());
    }
    tracing::info!(timeline = new.timeline.0, "following a new timeline of the source");
    // A running server only switches to descendants of the timeline that it heads for.
    if !new.ancestors.starts_with(&old.ancestors) || !new.ancestors.iter().any(|entry| entry.timeline == old.timeline) {
        stop_server(agent).await;
    }
    // In this order, a server that is started after a crash finds either the old history or all files of the new one.
    place_histories(&agent.layout.pgdata, followed.reached.timeline, &look.history_files)?;
    followed.history = new.clone();
    Ok(followed.write(&agent.layout.pgdata)?)
}
