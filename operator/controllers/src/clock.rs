//! The only source of time: nothing else reads a clock, so that a simulation can set it.

use jiff::Timestamp;
use tokio::time::Instant;

/// The only source of time.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    started: Instant,
    wall: fn() -> Timestamp,
}

/// One reading of the clock, taken once a reconciliation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Now {
    /// The time for messages and for the API.
    pub wall: Timestamp,
    /// Milliseconds of a monotonic clock, for durations and decisions.
    pub monotonic_ms: u64,
}

impl Clock {
    /// Starts the clock.
    #[must_use]
    pub fn start() -> Self {
        Self::with_wall(Timestamp::now)
    }

    /// Starts the clock with another wall clock: for the simulation.
    #[must_use]
    pub fn with_wall(wall: fn() -> Timestamp) -> Self {
        Self { started: Instant::now(), wall }
    }

    /// Reads it.
    #[must_use]
    pub fn now(&self) -> Now {
        let monotonic_ms = u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX);
        Now { wall: (self.wall)(), monotonic_ms }
    }
}

/// RFC 3339 in UTC, whole seconds, as the API server writes times.
#[must_use]
pub fn render_seconds(time: Timestamp) -> String {
    time.strftime("%Y-%m-%dT%H:%M:%SZ").to_string()
}
