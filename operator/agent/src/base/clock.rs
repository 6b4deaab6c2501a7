//! The clock of leases and fencing: CLOCK_BOOTTIME, which goes on while the machine sleeps and is never set.
//! `std::time::Instant` is CLOCK_MONOTONIC and stands still during a suspend, so it must not be used for a deadline
//! that keeps two primaries apart.

use std::{ops::Sub, sync::OnceLock, time::Duration};

use jiff::Timestamp;
use nix::time::clock_gettime;

use super::os::BOOT_CLOCK;

/// Stands for the machine's clocks where time is simulated; see [`install_source`].
static SOURCE: OnceLock<Source> = OnceLock::new();

struct Source {
    boottime: fn() -> Boottime,
    wall: fn() -> Timestamp,
}

/// Replaces the clocks of the whole process, once and before their first reading: for the simulation alone. No program of
/// pgherd calls it.
pub fn install_source(boottime: fn() -> Boottime, wall: fn() -> Timestamp) {
    // A second one is ignored: what has read the clock must not see it jump.
    let _ = SOURCE.set(Source { boottime, wall });
}

/// The date and time for the agent's status. This clock can jump, so no deadline may depend on it.
pub(crate) fn wall_time() -> Timestamp {
    SOURCE.get().map_or_else(Timestamp::now, |source| (source.wall)())
}

/// Nanoseconds of CLOCK_BOOTTIME.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Boottime(pub u64);

impl Boottime {
    /// Now. If the clock can't be read (it always can on Linux), the largest value: every deadline has passed then.
    #[must_use]
    pub fn now() -> Self {
        if let Some(source) = SOURCE.get() {
            return (source.boottime)();
        }
        clock_gettime(BOOT_CLOCK).map_or(Self(u64::MAX), |time| Self::from_duration(Duration::from(time)))
    }

    /// A point in time by its distance from boot.
    #[must_use]
    pub fn from_duration(since_boot: Duration) -> Self {
        Self(u64::try_from(since_boot.as_nanos()).unwrap_or(u64::MAX))
    }

    /// This point in time, `millis` milliseconds later.
    #[must_use]
    pub fn plus_millis(self, millis: u64) -> Self {
        Self(self.0.saturating_add(millis.saturating_mul(1_000_000)))
    }

    /// This point in time, `millis` milliseconds earlier.
    #[must_use]
    pub fn minus_millis(self, millis: u64) -> Self {
        Self(self.0.saturating_sub(millis.saturating_mul(1_000_000)))
    }

    /// Time from `earlier` to `self`; zero when `earlier` is not earlier.
    #[must_use]
    pub fn since(self, earlier: Self) -> Duration {
        Duration::from_nanos(self.0.saturating_sub(earlier.0))
    }

    /// The same as [`Self::since`], in milliseconds.
    #[must_use]
    pub fn millis_since(self, earlier: Self) -> u64 {
        self.0.saturating_sub(earlier.0) / 1_000_000
    }
}

impl Sub for Boottime {
    type Output = Duration;

    fn sub(self, earlier: Self) -> Duration {
        self.since(earlier)
    }
}

/// The pause between two looks at something that writes wait for. It grows with the wait, so that a quick end is seen at once and a slow
/// one costs few looks.
#[must_use]
pub fn poll_pause(waited: Duration, longest: Duration) -> Duration {
    (waited / 16).max(Duration::from_millis(4)).min(longest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_passes_and_distances_are_never_negative() {
        let first = Boottime::now();
        let later = first.plus_millis(5);
        assert_eq!(later.since(first), Duration::from_millis(5));
        assert_eq!(first.since(later), Duration::ZERO);
        assert!(Boottime::now() >= first);
    }
}
