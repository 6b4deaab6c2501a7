//! How often the memory guard measures. Each measurement costs processor time, so it hurries only while the memory moves.

use std::time::Duration;

use super::{MIB, Memory};

/// The clients together are assumed to take at most this many bytes in a millisecond, when they begin from rest.
const GROWTH_FROM_REST: u64 = 4 * MIB;
/// The same while the memory moves. One fast core fills about 2 MiB in a millisecond.
const FASTEST_GROWTH: u64 = 16 * MIB;
/// A smaller change is no movement. The agent's own sessions cause such changes in an idle instance.
const MOVEMENT: u64 = 8 * MIB;
/// The guard hurries this much longer for each such movement.
const HURRY_FOR: Duration = Duration::from_millis(250);
/// After a large growth it hurries this long. On a busy node, a crowd can wait seconds for a processor, and then go on at full speed.
const LONGEST_HURRY: Duration = Duration::from_secs(5);
/// The guard measures at most this often.
const SHORTEST_INTERVAL: Duration = Duration::from_millis(2);

/// The last movement of the memory. Times count from any fixed moment.
#[derive(Clone, Copy, Debug, Default)]
pub struct Pace {
    used: u64,
    hurries_until: Duration,
}

impl Pace {
    /// Takes a measurement into account, and returns whether the memory has moved.
    pub fn note(&mut self, memory: Memory, now: Duration) -> bool {
        let movements = u32::try_from(memory.used.abs_diff(self.used) / MOVEMENT).unwrap_or(u32::MAX);
        if movements > 0 {
            let until = self.hurries_until.max(now) + HURRY_FOR * movements;
            *self = Self { used: memory.used, hurries_until: until.min(now + LONGEST_HURRY) };
        }
        movements > 0
    }

    /// Expects a movement, as when paused sessions continue.
    pub fn hurry(&mut self, now: Duration) {
        self.hurries_until = self.hurries_until.max(now + HURRY_FOR);
    }

    /// Whether the memory has moved lately.
    #[must_use]
    pub fn is_hurried(self, now: Duration) -> bool {
        now < self.hurries_until
    }

    /// The time until the next measurement. The clients can't reach the reserve within it.
    #[must_use]
    pub fn decide_interval(self, memory: Memory, now: Duration) -> Duration {
        let room = memory.free().saturating_sub(memory.reserve());
        let growth = if self.is_hurried(now) { FASTEST_GROWTH } else { GROWTH_FROM_REST };
        Duration::from_millis(room / growth).clamp(SHORTEST_INTERVAL, Duration::from_secs(1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_guard_measures_more_often_only_while_the_memory_moves() {
        let mut pace = Pace::default();
        let intervals = [(0, 50), (2_000, 50), (2_100, 54), (2_200, 130), (2_220, 130), (5_000, 130)].map(|step| {
            let (memory, now) = (Memory { limit: 500 * MIB, used: step.1 * MIB }, Duration::from_millis(step.0));
            pace.note(memory, now);
            pace.decide_interval(memory, now).as_millis()
        });
        assert_eq!(intervals, [25, 100, 99, 20, 20, 80]);
    }

    #[test]
    fn a_crowd_that_stalls_is_watched_for_longer_than_a_small_change() {
        let second = Duration::from_secs;
        for (used_mib, expected) in [(60, [false, false]), (400, [true, false])] {
            let mut pace = Pace { used: 50 * MIB, hurries_until: Duration::ZERO };
            pace.note(Memory { limit: 500 * MIB, used: used_mib * MIB }, second(10));
            assert_eq!([11, 15].map(|now| pace.is_hurried(second(now))), expected, "{used_mib}");
        }
    }
}
