//! How often the memory guard measures. Each measurement costs processor time, so it hurries only while the memory moves.

use std::time::Duration;

use super::{MIB, Memory};

/// The clients together are assumed to take at most this many bytes in a millisecond, when they begin from rest.
const GROWTH_FROM_REST: u64 = 4 * MIB;
/// The same while the memory moves. One fast core fills about 2 MiB in a millisecond.
const FASTEST_GROWTH: u64 = 16 * MIB;
/// A smaller change is no movement. The agent's own sessions cause such changes in an idle instance.
const MOVEMENT: u64 = 8 * MIB;
/// The guard hurries for this long after a movement.
const HURRY_FOR: Duration = Duration::from_millis(250);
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
        let has_moved = memory.used.abs_diff(self.used) >= MOVEMENT;
        if has_moved {
            self.hurry(memory, now);
        }
        has_moved
    }

    /// Expects a movement, as when paused sessions continue.
    pub fn hurry(&mut self, memory: Memory, now: Duration) {
        *self = Self { used: memory.used, hurries_until: now + HURRY_FOR };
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
        let intervals = [(0, 50), (1_000, 50), (1_100, 54), (1_200, 130), (1_220, 130), (1_500, 130)].map(|step| {
            let (memory, now) = (Memory { limit: 500 * MIB, used: step.1 * MIB }, Duration::from_millis(step.0));
            pace.note(memory, now);
            pace.decide_interval(memory, now).as_millis()
        });
        assert_eq!(intervals, [25, 100, 99, 20, 20, 80]);
    }
}
