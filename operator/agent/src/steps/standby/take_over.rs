//! Promotes followed data, which makes it the first member of an ordinary cluster. It needs nothing from the source's store, and goes on where
//! it was cut off. Clients are refused from before the promotion until the data serves as the primary.

use std::time::Duration;

use pgherd_core::{
    agent_api::{DataSource, FollowerStage, Phase, PromotionTarget, PromotionVerdict, SourceReport},
    cluster::register::Register,
    postgres::content::Content,
    watchdog::Watchdog,
};
use tokio::time::{Instant, sleep};

use super::{
    answer::judge,
    find_promotion_target,
    follow::{advance, hurry_replay, leave_history, start_server},
    histories::note_promotion,
    record::Followed,
    source_server, stream,
    token::use_token,
};
use crate::{
    leadership::keep::renew,
    lease::holding::LeaseError,
    observe::differences::SourceFiles,
    postgres::{
        config::Role,
        interface::TIMEOUT,
        process::{ProcessState, StopMode},
    },
    state::{agent::Agent, error::StepError, source_watch::SourceWatch},
    steps::{
        bootstrap::{RecoveryKind, describe_first_member, look_after},
        gate,
        origin::give_origin,
        replay_end::await_replay_end,
        subscriptions::render_disabled,
    },
    volume::wal_dir::observe_history,
};

/// The source's store may be silent or failing for so long before the promotion goes on without the rest of its archive.
const STORE_TIMEOUT: Duration = Duration::from_secs(15);

/// One wait for the end of the replay. After it the step is repeated.
const REPLAY_TIMEOUT: Duration = Duration::from_secs(5);

/// One wait for the promotion itself, after which the step is repeated. The stop after the promotion may stand still for as long.
const PROMOTE_TIMEOUT: Duration = Duration::from_secs(60);

/// A failed request to that store is repeated after this time.
const RETRY: Duration = Duration::from_secs(1);

const POLL: Duration = Duration::from_millis(100);

pub async fn take_over(agent: &Agent, register: &Register) -> Result<(), StepError> {
    let target =
        find_promotion_target(agent).ok_or_else(|| StepError::NotYet("promote is not set any more".to_owned()))?;
    let (mut followed, mut watch) = (Followed::of(agent)?, agent.source_watch.lock().await);
    watch.note_promotion_target(Some(&target));
    if followed.stage == FollowerStage::Following {
        advance(agent, &mut followed, &mut watch).await?;
    }
    require_met(agent, &mut followed, &mut watch, &target).await?;
    renew(agent, register.term).await?;
    agent.lease.prepare(register.term)?;
    if followed.stage == FollowerStage::Following {
        if matches!(target, PromotionTarget::Reached(_)) && agent.config().source_server().is_none() {
            replay_the_rest(agent, &mut followed, &mut watch).await?;
            stream::held::replay_all(agent, &mut followed).await?;
            watch.look_for_break(followed.reached.lsn, STORE_TIMEOUT).await;
            if watch.find_break(followed.reached.lsn).is_some() {
                require_met(agent, &mut followed, &mut watch, &target).await?;
            }
        }
        if let PromotionTarget::DemotionToken(token) = &target {
            use_token(agent, &mut followed, token).await.inspect_err(|_| watch.urge())?;
        }
        if let PromotionTarget::Shutdown(stop) = &target {
            followed.shutdown = Some(stop.clone());
        }
        leave_history(agent, &mut followed)?;
    }
    end_recovery(agent, register, &followed).await?;
    let mut report = finish(agent, &followed, &target).await?;
    source_server::readiness::add_findings(agent, &mut report.differences);
    report.differences.extend(describe_unreplayed(&followed, &watch));
    followed.complete(agent, &describe_first_member(agent, register)).await?;
    agent.board.update(|status| status.source = Some(report));
    agent.wake.notify_one();
    Ok(())
}

async fn require_met(
    agent: &Agent,
    followed: &mut Followed,
    watch: &mut SourceWatch,
    target: &PromotionTarget,
) -> Result<(), StepError> {
    // A source server may have started again since its hosts were asked.
    watch.hosts = None;
    let (PromotionVerdict::Pending(why) | PromotionVerdict::Refused(why)) =
        judge(agent, followed, watch, target).await?
    else {
        return Ok(());
    };
    // Without renewals the operator chooses again.
    agent.lease.disarm().map_err(LeaseError::Fencer)?;
    Err(StepError::NotYet(why))
}

/// Replays whatever the source's archive still offers, also on a timeline that is new.
async fn replay_the_rest(agent: &Agent, followed: &mut Followed, watch: &mut SourceWatch) -> Result<(), StepError> {
    let (feed, mut watchdog) = (&agent.archive.feed, Watchdog::new(Instant::now()));
    watch.urge();
    let mut has_looked = false;
    let mut session = agent.server.postgres.connect(TIMEOUT * 4).await?;
    loop {
        let has_missed = has_looked && feed.has_missed();
        feed.retry_after(RETRY);
        if session.generation() != agent.server.postgres.generation() {
            session = agent.server.postgres.connect(TIMEOUT * 4).await?;
        }
        let sample = session.sample().await?;
        let is_at_end = has_missed && sample.between_tries;
        agent.server.publish_sample(sample);
        hurry_replay(agent).await;
        let had_looked = watch.is_recent();
        advance(agent, followed, watch).await?;
        if is_at_end {
            break;
        }
        if had_looked && !has_looked {
            has_looked = true;
            feed.ask_again();
        }
        // A segment that has just arrived needs a moment before the replay shows it, and one record can take long.
        let startup = agent.server.postgres.activity().startup;
        watchdog.observe(Some((followed.reached.lsn, feed.last_brought(), startup)), Instant::now());
        if watchdog.has_stalled(STORE_TIMEOUT, Instant::now()) && !feed.is_downloading() {
            break;
        }
        sleep(POLL).await;
    }
    Ok(())
}

/// Says so if the source's archive was seen to have WAL beyond the position of the promotion.
fn describe_unreplayed(followed: &Followed, watch: &SourceWatch) -> Option<String> {
    if let Some(broken) = watch.find_break(followed.reached.lsn) {
        return Some(format!("the source's later commits are missing, because {broken}"));
    }
    let (reached, last) = (followed.reached.lsn, watch.last_archived_segment?);
    (reached <= last).then(|| {
        format!("the source's archive has WAL after {reached} that the standby could not replay, so the commits in it are missing")
    })
}

/// Ends the sessions of all clients, and then the recovery.
async fn end_recovery(agent: &Agent, register: &Register, followed: &Followed) -> Result<(), StepError> {
    let (server, role) = (&agent.server, Role::Following { admits_clients: false, conninfo: String::new() });
    agent.archive.feed.set_source(None);
    agent.source_stream.forget().await;
    if server.postgres.state().await != ProcessState::Running {
        start_server(agent, role).await?;
    } else if server.role().as_ref() != Some(&role) {
        server.postgres.change_role(&role).await?;
        server.set_role(Some(role));
    }
    agent.board.set_phase(Phase::Promoting, "the standby is being promoted");
    let session = server.postgres.connect(PROMOTE_TIMEOUT).await?;
    session.end_clients().await?;
    if session.sample().await?.in_recovery {
        let ended = await_replay_end(agent, Instant::now() + REPLAY_TIMEOUT).await;
        let replayed = ended.map_err(|missing| StepError::NotYet(format!("the promotion waits: {missing}")))?.replayed;
        if replayed < followed.reached.lsn {
            let why = format!(
                "its WAL ends at {replayed}, although it had reached {}: delete this pod and its claim",
                followed.reached.lsn
            );
            return Err(StepError::Bootstrap { what: "this instance can't be promoted", why });
        }
        let content =
            Content { history: observe_history(&agent.layout.pgdata, followed.reached.timeline), lsn: replayed };
        session.promote(&gate::pass_followed(agent, register, &content).await?).await?;
    }
    Ok(())
}

/// Does what every recovered copy needs, and stops the server.
async fn finish(agent: &Agent, followed: &Followed, target: &PromotionTarget) -> Result<SourceReport, StepError> {
    let pgdata = &agent.layout.pgdata;
    let recovered = look_after(agent, &SourceFiles::read_kept(pgdata)?, RecoveryKind::Copy).await?;
    agent.server.postgres.stop(StopMode::Fast, PROMOTE_TIMEOUT).await;
    agent.server.set_role(None);
    let timeline = agent.server.postgres.control().await?.timeline;
    note_promotion(pgdata, timeline, target)?;
    give_origin(pgdata, timeline)?;
    let reached = followed.reached;
    let reason = format!("promotion of the standby at {} on timeline {}", reached.lsn, reached.timeline.0);
    Ok(SourceReport {
        source: DataSource::Recovery,
        from: followed.backup.clone().unwrap_or_default(),
        reason: reason + &render_disabled(&recovered.disabled),
        differences: recovered.differences,
        last_transaction: Some(reached.time.strftime("%F %T%.f+00").to_string()),
        ..SourceReport::default()
    })
}
