//! Brings this data directory's content and the evidence before the gate (I20). Data that does not pass gives up the role,
//! and an election follows, in which it can get the missing WAL. [`pgherd_core::cluster::gate`] decides.

use std::time::Duration;

use futures::future::join_all;
use pgherd_core::{
    cluster::{
        gate::{Evidence, Pass, decide_gate},
        register::Register,
    },
    postgres::content::Content,
};
use tokio::time::{Instant, timeout};

use super::{data_dir::read_local, follow, replay_end::await_replay_end, stop, upstream::locate};
use crate::{
    postgres::{config::Role, probe::Sample},
    state::{agent::Agent, error::StepError, status},
    volume::wal_dir,
};

/// The other instances have this long to say how far they are.
const PEER_TIMEOUT: Duration = Duration::from_secs(1);
/// One look at a standby whose replay should end.
const REPLAY_TIMEOUT: Duration = Duration::from_secs(3);

/// The gate for a server that is down, and that is to start as primary.
///
/// # Errors
/// [`StepError::NotYet`] if it stays closed.
pub(super) async fn pass_stopped(agent: &Agent, register: &Register) -> Result<Pass, StepError> {
    let (control, lsn) = agent.server.postgres.observe_wal_end().await?;
    let content = Content { history: wal_dir::observe_history(&agent.layout.pgdata, control.timeline), lsn };
    let mut evidence = Vec::new();
    if is_unproven(agent, register) {
        let of_archive = ask_archive(agent, register, &content, control.segment_bytes);
        let (of_archive, of_volumes) = tokio::join!(of_archive, ask_volumes(agent, &content, &control.system_id));
        evidence.extend(of_archive.into_iter().chain(of_volumes));
    }
    judge(agent, register, &content, evidence).await
}

/// The gate for a server that runs. It costs nothing after an election, which has collected the other evidence.
///
/// # Errors
/// [`StepError::NotYet`] if it stays closed, or still replays its WAL.
pub(super) async fn pass_running(agent: &Agent, register: &Register) -> Result<Pass, StepError> {
    let asks_archive = is_unproven(agent, register) && read_local(&agent.layout)?.sealed_term != register.term;
    let sample = match agent.server.sample() {
        Some(sample) => sample,
        None => agent.server.sample_now().await?,
    };
    let so_far = observe_content(agent, &sample).filter(|_| !asks_archive);
    if let Some(Ok(pass)) = so_far.map(|content| decide_gate(register.term, agent.lease.known_mark(), &content, [])) {
        return Ok(pass);
    }
    let sample = if sample.in_recovery { finish_replay(agent).await? } else { agent.server.sample_now().await? };
    let unknown = || StepError::NotYet("its timeline is not known".to_owned());
    let content = observe_content(agent, &sample).ok_or_else(unknown)?;
    let of_archive =
        if asks_archive { ask_archive(agent, register, &content, sample.segment_bytes).await } else { None };
    judge(agent, register, &content, of_archive.into_iter().collect()).await
}

/// The gate for the data of a standby cluster, which is about to be promoted. The cluster's own archive begins only afterwards.
///
/// # Errors
/// [`StepError::NotYet`] if it stays closed.
pub(super) async fn pass_followed(agent: &Agent, register: &Register, content: &Content) -> Result<Pass, StepError> {
    judge(agent, register, content, Vec::new()).await
}

/// Only the Lease speaks for a volume that this agent has neither made nor seen in use.
fn is_unproven(agent: &Agent, register: &Register) -> bool {
    !agent.server.has_seen_primary() && register.holder.as_ref().is_some_and(|holder| holder.member.is_some())
}

async fn finish_replay(agent: &Agent) -> Result<Sample, StepError> {
    if matches!(agent.server.role(), Some(Role::Standby { upstream: Some(_), .. })) {
        follow::detach(agent).await?;
    }
    let missing = |what| StepError::NotYet(format!("looking for the end of its WAL: {what}"));
    await_replay_end(agent, Instant::now() + REPLAY_TIMEOUT).await.map_err(missing)
}

fn observe_content(agent: &Agent, sample: &Sample) -> Option<Content> {
    Some(Content { history: status::observe_history(&agent.layout, sample)?, lsn: sample.replayed })
}

async fn ask_archive(agent: &Agent, register: &Register, content: &Content, segment_bytes: u64) -> Option<Evidence> {
    Evidence::of_archive(register, content, &agent.archive_reader.look(agent, content, segment_bytes).await)
}

/// A standby does not tell its newest timeline, so its position is taken for one on this history. Where that is wrong, the election
/// finds out.
async fn ask_volumes(agent: &Agent, content: &Content, system_id: &str) -> Vec<Evidence> {
    let config = agent.config();
    let ask = |pod: String| async move {
        let observe = async { agent.server.postgres.meet(&locate(agent, &pod)).await?.observe().await };
        // An instance that is unreachable gives no evidence.
        let state = timeout(PEER_TIMEOUT, observe).await.ok()?.ok()?;
        let theirs = Content { history: content.history.clone(), lsn: state.lsn };
        (state.system_id == system_id && theirs.lsn > content.lsn).then_some(Evidence::Volume(pod, theirs))
    };
    let pods = (0..config.instances).map(|ordinal| format!("{}-{ordinal}", config.cluster));
    join_all(pods.filter(|pod| *pod != agent.identity.pod).map(ask)).await.into_iter().flatten().collect()
}

async fn judge(
    agent: &Agent,
    register: &Register,
    content: &Content,
    evidence: Vec<Evidence>,
) -> Result<Pass, StepError> {
    match decide_gate(register.term, agent.lease.known_mark(), content, evidence) {
        Ok(pass) => Ok(pass),
        Err(shortfall) => {
            tracing::warn!(why = %shortfall, "this instance has old data, and gives up the primary role");
            if agent.lease.led_term().is_some() {
                stop::stop_now(agent, "it has old data").await;
            }
            agent.lease.release_doubted(register.term).await?;
            Err(StepError::NotYet(format!("it takes no writes, because {shortfall}")))
        }
    }
}
