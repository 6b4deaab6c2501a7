//! Since when a standby gets no WAL, and what was done about it.

use std::{
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use pgherd_core::{postgres::lsn::Lsn, watchdog::Watchdog};

use crate::base::clock::Boottime;

/// A receiver that has streamed for this long is not one that fails over and over.
const STEADY_AFTER: Duration = Duration::from_secs(1);

/// Keeps count of a standby's streaming, for all who look at it.
#[derive(Debug, Default)]
pub struct StreamingWatch(Mutex<Streaming>);

#[derive(Clone, Copy, Debug, Default)]
struct Streaming {
    silent_since: Option<Boottime>,
    checked_at: Option<Boottime>,
    /// Its mark is the furthest position, and the advances of the startup process.
    replay: Option<Watchdog<(Lsn, u64), Boottime>>,
    receiver: Option<(i32, Boottime)>,
    /// How often its server ended in its recovery since it last streamed.
    deaths: u32,
}

impl StreamingWatch {
    fn lock(&self) -> MutexGuard<'_, Streaming> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The standby streams, or is about to start anew.
    pub fn note_streaming(&self) {
        let mut streaming = self.lock();
        *streaming = Streaming { receiver: streaming.receiver, ..Streaming::default() };
    }

    /// A receiver streams: true once this very process has done so for a second. One that is refused over and over shows
    /// itself as streaming for a moment each time.
    #[must_use]
    pub fn note_receiver(&self, pid: i32) -> bool {
        self.lock().is_steady(pid, Boottime::now())
    }

    /// The standby does not stream.
    pub fn note_not_streaming(&self) {
        self.lock().silent_since.get_or_insert_with(Boottime::now);
    }

    /// For how long the standby has not streamed.
    #[must_use]
    pub fn not_streaming_for(&self) -> Duration {
        self.lock().silent_since.map_or(Duration::ZERO, |since| Boottime::now().since(since))
    }

    /// True once per `every`: it is time to look again why the standby does not stream.
    #[must_use]
    pub fn take_check_turn(&self, every: Duration) -> bool {
        let now = Boottime::now();
        let mut streaming = self.lock();
        let due = streaming.checked_at.is_none_or(|at| now.since(at) >= every);
        if due {
            streaming.checked_at = Some(now);
        }
        due
    }

    /// Remembers how far the standby is. Returns for how long it had not advanced when it was last seen waiting for WAL, at `waited_at`.
    #[must_use]
    pub fn note_replay(&self, position: Lsn, advances: u64, waited_at: Boottime) -> Duration {
        self.lock().observe_replay(position, advances, Boottime::now()).idle(waited_at)
    }

    /// The standby's server ended in its recovery; how often it has done so since it last streamed.
    #[must_use]
    pub fn note_death(&self) -> u32 {
        let mut streaming = self.lock();
        streaming.silent_since.get_or_insert_with(Boottime::now);
        streaming.deaths = streaming.deaths.saturating_add(1);
        streaming.deaths
    }
}

impl Streaming {
    /// Whether this receiver has streamed for a while.
    fn is_steady(&mut self, pid: i32, now: Boottime) -> bool {
        match self.receiver {
            Some((known, since)) if known == pid => now.since(since) >= STEADY_AFTER,
            _ => {
                self.receiver = Some((pid, now));
                false
            }
        }
    }

    fn observe_replay(&mut self, position: Lsn, advances: u64, now: Boottime) -> Watchdog<(Lsn, u64), Boottime> {
        let replay = self.replay.get_or_insert(Watchdog::new(now));
        let furthest = replay.mark().map_or(position, |(before, _)| position.max(*before));
        replay.observe(Some((furthest, advances)), now);
        *replay
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Boottime {
        Boottime(seconds * 1_000_000_000)
    }

    #[test]
    fn a_standby_stands_still_only_from_where_it_last_got_farther() {
        let mut streaming = Streaming::default();
        let mut stands = |lsn, seconds| streaming.observe_replay(Lsn(lsn), 0, at(seconds)).idle(at(seconds)).as_secs();
        assert_eq!(stands(100, 10), 0, "the first look says nothing");
        assert_eq!((stands(100, 20), stands(100, 50)), (10, 40));
        assert_eq!((stands(101, 60), stands(101, 70)), (0, 10));
        assert_eq!(stands(90, 80), 20, "back is not farther");
    }

    #[test]
    fn a_standby_that_works_or_no_longer_waits_does_not_stand_still() {
        let mut streaming = Streaming::default();
        let mut stood =
            |advances, now, waited| streaming.observe_replay(Lsn(100), advances, at(now)).idle(at(waited)).as_secs();
        assert_eq!((stood(0, 10, 10), stood(0, 90, 12), stood(0, 100, 99), stood(1, 110, 99)), (0, 2, 89, 0));
    }

    #[test]
    fn a_receiver_that_comes_and_goes_is_never_steady() {
        let mut streaming = Streaming::default();
        let mut steady = |pid, seconds| streaming.is_steady(pid, at(seconds));
        assert!(!steady(1, 10) && steady(1, 11));
        assert!(!steady(2, 11) && !steady(3, 12) && !steady(2, 13));
        assert!(steady(2, 14));
    }
}
