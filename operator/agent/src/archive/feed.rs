//! Brings WAL from the source's archive to the PostgreSQL of a standby cluster. That server asks for the same missing files twice a second, for
//! as long as it runs, so most of its requests are answered without the object store.

use std::{
    collections::BTreeMap,
    path::Path,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use pgherd_backup::{
    store::ObjectStore,
    wal::{self, WalName},
};
use pgherd_core::postgres::{handover_token::HandoverToken, timeline::TimelineId};
use tokio::{sync::watch, time::Instant};

use super::{
    fetch::fetch,
    request::Answer,
    shared::{Shared, connect},
    state::RecoverySource,
};
use crate::{agent::Agent, causes::describe_chain, postgres::wal_dir::is_segment_name};

/// The store is asked again for a file that it did not have after this time.
const ABSENT_FOR: Duration = Duration::from_secs(2);

/// A store that has failed is left alone for so long. PostgreSQL replays what pg_wal has meanwhile.
const FAILED_FOR: Duration = Duration::from_secs(10);

/// See the module.
#[derive(Default)]
pub struct Feed {
    /// None while nothing may be fetched.
    source: watch::Sender<Option<RecoverySource>>,
    /// The token of a planned move, and the size of its segment.
    last_segment: watch::Sender<Option<(HandoverToken, u64)>>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// When the store last said that it does not have these files.
    absent: BTreeMap<String, Instant>,
    /// The segment that was brought last, and to which run of the server. pg_wal has it now.
    brought: Option<(u64, String)>,
    /// The last request, if it has failed.
    failure: Option<(Instant, String)>,
    /// The highest timeline whose history was seen in the archive and is not followed.
    newer: Option<TimelineId>,
    has_news: bool,
    /// The store has said that it lacks a segment, since [`Feed::ask_again`].
    has_missed: bool,
}

impl Feed {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Says from where WAL is fetched. A change ends a request that is under way.
    pub fn set_source(&self, source: Option<RecoverySource>) {
        if *self.source.borrow() != source {
            *self.lock() = State::default();
            self.source.send_replace(source);
        }
    }

    /// Offers the segment of this token where the archive ends.
    pub fn set_last_segment(&self, segment: Option<(HandoverToken, u64)>) {
        if *self.last_segment.borrow() != segment {
            self.last_segment.send_replace(segment);
            self.ask_again();
        }
    }

    fn build_last_segment(&self, name: &str) -> Option<Vec<u8>> {
        let (token, bytes) = self.last_segment.borrow().clone()?;
        let is_asked = wal::segment_name(token.timeline(), token.begin(), bytes) == name;
        Some(token.build_segment(usize::try_from(bytes).ok().filter(|_| is_asked)?))
    }

    /// Forgets which files were absent.
    pub fn ask_again(&self) {
        let mut state = self.lock();
        (state.absent, state.has_missed) = Default::default();
    }

    /// Forgets a failure that is older than `pause`, so that the store is asked again sooner than usual.
    pub fn retry_after(&self, pause: Duration) {
        self.lock().failure.take_if(|(at, _)| at.elapsed() >= pause);
    }

    /// PostgreSQL has asked for a segment that the archive lacks, since [`Self::ask_again`].
    #[must_use]
    pub fn has_missed(&self) -> bool {
        self.lock().has_missed
    }

    /// Why the last request to the store has failed.
    #[must_use]
    pub fn failure(&self) -> Option<String> {
        self.lock().failure.as_ref().map(|(_, error)| error.clone())
    }

    /// True once for each new timeline that has appeared in the archive.
    pub fn take_news(&self) -> bool {
        std::mem::take(&mut self.lock().has_news)
    }

    /// The answer that needs no request.
    fn recall(&self, name: &str, generation: u64) -> Option<Answer> {
        let mut state = self.lock();
        state.absent.retain(|_, at| at.elapsed() < ABSENT_FOR);
        let was_brought = state.brought.as_ref().is_some_and(|(to, brought)| *to == generation && brought == name);
        let has_failed = state.failure.as_ref().is_some_and(|(at, _)| at.elapsed() < FAILED_FOR);
        (was_brought || has_failed || state.absent.contains_key(name)).then_some(Answer::Absent)
    }

    fn note_timeline(&self, timeline: TimelineId) {
        let mut state = self.lock();
        if state.newer < Some(timeline) {
            (state.newer, state.has_news) = (Some(timeline), true);
        }
    }

    fn note(&self, name: &str, generation: u64, answer: &Answer) {
        let mut state = self.lock();
        state.failure = None;
        match answer {
            Answer::Done => state.brought = Some((generation, name.to_owned())),
            Answer::Absent => {
                state.absent.insert(name.to_owned(), Instant::now());
                state.has_missed |= is_segment_name(name);
            }
            Answer::Failed(error) => state.failure = Some((Instant::now(), error.clone())),
        }
    }
}

/// Answers `restore_command`. After any other answer than `Done`, PostgreSQL looks into pg_wal.
pub(super) async fn fetch_for_follower(agent: &Agent, shared: &Shared, name: &str, dest: &Path) -> Answer {
    let (feed, generation) = (&agent.archive.feed, agent.server.postgres.generation());
    let mut sources = feed.source.subscribe();
    let source = sources.borrow_and_update().clone().filter(|_| !is_another_promoted(agent));
    let Some(source) = source else { return Answer::Absent };
    if let Some(answer) = feed.recall(name, generation) {
        return answer;
    }
    let followed = source.history.as_ref().map(|history| history.timeline);
    let request = async {
        match WalName::parse(name) {
            Ok(WalName::History(timeline)) if Some(timeline) <= followed => None,
            Ok(WalName::History(timeline)) => Some(look_for_history(feed, shared, &source, timeline).await),
            _ => Some(fetch_segment(feed, shared, &source, name, dest).await),
        }
    };
    let answer = tokio::select! {
        answer = Box::pin(request) => answer,
        _ = sources.changed() => None,
    };
    answer.inspect(|answer| feed.note(name, generation, answer)).unwrap_or(Answer::Absent)
}

/// The archive comes first: if it has the token's segment, the source has gone on, and the token is stale.
async fn fetch_segment(feed: &Feed, shared: &Shared, source: &RecoverySource, name: &str, dest: &Path) -> Answer {
    let answer = fetch(source, shared, dest, name, ObjectStore::with_short_patience).await;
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
        Ok(store) => store.with_short_patience(),
        Err(refusal) => return Answer::Failed(refusal.text),
    };
    match wal::is_archived(&store, &source.location, &format!("{timeline}.history")).await {
        Ok(false) => Answer::Absent,
        Ok(true) => {
            feed.note_timeline(timeline);
            Answer::Absent
        }
        Err(error) => {
            *shared.cached.lock().await = None;
            Answer::Failed(describe_chain(&error))
        }
    }
}
