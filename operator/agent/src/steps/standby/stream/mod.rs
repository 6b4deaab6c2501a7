//! A follower that streams from its source, with the archive behind it. The archive stays in charge of copies, histories and tokens.
//!
//! The agent receives the WAL instead of PostgreSQL, because it must hold back what the source's voters have not confirmed; see
//! [`pgherd_core::cluster::standby::stream`].
//!
//! | file | what it does |
//! |---|---|
//! | `session` | checks the source's primary, receives its WAL, and asks how much of it is confirmed |
//! | `held` | passes held WAL on to PostgreSQL |
//! | `discarded` | keeps and reports commits that the source has discarded |

pub(super) mod discarded;
pub(super) mod held;
mod session;

use std::{sync::Arc, time::Duration};

use jiff::Timestamp;
use pgherd_core::{
    agent_api::{StreamReport, TroubleKind},
    postgres::timeline::TimelineId,
};
use tokio::time::sleep;

use super::record::Followed;
use crate::{
    base::causes::describe_chain,
    postgres::source_server::SourceError,
    state::{
        agent::Agent,
        source_stream::{Flow, StreamRequest},
    },
    volume::VolumeError,
};

/// The pause after a failure that may pass by itself.
const RETRY: Duration = Duration::from_secs(1);
/// Each refused login writes a line into the source's log.
const AFTER_REFUSAL: Duration = Duration::from_secs(5);

/// Why the follower does not stream.
#[derive(Debug, thiserror::Error)]
pub(super) enum StreamError {
    #[error(transparent)]
    Source(#[from] SourceError),
    #[error("the server is on timeline {}, which the archive does not have yet", .0.0)]
    NewerTimeline(TimelineId),
    #[error(
        "the server's history is not that of the archive. It may be a restored copy of the source, so check the hosts in the Secret's uri"
    )]
    OtherHistory,
    #[error(
        "the server does not name its voters. Set spec.outsideReplica on the source, and restart its instances if they run an older pgherd"
    )]
    NoVoters,
    #[error("the server no longer has the next WAL, so the archive must bring it first")]
    WalGone,
    #[error("the volume has too little room for more WAL that is not replayed")]
    NoRoom,
    #[error("the standby is being promoted")]
    Promotion,
    #[error(transparent)]
    Volume(#[from] VolumeError),
    #[error("failed to write the WAL")]
    Writer(#[from] tokio::task::JoinError),
}

impl StreamError {
    fn pause(&self) -> Duration {
        match self {
            Self::Source(error) if error.kind() == TroubleKind::ServerUnreachable => RETRY,
            Self::NewerTimeline(_) => RETRY,
            _ => AFTER_REFUSAL,
        }
    }
}

/// Carries out the request of the last step, beside the control loop. Never ends.
pub async fn keep_streaming(agent: Arc<Agent>) {
    let shared = &agent.source_stream;
    let mut requests = shared.request.subscribe();
    loop {
        let request = requests.borrow_and_update().clone();
        shared.flow.send_replace(Flow::NotBegun);
        agent.archive.feed.set_streamed(false);
        tokio::select! {
            biased;
            Ok(()) = requests.changed() => {}
            () = Box::pin(keep_trying(&agent, request)) => {}
        }
    }
}

/// Never ends.
async fn keep_trying(agent: &Agent, request: Option<StreamRequest>) {
    let Some(request) = request else { return std::future::pending().await };
    loop {
        let Err(error) = session::stream(agent, &request).await;
        agent.archive.feed.set_streamed(false);
        let why = describe_chain(&error);
        if agent.source_stream.flow.send_replace(Flow::Failed(why.clone())) != Flow::Failed(why.clone()) {
            tracing::warn!(why, "this instance does not stream from the source, so it follows the archive");
        }
        sleep(error.pause()).await;
    }
}

/// A follower must not get ahead of the instance that is being promoted.
fn is_promotion_running(agent: &Agent) -> bool {
    agent.lease.known().is_some_and(|register| register.holder.is_some())
}

/// Has the task stream along the follower's history, and shows how that goes. It waits for the first look at the archive.
pub(super) fn direct(agent: &Agent, followed: &Followed, has_looked: bool) {
    let (config, shared) = (agent.config(), &agent.source_stream);
    let wanted = config.stream_secret_dir().filter(|_| has_looked && !is_promotion_running(agent));
    shared.give(wanted.map(|secret_dir| StreamRequest {
        secret_dir: secret_dir.to_owned(),
        system_id: followed.system_id.clone(),
        history: followed.history.clone(),
    }));
    let report = config.stream_secret_dir().map(|_| build_report(agent, followed));
    agent.board.update(|status| status.follower.get_or_insert_default().stream = report);
}

fn build_report(agent: &Agent, followed: &Followed) -> StreamReport {
    let shared = &agent.source_stream;
    let blocker = match &*shared.flow.borrow() {
        Flow::NotBegun => Some("it replays the archive first".to_owned()),
        Flow::Behind => Some("the stream has not caught up with the source".to_owned()),
        Flow::Level => None,
        Flow::Failed(why) => Some(why.clone()),
    };
    let complete_at = shared.level_at.borrow().unwrap_or(Timestamp::MIN).max(followed.reached.time);
    let seconds = Timestamp::now().duration_since(complete_at).as_secs().max(0);
    StreamReport { blocker, seconds_at_risk: u32::try_from(seconds).unwrap_or(u32::MAX) }
}
