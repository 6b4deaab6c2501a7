//! What a standby cluster's instance remembers of the source's archive, so that [`crate::archive::feed`] seldom has to ask the object store.

use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use pgherd_backup::wal;
use pgherd_core::{
    backup::record::ClusterLocation,
    postgres::{
        handover_token::HandoverToken,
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
}

/// The store is asked again for a file that it did not have after this time.
const ABSENT_FOR: Duration = Duration::from_secs(2);

/// A store that has failed is left alone for so long. PostgreSQL replays what pg_wal has meanwhile.
const FAILED_FOR: Duration = Duration::from_secs(10);

/// See the module.
#[derive(Default)]
pub struct Feed {
    /// None while nothing may be fetched.
    pub(crate) source: watch::Sender<Option<RecoverySource>>,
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

    pub(crate) fn build_last_segment(&self, name: &str) -> Option<Vec<u8>> {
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
    pub(crate) fn recall(&self, name: &str, generation: u64) -> Option<Answer> {
        let mut state = self.lock();
        state.absent.retain(|_, at| at.elapsed() < ABSENT_FOR);
        let was_brought = state.brought.as_ref().is_some_and(|(to, brought)| *to == generation && brought == name);
        let has_failed = state.failure.as_ref().is_some_and(|(at, _)| at.elapsed() < FAILED_FOR);
        (was_brought || has_failed || state.absent.contains_key(name)).then_some(Answer::Absent)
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
            Answer::Done => state.brought = Some((generation, name.to_owned())),
            Answer::Absent => {
                state.absent.insert(name.to_owned(), Instant::now());
                state.has_missed |= is_segment_name(name);
            }
            Answer::Failed(error) => state.failure = Some((Instant::now(), error.clone())),
        }
    }
}
