//! The one rule for every deadline that ends, deletes or repeats work: it counts the time **without progress**.
//!
//! A step that takes seconds with a small database takes hours with a large one, so no fixed duration tells slow work from
//! stuck work. The fence and the Lease's bounds are not such deadlines: they protect commits, and they count all time.

use std::ops::Sub;
use std::time::{Duration, Instant};

/// Remembers when a piece of work last advanced.
///
/// The mark `M` is evidence of progress, such as a WAL position or a count of bytes. It must change only when the work has
/// advanced. `T` is a moment on a clock that never goes back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Watchdog<M, T = Instant> {
    mark: Option<M>,
    advanced_at: T,
}

impl<M: PartialEq, T: Copy + Ord + Sub<Output = Duration>> Watchdog<M, T> {
    /// For work that begins at `now`.
    pub fn new(now: T) -> Self {
        Self { mark: None, advanced_at: now }
    }

    /// Takes the newest evidence. `None` means that it could not be read, which proves no progress.
    pub fn observe(&mut self, mark: Option<M>, now: T) {
        if mark.is_some() && mark != self.mark {
            (self.mark, self.advanced_at) = (mark, now);
        }
    }

    /// The newest evidence that could be read.
    pub fn mark(&self) -> Option<&M> {
        self.mark.as_ref()
    }

    /// How long the work has not advanced.
    pub fn idle(&self, now: T) -> Duration {
        now.max(self.advanced_at) - self.advanced_at
    }

    /// Whether the work has not advanced for `limit`. Only then may it be given up.
    pub fn has_stalled(&self, limit: Duration, now: T) -> bool {
        self.idle(now) >= limit
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMIT: Duration = Duration::from_secs(10);

    fn at(second: u64) -> Duration {
        Duration::from_secs(second)
    }

    #[test]
    fn work_that_advances_never_stalls() {
        let mut watchdog = Watchdog::new(at(0));
        for step in 1..1000 {
            assert!(!watchdog.has_stalled(LIMIT, at(step * 9)));
            watchdog.observe(Some(step), at(step * 9));
        }
    }

    #[test]
    fn the_same_mark_again_is_no_progress() {
        let mut watchdog = Watchdog::new(at(0));
        watchdog.observe(Some(7), at(1));
        watchdog.observe(Some(7), at(10));
        assert!(!watchdog.has_stalled(LIMIT, at(10)));
        assert!(watchdog.has_stalled(LIMIT, at(11)));
    }

    #[test]
    fn a_mark_that_is_unreadable_now_and_then_is_no_progress() {
        let mut watchdog = Watchdog::new(at(0));
        for (second, mark) in [(1, Some(7)), (4, None), (8, Some(7)), (11, None)] {
            watchdog.observe(mark, at(second));
        }
        assert_eq!((watchdog.idle(at(11)), watchdog.mark()), (LIMIT, Some(&7)));
    }
}
