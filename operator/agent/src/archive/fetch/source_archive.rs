//! Brings WAL from the source's archive to the PostgreSQL of a standby cluster. That server asks for the same missing files twice a second, for
//! as long as it runs, so most of its requests are answered without the object store.

use std::path::Path;

use pgherd_backup::wal::{self, WalError, WalName};
use pgherd_core::postgres::timeline::TimelineId;

use super::own_archive::{Reader, fetch};
use crate::{
    archive::store_access::{Shared, connect},
    base::causes::describe_chain,
    state::{
        agent::Agent,
        archive::{
            feed_state::{Feed, RecoverySource},
            request::Answer,
        },
    },
};

/// Answers `restore_command`. After any other answer than `Done`, PostgreSQL looks into pg_wal.
pub(in crate::archive) async fn fetch_for_follower(agent: &Agent, shared: &Shared, name: &str, dest: &Path) -> Answer {
    let (feed, generation) = (&agent.archive.feed, agent.server.postgres.generation());
    let mut sources = feed.source.subscribe();
    let source = sources.borrow_and_update().clone().filter(|_| !is_another_promoted(agent));
    let Some(source) = source else { return Answer::Absent };
    // Clients may wait for a promotion.
    if agent.config().standby.as_ref().is_some_and(|standby| standby.promote.is_some()) {
        feed.stay_awake();
    }
    if let Some(answer) = feed.recall(name, generation) {
        return answer;
    }
    let followed = source.history.as_ref().map(|history| history.timeline);
    let request = async {
        match WalName::parse(name) {
            Ok(WalName::History(timeline)) if Some(timeline) <= followed => None,
            Ok(WalName::History(timeline)) => Some(look_for_history(feed, shared, &source, timeline).await),
            _ => Some(fetch_segment(agent, shared, &source, name, dest).await),
        }
    };
    let answer = tokio::select! {
        answer = Box::pin(request) => answer,
        _ = sources.changed() => None,
    };
    answer.inspect(|answer| feed.note(name, generation, answer)).unwrap_or(Answer::Absent)
}

/// Ends the long pauses of an idle standby. They grow again if no WAL arrives.
pub(in crate::archive) fn expect_wal(agent: &Agent) -> Answer {
    tracing::info!("new WAL is expected, so the object store is asked more often");
    agent.archive.feed.stay_awake();
    Answer::Done
}

/// The archive comes first: if it has the token's segment, the source has gone on, and the token is stale.
async fn fetch_segment(agent: &Agent, shared: &Shared, source: &RecoverySource, name: &str, dest: &Path) -> Answer {
    let feed = &agent.archive.feed;
    let _under_way = feed.begin_request();
    let answer = fetch(agent, shared, source, Reader::Standby, name, dest).await.unwrap_or_else(Answer::from);
    match matches!(answer, Answer::Absent).then(|| feed.build_last_segment(name)).flatten() {
        Some(segment) => wal::place(segment, dest)
            .await
            .map_or_else(|error| Answer::Failed(describe_chain(&error)), |()| Answer::Done),
        None => answer,
    }
}

/// A follower must not get ahead of the instance that is being promoted.
fn is_another_promoted(agent: &Agent) -> bool {
    let holder = agent.lease.known().and_then(|register| register.holder);
    holder.is_some_and(|holder| holder.pod_uid != agent.identity.pod_uid)
}

/// PostgreSQL never gets the file from here. The agent hears of it, and decides whether that timeline is followed.
async fn look_for_history(feed: &Feed, shared: &Shared, source: &RecoverySource, timeline: TimelineId) -> Answer {
    let store = match connect(&shared.cached, &source.location.store).await {
        Ok(store) => store.with_short_timeouts(),
        Err(refusal) => return Answer::Failed(refusal.text),
    };
    // A listing costs twelve times as much as a read.
    match wal::read(&store, &source.location, &format!("{timeline}.history")).await {
        Ok(None) => Answer::Absent,
        Ok(Some(_)) | Err(WalError::Damaged { .. }) => {
            feed.note_timeline(timeline);
            Answer::Absent
        }
        Err(error) => {
            *shared.cached.lock().await = None;
            Answer::Failed(describe_chain(&error))
        }
    }
}
