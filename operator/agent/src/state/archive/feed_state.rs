//! What a standby cluster's instance remembers of the source's archive, so that [`crate::archive::fetch::source_archive`] seldom has to ask the object store.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError, Weak},
    time::Duration,
};

use pgherd_backup::{recovery_plan::PlannedEnd, wal};
use pgherd_core::{
    backup::record::ClusterLocation,
    postgres::{
        demotion_token::DemotionToken,
        timeline::{TimelineHistory, TimelineId},
    },
};
use tokio::{sync::watch, time::Instant};

use super::request::Answer;
use crate::volume::wal_dir::is_segment_name;

/// The archive that a recovery reads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecoverySource {
    pub location: ClusterLocation,
    /// The history that is followed; None for pg_rewind, and before a standby has met its primary.
    pub history: Option<TimelineHistory>,
    /// None unless the server recovers to a planned end.
    pub planned: Option<PlannedEnd>,
}

/// The shortest and the longest time after which the store is asked again for a file that it did not have. Each request costs money.
const ABSENT_FOR: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(15));
/// Between these bounds, that time is this part of the time for which the source has been idle.
const PART_OF_IDLE: u32 = 8;
/// A silent store fails a request within ten seconds, so a request that lasts longer than this is getting bytes.
const FLOWS_AFTER: Duration = Duration::from_secs(12);

/// A store that has failed is left alone for so long. PostgreSQL replays what pg_wal has meanwhile.
const FAILED_FOR: Duration = Duration::from_secs(10);

#[derive(Default)]
pub struct Feed {
    /// None while nothing may be fetched.
    pub(crate) source: watch::Sender<Option<RecoverySource>>,
    /// The token of a planned move, and the size of its segment.
    last_segment: watch::Sender<Option<(DemotionToken, u64)>>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// When the store last said that it does not have these files.
    absent: BTreeMap<String, Instant>,
    /// Since when no segment has arrived, and nobody has waited for one.
    idle_since: Option<Instant>,
    /// When the request for a segment began that is under way.
    request: Weak<Instant>,
    /// The segment that was brought last, and to which run of the server. pg_wal has it now.
    brought: Option<(u64, String)>,
    /// The last request, if it has failed.
    failure: Option<(Instant, String)>,
    /// The highest timeline whose history was seen in the archive and is not followed.
    newer: Option<TimelineId>,
    has_news: bool,
    /// The store has said that it lacks a segment, since [`Feed::ask_again`].
    has_missed: bool,
    /// The source's server sends all WAL that the archive could have.
    is_streamed: bool,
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
    pub fn set_last_segment(&self, segment: Option<(DemotionToken, u64)>) {
        if *self.last_segment.borrow() != segment {
            self.last_segment.send_replace(segment);
            self.ask_again();
        }
    }

    pub(crate) fn build_last_segment(&self, name: &str) -> Option<Vec<u8>> {
        let (token, bytes) = self.last_segment.borrow().clone()?;
        let is_asked = wal::segment_name(token.timeline(), token.begin(), bytes) == name;
        Some(token.build_segment(usize::try_from(bytes).ok().filter(|_| is_asked)?))
    }

    /// Forgets which files were absent.
    pub fn ask_again(&self) {
        let mut state = self.lock();
        (state.absent, state.has_missed, state.idle_since) = Default::default();
    }

    /// While the WAL is streamed, the store is not asked, so a slow store does not hold up the replay.
    pub(crate) fn set_streamed(&self, is_streamed: bool) {
        let mut state = self.lock();
        if std::mem::replace(&mut state.is_streamed, is_streamed) != is_streamed {
            (state.absent, state.failure, state.idle_since) = Default::default();
        }
    }

    /// Asks the store as often as for a busy source.
    pub(crate) fn stay_awake(&self) {
        self.lock().idle_since = None;
    }

    /// The request counts as under way until the result is dropped.
    pub(crate) fn begin_request(&self) -> Arc<Instant> {
        let began = Arc::new(Instant::now());
        self.lock().request = Arc::downgrade(&began);
        began
    }

    /// A segment is arriving slowly.
    #[must_use]
    pub fn is_downloading(&self) -> bool {
        self.lock().request.upgrade().is_some_and(|began| began.elapsed() >= FLOWS_AFTER)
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

    /// The name of the segment that PostgreSQL got last.
    #[must_use]
    pub fn last_brought(&self) -> Option<String> {
        self.lock().brought.as_ref().map(|(_, name)| name.clone())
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
    pub(crate) fn recall(&self, name: &str, generation: u64) -> Option<Answer> {
        let mut state = self.lock();
        let idle = state.idle_since.get_or_insert_with(Instant::now).elapsed();
        let pause = (idle / PART_OF_IDLE).clamp(ABSENT_FOR.0, ABSENT_FOR.1);
        state.absent.retain(|_, at| at.elapsed() < pause);
        let was_brought = state.brought.as_ref().is_some_and(|(to, brought)| *to == generation && brought == name);
        let has_failed = state.failure.as_ref().is_some_and(|(at, _)| at.elapsed() < FAILED_FOR);
        (state.is_streamed || was_brought || has_failed || state.absent.contains_key(name)).then_some(Answer::Absent)
    }

    pub(crate) fn note_timeline(&self, timeline: TimelineId) {
        let mut state = self.lock();
        if state.newer < Some(timeline) {
            (state.newer, state.has_news) = (Some(timeline), true);
        }
    }

    pub(crate) fn note(&self, name: &str, generation: u64, answer: &Answer) {
        let mut state = self.lock();
        state.failure = None;
        match answer {
            Answer::Done => (state.brought, state.idle_since) = (Some((generation, name.to_owned())), None),
            Answer::Absent => {
                state.absent.insert(name.to_owned(), Instant::now());
                state.has_missed |= is_segment_name(name);
            }
            Answer::Failed(error) => state.failure = Some((Instant::now(), error.clone())),
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    const NEXT: &str = "000000010000000000000009";

    /// PostgreSQL asks twice a second for a file that the archive lacks. Returns how often the store is asked.
    async fn count_polls(feed: &Feed, seconds: u32) -> u32 {
        let mut polls = 0;
        for _ in 0..seconds * 2 {
            if feed.recall(NEXT, 1).is_none() {
                feed.note(NEXT, 1, &Answer::Absent);
                polls += 1;
            }
            sleep(Duration::from_millis(500)).await;
        }
        polls
    }

    #[tokio::test(start_paused = true)]
    async fn an_idle_standby_asks_seldom_until_a_segment_arrives_or_a_promotion_is_requested() {
        let feed = Feed::default();
        assert_eq!(count_polls(&feed, 10).await, 5);
        let wakes: [fn(&Feed); 3] =
            [|feed| feed.note("000000010000000000000008", 1, &Answer::Done), Feed::stay_awake, Feed::ask_again];
        for wake in wakes {
            count_polls(&feed, 300).await;
            assert_eq!(count_polls(&feed, 3600).await, 240);
            wake(&feed);
            assert_eq!(count_polls(&feed, 10).await, 5);
        }
    }
}
