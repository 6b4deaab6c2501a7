//! A store that answers "slow down" gets fewer requests. Such an answer halves the number of requests that may run at the same time, and
//! each full round of good answers allows one more.
//!
//! [`super::transfer`] reports every answer, also those after which a backend tries again by itself. [`super::retry`] makes requests wait.

use std::{
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use pgherd_core::backup::windows::PARALLELISM;
use tokio::sync::Notify;

/// One long transfer must not hold up everything else, such as the renewal of a lock.
const FEWEST: usize = 2;

/// Counts the requests to one bucket.
#[derive(Debug, Default)]
pub(super) struct Throttle {
    state: Mutex<State>,
    /// Held by the request that is next, so that they go in their order.
    line: tokio::sync::Mutex<()>,
    changed: Notify,
}

#[derive(Debug, Default)]
struct State {
    running: usize,
    /// None while the store takes whatever comes.
    limit: Option<usize>,
    generation: LimitGeneration,
    /// Good answers since the limit was changed.
    served: usize,
    /// The store has refused everything since the limit was lowered. That is an outage, which says nothing about the right limit.
    is_down: bool,
}

/// Changes when the limit is lowered. The refusals of requests that were sent before have been answered by that.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct LimitGeneration(u64);

/// A request that runs.
#[derive(Debug)]
pub(super) struct Turn<'a>(&'a Throttle);

impl Throttle {
    /// Waits until the limit has room, but for no longer than `longest`.
    pub(super) async fn enter(&self, longest: Duration) -> Turn<'_> {
        let room = async {
            let _line = self.line.lock().await;
            while !self.try_enter() {
                self.changed.notified().await;
            }
        };
        if tokio::time::timeout(longest, room).await.is_err() {
            self.state().running += 1;
        }
        Turn(self)
    }

    fn try_enter(&self) -> bool {
        let mut state = self.state();
        let has_room = state.limit.is_none_or(|limit| state.running < limit);
        state.running += usize::from(has_room);
        has_room
    }

    pub(super) fn generation(&self) -> LimitGeneration {
        self.state().generation
    }

    /// Takes the HTTP status of the answer to a request that was sent in `generation`.
    pub(super) fn observe(&self, generation: LimitGeneration, status: u16) {
        let mut state = self.state();
        match status {
            429 | 503 if generation == state.generation && !state.is_down => state.narrow(),
            429 | 500.. => {}
            _ => state.widen(),
        }
        self.changed.notify_one();
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn narrow(&mut self) {
        let limit = (self.running.min(self.limit.unwrap_or(usize::MAX)) / 2).max(FEWEST);
        if self.limit.is_none() {
            tracing::warn!(requests = limit, "the object store asks to slow down, so it gets fewer requests at a time");
        }
        (self.limit, self.generation, self.served, self.is_down) =
            (Some(limit), LimitGeneration(self.generation.0 + 1), 0, true);
    }

    fn widen(&mut self) {
        self.is_down = false;
        let Some(limit) = self.limit else { return };
        self.served += 1;
        if self.served >= limit {
            self.served = 0;
            self.limit = Some(limit + 1).filter(|limit| *limit <= *PARALLELISM.end() as usize);
        }
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        self.0.state().running -= 1;
        self.0.changed.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use futures::{FutureExt, future::join_all};
    use tokio::time::Instant;

    use super::*;

    async fn run(throttle: &Throttle, requests: usize) -> Vec<Turn<'_>> {
        join_all((0..requests).map(|_| throttle.enter(Duration::MAX))).await
    }

    #[tokio::test]
    async fn the_refusals_of_one_round_halve_the_limit_once_and_good_answers_raise_it_again() {
        let throttle = Throttle::default();
        let (_turns, first) = (run(&throttle, 32).await, throttle.generation());
        for status in [503, 200, 503, 429] {
            throttle.observe(first, status);
        }
        assert_eq!(throttle.state().limit, Some(16));
        for _ in 0..10 {
            throttle.observe(throttle.generation(), 429);
        }
        assert_eq!(throttle.state().limit, Some(8), "an outage does not lower it further");
        (0..8 + 9).for_each(|_| throttle.observe(throttle.generation(), 404));
        assert_eq!(throttle.state().limit, Some(10));
        (0..10_000).for_each(|_| throttle.observe(throttle.generation(), 200));
        assert_eq!(throttle.state().limit, None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_request_waits_for_room_unless_it_is_in_a_hurry() {
        let throttle = Throttle::default();
        let mut turns = run(&throttle, 8).await;
        throttle.observe(throttle.generation(), 503);
        let mut waiting = Box::pin(throttle.enter(Duration::MAX));
        turns.truncate(4);
        assert!((&mut waiting).now_or_never().is_none());
        let began = Instant::now();
        drop(throttle.enter(Duration::from_secs(3)).await);
        assert_eq!(began.elapsed().as_secs(), 3);
        turns.truncate(3);
        assert!(waiting.now_or_never().is_some());
    }
}
